"""Large values of channels, in chunks that the checkpoints of a thread share.

A chunk is named by its hash. So an unchanged document is stored once, and a growing list adds only its end.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import NamedTuple

from ..._errors import OpenClawError
from .._records import Records

INLINE_BYTES = 2048
"""A value up to this size stays in its checkpoint."""
_CHUNK_BYTES = 64 * 1024
_START_BYTES = 16


class Chunked(NamedTuple):
    """What a checkpoint has instead of a value."""

    kind: str
    start: str
    """The first bytes in hex. They have the length of a list, and would make its first chunk differ each time."""
    hashes: list[str]


def hashes_of(values: Iterable[Chunked]) -> set[str]:
    """The chunks that some values need."""
    return {name for value in values for name in value.hashes}


class Chunks:
    """The chunks below one prefix."""

    def __init__(self, records: Records, prefix: str) -> None:
        self._records = records
        self._prefix = prefix

    def write(self, kind: str, content: bytes, stored: set[str]) -> Chunked:
        """Store a value. `stored` has chunks that exist, and gets the new ones."""
        hashes = []
        for start in range(_START_BYTES, len(content), _CHUNK_BYTES):
            chunk = content[start : start + _CHUNK_BYTES]
            name = hashlib.sha256(chunk).hexdigest()[:32]
            if name not in stored:
                self._records.put_value(self._prefix + name, chunk)
                stored.add(name)
            hashes.append(name)
        return Chunked(kind, content[:_START_BYTES].hex(), hashes)

    def read(self, value: Chunked, known: dict[str, bytes]) -> tuple[str, bytes]:
        """The type and the bytes of a value. `known` has chunks that were read before, and gets the new ones."""
        for name in value.hashes:
            if name not in known:
                record = self._records.await_record(self._prefix + name)
                if record is None:
                    raise OpenClawError(f"{self._prefix}{name} is missing: its thread was pruned or deleted meanwhile")
                known[name] = record.content
        return value.kind, b"".join([bytes.fromhex(value.start), *(known[name] for name in value.hashes)])

    def delete(self, hashes: Iterable[str]) -> None:
        """Remove chunks that no checkpoint needs."""
        self._records.delete_keys([self._prefix + name for name in hashes])
