"""What a client has written to the store and seen in it, as a position that every node understands. No I/O."""

from __future__ import annotations

import threading
from collections.abc import Mapping

AFTER = "Clawd-After"
POSITION_WAIT = 1.0
"""Seconds for which a node may wait for the changes of a position."""
REPLICAS_WAIT = 5.0
"""Seconds for which a node may wait until others have a write."""

Position = Mapping[str, str]
"""The number of each name. As text, it is `NAME.NUMBER` with commas between the items."""


def text_of(position: Position) -> str:
    """A position as it is sent."""
    return ",".join(f"{name}.{number}" for name, number in sorted(position.items()))


class Session:
    """The position of a client. Answers to parallel calls arrive in any order, so it joins their positions."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self.position: Position = {}  # replaced, never changed

    def advance(self, sent: Position, reached: str) -> None:
        """Replace the position of a request by that of its answer, and keep what other calls have added meanwhile."""
        with self._lock:
            joined = {name: number for name, number in self.position.items() if sent.get(name) != number}
            for item in reached.split(","):
                name, _, number = item.strip().partition(".")
                have = joined.get(name, "")
                if (len(number), number) > (len(have), have):
                    joined[name] = number
            self.position = joined

    def after_fork(self) -> None:
        """A child process has seen what its parent has seen, but must not wait for a thread of the parent."""
        self._lock = threading.Lock()
