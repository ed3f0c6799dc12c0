"""Clients that outlive their loops or processes, and clients that end."""

from __future__ import annotations

import asyncio
import gc
import os
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path
from typing import Any

import httpx2
import pytest
import uvloop

from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, OpenClawClient, TokenBucket, TokenUsage
from openclaw_rating.testing import ClawdProcess
from waiting import PATIENT, eventually, eventually_async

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
        assert sources_after_a_late_patch(OPENCLAW_URL=f"http://127.0.0.1:{refusing.getsockname()[1]}") == ["local"]
