"""Middleware for ASGI applications: FastAPI, Starlette and the rest.

app.add_middleware(RateLimitMiddleware, bucket=bucket, key=lambda scope: f"ip:{scope['client'][0]}")
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable, MutableMapping
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any, TypeVar

from .._http import MAX_CONNECTIONS
from .._names import fit_name
from .._sync.bucket import TokenBucket
from ._address import for_addresses, key_of_address
from ._admission import Admission
from ._http import BodyLength, denial, rate_limit_headers
from ._upstream import RequestTurn, Upstream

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

_MOST_WAITING_OF_AGENT = 32


def _key_of_caller(scope: Scope) -> str:
    client = scope.get("client")
    return key_of_address(client[0] if client else None)


class RateLimitMiddleware:
    """Takes tokens before each HTTP request, and responds with 429 if a limit denies them.

    If only a node could decide and none answers, the status is 503, or 429 with `on_unavailable="deny"`.

    The application finds the decision in `scope["state"]["openclaw_decision"]`.

    Args:
        app: the application.
        bucket: the bucket to take tokens from. A synchronous `TokenBucket` runs in a thread.
        key: returns the agent's name for a scope, or None to skip the limit. It can be a coroutine
            function. Default: `http:` and the caller's address, which the nodes forget when it is idle.
        tokens: the cost of a request, or a function of the scope that returns it.
        headers: add the fields `RateLimit` and `RateLimit-Policy` to responses, so that clients can slow down in time.
        forget_idle: put `forget-idle:` before each key, so that the nodes forget an idle key whose bucket is full.
        reserve: take a slot of concurrency until the response ends. A reservation or metered call
            for the same agent replaces the request's slot and tokens, and counts as no further request.
        session: returns the session of a scope, such as its user, for limits with `scope: session`. It can be a
            coroutine function.
        upstream: make a request wait for its turn in the pool that has this upstream. A request that gets no turn
            has status 429, and takes nothing from its limits. Without a node or such a pool, requests need no turn.
    """

    def __init__(
        self,
        app: App,
        bucket: AsyncTokenBucket | TokenBucket,
        key: Callable[[Scope], str | Awaitable[str | None] | None] | None = None,
        tokens: int | Callable[[Scope], int] = 1,
        *,
        headers: bool = False,
        forget_idle: bool = False,
        reserve: bool = False,
        session: Callable[[Scope], str | Awaitable[str | None] | None] | None = None,
        upstream: str | None = None,
    ) -> None:
        if key is None:
            bucket, key = for_addresses(bucket, forget_idle), _key_of_caller
        self._app, self._bucket, self._key, self._tokens = app, bucket, key, tokens
        self._headers = headers
        self._forget_idle = forget_idle
        self._reserve = reserve
        self._session = session
        self._upstream = Upstream(bucket._core.pools, upstream, _MOST_WAITING_OF_AGENT) if upstream else None
        # In the default executor, waiting requests would block the running ones. Threads start on demand.
        self._threads = ThreadPoolExecutor(MAX_CONNECTIONS, "openclaw-rating-wait")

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
        admission = Admission(self._bucket, fit_name(key, self._forget_idle), tokens, session, self._upstream)
        try:
            await self._answer(admission, scope, receive, send)
        finally:
            admission.abandon()

    async def _answer(self, admission: Admission, scope: Scope, receive: Receive, send: Send) -> None:
        decision = await self._decide(admission)
        admission.note(decision)
        scope.setdefault("state", {})["openclaw_decision"] = decision
        if self._headers:
            send = _with_headers(send, rate_limit_headers(decision))
        if decision.allowed:
            await self._serve(admission, scope, receive, send)
            return
        status, headers, body = denial(decision, self._bucket._core.settings.on_unavailable)
        await send({"type": "http.response.start", "status": status.value, "headers": _encoded(headers)})
        await send({"type": "http.response.body", "body": body})

    async def _decide(self, admission: Admission) -> Decision:
        if admission.turn and (retry_after := await self._take(admission.turn)):
            return admission.busy(retry_after)
        if self._reserve:
            return await self._admit(admission)
        arguments = admission.agent, admission.tokens
        if isinstance(self._bucket, TokenBucket):
            return await asyncio.to_thread(self._bucket.try_consume, *arguments, session=admission.session)
        return await self._bucket.try_consume(*arguments, session=admission.session)

    async def _take(self, turn: RequestTurn) -> float | None:
        """A cancellation lets the call to the node finish, which could otherwise take a slot after the end."""
        taking: asyncio.Future[float | None]
        if isinstance(self._bucket, TokenBucket):
            taking = asyncio.get_running_loop().run_in_executor(self._threads, self._bucket._run, turn.take())
        else:
            taking = asyncio.ensure_future(self._bucket._run(turn.take()))
        taking.add_done_callback(lambda _: turn.keep())
        return await asyncio.shield(taking)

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
                admission.end_turn()
                if admission.slot:
                    await self._run(admission.finish())
            await send(message)

        with admission.active():
            await self._app(scope, receive, finishing)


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
