"""The last work of a client: it delivers what waits, within a deadline, and logs what is lost."""

from __future__ import annotations

import time

import httpx2

from ._core import FLUSH_WAIT, Core
from ._flow import Effect, Flow, Pause, Post, Send
from ._observe import log

STEP = 0.05
LEAST_PATIENCE = 0.5
"""Seconds that a request gets even after the deadline, so that a healthy node still receives everything."""


class Deadline:
    """The end of the wait for nodes that do not answer."""

    def __init__(self, seconds: float) -> None:
        self._end = time.monotonic() + seconds

    def left(self) -> float:
        """The remaining seconds."""
        return max(0.0, self._end - time.monotonic())

    def patience(self) -> float:
        """Seconds to wait for a request that runs in the background."""
        return min(self.left(), FLUSH_WAIT)

    def shorten(self, effect: Effect) -> Effect:
        """Return a request whose timeouts respect the deadline."""
        if isinstance(effect, Post):
            return effect._replace(timeout=httpx2.Timeout(**self._shortened(effect.timeout.as_dict())))
        if isinstance(effect, Send):
            extensions = effect.request.extensions
            effect.request.extensions = {**extensions, "timeout": self._shortened(extensions["timeout"])}
        return effect

    def _shortened(self, timeouts: dict[str, float | None]) -> dict[str, float]:
        most = max(self.left(), LEAST_PATIENCE)
        return {name: most if seconds is None else min(seconds, most) for name, seconds in timeouts.items()}


def finish(core: Core, deadline: Deadline) -> Flow[None]:
    """Deliver the reports, and give the open reservations their usual lifetime."""
    flow = _deliver(core, deadline)
    try:
        effect = next(flow)
        while True:
            try:
                outcome = yield deadline.shorten(effect)
            except BaseException as exc:  # noqa: BLE001 - the flow decides what it means
                effect = flow.throw(exc)
            else:
                effect = flow.send(outcome)
    except StopIteration:
        _log_losses(core)


def _deliver(core: Core, deadline: Deadline) -> Flow[None]:
    yield from core.flush(max(deadline.patience(), LEAST_PATIENCE))
    while core.ledger.bills and deadline.left():
        core.nodes.wake()
        yield Pause(min(STEP, deadline.left()))
    if core.ledger and not core.ledger.bills:
        yield from core.flush(deadline.patience())
    yield from core.leases.hand_over(deadline.patience())
    yield from core.orphans.search(is_last=True)


def _log_losses(core: Core) -> None:
    if bills := core.ledger.bills:
        requests = "".join(f"\n{call.text()}" for call in bills)
        log.error("%d calls are not billed: no node has answered. Repeating them is safe:%s", len(bills), requests)
    if tokens := core.ledger.total:
        log.warning("%d consumed tokens are not reported", tokens)
