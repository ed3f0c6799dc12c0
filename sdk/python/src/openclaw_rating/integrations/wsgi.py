"""Middleware for WSGI applications: Flask, Django and the rest.

app.wsgi_app = WSGIRateLimitMiddleware(app.wsgi_app, bucket)
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any

from .._names import fit_name
from ._address import for_addresses, key_of_address
from ._admission import Admission
from ._http import BodyLength, denial, rate_limit_headers
from ._upstream import Upstream

if TYPE_CHECKING:
    from .._models import Decision
    from .._sync.bucket import TokenBucket

__all__ = ["WSGIRateLimitMiddleware"]

Environ = dict[str, Any]
App = Callable[[Environ, Callable[..., Any]], Iterable[bytes]]

_MOST_WAITING_OF_AGENT = 8
"""Each waiting request occupies a thread of the server, and a flood must leave some to the others."""


def _key_of_caller(environ: Environ) -> str:
    return key_of_address(environ.get("REMOTE_ADDR"))


class WSGIRateLimitMiddleware:
    """Takes tokens before each HTTP request, and responds with 429 if a limit denies them.

    If only a node could decide and none answers, the status is 503, or 429 with `on_unavailable="deny"`.

    The application finds the decision in `environ["openclaw.decision"]`.

    Args:
        app: the application.
        bucket: the bucket to take tokens from.
        key: returns the agent's name for a WSGI environment, or None to skip the limit. Default: `http:` and the
            caller's address, which the nodes forget when it is idle.
        tokens: the cost of a request, or a function of the environment that returns it.
        headers: add the fields `RateLimit` and `RateLimit-Policy` to responses, so that clients can slow down in time.
        forget_idle: put `forget-idle:` before each key, so that the nodes forget an idle key whose bucket is full.
        reserve: take a slot of concurrency until the response ends. A reservation or metered call
            for the same agent replaces the request's slot and tokens, and counts as no further request.
        session: returns the session of an environment, such as its user, for limits with `scope: session`.
        upstream: make a request wait for its turn in the pool that has this upstream. A request that gets no turn
            has status 429, and takes nothing from its limits. Without a node or such a pool, requests need no turn.
    """

    def __init__(
        self,
        app: App,
        bucket: TokenBucket,
        key: Callable[[Environ], str | None] | None = None,
        tokens: int | Callable[[Environ], int] = 1,
        *,
        headers: bool = False,
        forget_idle: bool = False,
        reserve: bool = False,
        session: Callable[[Environ], str | None] | None = None,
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

    def __call__(self, environ: Environ, start_response: Callable[..., Any]) -> Iterable[bytes]:
        """Answer one request."""
        key = self._key(environ)
        if key is None:
            return self._app(environ, start_response)
        tokens = self._tokens(environ) if callable(self._tokens) else self._tokens
        agent = fit_name(key, self._forget_idle)
        session = self._session(environ) if self._session else None
        admission = Admission(self._bucket, agent, tokens, session, self._upstream)
        try:
            decision = self._decide(admission)
        except BaseException:
            admission.abandon()
            raise
        admission.note(decision)
        environ["openclaw.decision"] = decision
        if self._headers:
            start_response = _with_headers(start_response, rate_limit_headers(decision))
        if decision.allowed and not admission.is_plain:
            return _AdmittedResponse(self._bucket, admission, self._app, environ, start_response)
        if decision.allowed:
            return self._app(environ, start_response)
        status, headers, body = denial(decision, self._bucket._core.settings.on_unavailable)
        start_response(f"{status.value} {status.phrase}", headers)
        return [body]

    def _decide(self, admission: Admission) -> Decision:
        if turn := admission.turn:
            try:
                retry_after = self._bucket._run(turn.take())
            finally:
                turn.keep()
            if retry_after is not None:
                return admission.busy(retry_after)
        if self._reserve:
            return self._bucket._run(admission.reserve())
        return self._bucket.try_consume(admission.agent, admission.tokens, session=admission.session)


class _AdmittedResponse:
    """Frees the slot before the response ends, because the caller may send its next request at once."""

    def __init__(
        self, bucket: TokenBucket, admission: Admission, app: App, environ: Environ, start_response: Callable[..., Any]
    ) -> None:
        self._bucket = bucket
        self._admission = admission
        self._length = BodyLength()

        def starting(status: str, headers: list[tuple[str, str]], *exc_info: Any, **options: Any) -> Any:
            self._length.begin(environ["REQUEST_METHOD"], int(status[:3]), headers)
            return start_response(status, headers, *exc_info, **options)

        try:
            with admission.active():
                self._body = app(environ, starting)
                self._chunks = iter(self._body)
        except BaseException:
            admission.abandon()
            raise

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        with self._admission.active():
            chunk = next(self._chunks, None)
        if chunk is None or self._length.ends_with(chunk):
            self._admission.end_turn()
            self._bucket._run(self._admission.finish())
        if chunk is None:
            raise StopIteration
        return chunk

    def close(self) -> None:
        self._admission.abandon()
        if close := getattr(self._body, "close", None):
            close()


def _with_headers(start_response: Callable[..., Any], added: list[tuple[str, str]]) -> Callable[..., Any]:
    """A `start_response` that adds headers to the response."""

    def adding(status: str, headers: list[tuple[str, str]], *exc_info: Any, **options: Any) -> Any:
        return start_response(status, [*headers, *added], *exc_info, **options)

    return adding
