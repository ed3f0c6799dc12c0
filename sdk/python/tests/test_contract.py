"""The contract of all clients: the fallback for each limit, leases, and calls above a limit."""

from __future__ import annotations

import json
from fractions import Fraction
from pathlib import Path
from typing import Any

import httpx2
import pytest

from openclaw_rating import BadRequestError, OpenClawClient, RateLimitError, TokenBucket
from openclaw_rating._local import NOTHING, SECOND, Listed, LocalBuckets, Need
from openclaw_rating.testing import ClawdProcess
from script import Clock
from waiting import PATIENT, eventually

CASES = json.loads((Path(__file__).parents[2] / "fallback.json").read_text())


@pytest.mark.parametrize("case", CASES, ids=[one["name"] for one in CASES])
def test_the_fallback_applies_to_each_limit(case: dict[str, Any]) -> None:
    local = LocalBuckets(Fraction(1, 2), 100, case.get("unknown_calls_per_minute", 0))
    for agent in "ab":
        local.observe((agent, None), Listed(case["limits"], 0))
        local.observe((agent, None), Listed(case.get("later_limits", case["limits"]), 0))
    for step in case["steps"]:
        key = (step["agent"], None)
        now = step["second"] * SECOND
        need = Need(slots=1, is_paid=step.get("paid", False))
        assert local.needs_node(key, need) == step.get("needs_node", False), step
        passes = 0
        while passes < 100 and local.take(key, step["tokens"], now, need).allowed:
            passes += 1
            local.give(key, 0, now, NOTHING._replace(slots=int(step["ends"])))
        assert passes == step["passes"], step


def test_a_call_above_the_limit_has_both_errors(bucket: TokenBucket, key: str) -> None:
    with pytest.raises(RateLimitError) as caught:
        bucket.reserve(key, 101)
    assert isinstance(caught.value, BadRequestError)


def test_a_thread_renews_a_slot(clawd: ClawdProcess, key: str) -> None:
    clock = Clock()
    sent: list[httpx2.Request] = []
    with (
        httpx2.Client(event_hooks={"request": [sent.append]}) as http,
        OpenClawClient(base_url=clawd.url, timeout=PATIENT, clock=clock, http_client=http) as client,
    ):
        client.policies.put("leased", match=key, limits=[{"name": "parallel", "unit": "concurrency", "capacity": 1}])
        with TokenBucket(client).reserve(key, 1):
            assert sent[-1].headers["Idempotency-Key"].startswith('"clawd-retry:')
            sent.clear()
            clock.advance(20)
            eventually(lambda: bool(sent))
            assert json.loads(sent[0].content) == {"tokens": 0, "final": False, "ttl_seconds": 100}
