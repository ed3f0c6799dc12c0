"""The cases that the adapters of all languages share, and the storage for `limits`."""

from __future__ import annotations

import inspect
import json
import time
from pathlib import Path
from typing import Any

import limits
import pytest

from openclaw_rating import Decision, InlinePolicy, OpenClawClient, TokenBucket
from openclaw_rating._names import limit_name
from openclaw_rating.integrations._http import rate_limit_headers
from openclaw_rating.testing import ClawdProcess
from script import World, lost

ROOT = Path(__file__).parents[3]

if not (ROOT / "go.mod").exists():
    pytest.skip("the cases are in the repository and not in the package", allow_module_level=True)
TABLE: dict[str, Any] = json.loads((ROOT / "sdk/adapters.json").read_text("utf-8"))


class MovingWindow:
    """The strategy of `limits` for one key, with either kind of storage."""

    def __init__(self, node: ClawdProcess, scheme: str, limit: str, key: str) -> None:
        uri = scheme + node.url.replace("http", "clawd")
        self.storage: Any = limits.storage.storage_from_string(uri, timeout=60)
        strategies: Any = limits.aio.strategies if scheme else limits.strategies
        self._limiter = strategies.MovingWindowRateLimiter(self.storage)
        self._call = limits.parse(limit), key
        self.agent = self._call[0].key_for(key)

    async def call(self, method: str) -> Any:
        result = self.storage.close() if method == "close" else getattr(self._limiter, method)(*self._call)
        return await result if inspect.isawaitable(result) else result

    async def passes_of_ten(self) -> int:
        return sum([await self.call("hit") for _ in range(10)])


def test_names() -> None:
    cases = [case for case in TABLE["names"] if "route" not in case]
    assert cases
    for case in cases:
        capacity, prefix = case["capacity"], case["prefix"]
        numbers = capacity, case.get("refill_rate", capacity), case["interval_seconds"]
        assert limit_name(*numbers, prefix, is_marked=not prefix.startswith("forget-idle:")) == case["name"]


@pytest.mark.parametrize("case", [case for case in TABLE["headers"] if not case.get("shared")])
def test_headers(case: dict[str, Any]) -> None:
    field = f'"inline";r={case["answer"]["remaining"]};t={case["t"]}' if "t" in case else ""
    headers = rate_limit_headers(Decision.parse(case["answer"], field))
    assert headers == [("RateLimit", case["state"]), ("RateLimit-Policy", case["quota"])]


def test_a_call_and_a_reservation_get_the_t_of_the_node(client: OpenClawClient, key: str) -> None:
    bucket = TokenBucket(client, 1000, interval_seconds=3600)
    with bucket.reserve(f"{key}:reserved", 1) as reservation:
        for decision in (bucket.try_consume(key), reservation.decision):
            assert rate_limit_headers(decision)[0] == ("RateLimit", '"default";r=999;t=3597')


@pytest.mark.parametrize("case", TABLE["outages"], ids=lambda case: case["name"])
def test_an_outage_grants_a_share_of_each_named_window(case: dict[str, Any]) -> None:
    here = World(lost)
    fallback = here.core.fallback
    keys = [("a", InlinePolicy(10, 10, 60, case["algorithm"], name)) for name in ("search", "export")]
    if "answer" in case:
        for key in keys:
            fallback.note_level(Decision.parse(case["answer"]), key, '"inline";q=10;w=60')
    passed = 0
    for second, wanted in case["steps"]:
        here.clock.advance(second - passed)
        passed = second
        for key in keys:
            assert sum(fallback.decide(key, 1).allowed for _ in range(20)) == wanted, second


@pytest.mark.parametrize("scheme", ["", "async+"])
@pytest.mark.parametrize("case", TABLE["refunds"], ids=lambda case: case["name"])
async def test_a_reset_returns_all_calls(
    clawd: ClawdProcess, client: OpenClawClient, key: str, scheme: str, case: dict[str, Any]
) -> None:
    window = MovingWindow(clawd, scheme, f"{case['limit']}/day", key)
    client.policies.put(key, match=window.agent, **case["policy"])
    assert await window.passes_of_ten() == case["limit"]
    await window.call("clear")
    assert await window.passes_of_ten() == case["limit"]
    await window.call("close")


@pytest.mark.parametrize("scheme", ["", "async+"])
async def test_a_moving_window_returns_no_call_before_its_end(clawd: ClawdProcess, key: str, scheme: str) -> None:
    window = MovingWindow(clawd, scheme, "5/day", key)
    start = time.time()
    assert await window.call("hit")
    stats = await window.call("get_window_stats")
    assert stats.remaining == 4
    assert start + 86_399 < stats.reset_time < time.time() + 86_401
    await window.call("close")


def test_windows_with_names_count_apart(client: OpenClawClient, key: str) -> None:
    search = TokenBucket(client, 20, interval_seconds="1d", name="search")
    export = TokenBucket(client, 2, interval_seconds="1d", name="export", algorithm="sliding-window")
    assert search.try_consume(key, 20).next_token_after is None
    assert export.try_consume(key, 2).next_token_after == 86_400
    assert export.refund(key, 1, requests=1) == 1
    assert [search.consume(key), export.consume(key), export.consume(key)] == [False, True, False]


def test_a_stored_window_needs_no_refill_rate(client: OpenClawClient, key: str) -> None:
    policy = client.policies.put(key, capacity=5, interval_seconds=60, algorithm="sliding-window")
    assert (policy.algorithm, policy.capacity, policy.interval_seconds) == ("sliding-window", 5, 60)


@pytest.mark.parametrize(
    ("options", "remedy"),
    [
        ({"capacity": 5, "algorithm": "sliding"}, "or sliding-window"),
        ({"capacity": 5, "refill_rate": 1, "algorithm": "fixed-window"}, "remove refill_rate"),
        ({"name": "export"}, "need a capacity"),
    ],
)
def test_an_invalid_limit_names_its_remedy(client: OpenClawClient, options: dict[str, Any], remedy: str) -> None:
    with pytest.raises(ValueError, match=remedy):
        TokenBucket(client, **options)
