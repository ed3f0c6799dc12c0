"""Light connections give the same decisions, errors and counts as httpx2."""

from __future__ import annotations

import asyncio
import gzip
import random
import socket
import socketserver
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any
from unittest.mock import Mock, patch

import httpx2
import pytest
import uvloop
import vcr
from opentelemetry.instrumentation import httpx as otel_httpx
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, OpenClawClient, OpenClawError, TokenBucket, _light
from openclaw_rating._flow import Post
from openclaw_rating._light_async import _Awaiting
from openclaw_rating.testing import ClawdProcess
from waiting import PATIENT

SLOW: dict[str, Any] = {"capacity": 100, "refill_rate": 1, "interval_seconds": 86400}
BODY = b'{"allowed":true,"agent":"a","tokens":1,"limit":9,"remaining":8,"retry_after_ms":0,"reset_ms":1}'
HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n"
WHOLE = HEAD + b"Content-Length: %d\r\n\r\n" % len(BODY) + BODY
ALLOWED = (True, 8)


def outcomes(url: str, calls: list[tuple[str, int]], *, awaits: bool, timeout: object = PATIENT) -> list[object]:
    options: dict[str, Any] = {"base_url": url, "timeout": timeout, "on_unavailable": "raise", "max_retries": 0}

    async def ask(bucket: Any, agent: str, tokens: int) -> object:
        try:
            asked = bucket.try_consume(agent, tokens)
            decision = await asked if awaits else asked
        except OpenClawError as exc:
            return type(exc).__name__
        return decision.allowed, decision.remaining

    async def run() -> list[object]:
        async with AsyncOpenClawClient(**options) as awaiting:
            with OpenClawClient(**options) as blocking:
                assert blocking._core.nodes.is_light(url) == _light.HAS_PARSER
                bucket = AsyncTokenBucket(awaiting, **SLOW) if awaits else TokenBucket(blocking, **SLOW)
                return [await ask(bucket, *call) for call in calls]

    return asyncio.run(run())


@pytest.fixture(params=["light", "httpx2"])
def _each_way(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_light, "HAS_PARSER", request.param == "light")


