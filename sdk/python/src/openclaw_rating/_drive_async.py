"""The awaiting driver: it does what a flow asks for in the running event loop, and runs the rounds in a task.

Connections and tasks belong to one loop, and each thread may run another. A loop may also last for one request only,
as in Flask. What it leaves undone goes to the thread of a blocking driver, unless the HTTP client was given.
"""

from __future__ import annotations

import asyncio
import ssl
import threading
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, closing, suppress
from contextvars import Context
from typing import TypeVar, cast

import httpx2

from ._closing import Deadline
from ._core import Core
from ._drive import ROUND_AFTER_FAULT, Driver
from ._flow import SILENT, Answer, Close, Flow, Join, Pause, Post, Send, Start, Started, Watch
from ._http import IDLE_SECONDS, AsyncHttp, connect_async
from ._light_async import AsyncLight
from ._observe import log
from ._racing import StallWatch
from ._turns import RENEWAL, BaseTurn

T = TypeVar("T")

RENEWAL_WAIT = 5.0
"""Seconds that the renewal of a lease waits for the loop of a given HTTP client."""


class _Connections:
    """The connections of one loop. They do not refer to their client, so that a program can drop it."""

    def __init__(self, tls: ssl.SSLContext | None, given: httpx2.AsyncClient | None) -> None:
        self._tls = tls
        self._given = given
        self._own: AsyncHttp | None = None
        self.light = AsyncLight(tls)
        self.closed = False
        self._sweep()

    def _sweep(self) -> None:
        """The timer also keeps the sockets from the garbage collector until they are closed in order."""
        self.light.close_unusable()
        self._timer = asyncio.get_running_loop().call_later(IDLE_SECONDS, self._sweep, context=Context())

    def _http(self) -> AsyncHttp:
        if self._given is not None:
            return self._given
        self._own = self._own or connect_async(self._tls)
        return self._own

    async def send(self, effect: Send) -> httpx2.Response:
        """Send a request with httpx2. If a blocked loop has used up the time to connect, it connects again."""
        seconds = effect.request.extensions.get("timeout", {}).get("connect")
        if seconds is not None:
            with closing(StallWatch(seconds)) as watch:
                try:
                    return await self._http().send(effect.request, stream=effect.stream)
                except httpx2.ConnectTimeout:
                    if not watch.has_stalled():
                        raise
        return await self._http().send(effect.request, stream=effect.stream)

    async def close(self) -> None:
        self.closed = True
        self._timer.cancel()
        self.light.close()
        if own := self._own:
            self._own = None
            await own.aclose()
        await asyncio.sleep(0)  # The loop closes the sockets in its next turn.


class _InLoop:
    """What a client has in one loop."""

    def __init__(self, connections: _Connections, successor: Driver | None) -> None:
        self.loop = asyncio.get_running_loop()
        self.connections = connections
        self.successor = successor
        self.woken = asyncio.Event()
        self.rounds: asyncio.Task[None] | None = None
        self.has_work = False
        self.turns: dict[asyncio.Task[None], BaseTurn] = {}
        self.finishing: set[asyncio.Task[None]] = set()
        self.lifetime = self._live()

    async def _live(self) -> AsyncGenerator[None, None]:
        """A loop closes a suspended generator when the loop shuts down, or when the generator is dropped (PEP 525)."""
        try:
            yield
        finally:
            if self.has_work and self.successor is not None:
                self.successor.wake()
            await self.connections.close()


class _InThread(threading.local):
    state: _InLoop | None = None


