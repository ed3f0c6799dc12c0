"""The block `metered`, and the labels that the sidecar and wrapped clients take from it."""

from __future__ import annotations

import asyncio
import contextvars
import json
import os
import threading
from collections.abc import Generator, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from unittest import mock
from uuid import UUID

import aiohttp
import httpx
import httpx2
import openai
import pytest

from openclaw_rating import (
    ConfigurationError,
    Labels,
    OpenClawClient,
    TokenBucket,
    _sidecar,
    current_labels,
    metered,
    sidecar_env,
    use_sidecar,
)
from openclaw_rating.integrations import wrap_openai
from openclaw_rating.testing import ClawdProcess, FakeUpstream
from test_sidecar import running_sidecar
from waiting import eventually

ASK: dict[str, Any] = {"model": "gpt-4o", "messages": [{"role": "user", "content": "Hello"}]}


@pytest.fixture(autouse=True)
def _no_sidecar_remains() -> Iterator[None]:
    with mock.patch.dict(os.environ), mock.patch.object(_sidecar, "_sidecars", []):
        yield


def test_an_inner_block_keeps_the_labels_that_it_omits() -> None:
    with metered(agent=42, session=UUID(int=1)):
        with metered(tag="research") as labels:
            assert labels == current_labels() == Labels("42", str(UUID(int=1)), "research")
        with metered(agent="bob"):
            assert current_labels() == Labels("bob", str(UUID(int=1)))
    assert current_labels() == Labels()


async def test_tasks_can_share_a_block_and_keep_their_own_agents() -> None:
    research, entered = metered(tag="research"), {"ada": asyncio.Event(), "bob": asyncio.Event()}

    async def work(user: str, other: str) -> Labels:
        with metered(agent=user), research:
            entered[user].set()
            await entered[other].wait()
            return await asyncio.to_thread(current_labels)

    seen = await asyncio.gather(work("ada", "bob"), work("bob", "ada"))
    assert list(seen) == [Labels("ada", tag="research"), Labels("bob", tag="research")]


def stream_of(user: str) -> Generator[None, None, None]:
    with metered(agent=user):
        yield


def test_an_abandoned_generator_ends_only_its_own_block() -> None:
    abandoned = stream_of("ada")
    next(abandoned)
    with metered(agent="bob"):
        abandoned.close()
        assert current_labels().agent == "bob"
    assert current_labels() == Labels()


def test_a_block_can_end_in_another_context() -> None:
    stream = stream_of("ada")
    contextvars.copy_context().run(next, stream)
    with metered(agent="bob"):
        assert list(stream) == []
        assert current_labels().agent == "bob"


@pytest.mark.parametrize("labels", [{"agent": ""}, {"agent": "ada "}, {"session": "a\r\nb"}, {"tag": "x" * 65}])
def test_a_label_that_cannot_arrive_unchanged_is_refused(labels: dict[str, str]) -> None:
    with pytest.raises(ValueError, match=next(iter(labels))):
        metered(**labels)


class Echo(BaseHTTPRequestHandler):
    """Answers with the labels of the request. The path /sidecar/away redirects to /other."""

    def do_GET(self) -> None:
        headers = {name.lower(): value.encode("latin-1").decode() for name, value in self.headers.items()}
        body = json.dumps({name[8:]: value for name, value in headers.items() if name.startswith("x-clawd-")})
        self.send_response(307 if self.path == "/sidecar/away" else 200)
        self.send_header("Location", "/other")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002 - as in the base class
        pass


@pytest.fixture
def echo() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Echo) as server:
        thread = threading.Thread(target=server.serve_forever, args=[0.01])
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


async def received(library: str, url: str, headers: dict[str, str] | None = None) -> Any:
    if library == "aiohttp":
        async with aiohttp.ClientSession() as session, session.get(url, headers=headers) as response:
            return json.loads(await response.read())
    module: Any = httpx2 if library.startswith("httpx2") else httpx
    if library.endswith("blocking"):
        return module.get(url, headers=headers, follow_redirects=True).json()
    async with module.AsyncClient(follow_redirects=True) as client:
        return (await client.get(url, headers=headers)).json()


@pytest.mark.parametrize("library", ["httpx", "httpx blocking", "httpx2", "httpx2 blocking", "aiohttp"])
async def test_only_requests_for_the_sidecar_get_the_labels(echo: str, library: str) -> None:
    use_sidecar(f"{echo}/sidecar/")
    assert await received(library, f"{echo}/sidecar/openai") == {}
    with metered(agent="user:zoë", session="run", tag="research"):
        labels = {"agent": "user:zoë", "session": "run", "tag": "research"}
        assert await received(library, f"{echo}/sidecar/openai") == labels
        assert await received(library, f"{echo}/sidecar/openai", {"x-clawd-tag": "own"}) == labels | {"tag": "own"}
        assert await received(library, f"{echo}/sidecar2/openai") == {}
        assert await received(library, f"{echo}/sidecar/away") == {}


def test_misuse_names_its_remedy(bucket: TokenBucket) -> None:
    with pytest.raises(ConfigurationError, match="call use_sidecar"):
        sidecar_env()
    with pytest.raises(ConfigurationError, match="must look like http"):
        use_sidecar("localhost:8088")
    use_sidecar("http://127.0.0.1:8088")
    with openai.OpenAI(api_key="k") as plain, pytest.raises(ConfigurationError, match="bill each call twice"):
        wrap_openai(plain, bucket)


def labels_of_usage(client: OpenClawClient, agent: str) -> set[tuple[str, str]]:
    items = client.usage.get(agent, group_by="session,tag").items
    return {(item.get("session", ""), item.get("tag", "")) for item in items}


def test_the_sidecar_bills_by_the_labels(
    clawd: ClawdProcess, client: OpenClawClient, upstream: FakeUpstream, key: str
) -> None:
    client.policies.put("labelled", match=key, capacity=10_000, refill_rate=1, interval_seconds=3600)
    with running_sidecar(clawd.url, upstream) as url, metered(agent=key, session="run/1 é"):
        use_sidecar(url)
        with openai.OpenAI(api_key="k") as ai:
            ai.chat.completions.create(**ASK)
        with metered(tag="child"):
            child = openai.OpenAI(api_key="k", base_url=sidecar_env()["OPENAI_BASE_URL"])
        with child:
            contextvars.Context().run(lambda: child.chat.completions.create(**ASK))
        eventually(lambda: labels_of_usage(client, key) == {("run/1 é", ""), ("run/1 é", "child")})


def test_a_wrapped_client_follows_the_block_unless_its_arguments_say_otherwise(
    client: OpenClawClient, upstream: FakeUpstream, key: str
) -> None:
    bucket = TokenBucket(client, 10_000, 1, 3600)
    with openai.OpenAI(api_key="k", base_url=upstream.url) as plain:
        following = wrap_openai(plain, bucket)
        with pytest.raises(ConfigurationError, match=r"inside `with metered\(agent"):
            following.chat.completions.create(**ASK)
        assert not upstream.requests
        with metered(agent=key, session="run", tag="block"):
            following.chat.completions.create(**ASK)
            wrap_openai(plain, bucket, f"{key}-own", session="own", tag="own").chat.completions.create(**ASK)
    assert labels_of_usage(client, key) == {("run", "block")}
    assert labels_of_usage(client, f"{key}-own") == {("own", "own")}
