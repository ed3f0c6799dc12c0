"""Chooses the node for a call, and repeats the call where that is safe. Safe for concurrent use."""

from __future__ import annotations

import math
import random
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Literal, TypeVar

import httpx2

from . import _calls as calls
from ._endpoints import Endpoint, Endpoints
from ._errors import (
    APIConnectionError,
    APIStatusError,
    OpenClawError,
    class_of,
    is_postponed,
)
from ._flow import Answer, Close, Flow, Pause, Post, Send, Watch
from ._local import SECOND
from ._messages import Messages, connection_error, is_answer, status_error
from ._observe import Observers
from ._session import AFTER, Position, Session, text_of
from ._settings import Settings

if TYPE_CHECKING:
    from collections.abc import Callable

T = TypeVar("T")

LONGEST_WAIT = 8.0
"""The longest pause, in seconds, that an answer may ask for before the error goes to the caller instead."""

SILENCE = 4.0
"""A change stream that is silent for this many seconds is dead. In the first round, a node has as long to open one."""

LONGEST_OPENING = 60.0
"""How long a node may take to open a change stream in later rounds, and in the last attempt."""

HEARTBEAT = "Clawd-Heartbeat"

_MILLISECOND = SECOND // 1000

RESTART_STEP = 0.05
"""Seconds after which a call that waits for a restart looks whether a probe has found the node."""


