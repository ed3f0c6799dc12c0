"""Calls that wait in the line of a node."""

from __future__ import annotations

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import httpx2
import openai
import pytest

from openclaw_rating import (
    AsyncOpenClawClient,
    AsyncTokenBucket,
    OpenClawClient,
    RateLimitError,
    Reservation,
    TokenBucket,
    denial_of,
)
from openclaw_rating import _holds as holds
from openclaw_rating._models import PricedCall
from openclaw_rating._usage import Progress
from openclaw_rating.integrations import wrap_openai
from openclaw_rating.testing import ClawdProcess, FakeUpstream, Reply
from script import World, answer
from waiting import PATIENT, eventually


def waiting_calls(node: ClawdProcess) -> int:
    metrics = httpx2.get(f"{node.url}/metrics", timeout=PATIENT, trust_env=False).text
    return int(metrics.partition("\nclawd_limiter_waiting_calls ")[2].split()[0])


def take_the_only_slot(admin: OpenClawClient, key: str) -> Reservation:
    admin.policies.put("slot", match=key, limits=[{"name": "parallel", "unit": "concurrency", "capacity": 1}])
    return TokenBucket(admin).reserve(key, 5)


def wait_blocking(urls: list[str], key: str) -> None:
    with OpenClawClient(base_url=urls, timeout=2) as client:
        TokenBucket(client).reserve(key, 7, wait=120).settle()


def wait_awaiting(urls: list[str], key: str) -> None:
    async def wait() -> None:
        async with AsyncOpenClawClient(base_url=urls, timeout=2) as client:
            await (await AsyncTokenBucket(client).reserve(key, 7, wait=120)).settle()

    asyncio.run(wait())


@pytest.mark.parametrize("awaits", [False, True])
def test_a_waiting_call_leaves_a_paused_node_and_costs_once(
    three_nodes: list[ClawdProcess], key: str, awaits: bool
) -> None:
    first, second, _ = three_nodes
    with OpenClawClient(base_url=second.url, timeout=PATIENT) as admin, ThreadPoolExecutor() as threads:
        running = take_the_only_slot(admin, key)
        holds_at_first = f"{first.url}/v1/agents/{key}/reservations"
        eventually(lambda: bool(httpx2.get(holds_at_first, trust_env=False).json().get("holds")))
        call = threads.submit(wait_awaiting if awaits else wait_blocking, [one.url for one in three_nodes], key)
        eventually(lambda: waiting_calls(first) == 1)
        long_wait = time.monotonic() + 1.5  # The first request waits for only a second.
        eventually(lambda: time.monotonic() > long_wait and waiting_calls(first) == 1)
        first.pause()
        try:
            eventually(lambda: waiting_calls(second) == 1, 20)
            running.settle()
            call.result()
        finally:
            first.resume()
        eventually(lambda: waiting_calls(first) == 0)
        with OpenClawClient(base_url=first.url, timeout=PATIENT) as at_first:
            eventually(lambda: (agent := at_first.agents.get(key)).consumed - agent.refunded == 5 + 7)


def denied_by_holds(**more: Any) -> httpx2.Response:
    return answer(429, {"allowed": False, "cause": "holds", "detail": "open calls", "retry_after_ms": 1000, **more})


def call_model(world: World) -> None:
    call = PricedCall({"model": "m", "input_tokens": 10}, 100)
    world.run(holds.reserve_call(world.core, "a", None, call, Progress(call)))


def waits_of(world: World) -> list[int]:
    assert all(one.headers["Clawd-Patience"] == "0" for one in world.requests)
    return [int(one.url.params.get("wait_ms", 0)) for one in world.requests]


@pytest.mark.parametrize(
    ("denial", "wait_ms"),
    [({"wait_ms": 20_000}, 20_000), ({"wait_ms": 90_000}, 49_990), ({"limits": [{"mode": "strict"}]}, 49_990)],
    ids=["offered", "beyond the limit of a call", "strict at a node of 0.11.0"],
)
def test_a_model_call_waits_once_in_the_line_of_its_node(denial: dict[str, Any], wait_ms: int) -> None:
    world = World(lambda _: denied_by_holds(**denial))
    with pytest.raises(RateLimitError):
        call_model(world)
    assert waits_of(world) == [0, wait_ms]


def test_a_denial_without_an_offer_is_final() -> None:
    world = World(lambda _: denied_by_holds())
    with pytest.raises(RateLimitError):
        call_model(world)
    assert waits_of(world) == [0]


def test_a_call_without_a_place_asks_again_until_its_time_is_over() -> None:
    world = World(lambda _: denied_by_holds(wait_ms=50_000))
    while world.core.waiting_places.acquire(blocking=False):
        pass
    with pytest.raises(RateLimitError):
        call_model(world)
    *earlier, last = waits_of(world)
    assert (set(earlier), last) == ({0}, 1)
    assert 50 <= sum(world.pauses) <= 51


@pytest.mark.parametrize("is_pooled", [False, True])
@pytest.mark.parametrize(("output_tokens", "least", "most"), [(100, 50, 50), (12_000, 5, 8)])
def test_fifty_parallel_calls_wait_for_each_other_under_a_tight_budget(
    fresh_clawd: ClawdProcess, upstream: FakeUpstream, output_tokens: int, least: int, most: int, is_pooled: bool
) -> None:
    upstream.reply = Reply(output_tokens=output_tokens)
    upstream.gate.clear()
    with (
        OpenClawClient(base_url=fresh_clawd.url, timeout=PATIENT) as client,
        httpx2.Client(base_url=fresh_clawd.url, trust_env=False) as http,
        openai.OpenAI(api_key="k", base_url=upstream.url) as plain,
        ThreadPoolExecutor(50) as threads,
    ):
        http.put("/v1/prices/m", json={"currency": "USD", "output_per_million": "10"}).raise_for_status()
        if is_pooled:
            http.put("/v1/pools/gpu", json={"upstream": "gpu", "max_calls": 50}).raise_for_status()
        day = {"name": "day", "unit": "money", "capacity": "0.5", "window": {"unit": "day"}}
        client.policies.put("tight", match="a", limits=[day])
        ai = wrap_openai(plain, TokenBucket(client), "a", provider="gpu")
        calls = [
            threads.submit(ai.responses.create, model="m", input="Hi", max_output_tokens=12_000) for _ in range(50)
        ]
        try:
            eventually(lambda: len(upstream.requests) + waiting_calls(fresh_clawd) == 50, 30)
            assert len(upstream.requests) == 5
        finally:
            upstream.gate.set()
        denials = [denial_of(error) for call in calls if (error := call.exception())]
    assert least <= len(upstream.requests) <= most
    assert [denial and denial.cause for denial in denials] == ["budget"] * (50 - len(upstream.requests))
