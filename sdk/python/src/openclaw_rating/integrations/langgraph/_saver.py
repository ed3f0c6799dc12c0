"""The checkpoints of LangGraph, each as one record that names the chunks of its large values."""

from __future__ import annotations

import builtins
import json
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, groupby, islice, takewhile
from typing import TYPE_CHECKING, Any

from langgraph.checkpoint.base import (
    WRITES_IDX_MAP,
    BaseCheckpointSaver,
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    CheckpointTuple,
    DeltaChannelHistory,
    PendingWrite,
    get_checkpoint_id,
    get_checkpoint_metadata,
)

from ..._models import Entry
from .._lifetime import Lifetime, seconds_of_records
from .._records import Record, Records, label
from ._channels import INLINE_BYTES, Chunked, Chunks, hashes_of

if TYPE_CHECKING:
    from langchain_core.runnables import RunnableConfig
    from langgraph.checkpoint.serde.base import SerializerProtocol

    from ..._async.client import AsyncOpenClawClient
    from ..._sync.client import OpenClawClient

_PAGE = 50
_KINDS = "checkpoints", "writes", "large"
"""The folders of a thread, in the order of deletion: after a crash, each remaining checkpoint is whole."""


def _newest_first(checkpoint_id: str) -> str:
    """Reverses the order of IDs, because the store lists keys only upwards."""
    return bytes(255 - byte for byte in checkpoint_id.encode()).hex() + "z"


def _folder_of(entry: Entry) -> str:
    return entry.key.rpartition("/")[0] + "/"


def _config(thread: str, namespace: str, checkpoint_id: str) -> RunnableConfig:
    return {"configurable": {"thread_id": thread, "checkpoint_ns": namespace, "checkpoint_id": checkpoint_id}}


def _place(config: RunnableConfig) -> tuple[str, str]:
    given = config.get("configurable", {})
    return str(given["thread_id"]), given.get("checkpoint_ns", "")


@dataclass(frozen=True)
class _Saved:
    """A checkpoint without its large values."""

    thread: str
    namespace: str
    parent: str | None
    checkpoint: Checkpoint
    metadata: CheckpointMetadata
    chunked: dict[str, Chunked]

    @property
    def id(self) -> str:
        return self.checkpoint["id"]

    @property
    def channels(self) -> set[str]:
        return {*self.checkpoint["channel_values"], *self.chunked}


