"""Assignments, and middlewares under a plan of three limits."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from typing import Any

import httpx2
import openai
import pytest
from fastapi import FastAPI

from openclaw_rating import (
    Assignment,
    AsyncOpenClawClient,
    AsyncTokenBucket,
    NotFoundError,
    OpenClawClient,
    TokenBucket,
    TokenUsage,
    UsageEvent,
)
from openclaw_rating.integrations import RateLimitMiddleware, WSGIRateLimitMiddleware, wrap_openai
from openclaw_rating.testing import ClawdProcess, FakeUpstream
from waiting import PATIENT, eventually, eventually_async

SLOW = {"refill_rate": 1, "interval_seconds": 86400}
LIMITS: list[dict[str, Any]] = [
    {"name": "calls", "unit": "requests", "capacity": 100, **SLOW},
    {"name": "words", "capacity": 10_000, **SLOW},
    {"name": "parallel", "unit": "concurrency", "capacity": 1},
]


@pytest.fixture
def customer(client: OpenClawClient, key: str) -> str:
    client.policies.put("plan-pro", limits=LIMITS)
    client.agents.assign(key, "plan-pro")
    return key


def left(client: OpenClawClient, agent: str) -> list[Any]:
    return [one.remaining for one in client.agents.get(agent).limits]


def test_assignments(client: OpenClawClient, customer: str) -> None:
    own = Assignment(customer, "plan-pro", {"calls": 7})
    client.agents.assign_many([own])
    assert left(client, customer) == [7, 10_000, 1]
    assert client.agents.assignment(customer) == own
    assert list(client.agents.assignments(policy="plan-pro", prefix=customer)) == [own]
    client.agents.unassign(customer)
    with pytest.raises(NotFoundError):
        client.agents.assignment(customer)


@pytest.mark.parametrize("is_async", [True, False])
async def test_asgi_counts_a_request_once(
    clawd: ClawdProcess, client: OpenClawClient, customer: str, upstream: FakeUpstream, is_async: bool
) -> None:
    app = FastAPI()
    http = httpx2.AsyncClient(transport=httpx2.ASGITransport(app=app), base_url="http://app")

    @app.get("/model")
    def model() -> None:
        with openai.OpenAI(base_url=upstream.url, api_key="none") as plain:
            ai = wrap_openai(plain, TokenBucket(client=client), customer)
            for _ in range(2):
                ai.chat.completions.create(model="m", messages=[{"role": "user", "content": "Hi"}])

    @app.get("/left")
    def during() -> list[Any]:
        return left(client, customer)

    app.get("/fail")(lambda: 1 / 0)

    async def is_free() -> bool:
        return bool(left(client, customer)[2])

    async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as other, http:
        bucket = AsyncTokenBucket(client=other) if is_async else TokenBucket(client=client)
        app.add_middleware(RateLimitMiddleware, bucket=bucket, key=lambda _: customer, reserve=True)
        assert (await http.get("/left")).json() == [99, 9999, 0]
        assert (await http.get("/model")).status_code == 200
        assert left(client, customer) == [98, 9999 - 28, 1]
        with TokenBucket(client=client).reserve(customer, 1):
            assert (await http.get("/left")).status_code == 429
        with pytest.raises(ZeroDivisionError):
            await http.get("/fail")
        await eventually_async(is_free)


def test_wsgi_frees_the_slot_before_the_last_chunk(client: OpenClawClient, customer: str) -> None:
    bucket = TokenBucket(client=client)

    def app(environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
        start_response("200 OK", [("Content-Length", "2")])
        yield b"a"
        if environ["REQUEST_METHOD"] == "POST":
            bucket.reserve(customer, 50).settle()
        yield b"b"

    def request(method: str) -> Any:
        limited = WSGIRateLimitMiddleware(app, bucket, key=lambda _: customer, reserve=True)
        return limited({"REQUEST_METHOD": method}, lambda *_: None)

    first = request("GET")
    assert next(first) == b"a"
    assert b"plan-pro/parallel" in b"".join(request("GET"))
    assert next(first) == b"b"
    assert b"".join(request("POST")) == b"ab"
    assert left(client, customer) == [98, 9949, 1]
    request("GET").close()
    eventually(lambda: left(client, customer) == [97, 9948, 1])


@pytest.mark.parametrize(("models", "billed"), [(["m"], 7), (["m", "m"], 14), ([""], 0)])
@pytest.mark.parametrize("replaces", [False, True])
def test_a_handler_bills_its_usage(
    client: OpenClawClient, customer: str, models: list[str], billed: int, replaces: bool
) -> None:
    bucket = TokenBucket(client=client)

    def app(_: dict[str, Any], start_response: Any) -> Iterable[bytes]:
        for model in models:
            bucket.bill(customer, TokenUsage(3, 4), model=model)
        if replaces:
            bucket.reserve(customer, 50).settle(0)
        start_response("200 OK", [])
        return [b"done"]

    limited = WSGIRateLimitMiddleware(app, bucket, key=lambda _: customer, tokens=20, reserve=True)
    assert b"".join(limited({"REQUEST_METHOD": "GET"}, lambda *_: None)) == b"done"
    eventually(client.flush)
    assert left(client, customer) == [100 - len(models), 10_000 - 7 * len(models), 1]
    assert sum(one["input_tokens"] + one["output_tokens"] for one in client.usage.get(customer).items) == billed


@pytest.mark.parametrize(("inline", "spent"), [("both", 3), ("policy", 3), ("request", 0)])
def test_a_bucket_with_its_own_limit_bills_against_a_budget(
    client: OpenClawClient, key: str, inline: str, spent: int
) -> None:
    client.prices.put(key, currency="USD", input_per_million="1000000", output_per_million="0")
    spend = {"name": "spend", "unit": "money", "capacity": 10, "window": {"unit": "month"}}
    client.policies.put(key, limits=[spend], inline=inline)
    TokenBucket(client, 100, interval_seconds=86400).bill(key, TokenUsage(3, 4), model=key)
    eventually(client.flush)
    assert sum(int(budget.used) for budget in client.budgets.of(key)) == spent
    assert client.agents.get(key).consumed == 7


async def test_ordinary_calls_take_the_fast_path() -> None:
    def fast_requests() -> int:
        counts = re.findall(r"(?m)^clawd_http_fast_path_requests_total.* (\d+)$", http.get("/metrics").text)
        return sum(map(int, counts))

    def metered() -> None:
        bucket.reserve("c", 20).settle(usage=TokenUsage(3, 4), model="m")

    def serve(work: Callable[[], None]) -> None:
        def app(*_: object) -> Iterable[bytes]:
            work()
            return []

        limited = WSGIRateLimitMiddleware(app, bucket, key=lambda _: "c", reserve=True)
        list(limited({}, lambda *_: None))

    with (
        ClawdProcess() as node,
        httpx2.Client(base_url=node.url, timeout=PATIENT) as http,
        OpenClawClient(base_url=node.url, timeout=PATIENT) as client,
    ):
        client.policies.put("c", limits=LIMITS)
        bucket = TokenBucket(client)
        bucket.consume("c")
        assert fast_requests() == 1
        metered()
        assert fast_requests() == 3
        serve(lambda: bucket.bill("c", TokenUsage(3, 4), model="m"))
        assert fast_requests() == 5
        serve(metered)
        assert fast_requests() == 9
        async with AsyncOpenClawClient(base_url=node.url, timeout=PATIENT) as awaiting:
            await AsyncTokenBucket(awaiting).consume("c")
            await (await AsyncTokenBucket(awaiting).reserve("c", 20)).settle()
        assert fast_requests() == 12


def test_a_statement_has_all_pages() -> None:
    def small_pages(request: httpx2.Request) -> None:
        if request.method == "GET":
            request.url = request.url.copy_add_param("limit", "1")

    with (
        ClawdProcess() as node,
        httpx2.Client(event_hooks={"request": [small_pages]}) as http,
        OpenClawClient(base_url=node.url, timeout=PATIENT, http_client=http) as client,
    ):
        client.prices.put("m", currency="USD", input_per_million="0.1", output_per_million="0")
        client.usage.record_many([UsageEvent(agent=name, model="m", input_tokens=10**6, tag=name) for name in "pqr"])
        for group_by in ("agent", "tag"):
            whole = client.usage.get(group_by=group_by)
            assert (whole.total, len(whole.items), whole.next) == ("0.3", 3, None)
        assert client.usage.get(after="").next
