"""Middleware for ASGI applications: FastAPI, Starlette and the rest.

app.add_middleware(RateLimitMiddleware, bucket=bucket, key=lambda scope: f"ip:{scope['client'][0]}")
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable, MutableMapping
from typing import TYPE_CHECKING, Any

from .._sync.bucket import TokenBucket
from ._http import denial, rate_limit_headers
from ._names import fit_name

if TYPE_CHECKING:
    from .._async.bucket import AsyncTokenBucket

__all__ = ["RateLimitMiddleware"]

Scope = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[MutableMapping[str, Any]]]
Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]
App = Callable[[Scope, Receive, Send], Awaitable[None]]


class RateLimitMiddleware:
    """Takes tokens before each HTTP request, and answers 429 when they cannot be had.

    The decision is left in `scope["state"]["openclaw_decision"]` for the application.

    Args:
        app: the application.
        bucket: what limits it. A `TokenBucket` is called in a thread.
        key: whose tokens, as a function of the scope, which may await; None lets the request pass.
        tokens: how many for a request; or a function of the scope.
        headers: add the fields `RateLimit` and `RateLimit-Policy` to responses, so that clients can slow down in time.
        forget_idle: put `forget-idle:` before each key, so that the nodes forget an idle key whose bucket is full.
    """

    def __init__(
        self,
        app: App,
        bucket: AsyncTokenBucket | TokenBucket,
        key: Callable[[Scope], str | Awaitable[str | None] | None],
        tokens: int | Callable[[Scope], int] = 1,
        *,
        headers: bool = False,
        forget_idle: bool = False,
    ) -> None:
        self._app, self._bucket, self._key, self._tokens = app, bucket, key, tokens
        self._headers = headers
        self._forget_idle = forget_idle

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer one request."""
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        found = self._key(scope)
        key = await found if inspect.isawaitable(found) else found
        if key is None:
            await self._app(scope, receive, send)
            return
        tokens = self._tokens(scope) if callable(self._tokens) else self._tokens
        if isinstance(self._bucket, TokenBucket):
            decision = await asyncio.to_thread(self._bucket.try_consume, fit_name(key, self._forget_idle), tokens)
        else:
            decision = await self._bucket.try_consume(fit_name(key, self._forget_idle), tokens)
        scope.setdefault("state", {})["openclaw_decision"] = decision
        if self._headers:
            send = _with_headers(send, rate_limit_headers(decision))
        if decision.allowed:
            await self._app(scope, receive, send)
            return
        headers, body = denial(decision)
        await send({"type": "http.response.start", "status": 429, "headers": _encoded(headers)})
        await send({"type": "http.response.body", "body": body})


def _encoded(headers: list[tuple[str, str]]) -> list[tuple[bytes, bytes]]:
    return [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in headers]


def _with_headers(send: Send, headers: list[tuple[str, str]]) -> Send:
    """A `send` that adds headers to the response."""

    async def adding(message: MutableMapping[str, Any]) -> None:
        if message["type"] == "http.response.start":
            message = {**message, "headers": [*message.get("headers", ()), *_encoded(headers)]}
        await send(message)

    return adding
