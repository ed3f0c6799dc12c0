"""The long-term memory of LangGraph. Its own store in memory evaluates filters, so they have the same meaning."""

from __future__ import annotations

import json
import math
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import datetime, timezone
from itertools import islice
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, unquote

from langgraph.store.base import (
    BaseStore,
    GetOp,
    Item,
    ListNamespacesOp,
    Op,
    PutOp,
    Result,
    SearchItem,
    SearchOp,
    TTLConfig,
)
from langgraph.store.memory import InMemoryStore

from ..._errors import NotFoundError, PreconditionFailedError
from .._records import Record, Records, label

if TYPE_CHECKING:
    from ..._async.client import AsyncOpenClawClient
    from ..._sync.client import OpenClawClient


def _fields(record: Record) -> dict[str, Any]:
    """The arguments of a stored `Item`."""
    fields: dict[str, Any] = json.loads(record.content)
    fields.pop("ttl_seconds", None)
    return fields


class ClawdStore(BaseStore):
    """Keeps items of JSON in the key-value store, and searches them in the order of their keys.

    Like LangGraph's own stores without an index, it ignores `query` and `index`.
    `ttl` is LangGraph's `TTLConfig`, and the other arguments are as for `ClawdSaver`.
    """

    supports_ttl = True

    def __init__(
        self,
        client: OpenClawClient | AsyncOpenClawClient,
        prefix: str = "langgraph/",
        *,
        replicas: int | str | None = None,
        ttl: TTLConfig | None = None,
    ) -> None:
        self.ttl_config = ttl
        self._records = Records(client, replicas)
        self._prefix = prefix

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        operations = list(ops)
        results = [self._read(op) for op in operations]
        for op in operations:
            if isinstance(op, PutOp):
                self._write(op)
        return results

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        return await self._records.in_thread(lambda: self.batch(ops))

    def _folder(self, namespace: tuple[str, ...]) -> str:
        return f"{self._prefix}items/" + "".join(quote(name, safe="") + "/" for name in namespace)

    def _key(self, op: GetOp | PutOp) -> str:
        return f"{self._folder(op.namespace)}={label(op.key)}"

    def _read(self, op: Op) -> Result:
        if isinstance(op, GetOp):
            record = self._records.get(self._key(op))
            return Item(**self._use(record, op)) if record else None
        if isinstance(op, SearchOp):
            found = islice(self._search(op), op.offset, op.offset + op.limit)
            return [SearchItem(**self._use(record, op)) for record in found]
        if isinstance(op, ListNamespacesOp):
            top = self._folder(())
            namespaces = InMemoryStore()
            for entry in self._records.entries(top):
                namespaces.batch([PutOp(tuple(map(unquote, entry.key[len(top) :].split("/")[:-1])), "", {})])
            return namespaces.batch([op])[0]
        return None

    def _use(self, record: Record, op: GetOp | SearchOp) -> dict[str, Any]:
        seconds = json.loads(record.content).get("ttl_seconds")
        if seconds and op.refresh_ttl:
            # The condition keeps this TTL from a concurrent write.
            with suppress(NotFoundError, PreconditionFailedError):
                self._records.expiring(seconds).replace(self._prefix, record.entry, record.content, record.entry.etag)
        return _fields(record)

    def _search(self, op: SearchOp) -> Iterator[Record]:
        candidate = InMemoryStore()
        for record in self._records.scan(self._folder(op.namespace_prefix)):
            candidate.put(("candidate",), "", _fields(record)["value"])
            if candidate.search((), filter=op.filter):
                yield record

    def _write(self, op: PutOp) -> None:
        old = self._records.get(self._key(op))
        seconds = None if op.ttl is None else max(1, math.ceil(op.ttl * 60))
        records = self._records.expiring(seconds)
        content = None
        if op.value is not None:
            now = datetime.now(timezone.utc)
            created = json.loads(old.content)["created_at"] if old else now
            item = Item(value=dict(op.value), key=op.key, namespace=op.namespace, created_at=created, updated_at=now)
            content = json.dumps({**item.dict(), "ttl_seconds": seconds} if seconds else item.dict()).encode()
        if old:
            with suppress(NotFoundError):  # Another process has deleted the item, too.
                records.replace(self._prefix, old.entry, content)
        elif content:
            records.put(self._prefix, self._key(op), content)
