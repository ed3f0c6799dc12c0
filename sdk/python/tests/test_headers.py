"""The fields `RateLimit` and `RateLimit-Policy` that the middleware adds on request."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

import httpx2
from fastapi import FastAPI

from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, OpenClawClient, TokenBucket
from openclaw_rating.integrations import RateLimitMiddleware, WSGIRateLimitMiddleware
from openclaw_rating.testing import ClawdProcess
from waiting import PATIENT


def check(responses: list[httpx2.Response]) -> None:
    """Three responses of a bucket of two tokens, of which one returns per hour."""
    assert [one.status_code for one in responses] == [200, 200, 429]
    for response, (left, seconds) in zip(responses, [(1, 3600), (0, 3600), (0, 3600)], strict=True):
        found = re.fullmatch(r'"default";r=(\d+);t=(\d+)', response.headers["ratelimit"])
        assert found
        assert int(found[1]) == left
        assert seconds - 600 < int(found[2]) <= seconds
        assert response.headers["ratelimit-policy"] == '"default";q=2'
    assert responses[0].headers["content-type"] == "application/json"


async def test_asgi(clawd: ClawdProcess, key: str) -> None:
    async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
        bucket = AsyncTokenBucket(client=client, capacity=2, refill_rate=1, interval_seconds=3600)
        app = FastAPI()
        app.add_middleware(RateLimitMiddleware, bucket=bucket, key=lambda _: key, headers=True)
        app.get("/")(lambda: "hello")
        async with httpx2.AsyncClient(transport=httpx2.ASGITransport(app=app), base_url="http://app") as http:
            check([await http.get("/") for _ in range(3)])


def test_wsgi(client: OpenClawClient, key: str) -> None:
    def app(_: dict[str, Any], start_response: Any) -> Iterable[bytes]:
        start_response("200 OK", [("Content-Type", "application/json")])
        return [b"{}"]

    bucket = TokenBucket(client=client, capacity=2, refill_rate=1, interval_seconds=3600)
    limited = WSGIRateLimitMiddleware(app, bucket, key=lambda _: key, headers=True)
    with httpx2.Client(transport=httpx2.WSGITransport(app=limited), base_url="http://app") as http:
        check([http.get("/") for _ in range(3)])
    silent = WSGIRateLimitMiddleware(app, bucket, key=lambda _: f"{key}:silent")
    with httpx2.Client(transport=httpx2.WSGITransport(app=silent), base_url="http://app") as http:
        assert "ratelimit" not in http.get("/").headers
