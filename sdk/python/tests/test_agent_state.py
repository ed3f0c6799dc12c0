"""LangGraph and OpenAI Agents keep their state in the store, and get the results of their own classes."""

from __future__ import annotations

import operator
import random
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack
from secrets import token_hex
from typing import Annotated, Any, TypedDict
from unittest import mock

import agents
import pytest
from langgraph.channels.delta import DeltaChannel
from langgraph.checkpoint.base import empty_checkpoint
from langgraph.checkpoint.conformance import checkpointer_test, validate
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, StateGraph
from langgraph.store.memory import InMemoryStore
from openai import AsyncOpenAI

import counting_agent
from openclaw_rating import AsyncOpenClawClient, ConfigurationError, OpenClawClient
from openclaw_rating.integrations.langgraph import ClawdSaver, ClawdStore
from openclaw_rating.integrations.openai_agents import ClawdSession
from openclaw_rating.testing import ClawdProcess, FakeUpstream
from waiting import PATIENT, eventually

NAMES = ["a", "a/b", "ü" * 500]
LARGE = "x" * 1_100_000
Cluster = list[tuple[ClawdProcess, OpenClawClient]]


def three_nodes() -> Iterator[Cluster]:
    with ExitStack() as stack:
        nodes: list[ClawdProcess] = []
        for name in "abc":
            node = ClawdProcess(join=[node.gossip_addr for node in nodes], flags=["--name", name])
            nodes.append(stack.enter_context(node))
        clients = [stack.enter_context(OpenClawClient(base_url=node.url, timeout=PATIENT)) for node in nodes]
        states = lambda: [member.state for client in clients for member in client.cluster.get().members]  # noqa: E731
        eventually(lambda: states() == ["ready"] * 9)  # type: ignore[no-untyped-call]
        yield list(zip(nodes, clients, strict=True))


# As behind a balancer, each operation of the seeded tests comes from another client, and reaches another node.
cluster = pytest.fixture(scope="module")(three_nodes)
own_cluster = pytest.fixture(three_nodes)


async def test_saver_passes_the_conformance_tests_of_langgraph(client: OpenClawClient) -> None:
    async def saver() -> AsyncIterator[ClawdSaver]:
        yield ClawdSaver(client, token_hex(4) + "/")

    report = await validate(checkpointer_test(name="clawd")(saver))
    report.print_report()
    assert report.passed_all_base()
    assert report.passed_all()


def save(saver: Any, config: Any, number: int, value: object) -> Any:
    versions = {"value": number}
    fields = {"id": f"{number:04}", "ts": "", "channel_values": {"value": value}, "channel_versions": versions}
    return saver.put(config, {**empty_checkpoint(), **fields}, {"step": number % 2}, versions)


def test_saver_answers_as_the_saver_in_memory(cluster: Cluster) -> None:
    def play(savers: list[Any]) -> Iterator[object]:
        draw = random.Random(7)
        for number in range(60):
            saver = savers[number % len(savers)]
            thread = draw.choice(NAMES)
            config = {"configurable": {"thread_id": thread, "checkpoint_ns": draw.choice(["", "sub|graph"])}}
            before = {"configurable": {"checkpoint_id": f"{draw.randrange(90):04}"}}
            newest = saver.get_tuple(config)
            yield newest, list(saver.list(config, before=before, filter=draw.choice([None, {"step": 1}]), limit=2))
            if draw.random() < 0.05:
                saver.delete_thread(thread)
            elif newest and draw.random() < 0.6:
                writes = [(draw.choice(["value", "__error__"]), draw.random()) for _ in range(2)]
                saver.put_writes(newest.config, writes, draw.choice("st"), draw.choice("pq"))
            else:
                save(
                    saver,
                    newest.config if newest else config,
                    number,
                    draw.choice([b"bytes", {1}, None, LARGE[:70_000]]),
                )

    assert list(play([ClawdSaver(client) for _, client in cluster])) == list(play([InMemorySaver()]))


def test_store_answers_as_the_store_in_memory(cluster: Cluster) -> None:
    def play(stores: list[Any]) -> Iterator[object]:
        draw = random.Random(7)
        namespaces = [("u",), ("u", "a/b"), ("user", "ü")]
        for namespace in namespaces:  # The store in memory also lists namespaces without items.
            stores[0].put(namespace, "stays", {"n": 0})
        for number in range(60):
            store, namespace, key = stores[number % len(stores)], draw.choice(namespaces), draw.choice(NAMES)
            found = store.search(namespace[:1], filter=draw.choice([None, {"n": {"$gt": 20}}]), limit=99)
            yield sorted((item.namespace, item.key, item.value["n"]) for item in found)
            yield len(store.search(namespace, offset=1, limit=2)), getattr(store.get(namespace, key), "value", None)
            yield store.list_namespaces(prefix=draw.choice([None, ("*", "ü")]), max_depth=draw.choice([None, 1]))
            if draw.random() < 0.3:
                store.delete(namespace, key)
            else:
                store.put(namespace, key, {"n": number, "text": LARGE * (number < 3)})

    stores = [ClawdStore(client) for _, client in cluster]
    assert list(play(stores)) == list(play([InMemoryStore()]))
    assert not list(cluster[0][1].kv.iterate(prefix="langgraph/parts/"))
    assert stores[0].search(("u",), query="food") == stores[0].search(("u",))


