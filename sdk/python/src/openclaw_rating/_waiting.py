"""Waiting for tokens: in the queue of a node where that is possible, otherwise by asking again."""

from __future__ import annotations

import math
import random
from typing import TYPE_CHECKING, TypeVar

from ._errors import RateLimitError
from ._flow import Flow, Pause
from ._literal import seconds
from ._local import SECOND

if TYPE_CHECKING:
    from collections.abc import Callable

    from ._core import Core
    from ._models import Beside, Decision, InlinePolicy

T = TypeVar("T")

FIRST_WAIT = 1.0
"""Seconds that a call waits on a node before any node has answered it: a node that hangs looks like one that waits."""
LONGEST_WAIT = 30.0
"""Seconds that one request waits on a node. Load balancers close connections that are silent for a minute."""
LONGEST_PAUSE = 5.0
"""Seconds after which a waiting caller asks again, however long the wait was said to be: others may have refunded."""


def acquire(
    core: Core,
    agent: str,
    tokens: int,
    policy: InlinePolicy | None,
    wait: bool | float | str,
    beside: Beside | None = None,
) -> Flow[Decision]:
    """Ask until the tokens are granted or the time is over."""

    def attempt(wait_ms: int) -> Flow[Decision]:
        may_move = wait_ms > 1000 * FIRST_WAIT
        decision = yield from core.decide(agent, tokens, policy, beside, wait_ms=wait_ms, may_move=may_move)
        if not decision.allowed:
            raise RateLimitError.of(decision)
        return decision

    return until_granted(core, wait, attempt)


def until_granted(core: Core, wait: bool | float | str, attempt: Callable[[int], Flow[T]]) -> Flow[T]:
    """Repeat an attempt that raises its denial. It receives the milliseconds that it may wait on a node."""
    patience = math.inf if wait is True else float(seconds("wait", wait or 0))
    started, left, longest = core.now(), patience, FIRST_WAIT
    while True:
        places = core.waiting_places
        queued = left > 0 and places.acquire(blocking=False)
        try:
            return (yield from attempt(math.ceil(min(left, longest) * 1000) if queued else 0))
        except RateLimitError as denial:
            decision = denial.decision
            left = patience - (core.now() - started) / SECOND
            # Nobody knows when a stopped agent is resumed.
            if decision is None or decision.reason or left <= 0 or (decision.retry_after or 0) > left:
                raise
        finally:
            if queued:
                places.release()
        before, longest = longest, LONGEST_WAIT if decision.source == "node" else FIRST_WAIT
        if queued and before < longest:
            continue
        # A little later than told, and not all at once: whoever waits for the same tokens was told the same.
        pause = min(1.0 if decision.retry_after is None else decision.retry_after, LONGEST_PAUSE)
        yield Pause(min(max(pause, 0.001) * (1 + 0.1 * random.random()), left))
        left = patience - (core.now() - started) / SECOND
