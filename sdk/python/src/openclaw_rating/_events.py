"""Reads server-sent events. No I/O."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple


class Event(NamedTuple):
    """The lines of a stream up to an empty one."""

    raw: bytes
    data: bytes | None
    fields: dict[bytes, bytes]
    """The other fields. A comment has the empty name."""


class EventReader:
    """Finds the events of one stream, however its bytes are divided."""

    def __init__(self) -> None:
        self._raw = bytearray()
        self._is_line_open = False
        self._is_after_return = False

    @property
    def incomplete(self) -> int:
        """The bytes of the event that has not ended yet."""
        return len(self._raw)

    def read(self, chunk: bytes) -> Iterator[Event]:
        """The events that the next bytes complete."""
        for part in chunk.splitlines(keepends=True):
            self._raw += part
            is_rest_of_line_end = self._is_after_return and part == b"\n"
            is_empty_line = not self._is_line_open and not is_rest_of_line_end and part[0] in b"\r\n"
            self._is_line_open = part[-1] not in b"\r\n"
            self._is_after_return = part.endswith(b"\r")
            if is_empty_line:
                yield self.rest()

    def rest(self) -> Event:
        """Take out what has arrived since the last event. Some providers omit the last empty line."""
        raw = bytes(self._raw)
        self._raw.clear()
        data: list[bytes] = []
        fields: dict[bytes, bytes] = {}
        for line in filter(None, raw.splitlines()):
            name, _, value = line.partition(b":")
            if name == b"data":
                data.append(value.removeprefix(b" "))
            else:
                fields[name] = value.removeprefix(b" ")
        return Event(raw, b"\n".join(data) if data else None, fields)
