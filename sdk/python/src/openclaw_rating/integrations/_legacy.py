"""Notices a node of release 0.9.0, which knows neither names of limits, nor windows, nor refunds of requests."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager

from .._errors import BadRequestError
from .._observe import log

_NEWER_FIELDS = ("policy.name", "policy.algorithm", "requests")


class Release:
    """Whether an adapter has met such a node. That lasts, because each change would begin the counts again."""

    def __init__(self) -> None:
        self.is_old = False

    @contextmanager
    def noticing(self) -> Generator[None]:
        """Suppress the error with which such a node refuses a field. The caller then repeats its call without it."""
        try:
            yield
        except BadRequestError as error:
            if error.problem.get("detail") not in [f"{field} is not a known field" for field in _NEWER_FIELDS]:
                raise
            if not self.is_old:
                self.is_old = True
                log.warning(
                    "A node runs release 0.9.0 or older, so a moving window acts as a token bucket, which can admit "
                    "twice the limit. Upgrade all nodes, and then restart this process."
                )
