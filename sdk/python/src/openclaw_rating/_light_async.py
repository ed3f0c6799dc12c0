"""The light connections of an event loop."""

from __future__ import annotations

import asyncio
import math
import ssl
from functools import partial

import httpcore2
import httpx2

from ._flow import Post
from ._http import MAX_CONNECTIONS
from ._light import Connection, Pool, Reply, Target, read_seconds, target_of
from ._racing import STEPS, race_addresses, within


class _Awaiting(Connection, asyncio.BufferedProtocol):
    transport: asyncio.Transport

    def __init__(self) -> None:
        super().__init__()
        self._buffer = memoryview(bytearray(4096))
        self._waiter: asyncio.Future[Reply] | None = None
        self._lost = False
        self._loop = asyncio.get_running_loop()
        self._step = math.inf
        self._steps_left = 0
        self._deadline = math.inf  # of the present step
        self._alarm: asyncio.TimerHandle | None = None
        self._alarm_at = math.inf

    def exchange(self, post: Post) -> asyncio.Future[Reply]:
        if self._lost:
            raise httpx2.ReadError("the server has closed the connection")
        self._waiter = self._loop.create_future()
        seconds = read_seconds(post)
        self._step = math.inf if seconds is None else seconds / STEPS
        self._steps_left = STEPS - 1
        self._deadline = self._loop.time() + self._step
        # A timer for each call is expensive. So the alarm of an earlier call stays, and moves on when it rings.
        if self._deadline < self._alarm_at:
            self._set_alarm(self._deadline)
        self.transport.write(post.message)
        return self._waiter

    def _set_alarm(self, at: float) -> None:
        if self._alarm is not None:
            self._alarm.cancel()
        self._alarm = None if at == math.inf else self._loop.call_at(at, self._ring)
        self._alarm_at = at

    def _ring(self) -> None:
        if self._waiter is None or self._waiter.done():
            self._set_alarm(math.inf)
        elif self._deadline > self._alarm_at:
            self._set_alarm(self._deadline)
        elif self._steps_left:
            self._steps_left -= 1
            self._deadline = self._loop.time() + self._step
            self._set_alarm(self._deadline)
        else:
            self._finish(httpx2.ReadTimeout("timed out"))

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        try:
            self._finish(self.feed(self._buffer[:nbytes].tobytes()))
        except httpx2.RequestError as exc:
            self._finish(exc)

    def connection_lost(self, exc: Exception | None) -> None:
        self._lost = True
        self._set_alarm(math.inf)
        if exc is None:
            self.buffer_updated(0)
        else:
            self._finish(httpx2.ReadError(str(exc)))
        self.reusable = False

    def _finish(self, outcome: Reply | Exception | None) -> None:
        if self._waiter is None or self._waiter.done():
            self.reusable = False  # No call has asked for these bytes.
        elif isinstance(outcome, Exception):
            self._waiter.set_exception(outcome)
        elif outcome is not None:
            self._waiter.set_result(outcome)

    def is_usable(self) -> bool:
        # The loop may not have run since the server closed the connection, so only the socket can tell.
        return self.descriptor >= 0 and not self.transport.is_closing() and super().is_usable()

    def close(self) -> None:
        if not self._lost:
            self.transport.abort()


class AsyncLight(Pool[_Awaiting]):
    """Light connections of one event loop."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        super().__init__(tls)
        self._places = asyncio.Semaphore(MAX_CONNECTIONS)

    def _replaceable(self) -> tuple[object, object]:
        pool = httpcore2.AsyncConnectionPool
        return httpx2.AsyncHTTPTransport.handle_async_request, pool.handle_async_request

    async def post(self, post: Post) -> Reply:
        """Send a message, and read its answer."""
        place = self._places.acquire()
        try:
            await (within(post.timeout.pool, place, self._free_place) if self._places.locked() else place)
        except TimeoutError as exc:
            raise httpx2.PoolTimeout("all connections are in use") from exc
        try:
            connection = self._take(post.url) or await self._connect(target_of(post.url), post.timeout.connect)
            try:
                reply = await connection.exchange(post)
            except BaseException as exc:
                self._fail(post.url, connection, exc)
                raise
            self._keep(post.url, connection)
            return reply
        finally:
            self._places.release()

    def _free_place(self, _: object) -> None:
        self._places.release()

    def close_unusable(self) -> None:
        """Close the connections that have been idle for too long."""
        for idle in self._idle.values():
            while idle and not idle[0].is_usable():
                idle.popleft().close()

    async def _connect(self, target: Target, seconds: float | None) -> _Awaiting:
        opening = race_addresses(target.host, target.port, partial(self._open, target), _Awaiting.close)
        try:
            return await within(seconds, opening, _Awaiting.close)
        except TimeoutError as exc:
            raise httpx2.ConnectTimeout("timed out") from exc
        except OSError as exc:
            raise httpx2.ConnectError(str(exc)) from exc

    async def _open(self, target: Target, address: str) -> _Awaiting:
        tls, name = (self._tls, target.host) if target.tls else (None, None)
        loop = asyncio.get_running_loop()
        transport, connection = await loop.create_connection(
            _Awaiting, address, target.port, ssl=tls, server_hostname=name
        )
        connection.transport = transport
        # asyncio documents this information as optional. Without it, a connection serves one call.
        if not transport.is_closing() and (connected := transport.get_extra_info("socket")):
            connection.descriptor = connected.fileno()
        return connection
