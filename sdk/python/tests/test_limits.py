"""Waiting on a node, strict limits, and the state of limits."""

from __future__ import annotations

import asyncio

import httpx2
import pytest

from openclaw_rating import (
    AsyncOpenClawClient,
    AsyncTokenBucket,
    InlinePolicy,
    OpenClawClient,
    RateLimitError,
    TokenBucket,
)
from openclaw_rating._core import MAX_WAITING
from openclaw_rating._flow import Send
from openclaw_rating._waiting import acquire
from openclaw_rating.testing import ClawdProcess
from script import World, decision, lost
from waiting import PATIENT, eventually, eventually_async


@pytest.mark.parametrize("method", ["acquire", "reserve"])
async def test_a_call_waits_on_the_node_until_a_hold_ends(clawd: ClawdProcess, key: str, method: str) -> None:
    async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as client, httpx2.AsyncClient() as http:

        async def queued() -> bool:
            return "\nclawd_limiter_waiting_calls 1\n" in (await http.get(f"{clawd.url}/metrics", timeout=PATIENT)).text

        bucket = AsyncTokenBucket(client, capacity=10, interval_seconds="29s")
        hold = await bucket.reserve(key, 10)
        call = asyncio.create_task(getattr(bucket, method)(key, 10, wait="1m"))
        await eventually_async(queued, 29)
        await hold.cancel()
        assert (await call).tokens == 10


def test_waiting_calls_leave_connections_for_others() -> None:
    here = World(decision)
    flows = [acquire(here.core, "x", 1, None, True) for _ in range(MAX_WAITING + 1)]
    sent = [effect.request for effect in map(next, flows) if isinstance(effect, Send)]
    assert [one.extensions["timeout"]["read"] for one in sent] == [3] * MAX_WAITING + [2]
    assert "wait_ms" not in sent[-1].url.params
    flows[0].close()
    here.run(acquire(here.core, "x", 1, None, True))
    assert "wait_ms" in here.requests[0].url.params


def test_the_report_of_a_lost_call_does_not_wait() -> None:
    here = World(lost)
    assert here.run(acquire(here.core, "x", 1, InlinePolicy(10, 1, 1), True)).source == "local"
    here.answer = lambda request: decision(request) if request.content else httpx2.Response(200, json={})
    here.clock.advance(1)
    here.run(here.core.background())
    assert not here.core.ledger
    assert [one.url.query for one in here.requests if one.method == "POST"] == [b"wait_ms=1000", b"wait_ms=1000", b""]


def test_a_strict_limit_while_nodes_fail() -> None:
    with (
        ClawdProcess() as first,
        ClawdProcess(join=[first.gossip_addr]) as second,
        OpenClawClient(base_url=first.url, timeout=PATIENT, on_unavailable="allow") as client,
        OpenClawClient(base_url=second.url, timeout=PATIENT) as other,
    ):
        policy = client.policies.put("p", match="*", capacity=1000, refill_rate=1, interval_seconds=3600, mode="strict")
        assert policy.mode == "strict"
        bucket = TokenBucket(client)
        eventually(lambda: bool(other.agents.get("a").limits))
        eventually(lambda: other.agents.consume("a").allowed)
        assert TokenBucket(other).acquire("b", 900, wait=60).strict  # more than the part of one node
        assert client.agents.get("a").limits[0].mode == "strict"
        bucket.reserve("c", 1, wait=60).cancel()

        second.kill()
        assert len(bucket.try_consume("a", 999).rights_elsewhere) == 1

        first.kill()
        assert not bucket.consume("a")
        with pytest.raises(RateLimitError, match="its limit is strict, and no node can be reached"):
            bucket.reserve("c", 1)
        assert client.unreported == 0


def test_an_outage_begins_with_what_holds_have_left() -> None:
    with ClawdProcess() as node, OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        bucket = TokenBucket(client, capacity=1000, refill_rate=1, interval_seconds="1d")
        bucket.reserve("a", 900).settle()
        node.kill()
        with pytest.raises(RateLimitError):
            bucket.reserve("a", 51)
        bucket.reserve("a", 50).cancel()
