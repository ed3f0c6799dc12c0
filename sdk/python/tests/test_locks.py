"""Locks on a real node."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import Any

import httpx2
import pytest

from openclaw_rating import AsyncOpenClawClient, ConfigurationError, OpenClawClient, RateLimitError
from openclaw_rating.locks import LockLostError, async_lock, lock
from openclaw_rating.testing import ClawdProcess
from waiting import PATIENT, eventually


@pytest.fixture
def node() -> Iterator[ClawdProcess]:
    with ClawdProcess() as node:
        limit = {"name": "one", "unit": "concurrency", "capacity": 1, "mode": "strict"}
        httpx2.put(f"{node.url}/v1/policies/lock:a", json={"limits": [limit]}, timeout=PATIENT).raise_for_status()
        yield node


def hold_of(node: ClawdProcess) -> Any:
    return httpx2.get(f"{node.url}/v1/agents/lock:a/reservations", timeout=PATIENT).json()["holds"][0]


def cancel_after_a_renewal(node: ClawdProcess) -> None:
    first = hold_of(node)
    eventually(lambda: hold_of(node)["expires_at"] != first["expires_at"])
    httpx2.delete(f"{node.url}/v1/reservations/{first['id']}", timeout=PATIENT).raise_for_status()


def test_a_lock_has_one_holder_and_reports_its_loss(node: ClawdProcess) -> None:
    with OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        with pytest.raises(ConfigurationError, match="policy set"), lock(client, "without-policy"):
            pass
        with lock(client, "a"), pytest.raises(RateLimitError), lock(client, "a", wait=0.2):
            pass
        for seconds, end in (10, cancel_after_a_renewal), (3, ClawdProcess.kill):
            with pytest.raises(LockLostError), lock(client, "a", ttl_seconds=seconds) as held:  # noqa: PT012
                end(node)
                eventually(lambda: held.lost)


async def test_tasks_take_a_lock_in_turn(node: ClawdProcess) -> None:
    async def add_one() -> None:
        async with async_lock(client, "a"):
            await client.kv.put("count", [*(await client.kv.get("count")).json(), 1])

    async with AsyncOpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        await client.kv.put("count", [])
        await asyncio.gather(*(add_one() for _ in range(5)))
        assert (await client.kv.get("count")).json() == [1] * 5
        with pytest.raises(LockLostError):  # noqa: PT012
            async with async_lock(client, "a", ttl_seconds=10) as held:
                await asyncio.to_thread(cancel_after_a_renewal, node)
                await asyncio.to_thread(eventually, lambda: held.lost)


def test_the_error_tells_a_failed_node_from_another_holder(three_nodes: list[ClawdProcess]) -> None:
    first, second, _ = three_nodes
    policy = {"match": "lock:*", "limits": [{"name": "one", "unit": "concurrency", "capacity": 1, "mode": "strict"}]}
    eventually(lambda: httpx2.put(f"{first.url}/v1/policies/locks", json=policy, timeout=PATIENT).is_success)
    eventually(lambda: httpx2.get(f"{second.url}/v1/policies/locks", timeout=PATIENT).is_success)
    with (
        OpenClawClient(base_url=first.url, timeout=PATIENT) as holder,
        OpenClawClient(base_url=second.url, timeout=PATIENT) as other,
    ):
        with lock(holder, "a"), pytest.raises(RateLimitError, match="another holder"), lock(other, "a", wait=2):
            pass
        with lock(holder, "b"):
            pass
        eventually(lambda: not httpx2.get(f"{second.url}/v1/agents/lock:b/reservations").json()["holds"])
        first.kill()
        with pytest.raises(RateLimitError, match=r"another node \(\w+\).*kv\.lock"), lock(other, "b", wait=2):
            pass
