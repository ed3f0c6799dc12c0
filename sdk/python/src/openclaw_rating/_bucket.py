"""What sync and async buckets share."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from typing import Any, Generic, TypeVar

from ._models import TokenUsage
from ._usage import generated_bytes, merged, tokens_in

C = TypeVar("C")


def name_of(
    key: str | Callable[..., str], signature: inspect.Signature, args: tuple[Any, ...], kwargs: Mapping[str, Any]
) -> str:
    """The key of one call of a decorated function."""
    if callable(key):
        return key(*args, **kwargs)
    if "{" not in key:
        return key
    bound = signature.bind(*args, **kwargs)
    bound.apply_defaults()
    return key.format(**bound.arguments)


def amount(tokens: int | Callable[..., int], args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> int:
    """The tokens of one call of a decorated function."""
    return tokens(*args, **kwargs) if callable(tokens) else tokens


class StreamCost(Generic[C]):
    """What a stream that passes through a bucket has cost so far.

    Attributes:
        told: tokens that the nodes were told of.
    """

    def __init__(
        self,
        estimate: int,
        input_tokens: int | None,
        count: Callable[[C], int] | None,
        usage: Callable[[C], TokenUsage | None] | None,
    ) -> None:
        self._estimate, self._input_tokens = estimate, input_tokens
        self._count = count if count is not None or usage is not None else _one
        self._usage = usage
        self._counted = 0
        self._stated: TokenUsage | None = None
        self._bytes_since = 0
        self._began = False
        self.told = 0

    def saw(self, chunk: C) -> None:
        """Take in a chunk."""
        self._began = True
        if self._count is not None:
            self._counted += self._count(chunk)
        if self._usage is None:
            return
        if (stated := self._usage(chunk)) is None:
            self._bytes_since += generated_bytes(chunk)
        else:
            self._stated = merged(self._stated, stated)
            self._bytes_since = 0

    def classes(self) -> TokenUsage | None:
        """The classes of the tokens, as far as they are known."""
        if self._stated is not None or self._input_tokens is None:
            return self._stated
        return TokenUsage(self._input_tokens, self.total - self._input_tokens)

    @property
    def certain(self) -> int:
        """Tokens that were counted or stated, without any that are estimated: this total never becomes less."""
        return max(self.told, self._counted if self._stated is None else self._stated.total)

    @property
    def total(self) -> int:
        """Tokens to settle with at the end of the stream."""
        generated = tokens_in(self._bytes_since)
        if self._stated is not None:
            total = self._stated.total + generated
        elif self._count is not None:
            total = (self._input_tokens or 0) + self._counted
        elif self._input_tokens is None:
            total = max(self._estimate, generated)
        else:
            total = self._input_tokens + generated
        return max(self.told, total)

    @property
    def so_far(self) -> int:
        """Tokens to settle with when the stream ends early. One that never began costs nothing."""
        return self.total if self._began else 0


def _one(_: object) -> int:
    return 1
