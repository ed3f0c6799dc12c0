"""The option `upstream` of the middlewares, under real servers."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor, as_completed
from pathlib import Path
from typing import Any

import httpx2
import pytest

from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, OpenClawClient
from openclaw_rating.integrations import RateLimitMiddleware
from openclaw_rating.integrations._upstream import CROWDED, MOST_WAITING, Upstream
from openclaw_rating.testing import ClawdProcess
from waiting import PATIENT, eventually

TESTS = Path(__file__).parent
SERVERS = {
    "asgi": "uvicorn --lifespan off --fd {}",
    "asgi_blocking": "uvicorn --lifespan off --fd {}",
    "wsgi": "gunicorn --preload --threads 32 --bind fd://{}",
}


class Pool:
    """The pool api, with one slot."""

    def __init__(self, node: ClawdProcess, http: httpx2.Client) -> None:
        self.node = node
        self.http = http
        self.configure()

    def configure(self, **more: int) -> None:
        pool = {"upstream": "api", "max_calls": 1, "lend_all": True, **more}
        self.http.put("/v1/pools/api", json=pool).raise_for_status()

    def expect(self, running: int, waiting: int) -> None:
        wanted = {"running": running, "waiting": waiting}
        eventually(lambda: wanted.items() <= self.http.get("/v1/pools/api").json()["queue"].items())


class Server:
    """Runs an application of protected_app.py."""

    def __init__(self, app: str, pool: Pool, home: Path) -> None:
        self.most_waiting = 8 if app == "wsgi" else 32
        self.blocked = home / "blocked"
        self.started = home / "started"
        self.log = home / "log"
        self.callers = ThreadPoolExecutor(64)
        self._http = pool.http
        (home / "url").write_text(pool.node.url)
        env = {"PYTHONPATH": f"{TESTS}:{TESTS.parent / 'src'}", "HOME": str(home)}
        with socket.create_server(("127.0.0.1", 0)) as listener, self.log.open("w") as log:
            self.port = listener.getsockname()[1]
            command = [sys.executable, "-m", *SERVERS[app].format(listener.fileno()).split(), f"protected_app:{app}"]
            self._process = subprocess.Popen(
                command, cwd=home, env=env, pass_fds=[listener.fileno()], stdout=log, stderr=log, start_new_session=True
            )

    def get(self, customer: str) -> Future[int]:
        url = f"http://127.0.0.1:{self.port}/{customer}"
        return self.callers.submit(lambda: self._http.get(url, headers={"Connection": "close"}).status_code)

    def kill(self) -> None:
        if self._process.poll() is None:
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()


@pytest.fixture
def pool() -> Iterator[Pool]:
    with ClawdProcess() as node, httpx2.Client(base_url=node.url, timeout=PATIENT) as http:
        yield Pool(node, http)


@pytest.fixture(params=SERVERS)
def server(request: pytest.FixtureRequest, pool: Pool, tmp_path: Path) -> Iterator[Server]:
    server = Server(request.param, pool, tmp_path)
    yield server
    server.kill()
    server.callers.shutdown()


def test_a_quiet_customer_passes_a_flood(pool: Pool, server: Server) -> None:
    server.blocked.touch()
    flood = [server.get("flood") for _ in range(server.most_waiting + 2)]
    assert next(as_completed(flood)).result() == 429
    pool.expect(1, server.most_waiting)
    quiet = server.get("quiet")
    pool.expect(1, server.most_waiting + 1)
    server.blocked.unlink()
    assert [one.result() for one in (quiet, *flood)].count(200) == server.most_waiting + 2
    assert server.started.read_text().split().index("/quiet") == 1


def test_every_outcome_ends_its_turn(pool: Pool, server: Server) -> None:
    once = {"match": "once", "capacity": 1, "refill_rate": 1, "interval_seconds": 86400}
    pool.http.put("/v1/policies/once", json=once).raise_for_status()
    pool.configure(max_queue_delay_ms=1)
    server.blocked.touch()
    with socket.create_connection(("127.0.0.1", server.port)) as caller:
        caller.sendall(b"GET /leaves HTTP/1.1\r\nHost: app\r\n\r\n")
        eventually(server.started.exists)
    assert server.get("once").result() == 429, "a handler keeps its slot after its caller has left"
    pool.configure()
    server.blocked.unlink()
    assert [server.get(customer).result() for customer in ("fails", "once", "once")] == [500, 200, 429]
    pool.expect(0, 0)

    pool.http.delete("/v1/pools/api").raise_for_status()
    assert [server.get("a").result() for _ in range(2)] == [200, 200]
    assert server.log.read_text().count("run clawd pool set api") == 1


def test_the_service_outlasts_its_node(pool: Pool, server: Server) -> None:
    server.blocked.touch()
    calls = [server.get("a"), server.get("a")]
    pool.expect(1, 1)
    eventually(server.started.exists)
    pool.node.kill()
    eventually(lambda: server.started.read_text().count("/a") == 2)
    pool.node.start()
    pool.expect(2, 0)
    server.blocked.unlink()
    assert [one.result() for one in calls] == [200, 200]
    pool.expect(0, 0)


@pytest.mark.parametrize("server", ["asgi"], indirect=True)
def test_a_killed_worker_loses_its_turns(pool: Pool, server: Server) -> None:
    server.blocked.touch()
    server.get("a")
    server.get("a")
    pool.expect(1, 1)
    server.kill()
    pool.expect(0, 0)


async def test_cancelled_requests_end_their_turns(pool: Pool) -> None:
    async def hang(*_: object) -> Any:
        await asyncio.Event().wait()

    async with AsyncOpenClawClient(base_url=pool.node.url, timeout=PATIENT) as client:
        app = RateLimitMiddleware(hang, AsyncTokenBucket(client), lambda _: "a", upstream="api")
        requests = [asyncio.create_task(app({"type": "http"}, hang, hang)) for _ in range(3)]
        await asyncio.to_thread(pool.expect, 1, 2)
        for request in requests:
            request.cancel()
        await asyncio.to_thread(pool.expect, 0, 0)


def test_floods_leave_connections_to_other_agents(client: OpenClawClient) -> None:
    upstream = Upstream(client._core.pools, "api", 32)
    assert sum(upstream.enter(f"flood{n % 10}") for n in range(1000)) == CROWDED
    assert sum(upstream.enter(f"quiet{n}") for n in range(1000)) == MOST_WAITING - CROWDED
