"""The lock in the store, and watches, while nodes fail and answers are lost."""

from __future__ import annotations

import asyncio
import math
import signal
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx2
import pytest

from openclaw_rating import AsyncOpenClawClient, ConflictError, LockBusyError, LockLostError, OpenClawClient
from openclaw_rating.testing import ClawdProcess
from waiting import PATIENT, eventually

FAILOVER = 10
failures = pytest.mark.parametrize("fail", [ClawdProcess.kill, ClawdProcess.pause], ids=["killed", "paused"])


def test_threads_take_turns_with_rising_tokens(client: OpenClawClient, key: str) -> None:
    tokens: list[int] = []

    def work(_: int) -> None:
        with client.kv.lock(key, wait=math.inf) as lock:
            tokens.append(lock.token)
            with pytest.raises(LockBusyError), client.kv.lock(key, wait=0):
                pass
            assert tokens[-1] == lock.token
        assert lock.lost

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(work, range(6)))
    assert tokens == sorted(set(tokens))


def test_a_holder_learns_of_its_loss(fresh_clawd: ClawdProcess) -> None:
    with OpenClawClient(base_url=fresh_clawd.url, timeout=PATIENT) as client:
        with pytest.raises(LockLostError, match="overwritten"), client.kv.lock("a"):
            client.kv.put("a", "successor")
        with pytest.raises(ConflictError, match="never expires"), client.kv.lock("a"):
            pass
        ends: dict[str, Callable[[], None]] = {
            "deleted": lambda: client.kv.delete("b"),
            "not renewed": fresh_clawd.kill,
        }
        for cause, end in ends.items():
            with pytest.raises(LockLostError, match=cause), client.kv.lock("b", ttl_seconds=3) as lock:  # noqa: PT012
                end()
                eventually(lambda: lock.lost)


class Lossy(httpx2.HTTPTransport):
    """Loses the answer of every other write and of each deletion, after the node has carried it out."""

    def __init__(self, error: BaseException) -> None:
        super().__init__()
        self.error = error
        self.writes = 0

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        response = super().handle_request(request)
        if request.method == "GET":
            return response
        self.writes += 1
        if self.writes % 2 or (request.method == "DELETE" and isinstance(self.error, Exception)):
            response.close()
            raise self.error
        return response


def test_a_lock_survives_lost_answers(clawd: ClawdProcess, client: OpenClawClient, key: str) -> None:
    network = Lossy(httpx2.ReadError("lost"))
    with (
        httpx2.Client(transport=network) as http,
        OpenClawClient(base_url=clawd.url, http_client=http) as unlucky,
    ):
        with unlucky.kv.lock(key, ttl_seconds=5, wait=0) as lock:
            eventually(lambda: network.writes >= 6 or lock.lost)
            with pytest.raises(LockBusyError), client.kv.lock(key, wait=0):
                pass
        network.writes = 0
        network.error = KeyboardInterrupt()
        with pytest.raises(KeyboardInterrupt), unlucky.kv.lock(key, wait=0):
            pass
    with client.kv.lock(key, wait=0):
        pass


async def test_a_cancelled_task_releases_its_lock(clawd: ClawdProcess, key: str) -> None:
    is_held = asyncio.Event()

    async def hold() -> None:
        async with client.kv.lock(key):
            is_held.set()
            await asyncio.Event().wait()

    async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
        holder = asyncio.create_task(hold())
        await is_held.wait()
        holder.cancel()
        await asyncio.wait([holder])
        async with client.kv.lock(key, wait=0):
            pass


class Delaying(httpx2.AsyncHTTPTransport):
    """Delivers each PUT late, and also if its sender has stopped waiting."""

    def __init__(self) -> None:
        super().__init__()
        self.is_sent = asyncio.Event()
        self.deliveries: list[asyncio.Task[httpx2.Response]] = []

    async def handle_async_request(self, request: httpx2.Request) -> httpx2.Response:
        send = super().handle_async_request
        if request.method != "PUT":
            return await send(request)

        async def deliver() -> httpx2.Response:
            await asyncio.sleep(0.3)
            return await send(request)

        self.deliveries.append(asyncio.create_task(deliver()))
        self.is_sent.set()
        return await asyncio.shield(self.deliveries[-1])


@pytest.mark.parametrize("again", [False, True], ids=["once", "at each await"])
async def test_a_cancelled_attempt_leaves_no_lock(
    clawd: ClawdProcess, client: OpenClawClient, key: str, again: bool
) -> None:
    async def take() -> None:
        async with cancelled.kv.lock(key):
            pytest.fail("the block has begun")

    network = Delaying()
    async with httpx2.AsyncClient(transport=network) as http:
        async with AsyncOpenClawClient(base_url=clawd.url, http_client=http, timeout=PATIENT) as cancelled:
            attempt = asyncio.create_task(take())
            await network.is_sent.wait()
            while attempt.cancel() and again:  # noqa: ASYNC110 - as a cancel scope of AnyIO does
                await asyncio.sleep(0)
            await asyncio.wait([attempt])
            assert attempt.cancelled()
        await asyncio.wait(network.deliveries)
    with client.kv.lock(key, wait=0):
        pass


