"""The state of a change stream across its connections. No I/O."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from ._calls import Call, decode
from ._errors import APIConnectionError, APIStatusError
from ._local import SECOND
from ._models import Change, Entry

if TYPE_CHECKING:
    import httpx2

MAX_EVENT_BYTES = 16 << 20
"""JSON can make a value of 1 MiB six times as long, and a set seven times."""
STEADY = 5 * SECOND
"""A connection that lasts so long counts as restored, even without a change."""
MAX_BREAKS = 20
"""After this many connections in a row that broke at once, the watch cannot continue."""


class Watch:
    """Reads the server-sent events of a node, and knows where to resume."""

    def __init__(self, prefix: str, last_id: str | None, *, initial: bool) -> None:
        self._prefix = prefix
        self._last_id = last_id
        self._initial = initial
        self._breaks = 0
        self._began = 0
        self._line = bytearray()
        self._fields: dict[bytes, bytes] = {}

    def call(self) -> Call[Any]:
        """The call that opens the next connection."""
        params = {"watch": "1", "prefix": self._prefix or None, "initial": "1" if self._initial else None}
        headers = (("Last-Event-ID", self._last_id),) if self._last_id else ()
        return Call("GET", "/v1/kv", decode, params, headers=headers, store=True)

    def begin(self, response: httpx2.Response, now: int) -> None:
        """Begin a connection. An event that the last one left incomplete does not count."""
        if not response.headers.get("content-type", "").startswith("text/event-stream"):
            raise _unreadable("the answer is not an event stream")
        self._began, self._line, self._fields = now, bytearray(), {}

    def read(self, data: bytes) -> Iterator[Change]:
        """The changes that the next bytes of the connection complete."""
        *ends, rest = data.split(b"\n")
        for end in ends:
            line, self._line = bytes(self._line + end).removesuffix(b"\r"), bytearray()
            name, _, value = line.partition(b":")
            if name in (b"id", b"event", b"data"):
                self._fields[name] = value.removeprefix(b" ")
            elif not line and b"data" in self._fields:
                yield self._change()
        self._line += rest
        if len(self._line) > MAX_EVENT_BYTES:
            raise _unreadable(f"an event is longer than {MAX_EVENT_BYTES} bytes")

    def _change(self) -> Change:
        fields, self._fields = self._fields, {}
        try:
            event, body = fields[b"event"].decode(), json.loads(fields[b"data"])
            entry = Entry.parse(body) if body.get("key") else None
            self._last_id = fields.get(b"id", b"").decode() or self._last_id
        except (KeyError, ValueError, TypeError, AttributeError) as exc:
            raise _unreadable(repr(exc)) from exc
        if event != "open":
            self._breaks = 0
        self._initial = self._initial and event != "synced"
        return Change(event, self._last_id or "", entry)

    def ended(self, now: int, cause: Exception | None) -> None:
        """Note the end of a connection, and raise if another one is pointless."""
        self._breaks = 0 if now - self._began >= STEADY else self._breaks + 1
        if self._breaks >= MAX_BREAKS:
            raise APIConnectionError(f"the change stream broke {MAX_BREAKS} times in a row without a change") from cause


def _unreadable(why: str) -> APIStatusError:
    return APIStatusError(f"GET /v1/kv: the change stream cannot be read: {why}", status_code=200)
