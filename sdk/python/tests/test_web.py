"""The web adapters with any key, and beside the storage of `limits`, with the rights of a consumer."""

from __future__ import annotations

import inspect
import random
from collections.abc import Iterator
from secrets import token_hex, token_urlsafe
from typing import Any

import httpx2
import limits
import pytest
from fastapi import FastAPI

import openclaw_rating.integrations.limits  # noqa: F401 - registers the storage
from openclaw_rating import OpenClawClient, RateLimitError, TokenBucket
from openclaw_rating._names import fit_name
from openclaw_rating.integrations import RateLimitMiddleware, WSGIRateLimitMiddleware
from openclaw_rating.testing import ClawdProcess
from script import refused
from waiting import PATIENT

KEYS = ["", "ü/" * 600 + "1", "ü/" * 600 + "2", "two\nlines", f"ock_{'0' * 16}_{'a' * 48}"]


@pytest.fixture(scope="module")
def consumer(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, str]]:
    """The URI of a node, and a key for it."""
    admin = f"ock_{token_hex(8)}_{token_urlsafe(32)}"
    file = tmp_path_factory.mktemp("keys") / "admin.key"
    file.touch(0o600)
    file.write_text(admin)
    with (
        ClawdProcess(flags=[f"--admin-key-file={file}"]) as node,
        httpx2.Client(base_url=node.url, timeout=PATIENT, trust_env=False) as http,
    ):
        made = http.post("/v1/keys", json={"role": "consumer"}, headers={"Authorization": f"Bearer {admin}"})
        yield node.url.replace("http", "clawd"), made.json()["key"]


async def result_of(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value


@pytest.mark.parametrize("scheme", ["", "async+"])
@pytest.mark.parametrize(
    ("strategy", "forget_idle"), [("moving-window", False), ("moving-window", True), ("fixed-window", False)]
)
async def test_storage_answers_as_the_memory_of_limits(
    consumer: tuple[str, str], scheme: str, strategy: str, forget_idle: bool
) -> None:
    async def play(storage: Any) -> list[object]:
        limiter = (limits.aio.strategies if scheme else limits.strategies).STRATEGIES[strategy](storage)
        draw = random.Random(7)
        seen: list[object] = []
        for _ in range(150):
            call = limits.parse(draw.choice(["4/day", "6/month"])), scheme, strategy, draw.choice(KEYS)
            method = draw.choice(["hit"] * 6 + ["test", "clear"])
            options = {} if method == "clear" else {"cost": draw.choice([1, 1, 2, 7])}
            seen.append(await result_of(getattr(limiter, method)(*call, **options)))
            seen.append((await result_of(limiter.get_window_stats(*call))).remaining)
        return seen

    ours: Any = limits.storage.storage_from_string(
        scheme + consumer[0], api_key=consumer[1], timeout=60, forget_idle=forget_idle
    )
    assert await play(ours) == await play(limits.storage.storage_from_string(scheme + "memory://"))
    await result_of(ours.close())


@pytest.mark.parametrize("name", KEYS, ids=range(len(KEYS)))
async def test_both_middlewares_take_one_synchronous_bucket_and_any_key(client: OpenClawClient, name: str) -> None:
    bucket = TokenBucket(client, 2, 2, "1d")
    assert WSGIRateLimitMiddleware(lambda *_: [b"hello"], bucket, key=lambda _: name)({}, print) == [b"hello"]
    app = FastAPI()
    app.add_middleware(RateLimitMiddleware, bucket=bucket, key=lambda _: name)
    async with httpx2.AsyncClient(transport=httpx2.ASGITransport(app), base_url="http://app") as http:
        assert [(await http.get("/docs")).status_code for _ in range(2)] == [200, 429]


def test_an_invalid_key_has_the_same_name_in_all_languages() -> None:
    assert fit_name("a\nb") == "a~7e18f737311b2dc3b2f269dd78396b03"


@pytest.mark.parametrize("reserve", [False, True])
@pytest.mark.parametrize(
    ("options", "statuses"),
    [
        ({}, [503, 503]),
        ({"on_unavailable": "deny", "unknown_calls_per_minute": 1}, [429, 429]),
        ({"unknown_calls_per_minute": 1}, [200, 429]),
    ],
)
def test_an_outage_is_called_an_outage(options: dict[str, Any], statuses: list[int], reserve: bool) -> None:
    def unreachable(request: httpx2.Request) -> httpx2.Response:
        raise refused(request)

    def app(_: object, respond: Any) -> list[bytes]:
        respond("200 OK", [])
        return [b"ok"]

    with (
        httpx2.Client(transport=httpx2.MockTransport(unreachable)) as http,
        OpenClawClient(base_url="http://node", http_client=http, close_wait=0, **options) as client,
    ):
        bucket = TokenBucket(client)
        limited = WSGIRateLimitMiddleware(app, bucket, key=lambda _: "new", reserve=reserve)
        with httpx2.Client(transport=httpx2.WSGITransport(limited), base_url="http://service") as visitor:
            responses = [visitor.get("/") for _ in statuses]
        assert client.unreported == statuses.count(200)
        with pytest.raises(RateLimitError, match="the rate limiter is unavailable"):
            bucket.acquire("new", wait=False)
    assert [response.status_code for response in responses] == statuses
    assert "limiter is unavailable" in responses[-1].json()["detail"]
    assert "exceeded" not in responses[-1].text
    assert int(responses[-1].headers["Retry-After"]) >= 1


@pytest.mark.parametrize(
    ("forget_idle", "agent", "name"),
    [
        (False, "http:192.0.2.7", "forget-idle:2/3600s http:"),
        (True, "forget-idle:http:192.0.2.7", "2/3600s forget-idle:http:"),
    ],
)
def test_a_middleware_without_a_key_counts_by_address(
    consumer: tuple[str, str], forget_idle: bool, agent: str, name: str
) -> None:
    uri, key = consumer
    statuses: list[str] = []

    def hello(_: dict[str, Any], start_response: Any) -> list[bytes]:
        start_response("200 OK", [])
        return []

    def start_response(status: str, *_: Any) -> None:
        statuses.append(status[:3])

    with OpenClawClient(base_url=uri.replace("clawd", "http"), api_key=key, timeout=PATIENT) as client:
        app = WSGIRateLimitMiddleware(hello, TokenBucket(client, 2, interval_seconds="1h"), forget_idle=forget_idle)
        for address in ("192.0.2.7", "192.0.2.7", "192.0.2.7", "192.0.2.8"):
            list(app({"REMOTE_ADDR": address}, start_response))
        buckets = client.agents.get(agent).raw["buckets"]
    assert statuses == ["200", "200", "429", "200"]
    assert [bucket["name"] for bucket in buckets if bucket["consumed"]] == [name]
