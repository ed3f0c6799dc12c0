"""Turns calls into HTTP requests, and responses into results or errors. No I/O, and no state that changes."""

from __future__ import annotations

import platform
from email.utils import parsedate_to_datetime
from functools import lru_cache
from typing import Any, TypeVar

import httpx2

from . import _calls as calls
from ._endpoints import Endpoint
from ._errors import (
    APIConnectionError,
    APIStatusError,
    APITimeoutError,
    FeatureUnavailableError,
    class_of,
)
from ._flow import Answer, Post
from ._light import target_of
from ._session import AFTER, POSITION_WAIT, REPLICAS_WAIT
from ._settings import Settings
from ._version import __version__

T = TypeVar("T")

_NOT_SENT = (httpx2.ConnectError, httpx2.ConnectTimeout, httpx2.PoolTimeout, httpx2.UnsupportedProtocol)
_PATIENCE = ("Clawd-Patience", "0")
"""The value is how long a call can wait for a rate."""
_USER_AGENT = f"openclaw-rating-sdk/{__version__} python/{platform.python_version()}"


class Messages:
    """The messages of one client."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self._headers = [("User-Agent", _USER_AGENT), ("Accept", "application/json, application/problem+json, */*")]
        if settings.api_key:
            self._headers.append(("Authorization", f"Bearer {settings.api_key}"))
        self._head = "".join(f"{name}: {value}\r\n" for name, value in self._headers)

    def request(
        self, call: calls.Call[Any], endpoint: Endpoint, timeout: httpx2.Timeout | None = None
    ) -> httpx2.Request:
        """The HTTP request of a call."""
        headers = [*self._headers, *call.headers]
        if call.key is not None:
            headers.append(("Idempotency-Key", f'"{call.key}"'))
        if call.is_patient:
            headers.append(_PATIENCE)
        params = {name: _param(value) for name, value in call.params.items() if value is not None}
        timeouts = (timeout or self.settings.timeout).as_dict()
        waits = call.wait_ms / 1000
        if call.wait_ms:
            params["wait_ms"] = str(call.wait_ms)
        if call.store:
            waits += POSITION_WAIT * any(name == AFTER for name, _ in headers) + REPLICAS_WAIT * ("replicas" in params)
        if waits and (read := timeouts["read"]) is not None:
            timeouts["read"] = read + waits
        return httpx2.Request(
            call.method,
            _url(endpoint.url, call.path),
            params=params or None,
            headers=headers,
            content=call.content,
            extensions={"timeout": timeouts},
        )

    def post(self, call: calls.Call[Any], endpoint: Endpoint, timeout: httpx2.Timeout | None) -> Post:
        """The request of a frequent call, for a light connection. Its body is JSON or empty."""
        target = target_of(endpoint.url)
        content = call.content or b""
        query = f"?wait_ms={call.wait_ms}" if call.wait_ms else ""
        key = "" if call.key is None else f'Idempotency-Key: "{call.key}"\r\n'
        patience = ": ".join(_PATIENCE) + "\r\n" if call.is_patient else ""
        head = (
            f"{call.method} {target.prefix}{call.path}{query} HTTP/1.1\r\nHost: {target.authority}\r\n{self._head}"
            f"Content-Type: application/json\r\n{key}{patience}Content-Length: {len(content)}\r\n\r\n"
        )
        return Post(endpoint.url, head.encode() + content, timeout or self.settings.timeout, call.wait_ms / 1000)

    def whole(self, call: calls.Call[Any], endpoint: Endpoint, answer: Answer) -> httpx2.Response:
        """An answer as the errors of this package carry it."""
        if isinstance(answer, httpx2.Response):
            return answer
        headers = httpx2.Headers(answer.headers, encoding="latin-1")
        request = self.request(call, endpoint)
        return httpx2.Response(answer.status_code, headers=headers, content=answer.content, request=request)

    def read(self, call: calls.Call[T], endpoint: Endpoint, response: Answer) -> T:
        """The result of a call."""
        try:
            return call.parse(response)
        except (KeyError, ValueError, TypeError, AttributeError) as exc:
            raise APIStatusError(
                f"{call.method} {call.path}: the answer cannot be read: {exc!r}",
                status_code=response.status_code,
                response=self.whole(call, endpoint, response),
            ) from exc


def is_answer(call: calls.Call[Any], response: Answer) -> bool:
    """Whether a response is a result, and not an error."""
    status = response.status_code
    if 200 <= status < 300:
        return True
    # A 429 may also come from a limit on calls, which decides nothing about the bucket.
    return status in call.answers and (status != 429 or b'"allowed"' in response.content)


def status_error(call: calls.Call[Any], response: httpx2.Response) -> APIStatusError:
    """The error that a response states."""
    status = response.status_code
    problem: dict[str, Any] = {}
    if "json" in response.headers.get("content-type", ""):
        try:
            body = calls.decode(response)
        except ValueError:
            body = None
        problem = body if isinstance(body, dict) else {}
    said = problem.get("detail") or problem.get("title") or response.text[:200] or response.reason_phrase
    kind = class_of(status, problem)
    if status == 404 and call.missing_means:
        kind = FeatureUnavailableError
        said = f"the node has no {call.missing_means}"
    return kind(
        f"{call.method} {call.path}: {status}: {said}",
        status_code=status,
        problem=problem,
        request_id=problem.get("request_id") or response.headers.get("x-request-id"),
        retry_after=retry_after(response),
        response=response,
    )


def connection_error(endpoint: Endpoint, exc: httpx2.TransportError) -> APIConnectionError:
    """The error for a request without a response."""
    kind = APITimeoutError if isinstance(exc, httpx2.TimeoutException) else APIConnectionError
    error = kind(f"{endpoint.name}: {str(exc) or type(exc).__name__}", maybe_done=not isinstance(exc, _NOT_SENT))
    error.__cause__ = exc
    return error


def retry_after(response: httpx2.Response) -> float | None:
    """Seconds after which to come back, as the answer says; nonsense counts as not said."""
    headers = response.headers
    for name, scale in (("retry-after-ms", 0.001), ("retry-after", 1.0)):
        text = headers.get(name)
        if text is None:
            continue
        try:
            seconds = float(text) * scale
        except ValueError:
            seconds = _until(text, headers.get("date"))
        if 0 <= seconds <= 86_400:
            return seconds
    return None


def _until(http_date: str, date: str | None) -> float:
    """Seconds from the answer's own date to another, so that no clock of ours comes in. -1 when there are none."""
    try:
        return (parsedate_to_datetime(http_date) - parsedate_to_datetime(date or "")).total_seconds()
    except (ValueError, TypeError):
        return -1


def _param(value: str | int | bool) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


@lru_cache(maxsize=4096)
def _url(base: str, path: str) -> httpx2.URL:
    return httpx2.URL(base + path)
