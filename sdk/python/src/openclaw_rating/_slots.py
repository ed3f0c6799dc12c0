"""The reservations that web middlewares have made for the running request."""

from __future__ import annotations

from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from ._core import Core
    from ._holds import Held

_current: ContextVar[tuple[Slot, ...]] = ContextVar("openclaw_slots", default=())


class Slot:
    """A request's reservation. A metered call for the same agent replaces it."""

    def __init__(self, core: Core, held: Held) -> None:
        self.core = core
        self.agent = held.key[0]
        self.finished = False
        self._open = {"held": held}  # `pop` is atomic, so only one thread ends the reservation.

    def take(self) -> Held | None:
        """Return the reservation to the first caller, who must end it."""
        return self._open.pop("held", None)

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
