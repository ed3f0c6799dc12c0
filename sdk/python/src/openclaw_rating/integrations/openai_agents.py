"""A session for the OpenAI Agents SDK, which the extra `openai-agents` installs."""

from __future__ import annotations

import asyncio
import json
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Any

from .._errors import NotFoundError, PreconditionFailedError
from ._records import Records, label

if TYPE_CHECKING:
    from agents import SessionSettings, TResponseInputItem

    from .._sync.client import OpenClawClient

__all__ = ["ClawdSession"]


class ClawdSession:
    """Keeps a conversation in the key-value store. The items of one `add_items` become visible together.

    Args:
        session_id: names the conversation.
        client: reaches the nodes, from a thread.
        prefix: begins all keys.
        replicas: how many nodes must have a write. By default, writes and reads use a majority.
        session_settings: has the default limit of `get_items`.
    """

    def __init__(
        self,
        session_id: str,
        client: OpenClawClient,
        prefix: str = "sessions/",
        *,
        replicas: int | str | None = None,
        session_settings: SessionSettings | None = None,
    ) -> None:
        self.session_id = session_id
        self.session_settings = session_settings
        self._records = Records(client, replicas)
        self._root = f"{prefix}{label(session_id)}/"
        self._log = f"{self._root}items/"

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        """The newest items, or all, the oldest first."""
        if limit is None and self.session_settings:
            limit = self.session_settings.limit
        items = (item for record in self._records.scan(self._log) for item in reversed(json.loads(record.content)))
        return await asyncio.to_thread(lambda: list(islice(items, limit))[::-1])

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        """Add items at the end."""
        if items:
            await asyncio.to_thread(self._records.append, self._root, self._log, json.dumps(items).encode())

    async def pop_item(self) -> TResponseInputItem | None:
        """Remove the newest item, and return it."""
        item: TResponseInputItem | None = await asyncio.to_thread(self._pop)
        return item

    def _pop(self) -> Any:
        while record := next(self._records.scan(self._log), None):
            *rest, last = json.loads(record.content)
            content = json.dumps(rest).encode() if rest else None
            with suppress(PreconditionFailedError, NotFoundError):  # Another process has taken the item.
                self._records.replace(self._root, record.entry, content, if_match=record.entry.etag)
                return last
        return None

    async def clear_session(self) -> None:
        """Remove all items."""
        for prefix in self._log, self._root:
            await asyncio.to_thread(self._records.delete_prefix, prefix)
