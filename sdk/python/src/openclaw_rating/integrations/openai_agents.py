"""A session for the OpenAI Agents SDK, which the extra `openai-agents` installs."""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any, TypeVar

from .._errors import NotFoundError, PreconditionFailedError
from ._lifetime import Lifetime, seconds_of_records
from ._records import Records, label

if TYPE_CHECKING:
    from agents import SessionSettings, TResponseInputItem

    from .._async.client import AsyncOpenClawClient
    from .._sync.client import OpenClawClient

__all__ = ["ClawdSession"]

T = TypeVar("T")


class ClawdSession:
    """Keeps a conversation in the key-value store. The items of one `add_items` become visible together.

    Args:
        session_id: names the conversation.
        client: reaches the nodes.
        prefix: begins all keys.
        replicas: how many nodes must have a write. By default, writes and reads use a majority.
        session_settings: has the default limit of `get_items`.
        ttl_seconds: the conversation ends as a whole after it was unused for 1 to 1.5 times this long.
    """

    def __init__(
        self,
        session_id: str,
        client: OpenClawClient | AsyncOpenClawClient,
        prefix: str = "sessions/",
        *,
        replicas: int | str | None = None,
        session_settings: SessionSettings | None = None,
        ttl_seconds: int | None = None,
    ) -> None:
        self.session_id = session_id
        self.session_settings = session_settings
        self._records = Records(client, replicas, seconds_of_records(ttl_seconds))
        self._root = f"{prefix}{label(session_id)}/"
        self._log = f"{self._root}items/"
        self._lifetime = Lifetime(
            self._records, ttl_seconds, f"{self._root}deadline", [self._log, f"{self._root}parts/"]
        )

    async def _use(self, work: Callable[[], T]) -> T:
        def extended() -> T:
            self._lifetime.use()
            return work()

        return await self._records.in_thread(extended)

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        """The newest items, or all, the oldest first."""
        if limit is None and self.session_settings:
            limit = self.session_settings.limit
        items = (item for record in self._records.scan(self._log) for item in reversed(json.loads(record.content)))
        return await self._use(lambda: list(islice(items, limit))[::-1])

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        """Add items at the end."""
        if items:
            await self._use(partial(self._records.append, self._root, self._log, json.dumps(items).encode()))

    async def pop_item(self) -> TResponseInputItem | None:
        """Remove the newest item, and return it."""
        item: TResponseInputItem | None = await self._use(self._pop)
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
            await self._records.in_thread(partial(self._records.delete_prefix, prefix))
