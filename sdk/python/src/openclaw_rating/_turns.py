"""The turn of a call in the queue of its pool."""

from __future__ import annotations

import math
import weakref
from collections.abc import Callable
from secrets import token_hex
from typing import TYPE_CHECKING, Any, Protocol

from . import _calls as calls
from ._errors import OpenClawError, RateLimitError
from ._feedback import status_of
from ._local import SECOND

if TYPE_CHECKING:
    from ._flow import Flow
    from ._models import JSON, PricedCall, TokenUsage
    from ._nodes import Nodes

RENEWAL = 2.0
"""Seconds after which a node expects the state of a call again."""

MOST_KINDS = 10_000
MOST_HEADERS = 32
REJECTIONS = (429, 503, 529)


class Caller(Protocol):
    """Reads the answer of a call. The turn ends when the program drops this object."""

    @property
    def timeout(self) -> object: ...
    @property
    def streams(self) -> bool: ...


class Pools:
    """What one client knows about pools.

    Attributes:
        kinds: the kinds of model calls that are in a pool; see `kind_of`.
        follow: sends the changes of a turn in the background; the driver sets it.
    """

    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        self.kinds: set[tuple[str, str, str]] = set()
        self.follow: Callable[[BaseTurn], None] = lambda _: None


class BaseTurn:
    """The state of one call, which goes to a node whenever it changes. It ends when the program drops its owner.

    Attributes:
        changed: set by the driver, which sends the changes of a running call in the background.
    """

    def __init__(self, pools: Pools, agent: str, members: JSON, owner: object) -> None:
        self._pools = pools
        self._agent = agent
        self._owner = weakref.ref(owner)
        self._state: JSON = {"id": token_hex(16), "state": "waiting", **members}
        self.changed: Callable[[], object] = lambda: None

    @property
    def ended(self) -> bool:
        """Whether the call is over."""
        return bool(self._state["state"] == "ended")

    def _send(self, wait: float = 0) -> Flow[JSON]:
        """Without a node, a call needs no turn: its hold decides about it."""
        call = calls.turn(self._agent, self._state, wait)
        call.frequent = True
        try:
            return (yield from self._pools.nodes.execute(call, at_once=True))
        except OpenClawError as error:
            return {"state": "no_pool", "failure": str(error)}

    def report(self) -> Flow[bool]:
        """Send the state of a running call. False after its end."""
        if self._owner() is None:  # nobody can read the answer any more
            self._change(state="ended")
        goes_on = not self.ended
        yield from self._send()
        return goes_on

    def _change(self, **members: Any) -> None:
        if not self.ended:
            self._state = self._state | members
            self.changed()

    def run(self) -> None:
        """The call starts."""
        self._change(state="running")
        self._pools.follow(self)


class Turn(BaseTurn):
    """The turn of a model call."""

    def __init__(self, pools: Pools, agent: str, call: PricedCall, progress: Caller) -> None:
        members = {
            "upstream": call.call.get("provider", ""),
            "model": call.call.get("model", ""),
            "stream": progress.streams,
            "input_tokens": call.call.get("input_tokens", 0),
        }
        super().__init__(pools, agent, members, progress)
        self._patience = seconds_of(progress.timeout)
        self._kind = kind_of(agent, call)
        if len(pools.kinds) >= MOST_KINDS:
            pools.kinds.clear()
        pools.kinds.add(self._kind)

    def is_due(self) -> Flow[bool]:
        """Join the queue. True if the call can start at once."""
        answer = yield from self._send()
        return answer["state"] not in ("waiting", "busy")

    def wait(self) -> Flow[None]:
        """Return when the call can start."""
        began = self._pools.nodes.now()
        answer = yield from self._send(min(RENEWAL, self._patience))
        while answer["state"] == "waiting":
            left = self._patience - (self._pools.nodes.now() - began) / SECOND
            if left <= 0:
                raise RateLimitError("the server is busy: the call's timeout has passed in the queue", retry_after=1)
            answer = yield from self._send(min(RENEWAL, left))
        if answer["state"] == "busy":
            raise RateLimitError(answer["detail"], retry_after=answer["retry_after_ms"] / 1000)
        if answer["state"] == "no_pool":
            self._pools.kinds.discard(self._kind)

    def leave(self) -> None:
        """The call does not take place."""
        self._change(state="ended", input_tokens=0)
        self._pools.follow(self)

    def answered(self, response: Any) -> None:
        """Take in a response of the server. A rejection counts, even if the client repeats the request."""
        status = status_of(response)
        stays_rejected = self._state.get("status") in REJECTIONS and status != 402
        if status is not None and not stays_rejected:
            names = [name for name in map(str.lower, response.headers) if "retry-after" in name or "ratelimit" in name]
            self._change(status=status, headers={name: response.headers[name] for name in names[:MOST_HEADERS]})

    def generating(self) -> None:
        """Text of the answer has arrived."""
        if self._state["stream"] and "generating" not in self._state:
            self._change(generating=True)

    def end(self, usage: TokenUsage) -> None:
        """Give the slot to the next call."""
        uncached = max(0, usage.input_tokens - usage.cached_input_tokens)
        self._change(state="ended", input_tokens=uncached, output_tokens=usage.output_tokens)


def seconds_of(timeout: object) -> float:
    """How long a client waits for the first byte. A timeout is a number, or has the form of httpx."""
    seconds = getattr(timeout, "read", timeout)
    return seconds if isinstance(seconds, (int, float)) and seconds > 0 else math.inf


def kind_of(agent: str, call: PricedCall) -> tuple[str, str, str]:
    """What decides whether a call is in a pool."""
    return agent, call.call.get("provider", ""), call.call.get("model", "")