class Nodes:
    """The nodes of one client, with their health.

    Attributes:
        is_light: tells whether light connections reach a base URL; the driver sets it.
        wake: asks for a round in the background; the driver sets it.
    """

    def __init__(self, settings: Settings, observers: Observers) -> None:
        self.settings = settings
        self.now = settings.clock
        self.observers = observers
        self.endpoints = Endpoints(settings.urls)
        self.messages = Messages(settings)
        self.session = Session()
        self.lock_endpoint = self.endpoints.all[0]  # see _lock.Route
        self.is_light: Callable[[str], bool] = lambda _: False
        self.wake: Callable[[], None] = lambda: None

    def _effect(self, call: calls.Call[Any], endpoint: Endpoint, timeout: httpx2.Timeout | None) -> Send | Post:
        if call.frequent and self.is_light(endpoint.url):
            return self.messages.post(call, endpoint, timeout)
        return Send(self.messages.request(call, endpoint, timeout))

    def _send(self, call: calls.Call[Any], endpoint: Endpoint, timeout: httpx2.Timeout | None) -> Flow[Answer]:
        if call.store:
            return (yield from self._send_in_session(call, endpoint, timeout))
        request = self._effect(call, endpoint, timeout)
        answer: Answer = yield self._watched(request, call.wait_ms, endpoint) if call.wait_ms else request
        return answer

    def _watched(self, request: Send | Post, wait_ms: int, endpoint: Endpoint) -> Send | Post | Watch:
        """A single address is not watched: its calls have nowhere to go, and a balancer would lead a probe anywhere."""
        timeout = self.settings.timeout.read
        if len(self.endpoints.all) == 1 or timeout is None or wait_ms <= 1000 * timeout:
            return request
        pause = timeout / 4
        return Watch(request, pause, lambda: self._is_silent(endpoint, pause))

    def _is_silent(self, endpoint: Endpoint, pause: float) -> Flow[bool]:
        """Only silence counts: a node that drains refuses connections, but still answers its waiting calls."""
        if self.now() < endpoint.alive_until:
            return False
        try:
            yield self._effect(calls.Call("GET", "/livez", lambda _: None, frequent=True), endpoint, None)
        except httpx2.TransportError as exc:
            return isinstance(exc, (httpx2.ConnectTimeout, httpx2.ReadTimeout))
        endpoint.alive_until = self.now() + int(pause * SECOND)
        return False

    def _send_in_session(
        self, call: calls.Call[Any], endpoint: Endpoint, timeout: httpx2.Timeout | None, *, stream: bool = False
    ) -> Flow[httpx2.Response]:
        """Send a call of the store with the position of the client."""
        mode = self.settings.kv_session
        sent: Position = {} if mode == "off" else self.session.position
        ordered = replace(call, headers=(*call.headers, (AFTER, text_of(sent)))) if sent else call
        response: httpx2.Response = yield Send(self.messages.request(ordered, endpoint, timeout), stream)
        refused = sent and mode == "fallback" and response.status_code in (400, 503)
        # Only the head of a stream is read, so its problem is unknown.
        if refused and (stream or status_error(call, response).field == AFTER):
            yield Close(response)
            self.session.advance(sent, "")  # or every later call would wait for it, too
            sent = {}
            response = yield Send(self.messages.request(call, endpoint, timeout), stream)
        elif sent and response.status_code == 400 and not stream and status_error(call, response).field == AFTER:
            # No node will ever reach the position, so the next call begins a new session.
            self.session.advance(sent, "")
        if reached := response.headers.get("clawd-position"):
            self.session.advance(sent, reached)
        return response

    def execute(
        self,
        call: calls.Call[T],
        *,
        timeout: httpx2.Timeout | None = None,
        max_retries: int | None = None,
        at_once: bool = False,
        again: Callable[[], calls.Call[T]] | None = None,
        needs_node: Callable[[], bool] = lambda: False,
    ) -> Flow[T]:
        """Make a call: another node at once when one is out of reach, the same again when its answer says so.

        With `at_once`, nodes that are known to be out of reach are left alone, and there is no second round over
        them: the caller has something better to do than to wait. `again` returns the call to make after a lost answer.
        A call that `needs_node` waits for one that restarts.
        """
        retries_left = self.settings.max_retries if max_retries is None else max_retries
        has_awaited_restart = False
        wait_end = self.now() + call.wait_ms * _MILLISECOND if call.wait_ms else 0
        retry = 0
        tried: list[Endpoint] = []
        even_open = not at_once
        # A lone address may be a balancer, so its first failure proves nothing.
        second_chance = at_once and retries_left > 0 and len(self.endpoints.all) == 1
        error: OpenClawError | None = None
        unknown_outcome: APIConnectionError | None = None  # of an attempt that may have taken effect
        while True:
            endpoint = self.endpoints.pick(self.now(), tried, even_open=even_open)
            if endpoint is None and not has_awaited_restart and needs_node():
                has_awaited_restart = True  # A node that only passes its probes begins one outage after the other.
                if (yield from self.await_restart()):
                    tried.clear()
                    continue
            if endpoint is None:  # all were tried
                if error is None:
                    raise APIConnectionError(
                        f"no node can be reached ({', '.join(one.name for one in self.endpoints.all)})"
                    )
                pause = _pause(error, retry, at_once=at_once) if retry < retries_left else None
                if pause is None:
                    raise unknown_outcome or error
                yield Pause(pause)
                retry += 1
                tried.clear()
                even_open = even_open or isinstance(error, APIStatusError)  # it said when to come back
                continue
            if wait_end and error is not None:  # A repetition has only the rest of the wait.
                call.wait_ms = max(1, (wait_end - self.now()) // _MILLISECOND)
            try:
                response = yield from self._send(call, endpoint, timeout)
            except httpx2.TransportError as exc:
                lost = connection_error(endpoint, exc) if second_chance else self.note_failure(endpoint, exc)
                if lost.maybe_done:
                    unknown_outcome = lost
                    call.is_in_doubt = True
                    call = again() if again else call
                    if not call.repeatable and call.key is None:
                        raise lost from exc
                error = lost
                tried += [] if second_chance else [endpoint]
                second_chance = False
                continue
            if is_answer(call, response):
                self.note_healthy(endpoint)
                return self.messages.read(call, endpoint, response)
            response = self.messages.whole(call, endpoint, response)
            error = status_error(call, response)
            call.is_in_doubt |= error.maybe_done
            if again and error.maybe_done:
                call = again()
            is_safe = call.repeatable or not error.maybe_done
            is_unavailable = response.status_code in (502, 503, 504) and not is_postponed(error)
            if second_chance and is_unavailable and is_safe:
                second_chance = False
                continue
            remedy = self._remedy(call, response, error, endpoint)
            if remedy is None or (at_once and is_postponed(error)):
                raise error
            tried.extend([endpoint] if remedy == "elsewhere" else self.endpoints.all)

    def await_restart(self) -> Flow[bool]:
        """Wait during the first seconds of an outage. True if a node is back."""
        for _ in range(math.ceil(self.endpoints.restart_left(self.now()) / SECOND / RESTART_STEP)):
            yield Pause(RESTART_STEP)
            if self.endpoints.usable():
                return True
            if not self.endpoints.restart_left(self.now()):
                break
        return False

    def open_stream(
        self, call: calls.Call[Any], *, again: bool = False, first: Endpoint | None = None
    ) -> Flow[tuple[Endpoint, httpx2.Response]]:
        """Make a call whose answer does not end. Its head is read; the rest is the caller's, to read and to close."""
        if again:
            yield Pause(_backoff(0) / 4)
        usual = self.settings.timeout
        tried: list[Endpoint] = []
        retry = 0
        while True:
            is_last_attempt = retry >= self.settings.max_retries and len(tried) + 1 == len(self.endpoints.all)
            patience = SILENCE if retry == 0 and not is_last_attempt else LONGEST_OPENING
            timeout = httpx2.Timeout(connect=usual.connect, read=patience, write=usual.write, pool=usual.pool)
            endpoint = first or self.endpoints.pick(self.now(), tried, even_open=True)
            first = None
            if endpoint is None:
                tried.clear()
                retry += 1
                yield Pause(_backoff(retry - 1))
                continue
            try:
                response = yield from self._send_in_session(call, endpoint, timeout, stream=True)
            except httpx2.TransportError as exc:
                error: OpenClawError = self.note_failure(endpoint, exc)
            else:
                if response.status_code == 200:
                    self.note_healthy(endpoint)
                    # The transport reads this timeout again when it begins with the body.
                    response.request.extensions["timeout"]["read"] = SILENCE
                    return endpoint, response
                error = class_of(response.status_code)(
                    f"{call.method} {call.path}: {response.status_code}", status_code=response.status_code
                )
                yield Close(response)
                if response.status_code < 500:
                    raise error
            tried.append(endpoint)
            if retry >= self.settings.max_retries and len(tried) == len(self.endpoints.all):
                raise error

    def execute_at(self, call: calls.Call[T], endpoint: Endpoint) -> Flow[T]:
        """One try at one endpoint, whatever is believed of its health."""
        try:
            response = yield from self._send(call, endpoint, None)
        except httpx2.TransportError as exc:
            raise self.note_failure(endpoint, exc) from exc
        if is_answer(call, response):
            return self.messages.read(call, endpoint, response)
        raise status_error(call, self.messages.whole(call, endpoint, response))

    def is_ready(self, endpoint: Endpoint) -> Flow[bool]:
        """Probe a failed node, over the same connections as frequent calls."""
        with suppress(httpx2.TransportError):
            response: Answer = yield self._effect(replace(calls.health(), frequent=True), endpoint, None)
            if response.status_code < 500:
                return True
        self.endpoints.unreachable(endpoint, self.now())
        return False

    def note_failure(self, endpoint: Endpoint, exc: httpx2.TransportError) -> APIConnectionError:
        """Take a node out of use after a request without an answer, and return the error of that request."""
        error = connection_error(endpoint, exc)
        if not isinstance(exc, httpx2.PoolTimeout):  # that one is about this process, not about the node
            if self.endpoints.unreachable(endpoint, self.now()):
                self.observers.unavailable(endpoint.name, str(error))
            self.wake()
        return error

    def note_healthy(self, endpoint: Endpoint) -> None:
        """Use a node again."""
        if endpoint.open:
            self.observers.recovered(endpoint.name)
        self.endpoints.succeeded(endpoint)

    def _remedy(
        self, call: calls.Call[Any], response: httpx2.Response, error: APIStatusError, endpoint: Endpoint
    ) -> Literal["elsewhere", "later"] | None:
        """What may help against an answer that is no success; None when nothing does."""
        status = response.status_code
        is_about_peers = error.field in (AFTER, "replicas") or (status == 504 and "code" in error.problem)
        if status >= 500 and not is_about_peers and not is_postponed(error):
            if self.endpoints.answered_badly(endpoint, self.now(), error.retry_after if status == 503 else None):
                self.observers.unavailable(endpoint.name, str(error))
            self.wake()
        else:
            self.note_healthy(endpoint)
        told = response.headers.get("x-should-retry")
        if told == "false":
            return None
        if status in (502, 504) and not call.repeatable:
            return None  # what is in between does not know whether the node did it
        if error.maybe_done and not call.repeatable and call.key is None:
            return None
        if status >= 500 and status not in (501, 505):
            return "elsewhere"
        # 409 with a time to come back: the first try is still on its way.
        if told == "true" or status in (408, 425, 429) or (status == 409 and error.retry_after is not None):
            return "later"
        return None


def _backoff(retry: int) -> float:
    """Half a second, doubling up to eight, less up to a quarter."""
    return min(0.5 * float(1 << min(retry, 10)), LONGEST_WAIT) * (1 - 0.25 * random.random())


def _pause(error: OpenClawError, retry: int, *, at_once: bool) -> float | None:
    """How long to wait after everybody was asked in vain; None for not at all, since it would not help."""
    if not isinstance(error, APIStatusError):
        return None if at_once else _backoff(retry)
    if error.retry_after is not None:
        return _jittered(error.retry_after) if error.retry_after <= LONGEST_WAIT else None
    return None if at_once and error.status_code >= 500 else _backoff(retry)


def _jittered(seconds: float) -> float:
    """Not earlier than told, and not all at once."""
    return seconds * (1 + 0.1 * random.random())
