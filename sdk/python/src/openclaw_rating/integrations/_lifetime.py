"""The expiry of a conversation as a whole, whose newer records depend on older ones."""

from __future__ import annotations

import time
from collections.abc import Sequence

from ._records import Records

_GRACE_SECONDS = 120
"""How long records outlast their deadline. It covers a call in progress, and clocks that differ."""


def seconds_of_records(ttl_seconds: int | None) -> int | None:
    """The TTL of each record of a conversation with a TTL."""
    if ttl_seconds is None:
        return None
    if ttl_seconds < 1:
        raise ValueError(f"ttl_seconds must be at least 1, not {ttl_seconds}")
    return ttl_seconds * 3 // 2 + _GRACE_SECONDS


class Lifetime:
    """One record has a deadline until which all records below some prefixes exist.

    A use in the last `ttl_seconds` before the deadline extends all of them, so that happens at most twice in a TTL.
    """

    def __init__(self, records: Records, ttl_seconds: int | None, key: str, prefixes: Sequence[str]) -> None:
        self._records = records
        self._ttl = ttl_seconds
        self._key = key
        self._prefixes = prefixes

    def _deadline(self) -> float | None:
        record = self._records.get(self._key)
        return float(record.content) if record else None

    def has_ended(self) -> bool:
        """Whether some records may have expired."""
        deadline = self._deadline() if self._ttl else None
        return deadline is not None and deadline <= time.time()

    def use(self) -> None:
        """Extend the conversation, or delete its remains if it has ended."""
        if self._ttl is None:
            return
        now = time.time()
        deadline = self._deadline()
        if deadline is not None and deadline >= now + self._ttl:
            return
        for prefix in self._prefixes:
            if deadline is not None and deadline <= now:
                self._records.delete_prefix(prefix)
            else:
                self._records.extend(prefix)
        # The deadline outlasts every record that is written before the next extension.
        self._records.put_value(self._key, str(now + 1.5 * self._ttl).encode(), 3 * self._ttl + 2 * _GRACE_SECONDS)
