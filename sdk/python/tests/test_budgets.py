"""Token classes, limits of nothing, forecasts and statements."""

from __future__ import annotations

from datetime import datetime, timedelta, timezone

import openai
import pytest

from openclaw_rating import (
    Check,
    LimitState,
    OpenClawClient,
    RateLimitError,
    TokenBucket,
    TokenUsage,
    UsageEvent,
    usage_of,
)
from openclaw_rating.integrations import wrap_openai
from openclaw_rating.testing import ClawdProcess, FakeUpstream
from waiting import PATIENT, eventually

SLOW = {"capacity": 1000, "refill_rate": 1, "interval_seconds": 86400}
CLASSES = [{"name": name, "unit": f"{name}_tokens", **SLOW} for name in ("input", "cached", "output")]


def used(client: OpenClawClient, key: str) -> list[int]:
    return [1000 - int(one.remaining) for one in client.agents.get(key).limits]


def test_calls_state_their_classes(client: OpenClawClient, key: str) -> None:
    client.policies.put(key, limits=CLASSES)
    bucket, classes = TokenBucket(client), TokenUsage(input_tokens=30, cached_input_tokens=20, output_tokens=5)
    assert bucket.acquire(key, classes=classes).tokens == 35
    assert client.agents.consume_batch([Check(key, classes=classes)])
    bucket.refund(key, 35, classes=classes)
    assert used(client, key) == [30, 20, 5]
    with bucket.reserve(key, classes=TokenUsage(100, 900)) as hold:
        assert bucket.try_consume(key, classes=TokenUsage(output_tokens=96)).binding == f"{key}/output"
        hold.use(35)
        hold.classify(classes)
    assert used(client, key) == [60, 40, 10]


def test_metered_calls_count_their_classes(client: OpenClawClient, key: str, upstream: FakeUpstream) -> None:
    client.policies.put(key, limits=CLASSES)
    with openai.OpenAI(base_url=upstream.url, api_key="k") as plain:
        create = wrap_openai(plain, TokenBucket(client), agent=key).chat.completions.create
        usage = usage_of(create(model="m", messages=[{"role": "user", "content": "Hello"}]))
        list(create(model="m", messages=[{"role": "user", "content": "Hello"}], stream=True))
    assert usage is not None
    assert client.flush()
    assert used(client, key) == [2 * usage.input_tokens, 0, 2 * usage.output_tokens]


def test_a_limit_of_nothing_holds_in_an_outage() -> None:
    with ClawdProcess() as node, OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        client.policies.put("a", capacity=0)
        buckets = TokenBucket(client), TokenBucket(client, capacity=1_000_000)
        for bucket in buckets:
            with pytest.raises(RateLimitError):
                bucket.acquire("a", wait=1)
        node.kill()
        assert not any(bucket.consume("a") for bucket in buckets)


def test_warnings_have_the_state_of_their_limit(client: OpenClawClient, key: str) -> None:
    client.policies.put(key, capacity=100, window={"unit": "month"}, warn_at=[0.5])
    assert client.agents.consume(key, 60)
    eventually(lambda: any(one.agent == key for one in client.agents.warnings()))
    (limit,) = (one.limit for one in client.agents.warnings() if one.agent == key)
    assert (limit.remaining, limit.warned) == (40, 0.5)
    # Whether a node has a forecast depends on the day of the month.
    forecast = LimitState.parse({**limit.raw, "exhausted_at": "2027-01-20T00:00:00.5Z"}).exhausted_at
    assert forecast == datetime(2027, 1, 20, 0, 0, 0, 500_000, timezone.utc)


def test_statements_by_tag_and_session() -> None:
    with ClawdProcess() as node, OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        assert client.usage.closing(details=True)["details"]
        assert client.usage.closing(backfill=True)["backfill"]
        for model, price in (("m", "1"), ("m#cache-write", "3")):
            client.prices.put(model, currency="USD", input_per_million=price, output_per_million="0")
        client.prices.put("m#image", currency="USD", input_per_million="0", output_per_million="0", per_request="0.04")
        hold = TokenBucket(client).reserve("a", 1, session="s")
        hold.settle(usage=TokenUsage(300, cache_write_tokens=100), model="m", tag="chat")
        client.usage.record(UsageEvent("b", "m", images=2, tag="art"))
        start = datetime.now(timezone.utc) - timedelta(days=1)
        report = client.usage.get(start=start, group_by="tag", zone="Asia/Tokyo")
        assert report.zone == "Asia/Tokyo"
        assert {one["tag"]: one["amount"] for one in report.items} == {"art": "0.08", "chat": "0.0005"}
        assert [one["session"] for one in client.usage.get("a", start=start, group_by="session").items] == ["s"]
