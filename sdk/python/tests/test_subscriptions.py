"""The guide to subscriptions, and the features of plans behind a middleware."""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import date, datetime, timezone
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpx2
import openai
import pytest
from fastapi.testclient import TestClient

from openclaw_rating import OpenClawClient, RateLimitError, TokenBucket, TokenUsage
from openclaw_rating.integrations import WSGIRateLimitMiddleware, wrap_openai
from openclaw_rating.testing import ClawdProcess, FakeUpstream
from waiting import PATIENT, eventually

GUIDE = Path(__file__).parents[3] / "docs" / "guide" / "subscriptions.md"
LIMITS: list[dict[str, Any]] = [
    {"name": "premium", "unit": "requests", "capacity": 5, "window": {"unit": "month"}, "models": ["big"]},
    {"name": "user", "unit": "requests", "scope": "session", "capacity": 100, "window": {"unit": "month"}},
]


def test_the_guide(upstream: FakeUpstream, monkeypatch: pytest.MonkeyPatch) -> None:
    guide: dict[str, Any] = {}

    async def authenticated(scope: Any, receive: Any, send: Any) -> None:
        await guide["app"]({**scope, "user": SimpleNamespace(customer=42, id="u1")}, receive, send)

    def chat(prompt: str = "Hi") -> int:
        answer = http.post("/chat", params={"prompt": prompt})
        assert answer.is_error or answer.text.startswith("Hello there")
        eventually(client.flush)
        return int(answer.status_code)

    def left() -> list[str]:
        return [client.budgets.of(agent)[0].left for agent in ("allowance:42", "credit:42")]

    def subscribe(status: str) -> None:
        guide["apply_subscription"](42, SimpleNamespace(status=status, billing_day=paid_on.day, period_start=paid_on))

    paid_on = datetime.now(timezone.utc).date()
    with ClawdProcess() as node:
        monkeypatch.setenv("CLAWD_ADDR", node.url)
        monkeypatch.setenv("OPENAI_BASE_URL", upstream.url)
        monkeypatch.setenv("OPENAI_API_KEY", "made-up")
        for block in re.findall(r"^```python\n(.*?)^```$", GUIDE.read_text(), re.DOTALL | re.MULTILINE):
            exec(compile(block, GUIDE, "exec", dont_inherit=True), guide)
        with guide["client"] as client, guide["plain"], TestClient(authenticated) as http:
            oversized = "word " * 2000
            assert chat(oversized) == 429
            for _ in range(2):
                guide["apply_payment"](42, SimpleNamespace(id="payment-1", amount="20"))
            assert chat(oversized) == 200
            assert left() == ["1000", "19.999855"]

            subscribe("trialing")
            assert client.budgets.of("allowance:42")[0].period_start.date() == paid_on
            assert chat() == 200
            subscribe("canceled")
            assert left() == ["986", "19.999855"]
            for _ in range(2):
                subscribe("active")
            assert left() == ["999986", "19.999855"]

            client.agents.consume("allowance:42", 999_986)
            assert chat() == 200
            assert guide["bills"](42) == ["0.000145", "0.00029"]

            client.agents.assign("allowance:42", "pro", limits={"capacity": 5_000_000}, month_start=paid_on.day)
            subscribe("active")
            assert left()[0] == "4000000"


def call_model(bucket: TokenBucket, upstream: FakeUpstream, agent: str, **labels: Any) -> None:
    with openai.OpenAI(base_url=upstream.url, api_key="made-up") as plain:
        wrap_openai(plain, bucket, agent, **labels).chat.completions.create(model="big", messages=[], user="u2")


def served(client: OpenClawClient, agent: str, requests: int, upstream: FakeUpstream | None = None) -> int:
    """Serve requests of the user u1. Without a model, the handler bills its own work."""
    bucket = TokenBucket(client)

    def app(*_: object) -> Iterable[bytes]:
        try:
            if upstream:
                call_model(bucket, upstream, agent, tag="chat")
            else:
                bucket.bill(agent, TokenUsage(1, 0), model="own")
        except RateLimitError:
            return []
        return [b"done"]

    limited = WSGIRateLimitMiddleware(app, bucket, key=lambda _: agent, session=lambda _: "u1", reserve=True)
    return sum(b"".join(limited({"REQUEST_METHOD": "GET"}, lambda *_: None)) == b"done" for _ in range(requests))


def billed(client: OpenClawClient, agent: str, group_by: str) -> dict[str, int]:
    eventually(client.flush)
    return {one[group_by]: one["input_tokens"] for one in client.usage.get(agent, group_by=group_by).items}


@pytest.fixture
def customer(client: OpenClawClient, key: str) -> str:
    client.policies.put(key, limits=LIMITS)
    return key


def test_a_handler_meets_the_limits_of_its_model_and_its_user(
    client: OpenClawClient, customer: str, upstream: FakeUpstream
) -> None:
    assert served(client, customer, 8, upstream) == 5
    assert billed(client, customer, "tag") == {"chat": 45}
    assert served(client, customer, 1) == 1
    assert billed(client, customer, "session") == {"u1": 46}


def test_labels_can_depend_on_the_call(client: OpenClawClient, customer: str, upstream: FakeUpstream) -> None:
    call_model(TokenBucket(client), upstream, customer, session=lambda call: call["user"])
    with pytest.raises(ValueError, match="a tag must"):
        call_model(TokenBucket(client), upstream, customer, session="u2", tag="é" * 33)
    assert billed(client, customer, "session") == {"u2": 9}
    assert client.budgets.of(customer)[0].left == "4"


def test_in_an_outage_only_model_calls_count_in_the_limit_of_a_model(
    clawd: ClawdProcess, customer: str, upstream: FakeUpstream
) -> None:
    def refuse(_: httpx2.Request) -> None:
        raise httpx2.ConnectError("down")

    with httpx2.Client() as http, OpenClawClient(base_url=clawd.url, timeout=PATIENT, http_client=http) as client:
        assert served(client, customer, 1, upstream) == 1
        http.event_hooks["request"].append(refuse)
        assert served(client, customer, 4) == 4
        assert served(client, customer, 4, upstream) == 2
        http.event_hooks["request"].clear()


def test_a_period_excludes_its_end(client: OpenClawClient, key: str) -> None:
    start, end = (datetime(2026, month, 16, 15, tzinfo=timezone.utc) for month in (1, 2))
    bill = client.usage.get(key, period_start=start, period_end=end, zone="Asia/Tokyo")
    assert (bill.start, bill.end) == (date(2026, 1, 17), date(2026, 2, 16))
    with pytest.raises(ValueError, match="not midnight in UTC"):
        client.usage.get(key, period_start=start, period_end=end)
    with pytest.raises(ValueError, match="go together"):
        client.usage.get(key, period_start=start)
