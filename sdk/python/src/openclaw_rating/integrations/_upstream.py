"""The turns of web requests in the queue of an upstream."""

from __future__ import annotations

import math
import threading
from collections import Counter
from typing import TYPE_CHECKING

from .._http import MAX_CONNECTIONS
from .._local import SECOND
from .._observe import log
from .._turns import RENEWAL, BaseTurn

if TYPE_CHECKING:
    from .._flow import Flow
    from .._models import JSON
    from .._turns import Pools

MOST_WAITING = MAX_CONNECTIONS * 3 // 4
"""Each waiting request occupies a connection, and decisions and renewals need the others."""
CROWDED = MAX_CONNECTIONS // 2
"""Beyond so many waiting requests, only an agent without one may wait, so that floods shut nobody out."""

RETRY_AFTER = 1.0
WARNING_PAUSE = 60 * SECOND


class Upstream:
    """Counts the requests of a middleware that a node has told to wait.

    A request whose first answer is still on its way does not count, so neither a burst before free slots
    nor a silent node causes refusals.
    """

    def __init__(self, pools: Pools, name: str, most_of_agent: int) -> None:
        self.pools = pools
        self.name = name
        self._most_of_agent = most_of_agent
        self._waiting: Counter[str] = Counter()
        self._total = 0
        self._lock = threading.Lock()
        self._warned_at = -math.inf

    def has_room(self, agent: str) -> bool:
        """Whether a further request of an agent may wait."""
        most = self._most_of_agent if self._total < CROWDED else 1
        return self._waiting[agent] < most and self._total < MOST_WAITING

    def enter(self, agent: str) -> bool:
        """Count a waiting request, if there is room for it."""
        with self._lock:
            if not self.has_room(agent):
                return False
            self._waiting[agent] += 1
            self._total += 1
            return True

    def leave(self, agent: str) -> None:
        """Undo `enter`."""
        with self._lock:
            self._total -= 1
            self._waiting[agent] -= 1
            if not self._waiting[agent]:
                del self._waiting[agent]

    def warn(self, cause: str) -> None:
        """Log that requests pass without a turn, at most once a minute."""
        now = self.pools.nodes.now()
        if now - self._warned_at >= WARNING_PAUSE:
            self._warned_at = now
            log.warning("requests to %s pass without a turn: %s", self.name, cause)


class RequestTurn(BaseTurn):
    """The turn of one request. Call `keep` after `take`, whatever its outcome. `end` may come at any time."""

    def __init__(self, upstream: Upstream, agent: str, owner: object) -> None:
        super().__init__(upstream.pools, agent, {"upstream": upstream.name}, owner)
        self._upstream = upstream
        self._is_open = False  # A node may know the turn.
        self._is_fresh = True
        self._skipped = ""
        self._began: int | None = None

    def take(self) -> Flow[float | None]:
        """Return None when the request may run, or else the seconds after which to try again."""
        if not self._upstream.has_room(self._agent):
            return RETRY_AFTER
        answer = yield from self._ask(0)
        if answer["state"] == "waiting" and self._upstream.enter(self._agent):
            try:
                while answer["state"] == "waiting" and not self.ended:
                    answer = yield from self._ask(RENEWAL)
            finally:
                self._upstream.leave(self._agent)
        if answer["state"] in ("waiting", "busy"):
            return float(answer.get("retry_after_ms", 0) / 1000 or RETRY_AFTER)
        return None

    def _ask(self, wait: float) -> Flow[JSON]:
        self._is_open = True
        answer = yield from self._send(wait)
        if "failure" in answer:  # A node that returns learns of the request from a renewal.
            self._skipped = answer["failure"]
            return answer
        self._is_open = answer["state"] in ("waiting", "running")
        if answer["state"] == "no_pool":
            name = self._upstream.name
            self._skipped = f"no pool has this upstream: run clawd pool set {name} --upstream {name} --capacity SLOTS"
        return answer

    def warn_if_skipped(self) -> None:
        """Call it for admitted requests only, because a stopped agent gets no turn either."""
        if self._skipped:
            self._upstream.warn(self._skipped)

    def keep(self) -> None:
        """Renew the turn in the background."""
        self._began = self._pools.nodes.now()
        if self._is_open:
            self.run()

    def report(self) -> Flow[bool]:
        """Send the state, unless the node has only just stated it."""
        if self._is_fresh and not self.ended:
            self._is_fresh = False
            return True
        return (yield from super().report())

    def end(self) -> None:
        """State milliseconds as tokens, so that the queue divides the time of the service.

        A status or an output would make the queue learn slots and quotas, as it does for a model.
        """
        milliseconds = 0 if self._began is None else (self._pools.nodes.now() - self._began) * 1000 // SECOND
        self._change(state="ended", input_tokens=max(milliseconds, 1))
