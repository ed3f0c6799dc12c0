"""How the one core runs under both clients.

What happens in a call is written once, as a generator: it yields what it wants done (send this, pause so long) and is
resumed with the outcome. A client's driver does these things, blocking or awaiting. A generator holds no lock while it
is suspended.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping
from typing import Any, NamedTuple, Protocol, TypeVar

import httpx2

T = TypeVar("T")


class Send(NamedTuple):
    """Send a request and read the whole answer, or only its head when `stream` is set."""

    request: httpx2.Request
    stream: bool = False


class Post(NamedTuple):
    """Send a complete HTTP message on a light connection to a base URL, and read the whole answer."""

    url: str
    message: bytes
    timeout: httpx2.Timeout
    waits: float
    """Seconds that the call may wait on the node, beyond the timeout."""


class Answer(Protocol):
    """A complete response. Look up its headers in lower case."""

    @property
    def status_code(self) -> int: ...
    @property
    def headers(self) -> Mapping[str, str]: ...
    @property
    def content(self) -> bytes: ...


class Pause(NamedTuple):
    """Wait for a number of seconds."""

    seconds: float


class Close(NamedTuple):
    """Let go of an answer of which only the head was read."""

    response: httpx2.Response


class Watch(NamedTuple):
    """Send a request that waits in the line of a node, and give it up as soon as that node `is_silent`.

    A node sends nothing while a call waits, so a paused node looks like a healthy one. Short requests would tell them
    apart, but each would begin at the end of the line. The driver therefore asks `is_silent` after each `pause`.
    """

    request: Send | Post
    pause: float
    is_silent: Callable[[], Flow[bool]]

    def unwatched(self) -> Flow[Answer]:
        """The request alone."""
        answer: Answer = yield self.request
        return answer


class Started(Protocol):
    """A request that is under way."""

    def result(self) -> httpx2.Response:
        """Return the response, or raise the error. Call it after `Join`."""
        ...


class Start(NamedTuple):
    """Begin a request that goes on if the caller is cancelled or interrupted. The outcome is a `Started`."""

    request: httpx2.Request


class Join(NamedTuple):
    """Wait until a started request has ended."""

    started: Started


SILENT = "the node has become silent while the call waited there"

Effect = Send | Post | Watch | Start | Join | Pause | Close
Flow = Generator[Effect, Any, T]
