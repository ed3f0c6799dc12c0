"""Clients that outlive their loops or processes, and clients that end."""

from __future__ import annotations

import asyncio
import gc
import json
import os
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path
from typing import Any

import httpx2
import pytest
import uvloop

from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, OpenClawClient, TokenBucket, TokenUsage
from openclaw_rating._turns import BaseTurn
from openclaw_rating.testing import ClawdProcess
from script import Clock
from waiting import LONG, PATIENT, eventually, eventually_async

each_loop = pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])


def open_sockets() -> int:
    return sum(path.is_socket() for path in Path("/dev/fd").iterdir())


@each_loop
def test_a_dropped_client_frees_its_sockets(clawd: ClawdProcess, key: str, run: Any) -> None:
    async def handle() -> None:
        client = AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT)
        assert await AsyncTokenBucket(client).consume(key)
        assert await client.agents.get(key)

    async def serve() -> None:
        gc.collect()
        before = open_sockets()
        for _ in range(5):
            await handle()

        async def are_closed() -> bool:
            gc.collect()
            return open_sockets() <= before

        await eventually_async(are_closed)

    run(serve())


@each_loop
def test_the_loops_of_several_threads_share_a_client(clawd: ClawdProcess, key: str, run: Any) -> None:
    client = AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT, on_unavailable="raise", max_retries=0)
    agents = [f"{key}{number}" for number in range(200)]
    before = open_sockets()
    with ThreadPoolExecutor(8) as threads:
        answered = threads.map(lambda agent: run(AsyncTokenBucket(client).try_consume(agent)).agent, agents)
        assert list(answered) == agents
        assert open_sockets() <= before


def test_a_bill_outlives_its_loop(key: str) -> None:
    with ClawdProcess() as node:
        client = AsyncOpenClawClient(base_url=node.url, timeout=PATIENT)
        reservation = asyncio.run(AsyncTokenBucket(client).reserve(key, 50))
        node.kill()
        assert asyncio.run(reservation.settle(usage=TokenUsage(3, 4), model="m")).pending
        node.start()
        eventually(lambda: client.unbilled == 0)
        assert asyncio.run(client.usage.get(key)).items[0]["output_tokens"] == 4
        asyncio.run(client.close())


def test_a_reservation_outlives_its_client(clawd: ClawdProcess, client: OpenClawClient, key: str) -> None:
    client.policies.put("handed", match=key, limits=[{"name": "parallel", "unit": "concurrency", "capacity": 1}])
    began = time.time()
    hold_id = TokenBucket(client).reserve(key, 1).id
    client.close()
    end = httpx2.get(f"{clawd.url}/v1/reservations/{hold_id}").json()["expires_at"]
    assert datetime.fromisoformat(end[:19] + "+00:00").timestamp() >= began + 299


HEAD_START = 0.2
"""Seconds for which a request stays under way after `close` has begun. A `close` that does not wait ends in them."""


@pytest.mark.parametrize("awaits", [False, True])
async def test_close_waits_for_a_renewal(
    clawd: ClawdProcess, client: OpenClawClient, key: str, monkeypatch: pytest.MonkeyPatch, awaits: bool
) -> None:
    monkeypatch.setattr("openclaw_rating._closing.FLUSH_WAIT", LONG)
    client.policies.put(key, limits=[{"name": "parallel", "unit": "concurrency", "capacity": 1}])
    clock = Clock()
    renewing = threading.Event()
    lifetimes: list[int] = []

    def forward(request: httpx2.Request) -> httpx2.Response:
        is_renewal = request.url.path.endswith("/settle")
        if is_renewal and not renewing.is_set():
            renewing.set()
            assert leased._core.leases._closed.wait(LONG)
            time.sleep(HEAD_START)
        with httpx2.Client(trust_env=False) as node:
            response = node.send(request)
        if is_renewal:
            lifetimes.append(json.loads(request.content)["ttl_seconds"])
        return httpx2.Response(response.status_code, headers=response.headers, content=response.content)

    async def forward_in_thread(request: httpx2.Request) -> httpx2.Response:
        return await asyncio.to_thread(forward, request)

    async def reach_renewal() -> None:
        clock.advance(20)
        assert await asyncio.to_thread(renewing.wait, LONG)

    options: dict[str, Any] = {"base_url": clawd.url, "timeout": PATIENT, "clock": clock, "close_wait": LONG}
    leased: OpenClawClient | AsyncOpenClawClient
    if awaits:
        leased = AsyncOpenClawClient(
            http_client=httpx2.AsyncClient(transport=httpx2.MockTransport(forward_in_thread)), **options
        )
        async with leased:
            await AsyncTokenBucket(leased).reserve(key, 1)
            await reach_renewal()
    else:
        leased = OpenClawClient(http_client=httpx2.Client(transport=httpx2.MockTransport(forward)), **options)
        with leased:
            TokenBucket(leased).reserve(key, 1)
            await reach_renewal()
    assert lifetimes == [100, 280]  # The usual lifetime comes last, so the hold keeps it.


