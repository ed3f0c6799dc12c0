"""The reader of server-sent events."""

from __future__ import annotations

from itertools import pairwise

from hypothesis import given, settings
from hypothesis import strategies as st

from openclaw_rating._events import EventReader

TEXTS = st.text(st.characters(codec="utf-8", exclude_characters="\r\n"), max_size=8).map(str.encode)


@settings(derandomize=True, database=None, deadline=None)
@given(st.lists(st.lists(TEXTS, min_size=1, max_size=3)), st.sampled_from([b"\n", b"\r\n", b"\r"]), st.data())
def test_no_division_of_a_stream_changes_its_events(events: list[list[bytes]], end: bytes, data: st.DataObject) -> None:
    stream = b"".join(b": note" + end + b"".join(b"data: " + line + end for line in lines) + end for lines in events)
    cuts = sorted(data.draw(st.lists(st.integers(0, len(stream)))))
    reader = EventReader()

    read = [event for a, b in pairwise([0, *cuts, len(stream)]) for event in reader.read(stream[a:b])]

    assert [(event.data, event.fields) for event in read] == [(b"\n".join(lines), {b"": b"note"}) for lines in events]
    assert b"".join(event.raw for event in [*read, reader.rest()]) == stream
