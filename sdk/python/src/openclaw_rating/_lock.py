"""The lock in the store. No I/O.

docs/internals/locks.md explains the protocol: each step reads the key from a majority, and then changes exactly the
version that it has read.
"""

from __future__ import annotations

import random
import re
import time
from dataclasses import replace
from secrets import token_hex
from typing import TYPE_CHECKING, TypeVar

import httpx2

from . import _calls as calls
from ._errors import (
    APIConnectionError,
    APIStatusError,
    APITimeoutError,
    ConflictError,
    LockBusyError,
    LockLostError,
    NotFoundError,
    OpenClawError,
    PreconditionFailedError,
)
from ._flow import Flow, Join, Pause, Send, Start, Started
from ._messages import connection_error, is_answer, status_error
from ._observe import log

if TYPE_CHECKING:
    from ._models import Entry
    from ._nodes import Nodes

T = TypeVar("T")

RENEWALS = 5
"""How often a holder renews within one lifetime. It gives up one such step before the end."""
FAILOVER = 10.0
"""Seconds that a cluster may need to work without a failed node."""
MIN_READ_TIMEOUT = 1.0
MAX_READ_TIMEOUT = 8.0
DECIDING = 4.0
"""Seconds that a write may take longer than a read: its node waits so long for a silent deciding node."""


class KVLock:
    """A lock that its holder has taken with `kv.lock`.

    Attributes:
        name: the key of the lock.
        token: the fencing token. Each holder gets a higher one than the holders before it. It needs 64 bits.
        lost: whether another holder may have the lock.
    """

    def __init__(self, claim: Claim, token: int) -> None:
        self.name = claim.name
        self.token = token
        self._claim = claim

    @property
    def lost(self) -> bool:
        """Whether another holder may have the lock. Read it before each step that needs the lock."""
        return not self._claim.is_working or self._claim.loss() is not None

    def check(self) -> None:
        """Raise `LockLostError` if the lock is lost, or if its block has ended."""
        self._claim.check()
        if not self._claim.is_working:
            raise LockLostError(f"the block of the lock {self.name!r} has ended: take the lock again")


class Route:
    """Chooses the node and the timeout for each request of one lock.

    A holder must leave a bad node within a part of its lock's lifetime, so the client's timeout is too long. The
    client's view of health does not help either, because a node that is cut off is ready. All locks of a client
    therefore share one address, and move on when a request to it fails.
    """

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._timeout = MIN_READ_TIMEOUT
        self._failures = 0
        self._unanswered: Started | None = None

    def await_answer(self) -> Flow[None]:
        """Wait for the end of a request that has outlasted its caller."""
        if self._unanswered is not None:
            yield Join(self._unanswered)
            self._unanswered = None

    def _exchange(self, request: httpx2.Request, *, outlasts: bool) -> Flow[httpx2.Response]:
        if not outlasts:
            response: httpx2.Response = yield Send(request)
            return response
        started: Started = yield Start(request)
        self._unanswered = started
        yield from self.await_answer()
        return started.result()

    def send(self, call: calls.Call[T], *, outlasts: bool = False) -> Flow[T]:
        """Make one attempt, with a majority. With `outlasts`, the request goes on if the caller is cancelled."""
        nodes = self._nodes
        endpoint = nodes.lock_endpoint
        is_read = call.method == "GET"
        timeout = min(max(self._timeout, MIN_READ_TIMEOUT), MAX_READ_TIMEOUT)
        call = replace(call, params={**call.params, "replicas": "majority"})
        request = nodes.messages.request(call, endpoint, httpx2.Timeout(timeout if is_read else timeout + DECIDING))
        sent = time.monotonic()
        error: OpenClawError
        try:
            response = yield from self._exchange(request, outlasts=outlasts)
        except httpx2.TransportError as exc:
            error = connection_error(endpoint, exc)
        else:
            if is_read and response.status_code < 500:
                self._timeout = 3 * (time.monotonic() - sent)
            if is_answer(call, response):
                return nodes.messages.read(call, endpoint, response)
            error = status_error(call, response)
            # A node that has waited in vain for the deciding node is the first to do without it.
            has_waited = response.status_code == 504 and not is_read
            if response.status_code < 500 or has_waited:
                raise error
        endpoints = nodes.endpoints.all
        if nodes.lock_endpoint is endpoint:
            nodes.lock_endpoint = endpoints[(endpoints.index(endpoint) + 1) % len(endpoints)]
        self._failures += 1
        if self._failures % len(endpoints) == 0:  # All nodes may be slow or far away.
            self._timeout = 2 * timeout
        raise error


