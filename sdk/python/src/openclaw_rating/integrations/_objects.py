"""Objects that look like a client of OpenAI or Anthropic, metered: every function of theirs that may call a model.

Nothing is known of how such an object makes its calls. So whatever can be called on it is metered, unless its name says
that no model is called.
"""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterator, Callable, Generator, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from .._sync.bucket import TokenBucket
from .._usage import member
from ._bodies import meter_async_body, meter_body, unread, whole

if TYPE_CHECKING:
    from .._async.bucket import AsyncReservation, AsyncTokenBucket
    from .._metered_call import MeteredCall
    from .._sync.bucket import Reservation
    from ._metering import Meter

FREE = frozenset(
    {"list", "retrieve", "get", "delete", "cancel", "count_tokens", "close", "aclose", "is_closed", "content", "wait"}
)
"""Names of functions that do not have a model generate anything."""
SAME_CLIENT = frozenset({"with_options", "copy"})
ROUTES = {
    "embeddings": "/embeddings",
    "moderations": "/moderations",
    "images": "/images/generations",
    "speech": "/audio/speech",
}
"""The routes of those parts of a client whose calls cost something else than a chat does."""
PLAIN = (str, bytes, int, float, complex, type(None), Mapping, list, tuple, set, frozenset, type)


class Metered:
    """Part of a client, or a function of it."""

    def __init__(self, target: Any, path: tuple[str, ...], meter: Meter) -> None:
        self.__dict__.update(_target=target, _path=path, _meter=meter)

    def __getattr__(self, name: str) -> Any:
        value = getattr(self._target, name)
        if name.startswith("_") or isinstance(value, PLAIN):
            return value
        if name in FREE if callable(value) else _is_value(value):
            return value
        return Metered(value, (*self._path, name), self._meter)

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        name = self._path[-1] if self._path else ""
        if name in SAME_CLIENT:
            return Metered(self._target(*args, **kwargs), self._path[:-1], self._meter)
        metered = meter_function(self._target, self._meter, self._path)
        if name == "stream" and not isinstance(self._meter.bucket, TokenBucket):
            return _Opening(lambda: metered(*args, **kwargs))
        return metered(*args, **kwargs)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._target, name, value)

    def __repr__(self) -> str:
        return f"metered {self._target!r}"

    def __enter__(self) -> Metered:
        self._target.__enter__()
        return self

    def __exit__(self, *how: Any) -> Any:
        return self._target.__exit__(*how)

    async def __aenter__(self) -> Metered:
        await self._target.__aenter__()
        return self

    async def __aexit__(self, *how: Any) -> Any:
        return await self._target.__aexit__(*how)


def _is_value(thing: Any) -> bool:
    """Whether this is a value, such as a URL, and not a part of a client: values have a text of their own."""
    return any("__str__" in vars(kind) for kind in type(thing).__mro__[:-1])


class _Opening:
    """A stream of an awaiting client that is opened by `async with`, and so cannot be awaited before."""

    def __init__(self, call: Callable[[], Any]) -> None:
        self._call = call
        self._manager: Any = None

    def __await__(self) -> Generator[Any, Any, Any]:
        value: Generator[Any, Any, Any] = self._call().__await__()
        return value

    async def __aenter__(self) -> Any:
        self._manager = await self
        return await self._manager.__aenter__()

    async def __aexit__(self, *how: Any) -> Any:
        return await self._manager.__aexit__(*how)


def meter_function(function: Callable[..., Any], meter: Meter, path: tuple[str, ...]) -> Callable[..., Any]:
    """A function that calls a model, metered by the arguments it is given and the usage its answer states.

    Args:
        function: what to call.
        meter: whose tokens it costs.
        path: where on the client it is, such as `("chat", "completions", "create")`.
    """
    if isinstance(meter.bucket, TokenBucket):
        return _blocking(meter.bucket, meter, function, path)
    return _awaiting(meter.bucket, meter, function, path)


def _blocking(
    bucket: TokenBucket, meter: Meter, function: Callable[..., Any], path: tuple[str, ...]
) -> Callable[..., Any]:
    def call(*args: Any, **kwargs: Any) -> Any:
        metered = meter.call(kwargs, path=route_of(path))
        hide_usage = _ask_for_usage(path, kwargs)
        reservation = bucket._reserve_call(metered)
        try:
            answer = function(*args, **kwargs)
            if inspect.isawaitable(answer):
                _drop(answer)
                raise TypeError("this client awaits: meter it with an AsyncTokenBucket")
        except BaseException as exc:
            reservation._fail(metered, exc)
            raise
        if (response := unread(answer)) is not None:
            meter_body(response, metered, reservation, hide_usage=hide_usage)
            return answer
        if kwargs.get("stream"):
            return _Stream(answer, metered, reservation, hide_usage)
        reservation._settle_or_end(metered.cost(whole(answer)))
        metered.ended()
        return answer

    return call


