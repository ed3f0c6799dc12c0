"""Cancels the reservations whose answer this client has given up on.

A node may have opened such a reservation, or may open it when a pause ends. Nobody would settle it, so it would cost
its whole amount when it expires. Repeating the request with its key returns the ID. Unlike waiting for the first
answer, that also works after the node has crashed.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from . import _calls as calls
from ._errors import APIStatusError, OpenClawError
from ._local import SECOND

if TYPE_CHECKING:
    from ._flow import Flow
    from ._nodes import Nodes

MOST = 10_000
"""Further reservations expire."""
STEP = SECOND
KEY_LIFE = 600 * SECOND
"""The nodes remember a retry key for this long."""
REPLAY_ONLY = ("Clawd-Replay-Only", "true")
"""Keeps a repetition from opening a reservation itself."""


@dataclass(slots=True)
class _Search:
    call: calls.Call[calls.Reserved]
    end: int
    due: int
    pause: int = STEP


class Orphans:
    """The searches of one client, by their retry keys. Safe for concurrent use."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._searches: dict[str | None, _Search] = {}

    def after_fork(self) -> None:
        """Begin anew: the parent process makes its own searches."""
        self._searches = {}

    def add(self, lost: calls.Call[calls.Reserved]) -> None:
        """Search for what the attempts of a call may have reserved."""
        if len(self._searches) >= MOST:
            return
        now = self._nodes.now()
        call = replace(lost, headers=(REPLAY_ONLY,), wait_ms=0, frequent=False, missing_means=None)
        self._searches[call.key] = _Search(call, now + KEY_LIFE, now + STEP)
        self._nodes.wake()

    def next_due(self) -> int | None:
        """When the next attempt is due."""
        return min((search.due for search in self._searches.copy().values()), default=None)

    def search(self, *, is_last: bool = False) -> Flow[None]:
        """Make the attempts that are due, or a last one of each search."""
        searches = self._searches.copy().values()
        for search in searches:
            is_due = is_last or search.due <= self._nodes.now()
            if is_due and not (yield from self._attempt(search)):
                for other in searches:  # They would fail, too.
                    other.due = max(other.due, self._nodes.now() + STEP)
                return

    def _attempt(self, search: _Search) -> Flow[bool]:
        """Returns whether a node has answered."""
        nodes = self._nodes
        try:
            if nodes.now() < search.end:
                found = yield from nodes.execute(search.call, at_once=True, max_retries=0)
                if found.id:
                    yield from nodes.execute(calls.cancel(found.id), at_once=True, max_retries=0)
        except APIStatusError as error:
            if error.status_code >= 500 or error.status_code == 429:
                return False
            # Another node may still bring the key, or the first attempt is in progress.
            if error.status_code == 404 or error.retry_after is not None:
                search.due = nodes.now() + search.pause
                search.pause *= 2
                return True
        except OpenClawError:
            return False
        self._searches.pop(search.call.key, None)
        return True