async def test_session_answers_as_the_session_in_sqlite(cluster: Cluster) -> None:
    async def play(sessions: list[Any]) -> list[object]:
        draw = random.Random(7)
        seen = []
        for number in range(60):
            session = sessions[number % len(sessions)]
            seen.append(await session.get_items(draw.choice([None, 0, 3])))
            items = [{"content": f"{number}.{n}" + LARGE * (number == 50)} for n in range(draw.randrange(4))]
            await session.add_items(items)
            if draw.random() < 0.5:
                seen.append(await session.pop_item())
            elif draw.random() < 0.1:
                await session.clear_session()
        return seen

    own = agents.SQLiteSession("s")
    assert await play([ClawdSession("s", client) for _, client in cluster]) == await play([own])
    own.close()


async def test_a_real_agent_keeps_its_conversation(client: OpenClawClient, upstream: FakeUpstream, key: str) -> None:
    async with AsyncOpenAI(base_url=upstream.url, api_key="made-up") as ai:
        agent = agents.Agent("bot", model=agents.OpenAIChatCompletionsModel("gpt-4o", ai))
        config = agents.RunConfig(tracing_disabled=True)
        await agents.Runner.run(agent, "One", session=ClawdSession(key, client), run_config=config)
        result = await agents.Runner.run(agent, "Two", session=ClawdSession(key, client), run_config=config)
    assert [item.get("role") for item in result.to_input_list()] == ["user", "assistant"] * 2


def test_a_crash_leaves_the_last_checkpoint_which_two_reads_find(client: OpenClawClient, key: str) -> None:
    saver = ClawdSaver(client)
    config: Any = {"configurable": {"thread_id": key}}
    for number in range(30):
        save(saver, config, number, number)
    for completed in range(3):  # The checkpoint has two different chunks, and the record that names them.
        crash = mock.patch.object(
            client.kv, "put", wraps=client.kv.put, side_effect=[mock.DEFAULT] * completed + [OSError("crash")]
        )
        with crash, pytest.raises(OSError, match="crash"):
            save(saver, config, 30, LARGE)
        with mock.patch.object(client.kv, "list", wraps=client.kv.list) as listing:
            newest = saver.get(config)
        assert newest
        assert newest["channel_values"] == {"value": 29}
        assert [call.kwargs["limit"] for call in listing.mock_calls] == [1, 12]


def test_an_agent_that_dies_with_its_node_resumes_on_another(own_cluster: Cluster) -> None:
    node = own_cluster[0][0]
    command = [sys.executable, counting_agent.__file__, node.url]
    env = {"PYTHONPATH": ":".join(sys.path)}
    with subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as agent:
        assert agent.stdout
        assert agent.stdout.readline() == b"waiting\n"
        agent.kill()
        node.kill()
    steps: list[int] = []
    state = counting_agent.build(own_cluster[2][1], steps.append).invoke(None, counting_agent.THREAD)
    assert steps == [2, 3]
    assert state == {"count": 4, "document": counting_agent.DOCUMENT}


def joined(old: list[str], writes: Any) -> list[str]:
    return old + [one for write in writes for one in write]


class Chat(TypedDict, total=False):
    document: bytes
    messages: Annotated[list[str], operator.add]
    deltas: Annotated[list[str], DeltaChannel(joined, snapshot_frequency=25)]


def chat(saver: Any) -> Any:
    graph: Any = StateGraph(Chat)
    graph.add_node("model", lambda _: {"deltas": ["answer"]})
    return graph.add_edge(START, "model").compile(checkpointer=saver)


def stored_bytes(client: OpenClawClient, prefix: str) -> int:
    return sum(len(entry.value or b"") for entry in client.kv.iterate(prefix=prefix, values=True))


