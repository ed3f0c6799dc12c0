"""The session that a web middleware has found for the running request."""

from __future__ import annotations

from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

_current: ContextVar[str | None] = ContextVar("openclaw_request_session", default=None)


def request_session() -> str | None:
    """Return the session of the innermost middleware that has found one."""
    return _current.get()


@contextmanager
def in_session(session: str | None) -> Iterator[None]:
    """Make the calls in a block belong to a session. None keeps the session of an outer middleware."""
    token = _current.set(session or _current.get())
    try:
        yield
    finally:
        _current.reset(token)
