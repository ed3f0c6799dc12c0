"""The state of one reservation."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal

from ._local import BucketKey, Need
from ._models import JSON, Beside, Decision, Settlement, TokenUsage, UsageEvent
from ._usage import Progress


@dataclass
class Held:
    """One reservation.

    Attributes:
        kind: a hold of a node; or consumption that a node knows of; or that none knows of yet; or that none is told of
            before it is settled.
        beside: what was kept beside tokens.
        used: the total said so far by settling in parts.
        noted: how much of it those who watch were told of.
        settlement: the outcome, once it is final.
        classes: tells the classes of the tokens that were used until now, where they are known.
        call: the call of a model that is billed when the reservation is settled.
        priced: how the node has priced that call.
        need: what was taken from the limits in this process beside the tokens, while no node answered.
        refusal: why a node has refused the last final settlement, and that request. Until another settlement replaces
            it, the reservation counts as unbilled.
    """

    key: BucketKey
    tokens: int
    decision: Decision
    kind: Literal["hold", "node", "local", "untold"]
    id: str | None = None
    beside: Beside | None = None
    used: int = 0
    noted: int = 0
    settlement: Settlement | None = None
    classes: Callable[[], TokenUsage | None] | None = None
    call: Progress | None = None
    priced: JSON | None = None
    need: Need | None = None
    refusal: str = ""

    def billed(self, used: int) -> UsageEvent | None:
        """The usage of the call, unless it has used no tokens."""
        return self.call.event(self.key[0]) if self.call and used else None

    def names(self) -> JSON | None:
        """What a node that has priced the call needs to find the price of its usage."""
        return self.call.names() if self.call and self.priced else None

    def classes_of(self, used: int) -> TokenUsage | None:
        """The classes with which to settle the tokens. An agent with a single bucket has no limit that needs them."""
        kept = self.beside and self.beside.classes
        found = self.classes() if self.classes else kept
        return found if found and 0 < found.total <= used and (kept or self.decision.limits) else None
