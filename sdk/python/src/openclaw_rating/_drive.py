"""The blocking driver: it does what a flow asks for, and runs the rounds in the background.

It owns at most one thread for its rounds, which exists only while there is something to probe or to report. No thread
starts under a lock: with gevent, a start lets other greenlets run, and a lock from before the patch would block all.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Generator
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from contextvars import copy_context
from typing import TYPE_CHECKING, TypeVar, cast

import httpx2

from ._flow import SILENT, Answer, Close, Flow, Join, Pause, Post, Send, Start, Started, Watch
from ._http import Http, connect
from ._light import Light
from ._observe import log
from ._turns import RENEWAL, BaseTurn

if TYPE_CHECKING:
    from ._closing import Deadline
    from ._core import Core

T = TypeVar("T")

ROUND_AFTER_FAULT = 1.0


class _BlockEndedError(Exception):
    """Ends a flow that runs beside a block."""


class Driver:
    """Runs flows in the calling thread."""

    def __init__(self, core: Core, http_client: httpx2.Client | None) -> None:
        self._core = core
        self._given = http_client
        self._inherited: list[object] = []
        self._closed = False
        self._reset()

    @classmethod
    def attach(cls, core: Core, http_client: httpx2.Client | None) -> Driver:
        """Return a driver that does all the I/O of a core."""
        driver = cls(core, http_client)
        driver._connect()
        core.pools.follow = driver.follow
        core.nodes.wake = driver.wake
        core.forked = driver.after_fork
        core.leases.send = driver.send
        if http_client is None:
            core.nodes.is_light = driver.is_light
        return driver

    def _reset(self) -> None:
        self._connections: tuple[Http, Light] | None = None
        self._disconnected = False
        self._lock = threading.RLock()
        self._woken = threading.Event()
        self._thread: threading.Thread | None = None
        self._turns: dict[BaseTurn, threading.Thread] = {}

    def _connect(self) -> tuple[Http, Light]:
        """A child process gets here at its first call, because gevent may patch `ssl` only after the fork."""
        with self._lock:
            if self._connections is None:
                tls = self._core.settings.current_tls()
                light = Light(tls)
                if self._disconnected:  # A late round must not keep its connection.
                    light.close()
                self._connections = self._given or connect(tls), light
            return self._connections

    def is_light(self, url: str) -> bool:
        """Whether the calls to a base URL can do without httpx2."""
        _, light = self._connections or self._connect()
        return light.reaches(url)

    def send(self, request: httpx2.Request) -> httpx2.Response:
        """Send a request outside a flow."""
        http, _ = self._connect()
        return self._send(http, request, stream=False)

    def _send(self, http: Http, request: httpx2.Request, *, stream: bool) -> httpx2.Response:
        """Close the connection of a request that outlasts `disconnect`: a closed pool of httpx2 leaves it open."""
        response = http.send(request, stream=stream)
        is_late = self._disconnected and self._given is None
        if is_late and (connection := response.extensions.get("network_stream")):
            connection.close()
        return response

    def run(self, flow: Flow[T]) -> T:
        """Carry a flow to its end."""
        if self._closed:
            raise RuntimeError("the client was closed")
        return self._carry(flow)

    def finish(self, flow: Flow[None]) -> None:
        """Carry a flow that cleans up. Only the awaiting driver has to protect it from a cancellation."""
        self.run(flow)

    def _carry(self, flow: Flow[T], pause: Callable[[float], None] | None = None) -> T:
        http, light = self._connections or self._connect()
        try:
            effect = flow.send(None)
            while True:
                outcome: Answer | Started | None = None
                try:
                    if type(effect) is Post:
                        outcome = light.post(effect)
                    elif type(effect) is Send:
                        outcome = self._send(http, effect.request, stream=effect.stream)
                    elif type(effect) is Watch:
                        outcome = self._watch(effect)
                    elif type(effect) is Start:
                        outcome = self._start(http, effect.request)
                    elif type(effect) is Join:
                        wait([cast("Future[httpx2.Response]", effect.started)])
                    elif type(effect) is Pause:
                        (pause or time.sleep)(effect.seconds)
                    elif type(effect) is Close:
                        effect.response.close()
                except BaseException as exc:  # noqa: BLE001 - the flow decides what it means
                    effect = flow.throw(exc)
                else:
                    effect = flow.send(outcome)
        except StopIteration as stop:
            value: T = stop.value
            return value

    def _start(self, http: Http, request: httpx2.Request) -> Started:
        """A signal interrupts only the main thread."""
        return _in_thread("openclaw-rating-send", lambda: self._send(http, request, stream=False))

    def _watch(self, watch: Watch) -> Answer:
        """Nothing interrupts a blocking read, so the request has a thread. At a silent node, it ends by its timeout."""
        answer = _in_thread("openclaw-rating-wait", lambda: self._carry(watch.unwatched()))
        while not wait([answer], watch.pause).done:
            if self._carry(watch.is_silent()) and not answer.done():
                raise httpx2.ReadTimeout(SILENT)
        return answer.result()

    @contextmanager
    def beside(self, flow: Flow[None]) -> Generator[None, None, None]:
        """Carry a flow in a thread, at most until the block ends. The end waits for a request that is under way."""
        ended = threading.Event()

        def pause(seconds: float) -> None:
            if ended.wait(seconds) or self._closed:
                raise _BlockEndedError

        def carry() -> None:
            with suppress(_BlockEndedError):
                self._carry(flow, pause)

        thread = threading.Thread(target=carry, name="openclaw-rating-beside", daemon=True)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()

    def follow(self, turn: BaseTurn) -> None:
        """Send the changes of a turn until it has ended."""
        changed = threading.Event()
        turn.changed = changed.set

        def report() -> None:
            while not self._closed and self._carry(turn.report()):
                changed.wait(RENEWAL)
                changed.clear()
            with self._lock:
                self._turns.pop(turn, None)

        thread = threading.Thread(target=report, name="openclaw-rating-turn", daemon=True)
        with self._lock:
            self._turns[turn] = thread
        thread.start()

    def wake(self) -> None:
        """See to it that a round in the background comes soon."""
        with self._lock:
            if self._closed:
                return
            self._woken.set()
            if self._thread is not None:
                return
            thread = threading.Thread(target=self._rounds, name="openclaw-rating", daemon=True)
            self._thread = thread
        try:
            thread.start()
        except RuntimeError:  # the interpreter is going down
            self._thread = None

    def _rounds(self) -> None:
        while not self._closed:
            self._woken.clear()
            try:
                pause = self._carry(self._core.background())
            except Exception:  # noqa: BLE001 - the next round may fare better
                if not self._closed:  # Closing takes the connections away from a round.
                    log.exception("a round in the background failed")
                pause = ROUND_AFTER_FAULT
            except BaseException:  # A killed greenlet needs a successor.
                self._thread = None
                raise
            with self._lock:
                if self._closed or (pause is None and not self._woken.is_set()):
                    self._thread = None
                    return
            self._woken.wait(pause)

    @property
    def closed(self) -> bool:
        """Whether `close` was called."""
        return self._closed

    def close(self, deadline: Deadline) -> None:
        """Stop what goes on in the background, and close the connections, unless the HTTP client was given."""
        with self._lock:
            last_reports = [thread for turn, thread in self._turns.items() if turn.ended]
        _join(last_reports, deadline.patience())
        rounds = self.stop()
        with self._lock:
            turns = self._turns.copy()
        for turn in turns:
            turn.changed()  # The thread of the turn wakes up, and ends.
        threads = [*turns.values(), rounds] if rounds else [*turns.values()]
        _join(threads, deadline.patience())
        self.disconnect()

    def stop(self) -> threading.Thread | None:
        """Begin no further round. Returns the thread that may still be in one."""
        with self._lock:
            self._closed = True
            self._woken.set()
            return self._thread

    def disconnect(self) -> None:
        """Close the connections, unless the HTTP client was given."""
        with self._lock:
            self._disconnected = True
        if self._connections is None:
            return
        http, light = self._connections
        light.close()
        if self._given is None:
            http.close()

    def after_fork(self) -> None:
        """Begin anew. The parent's connections stay open and unused: to close them could be seen at their other end."""
        self._inherited.append(self._connections)
        self._reset()


def _in_thread(name: str, work: Callable[[], T]) -> Future[T]:
    outcome: Future[T] = Future()

    def run() -> None:
        try:
            outcome.set_result(work())
        except BaseException as exc:  # noqa: BLE001 - the caller raises it
            outcome.set_exception(exc)

    threading.Thread(target=copy_context().run, args=(run,), name=name, daemon=True).start()
    return outcome


def _join(threads: list[threading.Thread], seconds: float) -> None:
    end = time.monotonic() + seconds
    for thread in threads:
        if thread.is_alive() and thread is not threading.current_thread():
            thread.join(max(0, end - time.monotonic()))