def test_an_interrupted_attempt_leaves_no_lock(
    clawd: ClawdProcess, client: OpenClawClient, key: str, request: pytest.FixtureRequest
) -> None:
    class Interrupting(httpx2.HTTPTransport):
        def handle_request(self, request: httpx2.Request) -> httpx2.Response:
            if request.method != "PUT":
                return super().handle_request(request)
            delivery = pool.submit(deliver, request)
            return delivery.result()

    def deliver(request: httpx2.Request) -> httpx2.Response:
        time.sleep(0.1)
        signal.pthread_kill(main, signal.SIGINT)
        time.sleep(0.3)
        with httpx2.Client() as direct:
            response: httpx2.Response = direct.send(request)
        return response

    main = threading.get_ident()
    # A process that a shell has started in the background ignores the signal.
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    request.addfinalizer(lambda: signal.signal(signal.SIGINT, before))
    with (
        ThreadPoolExecutor(1) as pool,
        httpx2.Client(transport=Interrupting()) as http,
        OpenClawClient(base_url=clawd.url, http_client=http) as interrupted,
        pytest.raises(KeyboardInterrupt),
        interrupted.kv.lock(key),
    ):
        pass
    with client.kv.lock(key, wait=0):
        pass


@failures
def test_locks_and_watches_outlive_a_node(
    three_nodes: list[ClawdProcess], fail: Callable[[ClawdProcess], None]
) -> None:
    urls = ",".join(node.url for node in three_nodes)

    def take(number: int) -> float:
        with taker.kv.lock(f"free/{number}", wait=0):
            return time.monotonic()

    with ExitStack() as stack:
        leader, taker, watcher = (stack.enter_context(OpenClawClient(base_url=urls)) for _ in range(3))
        pool = stack.enter_context(ThreadPoolExecutor(10))
        held = [stack.enter_context(leader.kv.lock(f"leader/{number}", ttl_seconds=15)) for number in range(6)]
        list(pool.map(take, range(9)))
        changes = watcher.kv.watch(prefix="orders/")
        assert next(changes).event == "open"
        fail(three_nodes[0])
        failed = time.monotonic()
        halted = pool.submit(lambda: next(time.monotonic() for change in changes if change.event == "put"))
        httpx2.put(f"{three_nodes[1].url}/v1/kv/orders/1", content=b"halt", timeout=PATIENT).raise_for_status()
        assert max(pool.map(take, range(9))) - failed < FAILOVER
        assert halted.result(2 * FAILOVER) - failed < FAILOVER
        eventually(lambda: time.monotonic() > failed + 13)  # Only a renewal keeps a lock for so long.
        assert not any(lock.lost for lock in held)


@failures
async def test_locks_and_watches_of_tasks_outlive_a_node(
    three_nodes: list[ClawdProcess], fail: Callable[[ClawdProcess], None]
) -> None:
    async def take(number: int) -> None:
        async with client.kv.lock(f"free/{number}", wait=0):
            pass

    async def halt() -> None:
        await other.kv.put("orders/1", "halt")
        async for change in changes:
            if change.event == "put":
                return

    async with (
        AsyncOpenClawClient(base_url=",".join(node.url for node in three_nodes)) as client,
        AsyncOpenClawClient(base_url=three_nodes[1].url, timeout=PATIENT) as other,
        client.kv.lock("leader", ttl_seconds=15) as lock,
    ):
        changes = client.kv.watch(prefix="orders/")
        assert (await anext(changes)).event == "open"
        fail(three_nodes[0])
        lifetime = asyncio.create_task(asyncio.sleep(13))
        await asyncio.wait_for(asyncio.gather(halt(), *map(take, range(9))), FAILOVER)
        await lifetime
        lock.check()


@contextmanager
def fake_node(name: str, state: str, seconds: int) -> Iterator[str]:
    """Tells its state every second, and sends one event after some seconds."""

    class Handler(BaseHTTPRequestHandler):
        def do_HEAD(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "text/event-stream")
            self.send_header("Clawd-Heartbeat", state)
            self.end_headers()

        def do_GET(self) -> None:
            self.do_HEAD()
            self.wfile.write(b"event: open\ndata: {}\n\n")
            for _ in range(seconds):
                if ended.wait(1) or not self.send(f": {state}\n\n"):
                    return
            self.send(f'event: delete\ndata: {{"key":"{name}"}}\n\n')

        def send(self, text: str) -> bool:
            try:
                self.wfile.write(text.encode())
            except OSError:
                return False
            return True

    ended = threading.Event()
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            ended.set()
            server.shutdown()


@pytest.mark.parametrize(
    ("states", "nodes"),
    [(["stale", "stale", "current"], "ac"), (["stale", "stale", "stale"], "a"), (["current"] * 3, "a")],
    ids=["a better node", "no better node", "a quiet node"],
)
def test_a_watch_moves_only_to_a_better_node(states: list[str], nodes: str) -> None:
    with ExitStack() as stack:
        fakes = [fake_node(*node) for node in zip("abc", states, (6, 0, 0), strict=True)]
        client = stack.enter_context(OpenClawClient(base_url=",".join(map(stack.enter_context, fakes))))
        changes = client.kv.watch()
        assert [next(changes).event for _ in nodes] == ["open"] * len(nodes)
        entry = next(changes).entry
        assert entry is not None
        assert entry.key == nodes[-1]
