"""What others can watch: decisions, requests to nodes, calls of models."""

from __future__ import annotations

import logging
import threading
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from ._models import Decision, Source, TokenUsage

log = logging.getLogger("openclaw_rating")


@dataclass(frozen=True, slots=True)
class ModelCall:
    """A completed model call.

    Attributes:
        seconds: how long it took; for a stream, until its end.
        error: the kind of error, or None.
    """

    model: str
    agent: str | None
    seconds: float
    usage: TokenUsage | None = None
    response_model: str | None = None
    finish_reason: str | None = None
    error: str | None = None


class NetUsage:
    """Usage for counters, which cannot fall: what is given back is taken off what is used next."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._given_back: dict[str, int] = {}

    def add(self, label: str, tokens: int) -> int:
        """Take in usage, or a refund as fewer tokens than none; returns by how much the counter goes up."""
        with self._lock:
            tokens -= self._given_back.pop(label, 0)
            if tokens < 0:
                self._given_back[label] = -tokens
            return max(0, tokens)


class Observer:
    """Receives a client's events. Override the methods that you need. The client logs and ignores their exceptions."""

    def on_decision(self, decision: Decision, seconds: float) -> None:
        """Called after each decision of a bucket."""

    def on_usage(self, agent: str, tokens: int, source: Source) -> None:
        """Called when tokens are used. The number is negative for a refund.

        A reservation counts here when it is settled, with its actual usage.
        """

    def on_unavailable(self, url: str, reason: str) -> None:
        """Called when a node becomes unreachable."""

    def on_recovered(self, url: str) -> None:
        """Called when a node is reachable again."""

    def on_model_call(self, call: ModelCall) -> None:
        """Called when a model call ends."""


class Observers:
    """Those who watch one client."""

    def __init__(self) -> None:
        self._all: tuple[Observer, ...] = ()

    def add(self, observer: Observer) -> None:
        self._all += (observer,)

    def remove(self, observer: Observer) -> None:
        self._all = tuple(one for one in self._all if one is not observer)

    def __bool__(self) -> bool:
        return bool(self._all)

    def decision(self, decision: Decision, seconds: float) -> None:
        self._tell(lambda one: one.on_decision(decision, seconds))

    def usage(self, agent: str, tokens: int, source: Source) -> None:
        self._tell(lambda one: one.on_usage(agent, tokens, source))

    def unavailable(self, url: str, reason: str) -> None:
        log.warning("%s is out of use: %s", url, reason)
        self._tell(lambda one: one.on_unavailable(url, reason))

    def recovered(self, url: str) -> None:
        log.info("%s is in use again", url)
        self._tell(lambda one: one.on_recovered(url))

    def model_call(self, call: ModelCall) -> None:
        self._tell(lambda one: one.on_model_call(call))

    def _tell(self, say: Callable[[Observer], None]) -> None:
        for one in self._all:
            try:
                say(one)
            except Exception:
                log.exception("an observer failed")
