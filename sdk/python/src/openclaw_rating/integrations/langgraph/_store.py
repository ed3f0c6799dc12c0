"""The long-term memory of LangGraph. Its own store in memory evaluates filters, so they have the same meaning."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import datetime, timezone
from itertools import islice
from typing import TYPE_CHECKING
from urllib.parse import quote, unquote

from langgraph.store.base import BaseStore, GetOp, Item, ListNamespacesOp, Op, PutOp, Result, SearchItem, SearchOp
from langgraph.store.memory import InMemoryStore

from ..._errors import NotFoundError
from .._records import Records, label

if TYPE_CHECKING:
    from ..._async.client import AsyncOpenClawClient
    from ..._sync.client import OpenClawClient


class ClawdStore(BaseStore):
    """Keeps items of JSON in the key-value store, and searches them in the order of their keys.

    Like LangGraph's own stores without an index, it ignores `query` and `index`.
    The arguments are as for `ClawdSaver`.
    """

    def __init__(
        self,
        client: OpenClawClient | AsyncOpenClawClient,
        prefix: str = "langgraph/",
        *,
        replicas: int | str | None = None,
    ) -> None:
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
            return Item(**json.loads(record.content)) if record else None
        if isinstance(op, SearchOp):
            return list(islice(self._search(op), op.offset, op.offset + op.limit))
        if isinstance(op, ListNamespacesOp):
            top = self._folder(())
            namespaces = InMemoryStore()
            for entry in self._records.entries(top):
                namespaces.batch([PutOp(tuple(map(unquote, entry.key[len(top) :].split("/")[:-1])), "", {})])
            return namespaces.batch([op])[0]
        return None

    def _search(self, op: SearchOp) -> Iterator[SearchItem]:
        candidate = InMemoryStore()
        for record in self._records.scan(self._folder(op.namespace_prefix)):
            item = SearchItem(**json.loads(record.content))
            candidate.put(("candidate",), "", item.value)
            if candidate.search((), filter=op.filter):
                yield item

    def _write(self, op: PutOp) -> None:
        old = self._records.get(self._key(op))
        content = None
        if op.value is not None:
            now = datetime.now(timezone.utc)
            created = json.loads(old.content)["created_at"] if old else now
            item = Item(value=dict(op.value), key=op.key, namespace=op.namespace, created_at=created, updated_at=now)
            content = json.dumps(item.dict()).encode()
        if old:
            with suppress(NotFoundError):  # Another process has deleted the item, too.
                self._records.replace(self._prefix, old.entry, content)
        elif content:
            self._records.put(self._prefix, self._key(op), content)
