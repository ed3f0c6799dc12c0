"""Waits in an event loop for the first of several outcomes, and releases what arrives too late.

The tools of asyncio do not suffice: `wait_for` loses cancellations before Python 3.12, and uvloop rejects
`happy_eyeballs_delay`.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from ipaddress import ip_address
from itertools import zip_longest
from typing import TypeVar

T = TypeVar("T")

STEPS = 4
"""A timeout consists of so many timers in a row. A blocked loop uses up only one, so its pause is no node's failure."""
HEAD_START = 0.25
"""Seconds after which the next address of a name is tried, too (RFC 8305)."""


def _give_up(task: asyncio.Future[T], release: Callable[[T], None]) -> None:
    def release_result(_: object) -> None:
        if not task.cancelled() and task.exception() is None:
            release(task.result())

    task.cancel()
    task.add_done_callback(release_result)


async def within(seconds: float | None, work: Awaitable[T], release: Callable[[T], None]) -> T:
    """Return the result of some work, or raise `TimeoutError`."""
    task = asyncio.ensure_future(work)
    try:
        for _ in range(STEPS):
            await asyncio.wait([task], timeout=None if seconds is None else seconds / STEPS)
            if task.done():
                return task.result()
        raise TimeoutError
    except BaseException:
        _give_up(task, release)
        raise


class StallWatch:
    """Tells whether the loop was blocked during most of a timeout that a library enforces."""

    def __init__(self, seconds: float) -> None:
        self._loop = asyncio.get_running_loop()
        self._last_step = self._loop.time() + seconds - seconds / STEPS
        self._rang_at: float | None = None
        self._alarm = self._loop.call_later(seconds / STEPS, self._ring)

    def _ring(self) -> None:
        self._rang_at = self._loop.time()

    def has_stalled(self) -> bool:
        """Whether the alarm of the first step has been delayed until the last one."""
        return (self._rang_at or self._loop.time()) > self._last_step

    def close(self) -> None:
        """Cancel the alarm."""
        self._alarm.cancel()


async def _addresses_of(host: str, port: int) -> list[str]:
    """IPv4 and IPv6 take turns, because one of them may be broken."""
    with suppress(ValueError):
        return [str(ip_address(host))]
    families: dict[int, list[str]] = {}
    for family, *_, address in await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM):
        families.setdefault(family, []).append(str(address[0]))
    return [address for turn in zip_longest(*families.values()) for address in turn if address]


async def race_addresses(
    host: str, port: int, connect: Callable[[str], Awaitable[T]], release: Callable[[T], None]
) -> T:
    """Return the first connection to any address of a host, or raise the errors of all."""
    untried = await _addresses_of(host, port)
    attempts: set[asyncio.Future[T]] = set()
    errors: list[str] = []
    try:
        while untried or attempts:
            if untried:
                attempts.add(asyncio.ensure_future(connect(untried.pop(0))))
            timeout = HEAD_START if untried else None
            ended, _ = await asyncio.wait(attempts, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
            for attempt in ended:
                attempts.remove(attempt)
                try:
                    return attempt.result()
                except OSError as error:
                    errors.append(str(error))
        raise OSError("; ".join(errors))
    finally:
        for attempt in attempts:
            _give_up(attempt, release)
