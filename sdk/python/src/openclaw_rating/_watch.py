"""The state of a change stream across its connections. No I/O."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import httpx2

from ._calls import Call, decode
from ._errors import APIConnectionError, APIStatusError
from ._events import EventReader
from ._flow import Flow, Send
from ._local import SECOND
from ._models import Change, Entry
from ._nodes import HEARTBEAT, Nodes
from ._observe import log

if TYPE_CHECKING:
    from ._endpoints import Endpoint

MAX_EVENT_BYTES = 16 << 20
"""JSON can make a value of 1 MiB six times as long, and a set seven times."""
STEADY = 5 * SECOND
"""A connection that lasts so long counts as restored, even without a change."""
MAX_BREAKS = 20
"""After this many connections in a row that broke at once, the watch cannot continue."""
SEARCH_TIMEOUT = httpx2.Timeout(2.0)
"""Bounds the question about the state of one node."""


class Watch:
    """Reads the server-sent events of a node, and knows where to resume."""

    def __init__(self, nodes: Nodes, prefix: str, last_id: str | None, *, initial: bool) -> None:
        self._nodes = nodes
        self._prefix = prefix
        self._last_id = last_id
        self._initial = initial
        self._breaks = 0
        self._began = 0
        self._events = EventReader()
        self._endpoint: Endpoint | None = None  # of the last connection
        self._better: Endpoint | None = None
        self._is_stale = False  # by the last heartbeat
        self._next_search = 0
        self._has_warned = False

    def _call(self) -> Call[Any]:
        params = {"watch": "1", "prefix": self._prefix or None, "initial": "1" if self._initial else None}
        resumes = (("Last-Event-ID", self._last_id),) if self._last_id else ()
        return Call("GET", "/v1/kv", decode, params, headers=((HEARTBEAT, "1"), *resumes), store=True)

    def open(self) -> Flow[httpx2.Response]:
        """Make the next connection, which the caller reads and closes."""
        again = self._endpoint is not None
        self._endpoint, response = yield from self._nodes.open_stream(self._call(), again=again, first=self._better)
        self._better = None
        self._is_stale = False
        return response

    def begin(self, response: httpx2.Response) -> None:
        """Begin a connection. An event that the last one left incomplete does not count."""
        if not response.headers.get("content-type", "").startswith("text/event-stream"):
            raise _unreadable("the answer is not an event stream")
        self._began, self._events = self._nodes.now(), EventReader()

    @property
    def should_search(self) -> bool:
        """Whether the node is cut off or cannot store changes, and it is time to look for a better one."""
        return self._is_stale and self._nodes.now() >= self._next_search

    def search(self) -> Flow[bool]:
        """Look for a node that is not stale, and return whether the next connection has one.

        Without such a node, the watch stays: the last node of a cluster still reports the writes of its own clients.
        The stream is not read during a search, so searches take at most a third of the time.
        """
        began = self._nodes.now()
        self._is_stale = False
        endpoints = self._nodes.endpoints.all
        may_be_balancer = len(endpoints) == 1
        for endpoint in endpoints:
            if (endpoint is not self._endpoint or may_be_balancer) and (yield from self._is_current(endpoint)):
                self._better = endpoint
                self._has_warned = False
                return True
        now = self._nodes.now()
        self._next_search = now + 2 * (now - began)
        if not self._has_warned:
            log.warning("a watch may be late: its node is cut off or cannot store changes, and no better node is known")
            self._has_warned = True
        return False

    def _is_current(self, endpoint: Endpoint) -> Flow[bool]:
        """Ask a node for its state."""
        question = replace(self._call(), method="HEAD", store=False)
        try:
            response: httpx2.Response = yield Send(self._nodes.messages.request(question, endpoint, SEARCH_TIMEOUT))
        except httpx2.TransportError:
            return False
        return response.status_code == 200 and response.headers.get(HEARTBEAT) != "stale"

    def read(self, data: bytes) -> Iterator[Change]:
        """The changes that the next bytes of the connection complete."""
        for event in self._events.read(data):
            if comment := event.fields.get(b""):
                self._is_stale = comment == b"stale"
            if event.data is not None:
                yield self._change(event.data, event.fields)
        if self._events.incomplete > MAX_EVENT_BYTES:
            raise _unreadable(f"an event is longer than {MAX_EVENT_BYTES} bytes")

    def _change(self, data: bytes, fields: dict[bytes, bytes]) -> Change:
        try:
            event, body = fields[b"event"].decode(), json.loads(data)
            entry = Entry.parse(body) if body.get("key") else None
            self._last_id = fields.get(b"id", b"").decode() or self._last_id
        except (KeyError, ValueError, TypeError, AttributeError) as exc:
            raise _unreadable(repr(exc)) from exc
        if event != "open":
            self._breaks = 0
        self._initial = self._initial and event != "synced"
        return Change(event, self._last_id or "", entry)

    def ended(self, cause: Exception | None) -> None:
        """Note the end of a connection, and raise if another one is pointless."""
        if isinstance(cause, httpx2.ReadTimeout) and self._endpoint is not None:
            self._nodes.note_failure(self._endpoint, cause)
        self._breaks = 0 if self._nodes.now() - self._began >= STEADY else self._breaks + 1
        if self._breaks >= MAX_BREAKS:
            raise APIConnectionError(f"the change stream broke {MAX_BREAKS} times in a row without a change") from cause


def _unreadable(why: str) -> APIStatusError:
    return APIStatusError(f"GET /v1/kv: the change stream cannot be read: {why}", status_code=200)
