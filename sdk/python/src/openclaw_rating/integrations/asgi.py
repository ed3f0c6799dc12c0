"""Middleware for ASGI applications: FastAPI, Starlette and the rest.

app.add_middleware(RateLimitMiddleware, bucket=bucket, key=lambda scope: f"ip:{scope['client'][0]}")
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable, MutableMapping
from typing import TYPE_CHECKING, Any, TypeVar

from .._sync.bucket import TokenBucket
from ._admission import Admission
from ._http import BodyLength, denial, rate_limit_headers
from ._names import fit_name

if TYPE_CHECKING:
    from .._async.bucket import AsyncTokenBucket
    from .._flow import Flow
    from .._models import Decision

__all__ = ["RateLimitMiddleware"]

T = TypeVar("T")
Scope = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[MutableMapping[str, Any]]]
Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]
App = Callable[[Scope, Receive, Send], Awaitable[None]]


class RateLimitMiddleware:
    """Takes tokens before each HTTP request, and responds with 429 if a limit denies them.

    The application finds the decision in `scope["state"]["openclaw_decision"]`.

    Args:
        app: the application.
        bucket: the bucket to take tokens from. A synchronous `TokenBucket` runs in a thread.
        key: returns the agent's name for a scope, or None to skip the limit. It can be a coroutine
            function.
        tokens: the cost of a request, or a function of the scope that returns it.
        headers: add the fields `RateLimit` and `RateLimit-Policy` to responses, so that clients can slow down in time.
        forget_idle: put `forget-idle:` before each key, so that the nodes forget an idle key whose bucket is full.
        reserve: take a slot of concurrency until the response ends. A reservation or metered call
            for the same agent replaces the request's slot and tokens, and counts as no further request.
        session: returns the session of a scope, such as its user, for limits with `scope: session`. It can be a
            coroutine function.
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
        reserve: bool = False,
        session: Callable[[Scope], str | Awaitable[str | None] | None] | None = None,
    ) -> None:
        self._app, self._bucket, self._key, self._tokens = app, bucket, key, tokens
        self._headers = headers
        self._forget_idle = forget_idle
        self._reserve = reserve
        self._session = session

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer one request."""
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        key = await _result_of(self._key(scope))
        if key is None:
            await self._app(scope, receive, send)
            return
        tokens = self._tokens(scope) if callable(self._tokens) else self._tokens
        session = await _result_of(self._session(scope)) if self._session else None
        admission = Admission(self._bucket, fit_name(key, self._forget_idle), tokens, session)
        decision = await self._decide(admission)
        scope.setdefault("state", {})["openclaw_decision"] = decision
        if self._headers:
            send = _with_headers(send, rate_limit_headers(decision))
        if decision.allowed:
            await self._serve(admission, scope, receive, send)
            return
        headers, body = denial(decision)
        await send({"type": "http.response.start", "status": 429, "headers": _encoded(headers)})
        await send({"type": "http.response.body", "body": body})

    async def _decide(self, admission: Admission) -> Decision:
        if self._reserve:
            return await self._admit(admission)
        arguments = admission.agent, admission.tokens
        if isinstance(self._bucket, TokenBucket):
            return await asyncio.to_thread(self._bucket.try_consume, *arguments, session=admission.session)
        return await self._bucket.try_consume(*arguments, session=admission.session)

    async def _admit(self, admission: Admission) -> Decision:
        """The node may grant a slot after the request was cancelled, and nobody else would free it."""
        task = asyncio.ensure_future(self._run(admission.reserve()))
        try:
            return await asyncio.shield(task)
        except asyncio.CancelledError:
            task.add_done_callback(lambda _: admission.abandon())
            raise

    async def _run(self, flow: Flow[T]) -> T:
        if isinstance(self._bucket, TokenBucket):
            return await asyncio.to_thread(self._bucket._run, flow)
        return await self._bucket._run(flow)

    async def _serve(self, admission: Admission, scope: Scope, receive: Receive, send: Send) -> None:
        """The slot is free before the response ends, because the caller may send its next request at once."""
        if admission.is_plain:
            await self._app(scope, receive, send)
            return
        body = BodyLength()

        async def finishing(message: MutableMapping[str, Any]) -> None:
            if message["type"] == "http.response.start":
                message = {**message, "headers": list(message.get("headers", ()))}
                headers = [(name.decode("latin-1"), value.decode("latin-1")) for name, value in message["headers"]]
                body.begin(scope["method"], message["status"], headers)
            is_last = message["type"] != "http.response.start" and not message.get("more_body")
            if body.ends_with(message.get("body", b"")) or is_last:
                await self._run(admission.finish())
            await send(message)

        try:
            with admission.active():
                await self._app(scope, receive, finishing if admission.slot else send)
        finally:
            admission.abandon()


async def _result_of(found: str | Awaitable[str | None] | None) -> str | None:
    return await found if inspect.isawaitable(found) else found


def _encoded(headers: list[tuple[str, str]]) -> list[tuple[bytes, bytes]]:
    return [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in headers]


def _with_headers(send: Send, headers: list[tuple[str, str]]) -> Send:
    """A `send` that adds headers to the response."""

    async def adding(message: MutableMapping[str, Any]) -> None:
        if message["type"] == "http.response.start":
            message = {**message, "headers": [*message.get("headers", ()), *_encoded(headers)]}
        await send(message)

    return adding
