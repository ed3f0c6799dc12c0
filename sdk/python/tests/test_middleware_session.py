"""The middlewares under a limit for each session."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import httpx2
import pytest
from fastapi import FastAPI

from openclaw_rating import OpenClawClient, TokenBucket, current_labels
from openclaw_rating.integrations import RateLimitMiddleware, WSGIRateLimitMiddleware

USERS = ["u1", "u1", "u2", "x" * 65]
ANSWERS = ["u1", 429, "u2", "9537c5fd"]

pytestmark = pytest.mark.parametrize("reserve", [False, True])


def request_session() -> str | None:
    return current_labels().session


@pytest.fixture
def team(client: OpenClawClient, key: str) -> TokenBucket:
    limit = {"name": "user", "scope": "session", "capacity": 1, "refill_rate": 1, "interval_seconds": 86400}
    client.policies.put("plan-of-users", limits=[limit])
    client.agents.assign(key, "plan-of-users")
    return TokenBucket(client)


def outcome(response: httpx2.Response) -> str | int:
    return response.text.strip('"')[:8] if response.is_success else response.status_code


async def test_asgi(team: TokenBucket, key: str, reserve: bool) -> None:
    async def user(scope: Any) -> str:
        return str(scope["query_string"].decode())

    app = FastAPI()
    app.get("/")(request_session)
    app.add_middleware(RateLimitMiddleware, bucket=team, key=lambda _: key, session=user, reserve=reserve)
    async with httpx2.AsyncClient(transport=httpx2.ASGITransport(app), base_url="http://app") as http:
        assert [outcome(await http.get(f"/?{name}")) for name in USERS] == ANSWERS
    assert request_session() is None


def test_wsgi(team: TokenBucket, key: str, reserve: bool) -> None:
    def app(_: dict[str, Any], start_response: Any) -> Iterable[bytes]:
        start_response("200 OK", [])
        yield str(request_session()).encode()

    limited = WSGIRateLimitMiddleware(app, team, lambda _: key, session=lambda e: e["QUERY_STRING"], reserve=reserve)
    with httpx2.Client(transport=httpx2.WSGITransport(limited), base_url="http://app") as http:
        assert [outcome(http.get(f"/?{name}")) for name in USERS] == ANSWERS
    assert request_session() is None
