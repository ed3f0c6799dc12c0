"""Deprecated: use `client.kv.lock`.

While the node that has last granted one of these locks is down, nobody can take or renew that lock. The two kinds of
lock do not exclude each other, so stop all programs that use this module before any program uses `kv.lock` for the
same work.
"""

from __future__ import annotations

import asyncio
import math
import threading
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from . import _calls as calls
from ._errors import APIStatusError, ConfigurationError, LockLostError, OpenClawError, RateLimitError

if TYPE_CHECKING:
    from ._async.client import AsyncOpenClawClient
    from ._models import Decision, Settlement
    from ._sync.client import OpenClawClient

__all__ = ["Lock", "LockLostError", "async_lock", "lock"]

# The holder gives up after this part of the lifetime, so that it stops before the next holder starts.
_SAFE_PART = 0.8
_RENEWALS_PER_LIFETIME = 5
_LONGEST_WAIT = 30.0
_RETRY_PAUSE = 0.1


class Lock:
    """A lock that its holder has taken."""

    def __init__(self, name: str, ttl_seconds: int, wait: float) -> None:
        self._agent = f"lock:{name}"
        self._ttl = ttl_seconds
        self._deadline = time.monotonic() + wait
        self._id = ""
        self._is_exclusive = False
        self._safe_until = math.inf  # on the wall clock, which also counts the sleep of a machine

    @property
    def lost(self) -> bool:
        """Whether another holder may have the lock. Read it before each step that needs the lock."""
        return time.time() >= self._safe_until

    def check(self) -> None:
        """Raise `LockLostError` if the lock is lost."""
        if self.lost:
            raise LockLostError(f"{self._agent} is lost: stop its work, and take it again")

    def _request(self) -> calls.Call[calls.Reserved]:
        wait = min(max(self._deadline - time.monotonic(), 0), _LONGEST_WAIT)
        return replace(calls.reserve(self._agent, 1, ttl_seconds=self._ttl), wait_ms=int(wait * 1000))

    def _granted(self, answer: calls.Reserved) -> bool:
        if not answer.id and time.monotonic() >= self._deadline:
            raise self._refusal(answer.decision)
        self._id = answer.id or ""
        self._is_exclusive = any(
            (limit["unit"], limit.get("mode"), float(limit["limit"])) == ("concurrency", "strict", 1)
            and not limit.get("shadow")
            for limit in answer.decision.limits
        )
        return bool(self._id)

    def _refusal(self, decision: Decision) -> RateLimitError:
        if decision.rights_elsewhere:
            nodes = ", ".join(decision.rights_elsewhere)
            cause = f"{self._agent} can only be granted by another node ({nodes})"
            return RateLimitError(f"{cause}: wait until that node answers, or use kv.lock", decision=decision)
        if decision.reason or decision.cause not in ("", "rate", "concurrency"):
            return RateLimitError.of(decision)
        return RateLimitError(f"{self._agent} has another holder: wait longer", decision=decision)

    def _renewal(self) -> calls.Call[Settlement]:
        if not self._is_exclusive:
            remedy = "clawd policy set locks --match 'lock:*' --limit concurrency=1,mode=strict"
            raise ConfigurationError(f"no policy makes {self._agent} a lock: use kv.lock, or run {remedy}")
        return calls.renew(self._id, 0, self._ttl)

    def _renewed(self, sent: float, answer: Settlement) -> None:
        self._safe_until = sent + self._ttl * _SAFE_PART if answer.state == "open" and not self.lost else 0

    @contextmanager
    def _noting_failure(self) -> Iterator[None]:
        try:
            yield
        except OpenClawError as error:
            if isinstance(error, APIStatusError) and error.status_code in (409, 410):
                self._safe_until = 0


@contextmanager
def lock(client: OpenClawClient, name: str, *, ttl_seconds: int = 30, wait: float = math.inf) -> Iterator[Lock]:
    """Deprecated: use `client.kv.lock`.

    Take a lock for a block, and renew it in a thread. The block ends with `LockLostError` if the lock was lost.

    Args:
        client: reaches the nodes, whose policy must give the agent `lock:NAME` a strict concurrency of 1.
        name: the name of the lock.
        ttl_seconds: after this time, the lock of a dead holder ends.
        wait: seconds after which a lock that stays taken raises `RateLimitError`.
    """
    held = Lock(name, ttl_seconds, wait)
    while not held._granted(client._call(held._request())):
        time.sleep(_RETRY_PAUSE)
    ended = threading.Event()

    def keep() -> None:
        while not ended.wait(ttl_seconds / _RENEWALS_PER_LIFETIME) and not held.lost:
            with held._noting_failure():
                held._renewed(time.time(), client._call(held._renewal()))

    keeper = threading.Thread(target=keep, name="openclaw-lock", daemon=True)
    try:
        held._renewed(time.time(), client._call(held._renewal()))  # The wait may have been longer than the lifetime.
        held.check()
        keeper.start()
        yield held
        held.check()
    finally:
        ended.set()
        with suppress(OpenClawError):  # Then the hold expires.
            client._call(calls.cancel(held._id))
        if keeper.is_alive():
            keeper.join()


@asynccontextmanager
async def async_lock(
    client: AsyncOpenClawClient, name: str, *, ttl_seconds: int = 30, wait: float = math.inf
) -> AsyncIterator[Lock]:
    """Deprecated: use `client.kv.lock`. As `lock`, with a task in place of the thread."""
    held = Lock(name, ttl_seconds, wait)
    while not held._granted(await client._call(held._request())):  # noqa: ASYNC110 - only a node knows
        await asyncio.sleep(_RETRY_PAUSE)

    async def keep() -> None:
        while not held.lost:
            await asyncio.sleep(ttl_seconds / _RENEWALS_PER_LIFETIME)
            with held._noting_failure():
                held._renewed(time.time(), await client._call(held._renewal()))

    keeper = asyncio.create_task(keep())
    try:
        held._renewed(time.time(), await client._call(held._renewal()))
        held.check()
        yield held
        held.check()
    finally:
        keeper.cancel()
        await asyncio.wait([keeper])
        with suppress(OpenClawError):  # Then the hold expires.
            await client._call(calls.cancel(held._id))