def _awaiting(
    bucket: AsyncTokenBucket, meter: Meter, function: Callable[..., Any], path: tuple[str, ...]
) -> Callable[..., Any]:
    async def call(*args: Any, **kwargs: Any) -> Any:
        metered = meter.call(kwargs, path=route_of(path))
        hide_usage = _ask_for_usage(path, kwargs)
        reservation = await bucket._reserve_call(metered)
        try:
            answer = function(*args, **kwargs)
            if inspect.isawaitable(answer):
                answer = await answer
        except BaseException as exc:
            await reservation._fail(metered, exc)
            raise
        if (response := unread(answer)) is not None:
            meter_async_body(response, metered, reservation, hide_usage=hide_usage)
            return answer
        if kwargs.get("stream"):
            return _AsyncStream(answer, metered, reservation, hide_usage)
        await reservation._settle_or_end(metered.cost(whole(answer)))
        metered.ended()
        return answer

    return call


def route_of(names: Sequence[str]) -> str:
    """The route of a function, by the names that lead to it; empty for a chat and for all that is unknown."""
    return next((ROUTES[name] for name in names if name in ROUTES), "")


def _drop(awaitable: Any) -> None:
    close = getattr(awaitable, "close", None)
    if close is not None:
        close()


def _ask_for_usage(path: tuple[str, ...], kwargs: dict[str, Any]) -> bool:
    if not kwargs.get("stream") or path[-3:-1] != ("chat", "completions"):
        return False
    kwargs["stream_options"], hide_usage = ask_for_usage(kwargs)
    return hide_usage


def ask_for_usage(arguments: Mapping[str, Any]) -> tuple[dict[str, Any], bool]:
    """The `stream_options` of a chat, and whether to hide the usage because the caller did not ask for it.

    A chat's stream says what it used only when asked to, in a last chunk without text.
    """
    given = arguments.get("stream_options") or {}
    return {**given, "include_usage": True}, not given.get("include_usage")


class _Stream:
    """A stream of chunks, settled when it ends, is closed, or breaks off."""

    def __init__(self, stream: Any, call: MeteredCall, reservation: Reservation, hide_usage: bool) -> None:
        self._stream, self._call, self._reservation, self._hide = stream, call, reservation, hide_usage
        self._chunks: Iterator[Any] | None = None  # of those who ask for one chunk at a time

    def __next__(self) -> Any:
        if self._chunks is None:
            self._chunks = self._metered()
        return next(self._chunks)

    def __iter__(self) -> Iterator[Any]:
        return self._chunks or self._metered()

    def _metered(self) -> Iterator[Any]:
        try:
            for chunk in self._stream:
                if not (self._call.saw(chunk) and self._hide and member(chunk, "choices") == []):
                    yield chunk
            self._reservation._settle_or_end(self._call.total)
            self._call.ended()
        except BaseException as exc:
            self._leave(None if isinstance(exc, GeneratorExit) else exc)
            raise

    def _leave(self, error: BaseException | None = None) -> None:
        self._reservation.abandon(self._call.so_far)
        self._call.ended(error)

    def close(self) -> None:
        self._stream.close()
        self._leave()

    def __enter__(self) -> _Stream:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


class _AsyncStream:
    """A stream of chunks, settled when it ends, is closed, or breaks off."""

    def __init__(self, stream: Any, call: MeteredCall, reservation: AsyncReservation, hide_usage: bool) -> None:
        self._stream, self._call, self._reservation, self._hide = stream, call, reservation, hide_usage
        self._chunks: AsyncIterator[Any] | None = None  # of those who ask for one chunk at a time

    async def __anext__(self) -> Any:
        if self._chunks is None:
            self._chunks = self._metered()
        return await anext(self._chunks)

    def __aiter__(self) -> AsyncIterator[Any]:
        return self._chunks or self._metered()

    async def _metered(self) -> AsyncIterator[Any]:
        try:
            async for chunk in self._stream:
                if not (self._call.saw(chunk) and self._hide and member(chunk, "choices") == []):
                    yield chunk
            await self._reservation._settle_or_end(self._call.total)
            self._call.ended()
        except BaseException as exc:
            self._leave(None if isinstance(exc, GeneratorExit) else exc)
            raise

    def _leave(self, error: BaseException | None = None) -> None:
        self._reservation.abandon(self._call.so_far)
        self._call.ended(error)

    async def close(self) -> None:
        await self._stream.close()
        self._leave()

    async def __aenter__(self) -> _AsyncStream:
        return self

    async def __aexit__(self, *_: Any) -> None:
        await self.close()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)