def test_close_waits_for_the_report_of_a_running_call(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("openclaw_rating._closing.FLUSH_WAIT", LONG)
    reporting = threading.Event()
    answered = threading.Event()

    def node(_: httpx2.Request) -> httpx2.Response:
        reporting.set()
        eventually(lambda: client._driver.closed)
        time.sleep(HEAD_START)
        answered.set()
        return httpx2.Response(200, json={"state": "running"})

    with (
        httpx2.Client(transport=httpx2.MockTransport(node)) as http,
        OpenClawClient(http_client=http, close_wait=LONG) as client,
    ):
        BaseTurn(client._core.pools, "a", {}, owner=client).run()
        assert reporting.wait(LONG)
    assert answered.is_set()


async def test_close_cancels_the_report_of_a_running_call() -> None:
    reporting = asyncio.Event()

    async def node(_: httpx2.Request) -> httpx2.Response:
        reporting.set()
        return await asyncio.Future[httpx2.Response]()

    before = asyncio.all_tasks()
    async with (
        httpx2.AsyncClient(transport=httpx2.MockTransport(node)) as http,
        AsyncOpenClawClient(http_client=http) as client,
    ):
        await client.flush()  # The client follows turns only in a loop in which it has run.
        BaseTurn(client._core.pools, "a", {}, owner=client).run()
        await asyncio.wait_for(reporting.wait(), LONG)
    assert asyncio.all_tasks() <= before


def test_a_request_that_outlasts_close_leaves_no_socket(clawd: ClawdProcess, monkeypatch: pytest.MonkeyPatch) -> None:
    create_connection = socket.create_connection
    sockets: list[socket.socket] = []
    closed = threading.Event()

    def connect_slowly(*args: Any, **options: Any) -> socket.socket:
        sockets.append(create_connection(*args, **options))
        assert closed.wait(LONG)
        return sockets[-1]

    monkeypatch.setattr(socket, "create_connection", connect_slowly)
    with ThreadPoolExecutor(1) as thread:
        with OpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
            answer = thread.submit(client.cluster.get)
            eventually(lambda: bool(sockets))
        closed.set()
        assert answer.result().members
    assert [one.fileno() for one in sockets] == [-1]


@pytest.mark.parametrize("awaits", [False, True])
async def test_a_silent_node_does_not_keep_a_block_from_ending(
    clawd: ClawdProcess, client: OpenClawClient, key: str, caplog: pytest.LogCaptureFixture, awaits: bool
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        # With this timeout, only `close_wait` can end the test.
        options: dict[str, Any] = {
            "base_url": f"http://127.0.0.1:{silent.getsockname()[1]}",
            "timeout": 3600,
            "close_wait": 0.1,
        }
        if awaits:
            async with AsyncOpenClawClient(**options) as awaiting:
                AsyncTokenBucket(awaiting).bill(key, TokenUsage(3, 4), model="m")
            assert awaiting.unbilled == 1
        else:
            with OpenClawClient(**options) as blocking:
                TokenBucket(blocking).bill(key, TokenUsage(3, 4), model="m")
            assert blocking.unbilled == 1
    (lost,) = (line for line in caplog.text.splitlines() if line.startswith("POST "))
    _, path, body = lost.split(" ", 2)
    async with httpx2.AsyncClient(base_url=clawd.url, timeout=PATIENT) as http:
        for _ in range(2):
            await http.post(path, content=body, headers={"Content-Type": "application/json"})
    assert client.usage.get(key).items[0]["output_tokens"] == 4


LATE_PATCH = """
import os, signal
from openclaw_rating import OpenClawClient, TokenBucket
bucket = TokenBucket(OpenClawClient(timeout=60), capacity=1000)
if os.fork():
    os._exit(os.waitstatus_to_exitcode(os.wait()[1]))
from gevent import monkey, pool
monkey.patch_all()
signal.alarm(60)
print(*{one.source for one in pool.Pool(10).map(bucket.try_consume, ["a"] * 20)}, flush=True)
os._exit(0)
"""


def sources_after_a_late_patch(**env: str) -> list[str]:
    """Decide as a worker of `gunicorn --preload -k gevent` does, which patches only after the fork."""
    source = Path(__file__).parents[1] / "src"
    return subprocess.check_output(
        [sys.executable, "-c", LATE_PATCH], text=True, cwd=source, env=os.environ | env
    ).split()


def test_a_late_patch_of_gevent_survives_an_outage() -> None:
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        assert sources_after_a_late_patch(CLAWD_ADDR=f"http://127.0.0.1:{refusing.getsockname()[1]}") == ["local"]
