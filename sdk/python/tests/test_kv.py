"""The store on three real nodes, with requests that alternate between them."""

from __future__ import annotations

import asyncio
import itertools
import os
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import httpx2
import pytest

from openclaw_rating import (
    APIConnectionError,
    APIStatusError,
    AsyncOpenClawClient,
    ConflictError,
    NotFoundError,
    OpenClawClient,
    OpenClawError,
)
from openclaw_rating import _calls as calls
from openclaw_rating.testing import ClawdProcess
from script import World, answer, lost
from waiting import PATIENT, eventually


@pytest.fixture(scope="module")
def urls() -> Iterator[list[str]]:
    with ExitStack() as stack:
        first = stack.enter_context(ClawdProcess(flags=["--name=a"]))
        others = [ClawdProcess(join=[first.gossip_addr], flags=[f"--name={name}"]) for name in "bc"]
        nodes = [first, *map(stack.enter_context, others)]
        for node in nodes:
            with OpenClawClient(base_url=node.url, timeout=PATIENT) as one:
                eventually(lambda: [m.state for m in one.cluster.get().members] == ["ready"] * 3)
        yield [node.url for node in nodes]


class Balancer(httpx2.HTTPTransport):
    def __init__(self, urls: list[str]) -> None:
        super().__init__()
        self.ports = itertools.cycle(httpx2.URL(url).port for url in urls)

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        request.url = request.url.copy_with(port=next(self.ports))
        return super().handle_request(request)


class AsyncBalancer(httpx2.AsyncHTTPTransport):
    def __init__(self, urls: list[str]) -> None:
        super().__init__()
        self.ports = itertools.cycle(httpx2.URL(url).port for url in urls)

    async def handle_async_request(self, request: httpx2.Request) -> httpx2.Response:
        request.url = request.url.copy_with(port=next(self.ports))
        return await super().handle_async_request(request)


STRICT: dict[str, Any] = {"timeout": PATIENT, "max_retries": 30, "kv_session": "strict"}


@pytest.fixture
def balanced(urls: list[str]) -> Iterator[OpenClawClient]:
    with (
        httpx2.Client(transport=Balancer(urls)) as http,
        OpenClawClient(None, urls[0], http_client=http, **STRICT) as c,
    ):
        yield c


def test_parallel_tasks_of_one_client_read_their_own_writes(urls: list[str]) -> None:
    async def work(client: AsyncOpenClawClient, key: str) -> None:
        etag = await client.kv.put(key, "0")
        for step in "123":
            etag = await client.kv.put(key, step, if_match=etag)
            assert (await client.kv.get(key)).text == step
        await client.kv.delete(key)
        with pytest.raises(NotFoundError):
            await client.kv.get(key)

    async def run() -> str:
        async with (
            httpx2.AsyncClient(transport=AsyncBalancer(urls)) as http,
            AsyncOpenClawClient(None, urls[0], http_client=http, **STRICT) as client,
        ):
            await asyncio.gather(*(work(client, f"own/{worker}") for worker in range(40)))
            return client.kv.position

    assert len(asyncio.run(run()).split(",")) <= 4


def test_counters_sets_expiry_and_prefixes(balanced: OpenClawClient) -> None:
    kv = balanced.kv
    assert [kv.increment("kinds/n", 5, idempotency_key="once") for _ in range(3)] == [5, 5, 5]
    assert [kv.add("kinds/s", "b", "a"), kv.add("kinds/s", "a", "c"), kv.remove("kinds/s", "a")] == [2, 1, 1]
    assert kv.members("kinds/s") == ("b", "c")
    with pytest.raises(ConflictError):
        kv.members("kinds/n")
    kv.expire("kinds/n", 600, replicas="majority")
    assert kv.get("kinds/n").expires_at is not None
    kv.persist("kinds/n")
    listed = [(one.expires_at, one.members) for one in kv.iterate(prefix="kinds/", values=True)]
    assert listed == [(None, None), (None, ("b", "c"))]
    assert kv.delete_prefix("kinds/") == 2
    assert kv.members("kinds/s") == ()


