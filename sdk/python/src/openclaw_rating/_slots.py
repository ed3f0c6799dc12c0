"""The reservations that web middlewares have made for the running request."""

from __future__ import annotations

import threading
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from ._core import Core
    from ._held import Held
    from ._models import UsageEvent

_current: ContextVar[tuple[Slot, ...]] = ContextVar("openclaw_slots", default=())


class Slot:
    """A request's reservation. A metered call for the same agent replaces it."""

    def __init__(self, core: Core, held: Held) -> None:
        self.core = core
        self.agent = held.key[0]
        self.finished = False
        self.usage: UsageEvent | None = None
        self._held: Held | None = held
        self._lock = threading.Lock()

    def attach(self, usage: UsageEvent) -> bool:
        """Return whether the settlement will carry the usage."""
        with self._lock:
            if self._held is None or self.usage is not None:
                return False
            self.usage = usage
            return True

    def take(self) -> Held | None:
        """Return the reservation to the first caller, who must end it."""
        with self._lock:
            held = self._held
            self._held = None
            return held

    def used(self, otherwise: int) -> int:
        """The tokens of the attached usage, if there is one."""
        return otherwise if self.usage is None else self.usage.input_tokens + self.usage.output_tokens

    @contextmanager
    def active(self) -> Iterator[None]:
        """Make the calls in a block belong to the request."""
        token = _current.set((self, *_current.get()))
        try:
            yield
        finally:
            _current.reset(token)


def slot_of(agent: str) -> Slot | None:
    """Return the agent's slot, if the caller runs inside an unfinished request."""
    for slot in _current.get():
        if slot.agent == agent and not slot.finished:
            return slot
    return None
