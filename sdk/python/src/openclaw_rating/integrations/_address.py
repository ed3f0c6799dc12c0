"""Counts by the caller's address, for a middleware that has got no key."""

from __future__ import annotations

import copy
from dataclasses import replace
from typing import TYPE_CHECKING, TypeVar

from .._names import FORGET_IDLE, limit_name

if TYPE_CHECKING:
    from .._async.bucket import AsyncTokenBucket
    from .._sync.bucket import TokenBucket

B = TypeVar("B", bound="TokenBucket | AsyncTokenBucket")

_PREFIX = "http:"


def key_of_address(address: str | None) -> str:
    """Callers without an address, as on a Unix socket, share one agent."""
    return _PREFIX + (address or "unknown")


def for_addresses(bucket: B, forget_idle: bool) -> B:
    """Give the limit of a bucket a name under which the nodes forget idle addresses.

    A program may use a name of its own elsewhere, as in a refund, so such a limit stays as it is.
    """
    limit = bucket.policy
    if limit is None or limit.name:
        return bucket
    prefix = FORGET_IDLE + _PREFIX if forget_idle else _PREFIX
    name = limit_name(limit.capacity, limit.refill_rate, limit.interval_seconds, prefix, is_marked=not forget_idle)
    named = copy.copy(bucket)
    named.policy = replace(limit, name=name)
    return named
