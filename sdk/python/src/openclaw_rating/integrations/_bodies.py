"""The body of a model's answer, read along while the caller reads it.

Whichever way the caller takes a stream (parsed, as lines, as bytes), it passes through `iter_bytes` or `aiter_bytes` of
the HTTP response. The response gets a class of its own that meters what passes there, and settles when it is closed.
"""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Iterator
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from .._events import EventReader

if TYPE_CHECKING:
    from .._async.bucket import AsyncReservation
    from .._metered_call import MeteredCall
    from .._sync.bucket import Reservation

LARGEST_ANSWER = 32 << 20
"""Bytes of an answer that are kept to find its usage; a larger one is charged with the estimate."""
LAST_EVENTS = frozenset({"message_stop", "response.completed", "response.incomplete", "response.failed"})


class Body:
    """What is known of a body that is being read.

    Args:
        call: the call that it answers.
        content_type: of the answer.
        hide_usage: leave out the event that only states usage, for a caller who did not ask for it.

    Attributes:
        complete: the model has said everything.
    """

    def __init__(self, call: MeteredCall, content_type: str, *, hide_usage: bool) -> None:
        self.call = call
        self.complete = False
        self._events = "event-stream" in content_type
        self._json = "json" in content_type
        self._hide = hide_usage and self._events
        self._size = 0
        self._parts: list[bytes] = []  # of an answer that is no stream
        self._reader = EventReader()

    def feed(self, data: bytes) -> bytes:
        """Take in some bytes; returns those that the caller gets now."""
        if not self._events:
            self._size += len(data)
            if self._json and self._size <= LARGEST_ANSWER:
                self._parts.append(data)
            return data
        passed = [event.raw for event in self._reader.read(data) if not self._only_states_usage(event.data)]
        return b"".join(passed) if self._hide else data

    def end(self) -> bytes:
        """The body was read to its end; returns what the caller has yet to get."""
        self.complete = True
        last = self._reader.rest()
        return last.raw if not self._only_states_usage(last.data) and self._hide else b""

    def _only_states_usage(self, data: bytes | None) -> bool:
        """Take in an event. True when it has nothing else to say than what was used."""
        if data is None:
            return False
        if data.strip() == b"[DONE]":
            self.complete = True
        try:
            event = json.loads(data)
        except ValueError:
            return False
        if not isinstance(event, dict):
            return False
        if event.get("type") in LAST_EVENTS:
            self.complete = True
        return self.call.saw(event) and event.get("choices") == []

    @property
    def cost(self) -> int:
        """Tokens of the call, as far as the body says."""
        if self._events:
            return self.call.total if self.complete else self.call.so_far
        try:
            return self.call.cost(json.loads(b"".join(self._parts)))
        except ValueError:  # left before its end, or no JSON: the model did its work all the same
            return self.call.cost(None)


class _Metered:
    """A response of which nothing was read yet."""

    _body: Body
    _reading = False
    """A read is under way: if the response is closed now, its end does that and not the caller."""
    _settled = False

    def _first(self) -> bool:
        """Whether the call is still to be settled; true once."""
        first, self._settled = not self._settled, True
        return first


class _Response(_Metered):
    """A response that is read blocking."""

    _reservation: Reservation

    def iter_bytes(self, chunk_size: int | None = None) -> Iterator[bytes]:
        chunks: Iterator[bytes] = super().iter_bytes(chunk_size)  # type: ignore[misc]
        try:
            while True:
                self._reading = True
                try:
                    data = next(chunks, None)
                finally:
                    self._reading = False
                if passed := self._body.end() if data is None else self._body.feed(data):
                    yield passed
                if data is None:
                    break
        except BaseException as exc:
            self._settle(None if isinstance(exc, GeneratorExit) else exc)
            raise
        self._settle()

    def close(self) -> None:
        try:
            super().close()  # type: ignore[misc]
        finally:
            if not self._reading:
                self._settle()

    def _settle(self, error: BaseException | None = None) -> None:
        if not self._first():
            return
        try:
            if self._body.complete and error is None:
                self._reservation._settle_or_end(self._body.cost)
        finally:
            self._reservation.abandon(self._body.cost)
            self._body.call.ended(error)


class _AsyncResponse(_Metered):
    """A response that is read awaiting."""

    _reservation: AsyncReservation

    async def aiter_bytes(self, chunk_size: int | None = None) -> AsyncIterator[bytes]:
        chunks: AsyncIterator[bytes] = super().aiter_bytes(chunk_size)  # type: ignore[misc]
        try:
            while True:
                self._reading = True
                try:
                    data = await anext(chunks, None)
                finally:
                    self._reading = False
                if passed := self._body.end() if data is None else self._body.feed(data):
                    yield passed
                if data is None:
                    break
        except BaseException as exc:
            await self._settle(None if isinstance(exc, GeneratorExit) else exc)
            raise
        await self._settle()

    async def aclose(self) -> None:
        try:
            await super().aclose()  # type: ignore[misc]
        finally:
            if not self._reading:
                await self._settle()

    async def _settle(self, error: BaseException | None = None) -> None:
        if not self._first():
            return
        try:
            if self._body.complete and error is None:
                await self._reservation._settle_or_end(self._body.cost)
        finally:
            self._reservation.abandon(self._body.cost)
            self._body.call.ended(error)


@lru_cache(maxsize=64)
def _kind(response: type, base: type) -> type:
    return type(response.__name__, (base, response), {"__doc__": response.__doc__})


def meter_body(response: Any, call: MeteredCall, reservation: Reservation, *, hide_usage: bool) -> None:
    """Have a response that was not read yet settle its call when it is read to its end, or closed."""
    response.__class__ = _kind(response.__class__, _Response)
    response._body, response._reservation = _body(response, call, hide_usage), reservation


def meter_async_body(response: Any, call: MeteredCall, reservation: AsyncReservation, *, hide_usage: bool) -> None:
    """As `meter_body`, for a response that is read awaiting."""
    response.__class__ = _kind(response.__class__, _AsyncResponse)
    response._body, response._reservation = _body(response, call, hide_usage), reservation


def _body(response: Any, call: MeteredCall, hide_usage: bool) -> Body:
    return Body(call, response.headers.get("content-type", ""), hide_usage=hide_usage)


def unread(answer: Any) -> Any:
    """The HTTP response behind an answer whose body the caller has yet to read; None when there is none."""
    response = _response(answer)
    return None if response is None or response.is_closed or response.is_stream_consumed else response


def whole(answer: Any) -> Any:
    """An answer as it states its usage: a raw response does so only in its body."""
    response = _response(answer)
    if response is None or "json" not in response.headers.get("content-type", ""):
        return answer
    try:
        return response.json()
    except ValueError:
        return answer


def _response(answer: Any) -> Any:
    """The HTTP response that a stream, a raw response or a file holds."""
    for holder in (answer, getattr(answer, "http_response", None), getattr(answer, "response", None)):
        if isinstance(getattr(holder, "is_stream_consumed", None), bool):
            return holder
    return None