@pytest.mark.parametrize("value", [{"step": 3, "née": [None, 1.5]}, [], 0, 2**70, True, None])
def test_json_values(client: OpenClawClient, key: str, value: Any) -> None:
    client.kv.put(key, value)
    entry = client.kv.get(key)
    assert (entry.json(), type(entry.json()), entry.content_type) == (value, type(value), "application/json")
    put, got = client.kv.batch([{"op": "put", "key": f"{key}/b", "value": value}, {"op": "get", "key": f"{key}/b"}])
    assert put.ok
    assert got.entry is not None
    assert (got.entry.json(), got.entry.content_type) == (value, "application/json")


def test_values_that_are_not_json(client: OpenClawClient, key: str) -> None:
    with pytest.raises(TypeError, match="not set"):
        client.kv.put(key, {"seen": {1}})
    with pytest.raises(ValueError, match="JSON"):
        client.kv.put(key, float("nan"))
    with pytest.raises(NotFoundError):
        client.kv.get(key)
    client.kv.put(key, "text stays text")
    assert client.kv.get(key).value == b"text stays text"
    with pytest.raises(ValueError, match="values=True"):
        next(client.kv.iterate(prefix=key)).json()
    client.kv.increment(f"{key}/count", 7)
    assert client.kv.get(f"{key}/count").json() == 7


def test_a_position_out_of_reach_fails_only_a_strict_client(urls: list[str], balanced: OpenClawClient) -> None:
    balanced.kv.put("reach/k", "v", replicas="all")
    invented = "AAAAAAAAAAE.zzzzzz"
    balanced.kv.after(invented)
    with pytest.raises(APIStatusError) as refusal:
        balanced.with_options(max_retries=0).kv.get("reach/k")
    assert (refusal.value.status_code, refusal.value.field) == (503, "Clawd-After")
    assert not any(node.open for node in balanced._core.endpoints.all)
    with OpenClawClient(base_url=urls[1], timeout=PATIENT) as lenient:
        lenient.kv.after(invented)
        assert lenient.kv.get("reach/k").text == "v"
        assert "zzzzzz" not in lenient.kv.position


def test_a_watch_begins_with_the_content_and_delivers_the_largest_values(balanced: OpenClawClient) -> None:
    values = {"watch/zeros": bytes(1 << 20), "watch/noise": os.urandom(1 << 20), "watch/lines": "\x85\u2028".encode()}
    for key, value in values.items():
        balanced.kv.put(key, value)
    events, seen = [], {}
    for change in balanced.kv.watch(prefix="watch/", initial=True):
        events.append(change.event)
        if change.entry is not None:
            seen[change.entry.key] = change.entry.value
        if change.event == "synced":
            break
    assert events[:2] == ["open", "reset"]
    assert seen == values


@pytest.mark.parametrize(
    ("kind", "later", "message"),
    [
        ("text/event-stream", b"event: open\ndata: {}\n\n", "broke 20 times"),
        ("text/event-stream", b"event: put\ndata: {\n\n", "cannot be read"),
        ("text/event-stream", b"data: " + bytes(17 << 20), "longer than"),
        ("text/html", b"<p>", "not an event stream"),
    ],
    ids=["breaks", "garbage", "endless", "page"],
)
def test_a_watch_resumes_and_raises_if_it_cannot_continue(kind: str, later: bytes, message: str) -> None:
    resumed = set()

    def respond(request: httpx2.Request) -> httpx2.Response:
        resumed.add(last := request.headers.get("last-event-id"))
        first = b'id: 1\nevent: delete\ndata: {"key":"a"}\n\nid: 2\nevent: put\ndata: {'
        headers = {"content-type": kind if last else "text/event-stream"}
        return httpx2.Response(200, headers=headers, content=later if last else first)

    with (
        httpx2.Client(transport=httpx2.MockTransport(respond)) as http,
        OpenClawClient(http_client=http, clock=lambda: 0) as client,
        pytest.raises(OpenClawError, match=message),
    ):
        list(client.kv.watch())
    assert resumed == {None, "1"}


@pytest.mark.parametrize("key", [None, "k"])
def test_a_lost_increment_is_repeated_only_with_a_key(key: str | None) -> None:
    world = World(lambda request: lost(request) if request.url.host == "a" else answer(200, {"value": 1}))
    flow = world.core.nodes.execute(calls.in_store(calls.increment("n", 1), key=key))
    if key:
        assert world.run(flow) == 1
    else:
        with pytest.raises(APIConnectionError):
            world.run(flow)
