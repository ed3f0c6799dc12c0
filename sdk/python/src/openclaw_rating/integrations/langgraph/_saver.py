"""The checkpoints of LangGraph, each as one record."""

from __future__ import annotations

import asyncio
import builtins
import json
from collections.abc import AsyncIterator, Iterator, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Any

from langgraph.checkpoint.base import (
    WRITES_IDX_MAP,
    BaseCheckpointSaver,
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    CheckpointTuple,
    PendingWrite,
    get_checkpoint_id,
    get_checkpoint_metadata,
)

from .._records import Record, Records, label

if TYPE_CHECKING:
    from langchain_core.runnables import RunnableConfig
    from langgraph.checkpoint.serde.base import SerializerProtocol

    from ..._sync.client import OpenClawClient


def _newest_first(checkpoint_id: str) -> str:
    """Reverses the order of IDs, because the store lists keys only upwards."""
    return bytes(255 - byte for byte in checkpoint_id.encode()).hex() + "z"


def _config(thread: str, namespace: str, checkpoint_id: str) -> RunnableConfig:
    return {"configurable": {"thread_id": thread, "checkpoint_ns": namespace, "checkpoint_id": checkpoint_id}}


def _place(config: RunnableConfig) -> tuple[str, str]:
    given = config.get("configurable", {})
    return str(given["thread_id"]), given.get("checkpoint_ns", "")


class ClawdSaver(BaseCheckpointSaver[int]):
    """Keeps the checkpoints of graphs in the key-value store. Its coroutines use threads.

    Args:
        client: reaches the nodes.
        prefix: begins all keys.
        replicas: how many nodes must have a write. By default, writes and reads use a majority.
        serde: LangGraph's serializer.
    """

    def __init__(
        self,
        client: OpenClawClient,
        prefix: str = "langgraph/",
        *,
        replicas: int | str | None = None,
        serde: SerializerProtocol | None = None,
    ) -> None:
        super().__init__(serde=serde)
        self._records = Records(client, replicas)
        self._prefix = prefix

    def _folder(self, kind: str, *names: str) -> str:
        return self._prefix + "".join(f"{label(name)}/" for name in (kind, *names))

    def _pack(self, head: Sequence[object], values: Sequence[object]) -> bytes:
        """A line of JSON with the head and the types and sizes of the values, and then their bytes."""
        typed = [self.serde.dumps_typed(value) for value in values]
        line = json.dumps([head, [(kind, len(content)) for kind, content in typed]])
        return b"".join([line.encode(), b"\n", *(content for _, content in typed)])

    def _unpack(self, record: Record) -> tuple[Any, builtins.list[Any]]:
        start = record.content.index(b"\n") + 1
        head, sizes = json.loads(record.content[:start])
        values = []
        for kind, size in sizes:
            values.append(self.serde.loads_typed((kind, record.content[start : start + size])))
            start += size
        return head, values

    def _pending_writes(self, *place: str) -> builtins.list[PendingWrite]:
        """The first ordinary write of a task counts, and its last special one, such as an error."""
        writes: dict[tuple[str, int], tuple[str, PendingWrite]] = {}
        for record in self._records.scan(self._folder("writes", *place)):
            (task, path, channels), values = self._unpack(record)
            for number, channel in reversed([*enumerate(channels)]):
                index = WRITES_IDX_MAP.get(channel, number)
                if index >= 0 or (task, index) not in writes:
                    writes[task, index] = path, (task, channel, values[number])
        return [writes[key][1] for key in sorted(writes, key=lambda key: (writes[key][0], key))]

    def _tuple(self, record: Record) -> CheckpointTuple:
        (thread, namespace, parent), (checkpoint, metadata) = self._unpack(record)
        place = thread, namespace, checkpoint["id"]
        parent_config = _config(thread, namespace, parent) if parent else None
        return CheckpointTuple(_config(*place), checkpoint, metadata, parent_config, self._pending_writes(*place))

    def get_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        folder = self._folder("checkpoints", *_place(config))
        wanted = get_checkpoint_id(config)
        record = self._records.get(folder + _newest_first(wanted)) if wanted else next(self._records.scan(folder), None)
        return self._tuple(record) if record else None

    def list(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> Iterator[CheckpointTuple]:
        given = config.get("configurable", {}) if config else {}
        names = [given[name] for name in ("thread_id", "checkpoint_ns") if given.get(name) is not None]
        wanted = given.get("checkpoint_id")
        end = get_checkpoint_id(before) if before else None

        def is_selected(key: str) -> bool:
            name = key.rpartition("/")[2]
            return (not wanted or name == _newest_first(wanted)) and (not end or name > _newest_first(end))

        def matches(found: CheckpointTuple) -> bool:
            return all(found.metadata.get(name) == value for name, value in (filter or {}).items())

        entries = self._records.entries(self._folder("checkpoints", *names))
        records = (self._records.get(entry.key) for entry in entries if is_selected(entry.key))
        return islice(builtins.filter(matches, (self._tuple(record) for record in records if record)), limit)

    def put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        thread, namespace = _place(config)
        head = thread, namespace, get_checkpoint_id(config)
        content = self._pack(head, [checkpoint, get_checkpoint_metadata(config, metadata)])
        key = self._folder("checkpoints", thread, namespace) + _newest_first(checkpoint["id"])
        self._records.put(self._folder("large", thread), key, content)
        return _config(thread, namespace, checkpoint["id"])

    def put_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        # The writes are one record, because LangGraph takes a task with any write for finished.
        thread, namespace = _place(config)
        content = self._pack([task_id, task_path, [channel for channel, _ in writes]], [value for _, value in writes])
        log = self._folder("writes", thread, namespace, get_checkpoint_id(config) or "")
        self._records.append(self._folder("large", thread), log, content)

    def delete_thread(self, thread_id: str) -> None:
        for kind in "checkpoints", "writes", "large":  # After a crash, each remaining checkpoint is whole.
            self._records.delete_prefix(self._folder(kind, thread_id))

    async def aget_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        return await asyncio.to_thread(self.get_tuple, config)

    async def alist(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> AsyncIterator[CheckpointTuple]:
        tuples = self.list(config, filter=filter, before=before, limit=limit)
        while found := await asyncio.to_thread(lambda: next(tuples, None)):
            yield found

    async def aput(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        return await asyncio.to_thread(self.put, config, checkpoint, metadata, new_versions)

    async def aput_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        await asyncio.to_thread(self.put_writes, config, writes, task_id, task_path)

    async def adelete_thread(self, thread_id: str) -> None:
        await asyncio.to_thread(self.delete_thread, thread_id)