class ClawdSaver(BaseCheckpointSaver[int]):
    """Keeps the checkpoints of graphs in the key-value store. Its coroutines use threads.

    Args:
        client: reaches the nodes.
        prefix: begins all keys.
        replicas: how many nodes must have a write. By default, writes and reads use a majority.
        serde: LangGraph's serializer.
        ttl_seconds: a thread ends as a whole after it was unused for 1 to 1.5 times this long. All savers with one
            prefix need the same value.
    """

    def __init__(
        self,
        client: OpenClawClient | AsyncOpenClawClient,
        prefix: str = "langgraph/",
        *,
        replicas: int | str | None = None,
        serde: SerializerProtocol | None = None,
        ttl_seconds: int | None = None,
    ) -> None:
        super().__init__(serde=serde)
        self._records = Records(client, replicas, seconds_of_records(ttl_seconds))
        self._ttl = ttl_seconds
        self._prefix = prefix

    def _folder(self, kind: str, *names: str) -> str:
        return self._prefix + "".join(f"{label(name)}/" for name in (kind, *names))

    def _key(self, thread: str, namespace: str, checkpoint_id: str) -> str:
        return self._folder("checkpoints", thread, namespace) + _newest_first(checkpoint_id)

    def _chunks(self, thread: str) -> Chunks:
        return Chunks(self._records, self._folder("large", thread, "chunks"))

    def _lifetime(self, thread: str) -> Lifetime:
        folders = [self._folder(kind, thread) for kind in _KINDS]
        return Lifetime(self._records, self._ttl, self._folder("deadlines", thread) + "at", folders)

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

    def _pending_writes(self, records: Iterable[Record]) -> builtins.list[PendingWrite]:
        """The first ordinary write of a task counts, and its last special one, such as an error."""
        writes: dict[tuple[str, int], tuple[str, PendingWrite]] = {}
        for record in records:
            (task, path, channels), values = self._unpack(record)
            for number, channel in reversed([*enumerate(channels)]):
                index = WRITES_IDX_MAP.get(channel, number)
                if index >= 0 or (task, index) not in writes:
                    writes[task, index] = path, (task, channel, values[number])
        return [writes[key][1] for key in sorted(writes, key=lambda key: (writes[key][0], key))]

    def _writes_of(self, thread: str, namespace: str, ids: Sequence[str]) -> dict[str, builtins.list[PendingWrite]]:
        """The writes of neighbouring checkpoints, from one listing."""
        folders = {self._folder("writes", thread, namespace, one): one for one in ids}
        writes: dict[str, builtins.list[PendingWrite]] = {one: [] for one in ids}
        if not ids:
            return writes
        first, last = min(folders), max(folders)
        prefix = first if first == last else self._folder("writes", thread, namespace)
        records = self._records.scan(prefix, after=first, first_page=min(1000, 10 + 2 * len(ids)))
        groups = groupby(records, lambda record: _folder_of(record.entry))
        for folder, group in takewhile(lambda pair: pair[0] <= last, groups):
            if folder in folders:
                writes[folders[folder]] = self._pending_writes(group)
        return writes

    def _saved(self, record: Record) -> _Saved:
        (thread, namespace, parent, *more), (checkpoint, metadata) = self._unpack(record)
        chunked = {channel: Chunked(*value) for channel, value in more[0].items()} if more else {}
        return _Saved(thread, namespace, parent, checkpoint, metadata, chunked)

    def _find(self, thread: str, namespace: str, checkpoint_id: str | None) -> _Saved | None:
        """A checkpoint, or without an ID the newest one."""
        if checkpoint_id:
            record = self._records.get(self._key(thread, namespace, checkpoint_id))
        else:
            record = next(self._records.scan(self._folder("checkpoints", thread, namespace)), None)
        return self._saved(record) if record else None

    def _value(self, saved: _Saved, channel: str, known: dict[str, bytes]) -> Any:
        if channel in saved.chunked:
            return self.serde.loads_typed(self._chunks(saved.thread).read(saved.chunked[channel], known))
        return saved.checkpoint["channel_values"][channel]

    def _tuples(self, checkpoints: Iterable[_Saved]) -> Iterator[CheckpointTuple]:
        known: dict[str, bytes] = {}
        for place, group in groupby(checkpoints, lambda saved: (saved.thread, saved.namespace)):
            rest = iter(group)
            while page := [*islice(rest, _PAGE)]:
                writes = self._writes_of(*place, [saved.id for saved in page])
                for saved in page:
                    known = {name: known[name] for name in hashes_of(saved.chunked.values()) if name in known}
                    large = {channel: self._value(saved, channel, known) for channel in saved.chunked}
                    whole: Checkpoint = {
                        **saved.checkpoint,
                        "channel_values": saved.checkpoint["channel_values"] | large,
                    }
                    parent = _config(*place, saved.parent) if saved.parent else None
                    yield CheckpointTuple(_config(*place, saved.id), whole, saved.metadata, parent, writes[saved.id])

    def get_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        thread, namespace = _place(config)
        self._lifetime(thread).use()
        saved = self._find(thread, namespace, get_checkpoint_id(config))
        return next(self._tuples([saved])) if saved else None

    def _ancestors(self, child: _Saved, channels: set[str]) -> Iterator[tuple[_Saved, set[str]]]:
        """The ancestors up to a value of each channel, each with the channels that no later one has."""
        place = child.thread, child.namespace
        older = self._records.scan(
            self._folder("checkpoints", *place), after=self._key(*place, child.id), first_page=_PAGE
        )
        while channels and child.parent:
            key = self._key(*place, child.parent)
            record = next((one for one in older if one.entry.key >= key), None)
            if not record or record.entry.key != key:  # The clock of another worker was ahead.
                record = self._records.get(key)
                older = self._records.scan(self._folder("checkpoints", *place), after=key, first_page=_PAGE)
            if not record:
                return
            child = self._saved(record)
            yield child, channels
            channels = channels - child.channels

    def get_delta_channel_history(
        self, *, config: RunnableConfig, channels: Sequence[str]
    ) -> Mapping[str, DeltaChannelHistory]:
        histories: dict[str, Any] = {channel: {"writes": []} for channel in channels}
        target = self._find(*_place(config), get_checkpoint_id(config))
        wanted: dict[str, set[str]] = {}
        for ancestor, lacking in self._ancestors(target, set(channels)) if target else ():
            wanted[ancestor.id] = lacking
            for channel in lacking & ancestor.channels:
                histories[channel]["seed"] = self._value(ancestor, channel, {})
        for checkpoint_id, writes in self._writes_of(*_place(config), [*reversed(wanted)]).items():
            for write in writes:
                if write[1] in wanted[checkpoint_id]:
                    histories[write[1]]["writes"].append(write)
        return histories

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

        def matches(saved: _Saved) -> bool:
            is_selected = (not wanted or saved.id == wanted) and (not end or saved.id < end)
            return is_selected and all(saved.metadata.get(name) == value for name, value in (filter or {}).items())

        prefix = self._folder("checkpoints", *names)
        after = None
        if len(names) == 2:  # Only within one namespace are the keys in the order of the IDs.
            after = prefix + _newest_first(end) if end else None
            prefix += _newest_first(wanted) if wanted else ""
        records = self._records.scan(prefix, after=after, first_page=min(limit or _PAGE, _PAGE))
        threads = groupby(builtins.filter(matches, map(self._saved, records)), lambda saved: saved.thread)
        lasting = (saved for thread, group in threads if not self._lifetime(thread).has_ended() for saved in group)
        return self._tuples(islice(lasting, limit))

    def _put_large_values(
        self, config: RunnableConfig, checkpoint: Checkpoint, changed: ChannelVersions
    ) -> dict[str, Chunked]:
        typed = {channel: self.serde.dumps_typed(value) for channel, value in checkpoint["channel_values"].items()}
        large = {channel: value for channel, value in typed.items() if len(value[1]) > INLINE_BYTES}
        thread, namespace = _place(config)
        parent_id = get_checkpoint_id(config)
        parent = self._find(thread, namespace, parent_id) if large and parent_id else None
        inherited = parent.chunked if parent else {}
        versions = parent.checkpoint["channel_versions"] if parent else {}
        stored = hashes_of(inherited.values())
        chunked = {}
        for channel, value in large.items():
            # The version also recognises a value whose bytes differ each time, as with encryption.
            has_same_version = channel in versions and versions[channel] == checkpoint["channel_versions"].get(channel)
            if has_same_version and channel in inherited and channel not in changed:
                chunked[channel] = inherited[channel]
            else:
                chunked[channel] = self._chunks(thread).write(*value, stored)
        return chunked

    def put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        thread, namespace = _place(config)
        self._lifetime(thread).use()
        chunked = self._put_large_values(config, checkpoint, new_versions)
        small = {channel: value for channel, value in checkpoint["channel_values"].items() if channel not in chunked}
        head: builtins.list[object] = [thread, namespace, get_checkpoint_id(config)]
        if chunked:  # Release 0.6.0 then fails, instead of reading a state without these values.
            head.append(chunked)
        content = self._pack(head, [{**checkpoint, "channel_values": small}, get_checkpoint_metadata(config, metadata)])
        self._records.put(self._folder("large", thread), self._key(thread, namespace, checkpoint["id"]), content)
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
        for kind in _KINDS:
            self._records.delete_prefix(self._folder(kind, thread_id))

    def prune(self, thread_ids: Sequence[str], *, strategy: str = "keep_latest") -> None:
        """Keep only the newest checkpoint of each namespace, and the ancestors that its delta channels need.

        The strategy `delete` keeps nothing. Prune a thread while no graph runs on it.
        """
        if strategy not in ("keep_latest", "delete"):
            raise ValueError(f"strategy must be keep_latest or delete, not {strategy!r}")
        for thread in thread_ids:
            if strategy == "delete":
                self.delete_thread(thread)
            else:
                self._keep_latest(thread)

    def _keep_latest(self, thread: str) -> None:
        # Only what this one listing has is deleted, so a graph that goes on keeps its new checkpoints and chunks.
        obsolete: dict[str, Entry] = {}  # by the folder of their writes
        hashes: set[str] = set()
        newest: dict[str, _Saved] = {}
        deltas: dict[str, set[str]] = {}
        for record in self._records.scan(self._folder("checkpoints", thread), first_page=_PAGE):
            saved = self._saved(record)
            obsolete[self._folder("writes", thread, saved.namespace, saved.id)] = replace(record.entry, value=None)
            hashes |= hashes_of(saved.chunked.values())
            newest.setdefault(saved.namespace, saved)
            deltas.setdefault(saved.namespace, set()).update(saved.metadata.get("counters_since_delta_snapshot") or ())
        for namespace, latest in newest.items():
            ancestors = (saved for saved, _ in self._ancestors(latest, deltas[namespace] - latest.channels))
            for kept in chain([latest], ancestors):
                obsolete.pop(self._folder("writes", thread, namespace, kept.id), None)
                hashes -= hashes_of(kept.chunked.values())
        self._records.delete([*obsolete.values()])
        writes = self._records.entries(self._folder("writes", thread), first_page=_PAGE)
        self._records.delete([entry for entry in writes if _folder_of(entry) in obsolete])
        self._chunks(thread).delete(hashes)

    async def aget_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        return await self._records.in_thread(lambda: self.get_tuple(config))

    async def alist(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> AsyncIterator[CheckpointTuple]:
        tuples = self.list(config, filter=filter, before=before, limit=limit)
        while found := await self._records.in_thread(lambda: next(tuples, None)):
            yield found

    async def aput(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        return await self._records.in_thread(lambda: self.put(config, checkpoint, metadata, new_versions))

    async def aput_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        await self._records.in_thread(lambda: self.put_writes(config, writes, task_id, task_path))

    async def adelete_thread(self, thread_id: str) -> None:
        await self._records.in_thread(lambda: self.delete_thread(thread_id))

    async def aprune(self, thread_ids: Sequence[str], *, strategy: str = "keep_latest") -> None:
        await self._records.in_thread(lambda: self.prune(thread_ids, strategy=strategy))

    async def aget_delta_channel_history(
        self, *, config: RunnableConfig, channels: Sequence[str]
    ) -> Mapping[str, DeltaChannelHistory]:
        return await self._records.in_thread(lambda: self.get_delta_channel_history(config=config, channels=channels))