@contextmanager
def server(*answers: bytes | None) -> Iterator[tuple[str, threading.Event]]:
    """Each connection gets one answer, and is then closed. None is silence. The event follows a request."""
    left = list(answers)
    served = threading.Event()

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            while (part := self.request.recv(4096)) and not part.endswith(b"}"):
                pass
            answer = left.pop(0) if left else b""
            if answer is None:
                served.set()
                self.request.recv(1)
                return
            with suppress(ConnectionError):  # The client may refuse the rest.
                self.request.sendall(answer)
            self.request.close()
            served.set()

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as listening:
        threading.Thread(target=listening.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://127.0.0.1:{listening.server_address[1]}", served
        finally:
            listening.shutdown()


@pytest.mark.parametrize("awaits", [False, True])
def test_the_same_calls_have_the_same_outcomes(
    clawd: ClawdProcess, key: str, monkeypatch: pytest.MonkeyPatch, awaits: bool
) -> None:
    draw = random.Random(1)
    names = ["a", "\u00e9", "e\u0301", "a b/c?d#e%", "x" * 2000, "a\r\nHost: b"]
    calls = [(draw.choice(names), draw.choice([1, 7, 40, 101])) for _ in range(100)]
    light = outcomes(clawd.url, [(f"{key}1{name}", tokens) for name, tokens in calls], awaits=awaits)
    monkeypatch.setattr(_light, "HAS_PARSER", False)
    assert outcomes(clawd.url, [(f"{key}2{name}", tokens) for name, tokens in calls], awaits=awaits) == light
    assert len(set(light)) > 10


@pytest.mark.usefixtures("_each_way")
@pytest.mark.parametrize("awaits", [False, True])
@pytest.mark.parametrize(
    ("answer", "outcome"),
    [
        pytest.param(WHOLE, ALLOWED, id="length"),
        pytest.param(
            HEAD + b"Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n" % (len(BODY), BODY), ALLOWED, id="chunks"
        ),
        pytest.param(HEAD + b"\r\n" + BODY, ALLOWED, id="until the end"),
        pytest.param(b"HTTP/1.1 103 Early Hints\r\n\r\n" + WHOLE, ALLOWED, id="interim"),
        pytest.param(b"HTTP/1.1 403 No\r\nContent-Length: 0\r\n\r\n", "PermissionDeniedError", id="refusal"),
        pytest.param(HEAD + b"Content-Encoding: gzip\r\n\r\n" + gzip.compress(BODY), ALLOWED, id="compressed"),
        pytest.param(
            HEAD + b"Content-Encoding: gzip\r\n" * 2 + b"\r\n" + gzip.compress(gzip.compress(BODY)),
            ALLOWED,
            id="repeated field",
        ),
        pytest.param(WHOLE + WHOLE.replace(b":8,", b":7,"), ALLOWED, id="two responses"),
        pytest.param(WHOLE + b"rubbish", ALLOWED, id="bytes after the end"),
        pytest.param(b"HTTP/1.0 403 No\r\n\r\n", "PermissionDeniedError", id="no body and no length"),
        pytest.param(b"HTTP/1.1 307 Go\r\nLocation: /b\r\nContent-Length: 0\r\n\r\n", "APIStatusError", id="redirect"),
        pytest.param(HEAD + b"A: " + b"a" * 300_000 + b"\r\n\r\n" + BODY, "APIConnectionError", id="huge head"),
        pytest.param(WHOLE[:-5], "APIConnectionError", id="cut"),
        pytest.param(b"", "APIConnectionError", id="closed"),
        pytest.param(b"SSH-2.0\r\n\r\n", "APIConnectionError", id="no HTTP"),
        pytest.param(None, "APITimeoutError", id="silence"),
    ],
)
def test_each_form_of_an_answer(answer: bytes | None, outcome: object, awaits: bool) -> None:
    with server(answer) as (url, _):
        assert outcomes(url, [("a", 1)], awaits=awaits, timeout=0.1 if answer is None else PATIENT) == [outcome]


@pytest.mark.usefixtures("_each_way")
def test_a_closed_idle_connection_costs_no_call() -> None:
    with (
        server(WHOLE, WHOLE) as (url, served),
        OpenClawClient(base_url=url, timeout=PATIENT, on_unavailable="raise", max_retries=0) as client,
    ):
        assert TokenBucket(client).consume("a")
        assert served.wait(60)
        assert TokenBucket(client).consume("a")


@pytest.mark.usefixtures("_each_way")
async def test_a_cancelled_call_gives_up_its_connection() -> None:
    with server(None, WHOLE) as (url, served):
        async with AsyncOpenClawClient(base_url=url, timeout=PATIENT, on_unavailable="raise", max_retries=0) as client:
            call = asyncio.create_task(AsyncTokenBucket(client).consume("a"))
            assert await asyncio.to_thread(served.wait, 60)
            call.cancel()
            await asyncio.wait([call])
            assert call.cancelled()
            assert await AsyncTokenBucket(client).consume("a")


@pytest.mark.parametrize(("first", "second"), [(0.5, 1.0), (3600, 0.1)])
async def test_each_call_on_a_connection_has_its_own_timeout(first: float, second: float) -> None:
    def post(seconds: float) -> Post:
        return Post("http://node", b"", httpx2.Timeout(seconds), 0)

    connection = _Awaiting()
    connection.transport = Mock()
    answered = connection.exchange(post(first))
    connection.get_buffer(-1)[: len(WHOLE)] = WHOLE
    connection.buffer_updated(len(WHOLE))
    assert (await answered).content == BODY

    began = time.monotonic()
    with pytest.raises(httpx2.ReadTimeout):
        await asyncio.wait_for(connection.exchange(post(second)), 60)
    assert time.monotonic() - began > 0.9 * second


@pytest.mark.usefixtures("_each_way")
@pytest.mark.parametrize("awaits", [False, True])
def test_a_silent_address_of_a_name_costs_no_call(monkeypatch: pytest.MonkeyPatch, awaits: bool) -> None:
    resolve = socket.getaddrinfo

    def two_addresses(host: str | bytes, *rest: Any, **options: Any) -> list[Any]:
        hosts = ["127.0.0.2", "127.0.0.1"] if host in ("localhost", b"localhost") else [host]
        return [found for one in hosts for found in resolve(one, *rest, **options)]

    monkeypatch.setattr(socket, "getaddrinfo", two_addresses)
    with server(WHOLE) as (url, _), ExitStack() as sockets:
        silent = "127.0.0.2", _light.target_of(url).port
        sockets.enter_context(socket.create_server(silent, backlog=0))
        sockets.enter_context(socket.create_connection(silent))  # The queue is now full, so Linux drops packets.
        timeout = httpx2.Timeout(60, connect=20 if awaits else 1)
        assert outcomes(url.replace("127.0.0.1", "localhost"), [("a", 1)], awaits=awaits, timeout=timeout) == [ALLOWED]


async def test_a_cancellation_ends_a_call_at_every_step(clawd: ClawdProcess, key: str) -> None:
    for steps in range(20):
        async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
            call = asyncio.create_task(AsyncTokenBucket(client).consume(key))
            for _ in range(steps):
                await asyncio.sleep(0)
            was_running = call.cancel()
            await asyncio.wait([call])
            assert call.cancelled() == was_running, steps


@pytest.mark.usefixtures("_each_way")
@pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
def test_a_connection_that_closes_while_the_loop_is_blocked_costs_no_call(run: Any) -> None:
    async def twice(url: str, served: threading.Event) -> None:
        async with AsyncOpenClawClient(base_url=url, timeout=PATIENT, on_unavailable="raise", max_retries=0) as client:
            assert await AsyncTokenBucket(client).consume("a")
            assert served.wait(60)
            assert await AsyncTokenBucket(client).consume("a")

    with server(WHOLE, WHOLE) as (url, served):
        run(twice(url, served))


@pytest.mark.usefixtures("_each_way")
@pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
@pytest.mark.parametrize("count", [5, 20])
def test_a_blocked_loop_is_no_failure_of_the_node(clawd: ClawdProcess, key: str, run: Any, count: int) -> None:
    async def stall() -> None:
        async with AsyncOpenClawClient(base_url=clawd.url, timeout=2, on_unavailable="raise", max_retries=0) as client:
            calls = []
            for _ in range(count):  # The pause meets each call at another step.
                calls.append(asyncio.create_task(AsyncTokenBucket(client, **SLOW).try_consume(key)))
                await asyncio.sleep(0)
            asyncio.get_running_loop().call_soon(time.sleep, 2.1)
            assert sorted(one.remaining for one in await asyncio.gather(*calls)) == list(range(100 - count, 100))

    run(stall())


async def test_tracers_and_mocks_see_frequent_calls(
    clawd: ClawdProcess, bucket: TokenBucket, key: str, tmp_path: Path
) -> None:
    async def call_both() -> None:
        async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as awaiting:
            assert await AsyncTokenBucket(awaiting).consume(key)
        assert bucket.consume(key)

    await call_both()
    with vcr.use_cassette(tmp_path / "calls.yaml") as cassette:
        await call_both()
        assert len(cassette) == 2

    original = httpx2.HTTPTransport.handle_request
    with patch.object(httpx2.HTTPTransport, "handle_request", autospec=True, side_effect=original) as mock:
        assert bucket.consume(key)
        mock.assert_called_once()

    spans = InMemorySpanExporter()
    provider = TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(spans))
    tracer = otel_httpx.HTTPX2ClientInstrumentor()  # type: ignore[no-untyped-call]
    tracer.instrument(tracer_provider=provider)
    try:
        await call_both()
    finally:
        tracer.uninstrument()
    assert len(spans.get_finished_spans()) == 2
    assert bucket._core.nodes.is_light(clawd.url)


GREENLETS = """
from gevent import monkey, pool
monkey.patch_all()
import sys
from openclaw_rating import OpenClawClient, TokenBucket
with OpenClawClient(base_url=sys.argv[1], timeout=60, on_unavailable="raise") as client:
    bucket = TokenBucket(client, capacity=100, refill_rate=1, interval_seconds=86400)
    print(sum(pool.Pool(20).map(bucket.consume, [sys.argv[2]] * 150)))
"""


def test_greenlets_share_a_client(clawd: ClawdProcess, key: str) -> None:
    source = Path(_light.__file__).parents[1]
    assert subprocess.check_output([sys.executable, "-c", GREENLETS, clawd.url, key], text=True, cwd=source) == "100\n"
