"""Admits a web request, and returns what it has taken, for ASGI and WSGI alike."""

from __future__ import annotations

import hashlib
from contextlib import contextmanager, nullcontext
from typing import TYPE_CHECKING

from .. import _holds as holds
from .._calls import name_of, whole
from .._errors import RateLimitError
from .._labels import Block, Labels
from .._models import Beside, Decision
from .._names import fit_name
from .._slots import Slot
from ._upstream import RequestTurn, Upstream

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .._async.bucket import AsyncTokenBucket
    from .._flow import Flow
    from .._sync.bucket import TokenBucket

_MAX_SESSION_BYTES = 64


def fit_session(key: str | None) -> str | None:
    """Replace a session that a node would refuse with its hash."""
    if key is None or key == "":
        return None
    name = name_of(key)
    encoded = name.encode(errors="surrogatepass")
    is_valid = len(encoded) <= _MAX_SESSION_BYTES and fit_name(name) == name
    return name if is_valid else hashlib.sha256(encoded).hexdigest()


class Admission:
    """One request under a middleware.

    Attributes:
        slot: the reservation of the request, if it has one.
        turn: its turn in the queue of an upstream, if it needs one.
    """

    def __init__(
        self,
        bucket: TokenBucket | AsyncTokenBucket,
        agent: str,
        tokens: int,
        session: str | None,
        upstream: Upstream | None,
    ) -> None:
        self._bucket = bucket
        self.agent = agent
        self.tokens = whole(tokens)
        self.session = fit_session(session)
        self.slot: Slot | None = None
        self.turn = RequestTurn(upstream, agent, self) if upstream else None

    @property
    def is_plain(self) -> bool:
        """Whether the middleware has nothing to do after the decision."""
        return self.slot is None and self.session is None and self.turn is None

    def busy(self, retry_after: float) -> Decision:
        """The denial of a request that gets no turn."""
        return Decision(False, self.agent, self.tokens, 0, 0, retry_after, cause="queue")

    def note(self, decision: Decision) -> None:
        """Take in the decision about the request."""
        if not decision.allowed:
            self.end_turn()
        elif self.turn:
            self.turn.warn_if_skipped()

    def end_turn(self) -> None:
        """Give the slot of the upstream to the next request."""
        if self.turn:
            self.turn.end()

    def reserve(self) -> Flow[Decision]:
        """Reserve for the request. A denied request has no slot."""
        core = self._bucket._core
        beside = Beside.of(None, None, self.session)
        try:
            held = yield from holds.reserve(core, self.agent, self.tokens, self._bucket.policy, beside=beside)
        except RateLimitError as denial:
            if denial.decision is None:
                raise
            return denial.decision
        self.slot = Slot(core, held)
        return held.decision

    @contextmanager
    def active(self) -> Iterator[None]:
        """Make the calls in a block belong to the request."""
        with Block(Labels(session=self.session)), self.slot.active() if self.slot else nullcontext():
            yield

    def finish(self) -> Flow[None]:
        """Free the slot. A failure must not spoil a response that is already computed."""
        if (slot := self.slot) is None:
            return
        slot.finished = True
        if (held := slot.take()) is None:
            return
        yield from holds.settle_or_end(slot.core, held, slot.used(held.tokens), usage=slot.usage)

    def abandon(self) -> None:
        """Free in the background whatever the request still has."""
        self.end_turn()
        if (slot := self.slot) is None:
            return
        slot.finished = True
        if (held := slot.take()) is not None:
            holds.abandon(slot.core, held, slot.used(held.tokens), slot.usage)
