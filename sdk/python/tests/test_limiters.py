"""Limiter libraries, the real ones: `make sdk-python FORM=search` installs them."""

# pyright: reportMissingImports=false

from __future__ import annotations

import asyncio

import pytest

from openclaw_rating.testing import ClawdProcess

pytestmark = pytest.mark.latest


def test_flask_limiter(clawd: ClawdProcess) -> None:
    import flask
    from flask_limiter import Limiter

    import openclaw_rating.integrations.limits  # noqa: F401 - registers the storage

    app = flask.Flask("test")
    uri = clawd.url.replace("http", "clawd")
    limiter = Limiter(lambda: "flask", app=app, storage_uri=uri, strategy="moving-window", headers_enabled=True)

    @app.route("/")
    @limiter.limit("5/minute")
    def index() -> str:
        return "hello"

    with app.test_client() as caller:
        answers = [caller.get("/") for _ in range(6)]
    assert [answer.status_code for answer in answers] == [200] * 5 + [429]
    assert answers[0].headers["X-RateLimit-Remaining"] == "4"
    assert answers[5].headers["X-RateLimit-Remaining"] == "0"
    limiter.storage.close()


def test_slowapi(clawd: ClawdProcess) -> None:
    from slowapi import Limiter, _rate_limit_exceeded_handler
    from slowapi.errors import RateLimitExceeded
    from starlette.applications import Starlette
    from starlette.requests import Request
    from starlette.responses import PlainTextResponse
    from starlette.testclient import TestClient

    import openclaw_rating.integrations.limits  # noqa: F401 - registers the storage

    limiter = Limiter(lambda: "slowapi", storage_uri=clawd.url.replace("http", "clawd"), strategy="moving-window")
    app = Starlette()
    app.state.limiter = limiter
    app.add_exception_handler(RateLimitExceeded, _rate_limit_exceeded_handler)  # type: ignore[arg-type]

    @limiter.limit("5/minute")
    async def index(request: Request) -> PlainTextResponse:
        return PlainTextResponse("hello")

    app.add_route("/", index)

    caller = TestClient(app)
    assert [caller.get("/").status_code for _ in range(6)] == [200] * 5 + [429]
    limiter.limiter.storage.close()


def test_limits(clawd: ClawdProcess) -> None:
    from limits import RateLimitItemPerHour, aio, strategies
    from limits.storage import storage_from_string

    from openclaw_rating.integrations.limits import ClawdStorage

    uri = clawd.url.replace("http", "clawd")
    storage = storage_from_string(uri)
    assert isinstance(storage, ClawdStorage)
    window = strategies.MovingWindowRateLimiter(storage)
    item = RateLimitItemPerHour(10)
    assert window.test(item, "a")
    assert window.hit(item, "a", cost=7)
    assert window.get_window_stats(item, "a").remaining == 3
    assert not window.hit(item, "a", cost=4)
    assert not window.hit(item, "a", cost=11)
    window.clear(item, "a")
    assert window.hit(item, "a", cost=10)
    storage.close()  # pyright: ignore[reportAttributeAccessIssue]

    async def awaiting() -> list[bool]:
        limiter = aio.strategies.MovingWindowRateLimiter(storage_from_string(f"async+{uri}"))  # type: ignore[arg-type]
        hits = [await limiter.hit(item, "b", cost=6) for _ in range(2)]
        await limiter.storage.close()  # type: ignore[attr-defined]
        return hits

    assert asyncio.run(awaiting()) == [True, False]
