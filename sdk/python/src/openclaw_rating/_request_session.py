"""The session of the running code, which a web middleware or a `metered` block has stated."""

from __future__ import annotations

from ._labels import current_labels


def request_session() -> str | None:
    """Return the session of the innermost middleware or block that has one."""
    return current_labels().session