class Claim:
    """One holder's claim to a key. Only `loss`, `check` and `end_work` may be called while `keep` runs."""

    def __init__(self, nodes: Nodes, name: str, ttl_seconds: int) -> None:
        if ttl_seconds < 1:
            raise ValueError(f"ttl_seconds must be at least 1, not {ttl_seconds}")
        self.name = name
        self._route = Route(nodes)
        self._ttl = ttl_seconds
        self._holder = token_hex(16).encode()
        self._written: tuple[float, float] | None = None  # both clocks before the last write that counts
        self._is_taken = False
        self.is_working = True
        self._failure: OpenClawError | None = None  # of the last renewal
        self._loss: str | None = None

    def _age(self) -> float:
        """Only the wall clock counts the sleep of a machine, and only the other cannot be set back."""
        wall, monotonic = self._written or (0, 0)
        return max(time.time() - wall, time.monotonic() - monotonic)

    def _is_safe(self) -> bool:
        return self._age() < self._ttl - self._ttl / RENEWALS

    def loss(self) -> str | None:
        """Why the lock is lost, or None. A lost lock stays lost."""
        if self._loss is None and self.is_working and not self._is_safe():
            self._loss = "it was not renewed in time" + (f" ({self._failure})" if self._failure else "")
        return self._loss

    def check(self) -> None:
        """Raise if the lock was lost during the work."""
        if (loss := self.loss()) is not None:
            raise LockLostError(f"the lock {self.name!r} is lost, because {loss}: stop its work, and take it again")

    def end_work(self) -> None:
        """Note that the work has ended, so that a slow release does not count as a loss."""
        self.loss()
        self.is_working = False

    def _read(self) -> Flow[Entry | None]:
        try:
            entry = yield from self._route.send(calls.get_key(self.name))
        except NotFoundError:
            return None
        return entry

    def _is_mine(self, entry: Entry | None) -> bool:
        return entry is not None and entry.value == self._holder

    def _write(self, found: Entry | None) -> Flow[str]:
        """Store the holder's ID with a whole lifetime, and return the new entity tag."""
        if_match, if_none_match = (found.etag, None) if found else (None, "*")
        call = calls.put_key(self.name, self._holder.decode(), None, self._ttl, if_match, if_none_match)
        earlier = self._written
        sent = time.time(), time.monotonic()
        if not self._is_taken:
            self._written = sent  # Even an interrupted write may take the lock, which then needs a release.
        try:
            etag = yield from self._route.send(call, outlasts=not self._is_taken)
        except (APIConnectionError, APIStatusError) as error:
            if not error.maybe_done:
                self._written = earlier
            raise
        if self._is_taken:
            self.loss()  # A late answer must not hide that the time was up.
        self._written = sent
        return etag

    def take(self, wait: float) -> Flow[KVLock]:
        """Take the lock, or raise."""
        began = time.monotonic()
        attempts = 0
        while True:
            try:
                etag = yield from self._try_to_take()
            except LockBusyError:
                if time.monotonic() - began >= wait:
                    raise
            except OpenClawError as error:
                is_late = time.monotonic() - began >= max(wait, FAILOVER)
                if is_late and isinstance(error, PreconditionFailedError):  # Other holders have won each race.
                    raise self._busy() from error
                if is_late or not _may_pass(error):
                    raise
            else:
                self._is_taken = True
                return KVLock(self, _token_of(etag))
            yield Pause(_pause(attempts))
            attempts += 1

    def _busy(self) -> LockBusyError:
        return LockBusyError(f"the lock {self.name!r} has another holder: wait longer")

    def _try_to_take(self) -> Flow[str]:
        found = yield from self._read()
        if found is not None and found.expires_at is None:
            remedy = "choose another name, or delete the key"
            raise ConflictError(f"the key {self.name!r} never expires, so it is no lock: {remedy}", status_code=409)
        if found is not None and not self._is_mine(found):
            raise self._busy()
        etag = yield from self._write(found)
        if self._age() > self._ttl / 2:
            raise APITimeoutError(f"the write took half of the lifetime of the lock {self.name!r}: raise ttl_seconds")
        return etag

    def keep(self) -> Flow[None]:
        """Renew the lock until it is lost."""
        failures = 0
        while True:
            yield Pause(max(self._ttl / RENEWALS - self._age(), _pause(failures)))
            if self.loss() is not None:
                return
            try:
                found = yield from self._read()
                if not self._is_mine(found):
                    self._note_gone()
                elif self.is_working:
                    yield from self._write(found)
            except OpenClawError as error:
                self._failure = error
                failures += 1
            else:
                self._failure = None
                failures = 0

    def _note_gone(self) -> None:
        """A key that is gone after the safe time may simply have expired, which `loss` has judged."""
        if self._is_safe():
            self._loss = self._loss or "its key was deleted or overwritten"

    def release(self) -> Flow[None]:
        """Delete the key if it is the holder's. A failure is no failure of the work, and the key then expires."""
        if self._written is None:
            return
        yield from self._route.await_answer()  # Before that answer, a missing key proves nothing.
        deadline = time.monotonic() + min(self._ttl - self._age(), FAILOVER)
        must_exist = self._is_taken
        attempts = 0
        while True:
            try:
                found = yield from self._read()
                if found is not None and self._is_mine(found):
                    must_exist = False
                    yield from self._route.send(calls.delete_key(self.name, found.etag))
                elif must_exist:
                    self._note_gone()
            except OpenClawError as error:
                if time.monotonic() >= deadline or not _may_pass(error):
                    log.warning("the lock %r cannot be released, so it lasts until it expires: %s", self.name, error)
                    return
            else:
                return
            yield Pause(_pause(attempts))
            attempts += 1


def _may_pass(error: OpenClawError) -> bool:
    """Whether a step of a lock can succeed after an error."""
    return not isinstance(error, APIStatusError) or error.status_code in (412, 429) or error.status_code >= 500


def _pause(attempts: int) -> float:
    """Seconds that double from 0.025 to 0.4, less up to a half."""
    return 0.025 * (1 << min(attempts, 4)) * (1 - random.random() / 2)


def _token_of(etag: str) -> int:
    """The version in an entity tag such as `"1767225600000.3-8f…"`, as one number."""
    version = re.match(r'(?:W/)?"(\d+)\.(\d+)', etag)
    if version is None:
        raise OpenClawError(f"the entity tag {etag!r} does not come from a clawd node: check the address")
    return int(version[1]) << 16 | int(version[2])
