"""Polling for a condition, with a deadline."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable

import httpx2

LONG = 180.0
PATIENT = httpx2.Timeout(60)
"""For clients whose node is well: a number alone would leave one second to connect, which a busy machine may need."""


def eventually(check: Callable[[], bool], seconds: float = LONG) -> None:
    deadline = time.monotonic() + seconds
    while not check():
        assert time.monotonic() < deadline, "the condition was not met in time"
        time.sleep(0.005)


async def eventually_async(check: Callable[[], Awaitable[bool]], seconds: float = LONG) -> None:
    deadline = time.monotonic() + seconds
    while not await check():
        assert time.monotonic() < deadline, "the condition was not met in time"
        await asyncio.sleep(0.005)


def wait_until_settled(url: str, agent: str, seconds: float = LONG) -> None:
    """Return as soon as the agent has no open hold on the node."""
    reservations = f"{url}/v1/agents/{agent}/reservations"
    eventually(lambda: not httpx2.get(reservations, trust_env=False).json()["holds"], seconds)