class AsyncDriver:
    """Runs flows in the running event loop. Safe for concurrent use, also by the loops of several threads."""

    def __init__(self, core: Core, http_client: httpx2.AsyncClient | None) -> None:
        self._core = core
        self._given = http_client
        # All loops share the context, because loading the authorities is slow.
        self._tls = None if http_client else core.settings.tls or httpx2.create_ssl_context()
        self._blocking = Driver(core, None)
        self._here = _InThread()
        self._newest: _InLoop | None = None
        self._inherited: list[object] = []
        self._closed = False

    @classmethod
    def attach(cls, core: Core, http_client: httpx2.AsyncClient | None) -> AsyncDriver:
        """Return a driver that does all the I/O of a core."""
        driver = cls(core, http_client)
        core.pools.follow = driver.follow
        core.nodes.wake = driver.wake
        core.forked = driver._after_fork
        core.leases.send = driver._send_from_thread
        if http_client is None:
            core.nodes.is_light = AsyncLight(None).reaches
        return driver

    def _send_from_thread(self, request: httpx2.Request) -> httpx2.Response:
        if self._given is None or self._newest is None:
            return self._blocking.send(request)
        return asyncio.run_coroutine_threadsafe(self._given.send(request), self._newest.loop).result(RENEWAL_WAIT)

    def _current(self) -> _InLoop | None:
        """The state of the running loop, if a loop runs and has made a call."""
        state = self._here.state
        try:
            return state if state is not None and state.loop is asyncio.get_running_loop() else None
        except RuntimeError:
            return None

    async def _enter(self) -> _InLoop:
        state = _InLoop(_Connections(self._tls, self._given), None if self._given else self._blocking)
        self._here.state = state
        self._newest = state
        await anext(state.lifetime)
        if self._core.ledger:  # An earlier loop may have ended without shutting down.
            self.wake()
        return state

    def _after_fork(self) -> None:
        self._inherited.append((self._here, self._newest))
        self._here = _InThread()
        self._newest = None
        self._blocking.after_fork()

    async def run(self, flow: Flow[T]) -> T:
        """Carry a flow to its end."""
        if self._closed:
            raise RuntimeError("the client was closed")
        connections = (self._current() or await self._enter()).connections
        try:
            effect = flow.send(None)
            while True:
                outcome: Answer | Started | None = None
                try:
                    if type(effect) is Post:
                        outcome = await connections.light.post(effect)
                    elif type(effect) is Send:
                        outcome = await connections.send(effect)
                    elif type(effect) is Watch:
                        outcome = await self._watch(effect)
                    elif type(effect) is Start:
                        outcome = _start(connections, effect.request)
                    elif type(effect) is Join:
                        await asyncio.wait([cast("asyncio.Task[httpx2.Response]", effect.started)])
                    elif type(effect) is Pause:
                        await asyncio.sleep(effect.seconds)
                    elif type(effect) is Close:
                        await effect.response.aclose()
                except BaseException as exc:  # noqa: BLE001 - the flow decides what it means
                    effect = flow.throw(exc)
                else:
                    effect = flow.send(outcome)
        except StopIteration as stop:
            value: T = stop.value
            return value

    async def finish(self, flow: Flow[None]) -> None:
        """Carry a flow that cleans up. If the caller is cancelled, the flow goes on, and `close` waits for it.

        A cancel scope of AnyIO, as in Starlette, cancels each further `await` of its task.
        """
        state = self._current() or await self._enter()
        task = asyncio.create_task(self.run(flow), name="openclaw-rating-finish")
        state.finishing.add(task)
        task.add_done_callback(state.finishing.discard)
        await asyncio.shield(task)

    async def _watch(self, watch: Watch) -> Answer:
        answer = asyncio.create_task(self.run(watch.unwatched()), name="openclaw-rating-wait")
        try:
            while not (await asyncio.wait([answer], timeout=watch.pause))[0]:
                if await self.run(watch.is_silent()) and not answer.done():
                    raise httpx2.ReadTimeout(SILENT)
            return answer.result()
        finally:
            answer.cancel()

    @asynccontextmanager
    async def beside(self, flow: Flow[None]) -> AsyncGenerator[None, None]:
        """Carry a flow in a task, at most until the block ends."""
        task = asyncio.create_task(self.run(flow), name="openclaw-rating-beside")
        try:
            yield
        finally:
            task.cancel()
            await asyncio.wait([task])
            if not task.cancelled() and task.exception() and not self._closed:
                log.error("work in the background failed", exc_info=task.exception())

    def follow(self, turn: BaseTurn) -> None:
        """Send the changes of a turn until it has ended."""
        changed = asyncio.Event()
        turn.changed = changed.set

        async def report() -> None:
            while not self._closed and await self.run(turn.report()):
                await _wait(changed, RENEWAL)
                changed.clear()

        if state := self._current():
            task = state.loop.create_task(report(), name="openclaw-rating-turn")
            state.turns[task] = turn
            task.add_done_callback(state.turns.pop)

    def wake(self) -> None:
        """See to it that a round in the background comes soon. Any thread may call it."""
        state = self._current()
        if state is not None and not state.connections.closed:
            self._wake_in(state)
        elif self._given is None:
            self._blocking.wake()
        elif newest := self._newest:
            with suppress(RuntimeError):  # That loop is closed, so the next one does the work.
                newest.loop.call_soon_threadsafe(self._wake_in, newest)

    def _wake_in(self, state: _InLoop) -> None:
        if self._closed or state.connections.closed:
            return
        state.has_work = True
        state.woken.set()
        if state.rounds is None or state.rounds.done():
            state.rounds = state.loop.create_task(self._rounds(state), name="openclaw-rating")

    async def _rounds(self, state: _InLoop) -> None:
        while not self._closed and not state.connections.closed:
            state.woken.clear()
            try:
                pause = await self.run(self._core.background())
            except Exception:  # noqa: BLE001 - the next round may fare better
                log.exception("a round in the background failed")
                pause = ROUND_AFTER_FAULT
            if pause is None and not state.woken.is_set():
                state.has_work = False
                return
            await _wait(state.woken, pause)

    @property
    def closed(self) -> bool:
        """Whether `close` was called."""
        return self._closed

    async def close(self, deadline: Deadline) -> None:
        """Stop what goes on in the background, and close the connections, unless the HTTP client was given."""
        state = self._current() or await self._enter()
        last_reports = [task for task, turn in state.turns.items() if turn.ended]
        if last_work := [*last_reports, *state.finishing]:
            await asyncio.wait(last_work, timeout=deadline.patience())
        self._closed = True
        self._here = _InThread()  # The other loops close their dropped connections.
        self._newest = None
        self._blocking.stop()
        self._blocking.disconnect()
        tasks = [*state.turns, *state.finishing]
        if state.rounds:
            tasks.append(state.rounds)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        if state.connections.closed:  # The loop is shutting down, and the last reports may have connected again.
            await state.connections.close()
        else:
            await state.lifetime.aclose()


def _start(connections: _Connections, request: httpx2.Request) -> Started:
    task = asyncio.create_task(connections.send(Send(request)), name="openclaw-rating-send")
    task.add_done_callback(lambda _: task.cancelled() or task.exception())  # A cancelled caller reads no error.
    return task


async def _wait(event: asyncio.Event, seconds: float | None) -> None:
    # Not asyncio.wait_for: before Python 3.12 it loses a cancellation that comes together with the event.
    alarm = None if seconds is None else asyncio.get_running_loop().call_later(seconds, event.set)
    try:
        await event.wait()
    finally:
        if alarm is not None:
            alarm.cancel()
