"""Records of any size in the key-value store, for the state of agent frameworks.

A small record is one value. A large record is written in parts, and then becomes visible with the one value that
names them, so a crash never shows half of it.
"""

from __future__ import annotations

import copy
import hashlib
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from secrets import token_hex
from typing import TYPE_CHECKING
from urllib.parse import quote

from .._errors import NotFoundError, OpenClawError
from .._models import Entry, Page
from ._blocking import Blocking

if TYPE_CHECKING:
    from .._async.client import AsyncOpenClawClient
    from .._sync.client import OpenClawClient

_PART_BYTES = 512 * 1024
_PARTS_TYPE = "application/vnd.clawd.parts+json"
_LONGEST_LABEL = 200
_PAGE = 1000
_LAST_NUMBER = 10**15
_PATIENCE_SECONDS = 5.0


def label(name: object) -> str:
    """A name as one short segment of a key."""
    text = quote(str(name), safe="")
    return text if len(text) <= _LONGEST_LABEL else "#" + hashlib.sha256(text.encode()).hexdigest()


@dataclass(frozen=True)
class Record:
    """The content of a record, and the entry that has it or names its parts."""

    entry: Entry
    content: bytes


class Records:
    """Reads and writes records, by majority unless `replicas` is something else."""

    def __init__(
        self, client: OpenClawClient | AsyncOpenClawClient, replicas: int | str | None, ttl_seconds: int | None = None
    ) -> None:
        blocking = Blocking(client)
        self.in_thread = blocking.in_thread
        self._kv = blocking.kv
        self._ttl = ttl_seconds
        self._replicas = replicas or "majority"
        self._read_from = "majority" if self._replicas == "majority" else None

    def expiring(self, ttl_seconds: int | None) -> Records:
        """The same records, for writes with another TTL."""
        other = copy.copy(self)
        other._ttl = ttl_seconds
        return other

    def _put(self, key: str, value: bytes | dict[str, object], if_match: str | None = None) -> None:
        kind = None if isinstance(value, bytes) else _PARTS_TYPE
        self._kv.put(key, value, content_type=kind, ttl_seconds=self._ttl, if_match=if_match, replicas=self._replicas)

    def put_value(self, key: str, content: bytes, ttl_seconds: int | None = None) -> None:
        """Write a record that is known to be small."""
        self._kv.put(key, content, ttl_seconds=ttl_seconds or self._ttl, replicas=self._replicas)

    def put(self, root: str, key: str, content: bytes, if_match: str | None = None) -> None:
        """Write a record. Its parts are below `root`, so that the deletion of that prefix removes them."""
        if len(content) <= _PART_BYTES:
            self._put(key, content, if_match)
            return
        prefix = f"{root}parts/{token_hex(16)}/"
        starts = range(0, len(content), _PART_BYTES)
        for number, start in enumerate(starts):
            self._put(f"{prefix}{number}", content[start : start + _PART_BYTES])
        self._put(key, {"prefix": prefix, "parts": len(starts)}, if_match)

    def replace(self, root: str, old: Entry, content: bytes | None, if_match: str | None = None) -> None:
        """Replace a record, or with None delete it, and then remove its former parts."""
        if content is not None:
            self.put(root, old.key, content, if_match)
        else:
            self._kv.delete(old.key, if_match=if_match, replicas=self._replicas)
        if old.content_type == _PARTS_TYPE:
            self.delete_prefix(old.json()["prefix"])

    def append(self, root: str, log: str, content: bytes) -> None:
        """Add a record that `scan` finds before the other records of a log. Concurrent appends all stay."""
        newest = next(self.entries(log), None)
        number = int(newest.key[len(log) :].partition("-")[0]) if newest else _LAST_NUMBER
        self.put(root, f"{log}{number - 1:015}-{token_hex(8)}", content)

    def delete(self, entries: Sequence[Entry]) -> None:
        """Delete records, and then their parts."""
        large = [self._entry(entry.key) for entry in entries if entry.content_type == _PARTS_TYPE]
        self.delete_keys([entry.key for entry in entries])
        for entry in filter(None, large):
            self.delete_prefix(entry.json()["prefix"])

    def delete_keys(self, keys: Sequence[str]) -> None:
        """Delete keys, in their order."""
        for start in range(0, len(keys), _PAGE):
            self._delete_batch(keys[start : start + _PAGE])

    def _delete_batch(self, keys: Sequence[str]) -> None:
        for result in self._kv.batch([{"op": "delete", "key": key} for key in keys], replicas=self._replicas):
            if result.status not in (204, 404):
                raise OpenClawError(f"cannot delete {result.key}: status {result.status}")

    def extend(self, prefix: str) -> None:
        """Give all keys with a prefix the TTL of a new record."""
        if not self._ttl:
            return
        for entry in self.entries(prefix, first_page=_PAGE):
            with suppress(NotFoundError):
                self._kv.expire(entry.key, self._ttl, replicas=self._replicas)

    def delete_prefix(self, prefix: str) -> None:
        """Delete all keys with a prefix."""
        self._kv.delete_prefix(prefix, replicas=self._replicas)

    def get(self, key: str) -> Record | None:
        """The record with a key."""
        return self._complete(self._entry(key))

    def await_record(self, key: str) -> Record | None:
        """The record that another one names. A read that is not by majority may find the two in any order."""
        deadline = time.monotonic() + _PATIENCE_SECONDS
        while not (record := self.get(key)) and time.monotonic() < deadline:
            time.sleep(0.05)
        return record

    def _get(self, key: str) -> Entry:
        return self._kv.get(key, replicas=self._read_from)

    def _page(self, prefix: str, after: str | None, limit: int, *, values: bool) -> Page:
        return self._kv.list(prefix=prefix, after=after, limit=limit, values=values, replicas=self._read_from)

    def _entry(self, key: str) -> Entry | None:
        with suppress(NotFoundError):
            return self._get(key)
        return None

    def _complete(self, entry: Entry | None) -> Record | None:
        deadline = time.monotonic() + _PATIENCE_SECONDS
        while entry and entry.content_type == _PARTS_TYPE:
            named = entry.json()
            with suppress(NotFoundError):
                parts = [self._get(f"{named['prefix']}{n}").value or b"" for n in range(named["parts"])]
                return Record(entry, b"".join(parts))
            if time.monotonic() > deadline:
                raise OpenClawError(f"the node lacks parts of {entry.key}: try again when it has reached its peers")
            time.sleep(0.05)  # A part is on its way to this node, or the record was replaced.
            entry = self._entry(entry.key)
        return Record(entry, entry.value or b"") if entry else None

    def entries(
        self, prefix: str, *, values: bool = False, after: str | None = None, first_page: int = 1
    ) -> Iterator[Entry]:
        """The entries with a prefix. Pages begin small, because most callers need only the first entry."""
        limit = first_page
        while True:
            page = self._page(prefix, after, limit, values=values)
            yield from page
            if not page.next:
                return
            after = page.next
            limit = min(limit * 10, _PAGE)

    def scan(self, prefix: str, *, after: str | None = None, first_page: int = 1) -> Iterator[Record]:
        """The records with a prefix, in the order of their keys."""
        return filter(None, map(self._complete, self.entries(prefix, values=True, after=after, first_page=first_page)))
