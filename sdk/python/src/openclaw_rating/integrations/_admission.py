"""Begins and ends the reservation of a web request, for ASGI and WSGI alike."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from .. import _holds as holds
from .._calls import whole
from .._errors import OpenClawError, RateLimitError
from .._slots import Slot

if TYPE_CHECKING:
    from .._async.bucket import AsyncTokenBucket
    from .._flow import Flow
    from .._models import Decision
    from .._sync.bucket import TokenBucket

log = logging.getLogger("openclaw_rating")


def admit(bucket: TokenBucket | AsyncTokenBucket, agent: str, tokens: int) -> Flow[tuple[Decision, Slot | None]]:
    """Reserve for a request. A denied request has no slot."""
    try:
        held = yield from holds.reserve(bucket._core, agent, whole(tokens), bucket.policy)
    except RateLimitError as denial:
        if denial.decision is None:
            raise
        return denial.decision, None
    return held.decision, Slot(bucket._core, held)


def finish(slot: Slot) -> Flow[None]:
    """Free the slot. A failure must not spoil a response that is already computed."""
    slot.finished = True
    if (held := slot.take()) is None:
        return
    try:
        yield from holds.settle_request(slot.core, held, slot.used(held.tokens), slot.usage)
    except OpenClawError as error:
        log.warning("cannot end the reservation of a request, so it expires: %s", error)


def abandon(slot: Slot) -> None:
    """Free the slot in the background, after an error or a cancellation."""
    slot.finished = True
    if (held := slot.take()) is not None:
        holds.abandon(slot.core, held, slot.used(held.tokens), slot.usage)
