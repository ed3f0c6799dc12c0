"""Wrapped clients take turns in the pool of their provider."""

import asyncio
import json
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import httpx2
import openai
import pytest

from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, OpenClawClient, RateLimitError, TokenBucket
from openclaw_rating.integrations import wrap_openai
from waiting import eventually

REQUEST: dict[str, Any] = {"model": "m", "max_tokens": 30_000, "messages": [{"role": "user", "content": "Hello"}]}


class Server(ThreadingHTTPServer):
    """A provider with a pool of one slot."""

    def __init__(self, http: httpx2.Client, name: str) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.http = http
        self.name = name
        self.seen: list[Any] = []
        self.options: dict[str, Any] = {"base_url": f"http://127.0.0.1:{self.server_port}/v1", "api_key": "made-up"}

    def configure(self, **more: int) -> None:
        self.http.put(self.name, json={"upstream": self.name, "max_calls": 1, **more}).raise_for_status()

    def queue(self) -> Any:
        return self.http.get(self.name).json()["queue"]


class Handler(BaseHTTPRequestHandler):
    """Rejects the first request, and notes the state of the queue at each."""

    def do_POST(self) -> None:
        assert isinstance(self.server, Server)
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.seen.append(self.server.queue())
        self.send_response(429 if len(self.server.seen) == 1 else 200)
        self.send_header("Content-Type", "application/json")
        self.send_header("retry-after-ms", "1")
        self.send_header("x-ratelimit-limit-tokens", "90000")
        self.send_header("x-ratelimit-remaining-tokens", "80000")
        self.end_headers()
        self.wfile.write(json.dumps({"choices": [], "usage": {"prompt_tokens": 5, "completion_tokens": 7}}).encode())


@pytest.fixture
def server(clawd: Any, request: pytest.FixtureRequest) -> Iterator[Server]:
    with httpx2.Client(base_url=f"{clawd.url}/v1/pools/") as http, Server(http, request.node.name) as server:
        server.configure()
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()
        http.delete(server.name)


def check(server: Server) -> None:
    eventually(lambda: server.queue()["running"] == 0)
    assert [queue["started"] for queue in server.seen] == [1, 1, 2, 3, 4]
    assert server.queue()["rejected"] == 1
    assert server.queue()["tokens_per_minute"] == 90_000


def test_threads_take_turns(client: OpenClawClient, server: Server, key: str) -> None:
    with openai.OpenAI(**server.options) as plain, ThreadPoolExecutor(4) as threads:
        ai = wrap_openai(plain, TokenBucket(client=client), key, provider=server.name)
        list(threads.map(lambda _: ai.chat.completions.create(**REQUEST), range(4)))
    check(server)


def test_tasks_take_turns(clawd: Any, server: Server, key: str) -> None:
    async def main() -> None:
        async with AsyncOpenClawClient(base_url=clawd.url) as client, openai.AsyncOpenAI(**server.options) as plain:
            ai = wrap_openai(plain, AsyncTokenBucket(client=client), key, provider=server.name)
            await asyncio.gather(*(ai.chat.completions.create(**REQUEST) for _ in range(4)))

    asyncio.run(main())
    assert server.queue()["running"] == 0  # closing the client has sent the last end
    check(server)


def test_a_busy_server_is_a_denial(client: OpenClawClient, server: Server, key: str) -> None:
    server.configure(max_queue_delay_ms=1)
    with openai.OpenAI(**server.options) as plain:
        ai = wrap_openai(plain, TokenBucket(client=client), key, provider=server.name)
        with ai.chat.completions.create(**REQUEST, stream=True), pytest.raises(RateLimitError, match="server is busy"):
            ai.chat.completions.create(**REQUEST)


def test_a_call_waits_as_long_as_its_client(client: OpenClawClient, server: Server, key: str) -> None:
    with openai.OpenAI(**server.options, timeout=0.05) as plain:
        ai = wrap_openai(plain, TokenBucket(client=client), key, provider=server.name)
        with (
            ai.chat.completions.create(**REQUEST, stream=True, timeout=60),
            pytest.raises(RateLimitError, match="timeout has passed"),
        ):
            ai.chat.completions.create(**REQUEST)
        eventually(lambda: server.queue()["waiting"] == 0)