def test_a_chat_costs_what_it_adds_and_survives_forks_and_pruning(client: OpenClawClient, key: str) -> None:
    saver = ClawdSaver(client, f"{key}/")
    thread = {"configurable": {"thread_id": "t"}}

    def play(graph: Any) -> list[object]:
        draw = random.Random(7)
        graph.invoke({"document": draw.randbytes(300_000)}, thread)
        for turn in range(20):
            start = [*graph.get_state_history(thread, limit=7)][-1].config if turn == 9 else thread
            graph.invoke({"messages": [draw.randbytes(10_000).hex()], "deltas": [f"{turn}" * 200]}, start)
        return [state.values for state in graph.get_state_history(thread)]

    history = play(chat(saver))
    assert history == play(chat(InMemorySaver()))
    assert stored_bytes(client, key) < 4_000_000  # LangGraph passes each input thrice. Whole states have 30 MB.
    with mock.patch.object(client.kv, "list", wraps=client.kv.list) as listing:
        chat(saver).get_state(thread)
    assert listing.call_count <= 5
    saver.prune(["t"])
    assert chat(saver).get_state(thread).values == history[0]
    assert len([*saver.list(None)]) < len(history) / 2
    assert stored_bytes(client, key) < 1_500_000


def test_a_checkpoint_of_the_last_release_stays_readable(client: OpenClawClient, key: str) -> None:
    saver = ClawdSaver(client, f"{key}/")
    old = {**empty_checkpoint(), "id": "0", "channel_values": {"value": "x" * 5000}}
    kind, content = saver.serde.dumps_typed(old)
    head = f'[["t", "", null], [["{kind}", {len(content)}], ["msgpack", 1]]]\n'
    client.kv.put(f"{key}/checkpoints/t//cfz", head.encode() + content + b"\x80")
    found = saver.get_tuple({"configurable": {"thread_id": "t"}})
    assert found
    assert found.checkpoint == old
    assert saver.get(save(saver, found.config, 1, "y" * 5000))


async def test_a_conversation_expires_as_a_whole(client: OpenClawClient, key: str) -> None:
    thread = {"configurable": {"thread_id": "t"}}
    chat(ClawdSaver(client, f"{key}/")).invoke({"document": bytes(5000)}, thread)
    graph = chat(ClawdSaver(client, f"{key}/", ttl_seconds=1000))
    session = ClawdSession("s", client, f"{key}/", ttl_seconds=1000)
    for later, answers, items in (0, 2, 1), (990, 3, 2), (1980, 4, 3), (3500, 1, 1):
        with mock.patch("openclaw_rating.integrations._lifetime.time") as clock:
            clock.time.return_value = time.time() + later
            assert len(graph.invoke({"messages": []}, thread)["deltas"]) == answers
            await session.add_items([{"role": "user", "content": "Hi"}])
            assert len(await session.get_items()) == items
        assert all(entry.expires_at for entry in client.kv.iterate(prefix=f"{key}/"))


async def test_the_adapters_accept_the_asynchronous_client(cluster: Cluster, key: str) -> None:
    thread: Any = {"configurable": {"thread_id": key}}
    async with AsyncOpenClawClient(base_url=cluster[0][0].url, timeout=PATIENT) as client:
        saver, store, session = ClawdSaver(client, f"{key}/"), ClawdStore(client, f"{key}/"), ClawdSession(key, client)
        await chat(saver).ainvoke({"deltas": ["one"]}, thread)
        assert (await chat(saver).ainvoke({"deltas": ["two"]}, thread))["deltas"] == ["one", "answer", "two", "answer"]
        with pytest.raises(ConfigurationError, match="use the coroutines"):
            saver.delete_thread(key)
        await saver.adelete_thread(key)
        assert not [found async for found in saver.alist(thread)]
        await store.aput(("u",), "k", {"n": 1})
        assert [item.value for item in await store.asearch(("u",))] == [{"n": 1}]
        await session.add_items([{"role": "user", "content": "Hi"}])
        assert await session.get_items()
        await session.clear_session()
        assert not await session.get_items()


def test_items_of_the_store_expire_unless_they_are_read(client: OpenClawClient) -> None:
    prefix = token_hex(4) + "/"
    store = ClawdStore(client, prefix, ttl={"default_ttl": 60})
    store.put(("a",), "hour", {"n": 1})
    store.put(("a",), "kept", {"n": 2}, ttl=None)
    store.put(("a",), "second", {"n": 3}, ttl=1 / 60)

    def ends() -> list[Any]:
        return [entry.expires_at for entry in client.kv.list(prefix=prefix)]

    before = ends()
    eventually(lambda: [item.key for item in store.search(("a",), refresh_ttl=False)] == ["hour", "kept"])
    assert ends() == [before[0], None]
    assert [item.value for item in store.search(("a",))] == [{"n": 1}, {"n": 2}]
    assert ends()[0] > before[0]
    assert ends()[1] is None
