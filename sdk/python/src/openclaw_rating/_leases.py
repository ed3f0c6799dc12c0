"""Renews the holds for which a node asks that.

The node has shortened such a hold because it takes a slot of concurrency, or its expiry would return its amount while
its call runs.

A thread renews them, also for the asynchronous client: a call that blocks its event loop must keep its slot. The thread
exists only while there are leases. A failed renewal never ends a call.
"""

from __future__ import annotations

import threading
import weakref
from dataclasses import dataclass
from typing import TYPE_CHECKING

import httpx2

from . import _calls as calls
from ._errors import APIStatusError, OpenClawError
from ._flow import Flow, Pause
from ._local import SECOND
from ._observe import log

if TYPE_CHECKING:
    from collections.abc import Callable

    from ._endpoints import Endpoint
    from ._held import Held
    from ._nodes import Nodes

RENEWALS = 5
"""How often a lease is renewed within its lifetime."""
USUAL_SECONDS = 300
"""A hold stays open for this long even if the program has kept only its ID."""
LONGEST_SECONDS = 3600
"""After this long, the program has probably forgotten its reservation."""
ROUND_SECONDS = 1.0
WAIT_STEP = 0.005
ENDED = (404, 409, 410)


@dataclass(slots=True)
class _Lease:
    held: weakref.ref[Held]
    seconds: int
    opened: int
    renewed: int

    @property
    def used(self) -> int:
        held = self.held()
        return 0 if held is None else held.used

    def is_due(self, now: int) -> bool:
        return now - self.renewed >= self.seconds * SECOND // RENEWALS

    def is_abandoned(self, now: int) -> bool:
        longest = USUAL_SECONDS - self.seconds if self.held() is None else LONGEST_SECONDS
        return self.renewed - self.opened >= longest * SECOND or now - self.opened > 2 * LONGEST_SECONDS * SECOND


class Leases:
    """The leases of one client, by the IDs of their holds. Safe for concurrent use.

    Attributes:
        send: sends a request from the thread; the driver sets it.
    """

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self.send: Callable[[httpx2.Request], httpx2.Response] | None = None
        self.after_fork()

    def after_fork(self) -> None:
        """Begin anew: the parent process renews its own leases."""
        self._lock = threading.RLock()
        self._closed = threading.Event()
        self._leases: dict[str, _Lease] = {}
        self._thread: threading.Thread | None = None
        self._is_renewing = False

    def keep(self, held: Held, seconds: int) -> None:
        """Renew a hold until `end`."""
        now = self._nodes.now()
        with self._lock:
            self._leases[held.id or ""] = _Lease(weakref.ref(held), seconds, now, now)
            if self._thread is not None:
                return
            thread = threading.Thread(target=self._rounds, name="openclaw-rating-leases", daemon=True)
            self._thread = thread
        thread.start()  # With gevent, a start under a lock could block all greenlets.

    def end(self, hold_id: str | None) -> None:
        """Stop the renewals of a hold."""
        self._leases.pop(hold_id or "", None)

    def hand_over(self, wait: float) -> Flow[None]:
        """Stop all renewals, and give the holds their usual lifetime, because another program may settle them.

        A renewal that is under way gets `wait` seconds to end first. A later renewal would shorten its hold again, and
        would open a connection in an HTTP client that the program has closed.
        """
        self._closed.set()
        leases = self._leases.copy()
        self._leases.clear()
        # A round that begins from here on finds no lease. A join would block the loop that may carry the renewal.
        for _ in range(int(wait / WAIT_STEP)):
            if not self._is_renewing:
                break
            yield Pause(WAIT_STEP)
        for hold_id, lease in leases.items():
            if lease.seconds >= USUAL_SECONDS:
                continue
            seconds = max(lease.seconds, USUAL_SECONDS - (self._nodes.now() - lease.opened) // SECOND)
            try:
                yield from self._nodes.execute(calls.renew(hold_id, lease.used, seconds), at_once=True, max_retries=0)
            except OpenClawError as error:
                if not isinstance(error, APIStatusError) or error.status_code not in ENDED:
                    log.warning("the reservation %s ends within %d s: %s", hold_id, lease.seconds, error)

    def _rounds(self) -> None:
        while not self._closed.wait(ROUND_SECONDS):
            self._is_renewing = True
            try:
                self.renew_due()
            except Exception:  # noqa: BLE001 - the next round may fare better
                log.warning("a reservation could not be renewed", exc_info=True)
            finally:
                self._is_renewing = False
            with self._lock:
                if not self._leases:
                    self._thread = None
                    return

    def renew_due(self) -> None:
        """One round. A node that fails is not asked again in it."""
        endpoints = sorted(self._nodes.endpoints.all, key=lambda one: one.open)
        for hold_id, lease in self._leases.copy().items():
            now = self._nodes.now()
            if lease.is_abandoned(now):
                self.end(hold_id)
            while endpoints and hold_id in self._leases and lease.is_due(now):
                if self._renew(hold_id, lease, endpoints[0]):
                    lease.renewed = now
                else:
                    del endpoints[0]

    def _renew(self, hold_id: str, lease: _Lease, endpoint: Endpoint) -> bool:
        """Returns whether the node has answered."""
        call = calls.renew(hold_id, lease.used, lease.seconds)
        if self.send is None:
            return False
        try:
            response = self.send(self._nodes.messages.request(call, endpoint))
        except httpx2.TransportError:
            return False
        if response.status_code in ENDED:
            self.end(hold_id)
        return response.status_code < 500 or b'"code":"postponed"' in response.content
