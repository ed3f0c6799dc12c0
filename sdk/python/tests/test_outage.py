"""A node dies in the middle of a loop, and comes back: real processes, real connections."""

from __future__ import annotations

import asyncio
import json
import os
import signal
import statistics
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import httpx2
import pytest

from openclaw_rating import (
    APIConnectionError,
    AsyncOpenClawClient,
    AsyncTokenBucket,
    Decision,
    Observer,
    OpenClawClient,
    RateLimitError,
    TokenBucket,
)
from openclaw_rating import _holds as holds
from openclaw_rating._models import Beside, PricedCall
from openclaw_rating.testing import ClawdProcess
from script import World, answer, refused
from waiting import PATIENT, eventually, eventually_async

WITHIN = 0.050
"""Seconds to the first local decision after a crash."""


@pytest.fixture
def node() -> Iterator[ClawdProcess]:
    with ClawdProcess() as node:
        yield node


class Watcher(Observer):
    def __init__(self) -> None:
        self.lost: list[str] = []
        self.back: list[str] = []

    def on_unavailable(self, url: str, reason: str) -> None:
        self.lost.append(url)

    def on_recovered(self, url: str) -> None:
        self.back.append(url)


def used(client: OpenClawClient, key: str) -> int:
    agent = client.agents.get(key)
    return agent.consumed - agent.refunded


def test_a_crash_in_the_middle_of_a_loop(node: ClawdProcess, key: str) -> None:
    """No exception, half the limit within 50 ms, recovery by itself, and the total is right.

    `durability: sync`, so that what the node granted survives the crash and every token can be accounted for.
    """
    watcher, granted = Watcher(), 0
    firsts: list[float] = []
    medians: list[float] = []
    with OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        client.add_observer(watcher)
        client.policies.put("exact", match=key, capacity=1000, refill_rate=1, interval_seconds=3600, durability="sync")
        bucket = TokenBucket(client=client)
        for cycle in range(12):  # three, and more while a busy machine spoils what is measured
            if cycle >= 3 and min(firsts) <= WITHIN and min(medians) < WITHIN:
                break
            for _ in range(20):
                granted += bucket.consume(key)
            threading.Thread(target=os.kill, args=(node.pid, signal.SIGKILL)).start()
            durations: list[float] = []
            while len(durations) < 40:
                began = time.perf_counter()
                decision = bucket.try_consume(key)
                took = time.perf_counter() - began
                granted += decision.allowed
                if decision.source == "local":
                    durations.append(took)
            firsts.append(durations[0])
            medians.append(statistics.median(durations[1:]))
            assert client.degraded
            node.kill()  # it is dead already: this only buries it
            node.start()
            eventually(lambda: not client.degraded)
            eventually(lambda: bucket.try_consume(key, 1).source == "node")
            granted += 1  # the one that showed it
            assert len(watcher.back) == cycle + 1
        eventually(lambda: client.unreported == 0)
        total = used(client, key)
    lost_answers = len(firsts)
    assert granted <= total <= granted + lost_answers  # an answer that got lost may have been a grant
    assert min(firsts) <= WITHIN, firsts
    assert min(medians) < WITHIN, medians


def test_the_limit_is_stricter_until_the_node_is_back(node: ClawdProcess, key: str) -> None:
    with OpenClawClient(base_url=node.url, timeout=PATIENT, local_share=0.25) as client:
        bucket = TokenBucket(client=client, capacity=100, refill_rate=1, interval_seconds=3600)
        assert bucket.consume(key, 20)
        node.kill()
        answers = [bucket.try_consume(key) for _ in range(100)]
        assert sum(one.allowed for one in answers) == 20  # a quarter of the 80 that were left
        assert {one.source for one in answers} == {"local"}
        node.start()
        eventually(lambda: not client.degraded and client.unreported == 0)
        # The crash may have forgotten what was consumed in the last moments before it; what was told since counts.
        assert used(client, key) in (20, 40)


def test_a_stopped_agent_stays_stopped(node: ClawdProcess, key: str) -> None:
    with OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        bucket = TokenBucket(client=client, capacity=100, refill_rate=1, interval_seconds=3600)
        assert bucket.consume(key)
        assert client.agents.stop(key, "it loops").agent == key
        assert [one.reason for one in client.agents.stops(prefix=key)] == ["it loops"]
        for ask in (bucket.acquire, bucket.reserve):  # neither waits
            with pytest.raises(RateLimitError, match=f"{key} is stopped: it loops") as caught:
                ask(key, 1)
            assert caught.value.reason == "it loops"
        node.kill()
        assert (bucket.try_consume(key).reason, bucket.consume(f"{key}-other")) == ("it loops", True)
        node.start()
        eventually(lambda: not client.degraded)
        client.agents.resume(key)
        assert bucket.consume(key)


def test_a_node_that_drains_loses_nothing(node: ClawdProcess, key: str) -> None:
    with OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        bucket = TokenBucket(client=client, capacity=1000, refill_rate=1, interval_seconds=3600)
        granted = sum(bucket.consume(key) for _ in range(30))
        stopper = threading.Thread(target=node.stop)
        stopper.start()
        while stopper.is_alive() or not client.degraded:
            granted += bucket.consume(key)
        for _ in range(10):
            granted += bucket.consume(key)
        stopper.join()
        node.start()
        eventually(lambda: not client.degraded and client.unreported == 0)
        assert used(client, key) == granted


def test_a_node_that_hangs_costs_one_timeout(node: ClawdProcess, key: str) -> None:
    timeout = 2.0
    with OpenClawClient(base_url=node.url, timeout=timeout) as client:
        bucket = TokenBucket(client=client, capacity=1000, refill_rate=1, interval_seconds=3600)
        assert bucket.consume(key)
        node.pause()
        try:
            assert bucket.try_consume(key).source == "local"
            began = time.perf_counter()
            for _ in range(100):
                assert bucket.try_consume(key).source == "local"
            assert time.perf_counter() - began < 10 * timeout  # and not a hundred
        finally:
            node.resume()
        eventually(lambda: not client.degraded and client.unreported == 0)
        # The one whose answer got lost may have been counted by the node, which woke up to its request.
        assert used(client, key) in (102, 103)


def test_the_next_node_takes_over(node: ClawdProcess, key: str) -> None:
    with (
        ClawdProcess(join=[node.gossip_addr]) as other,
        OpenClawClient(base_url=[node.url, other.url], timeout=PATIENT, on_unavailable="raise") as client,
    ):
        bucket = TokenBucket(client=client, capacity=1000, refill_rate=1, interval_seconds=3600)
        eventually(lambda: [one.state for one in client.cluster.get().members] == ["ready"] * 2)
        assert bucket.consume(key)
        node.stop()
        sources = {bucket.try_consume(key).source for _ in range(20)}
        assert sources == {"node"}
        assert not client.degraded
        assert client.cluster.get().members


@pytest.mark.parametrize("mode", ["deny", "allow", "raise"])
def test_what_else_can_be_done_without_a_node(mode: str, key: str) -> None:
    client = OpenClawClient(base_url="http://127.0.0.1:9", on_unavailable=mode, max_retries=0)  # type: ignore[arg-type]
    bucket = TokenBucket(client=client, capacity=10)
    if mode == "raise":
        with pytest.raises(APIConnectionError):
            bucket.consume(key)
    else:
        assert [bucket.consume(key) for _ in range(20)] == [mode == "allow"] * 20
    client.close()


def test_awaiting_clients_do_the_same(node: ClawdProcess, key: str) -> None:
    async def run() -> None:
        async with AsyncOpenClawClient(base_url=node.url, timeout=PATIENT) as client:
            bucket = AsyncTokenBucket(client=client, capacity=1000, refill_rate=1, interval_seconds=3600)
            granted = 0
            for _ in range(20):
                granted += await bucket.consume(key)
            await asyncio.to_thread(node.stop)

            async def one() -> Decision:
                return await bucket.try_consume(key)

            answers = await asyncio.gather(*(one() for _ in range(50)))
            assert {decision.source for decision in answers} == {"local"}
            granted += sum(decision.allowed for decision in answers)
            await asyncio.to_thread(node.start)

            async def back() -> bool:
                return not client.degraded and client.unreported == 0

            await eventually_async(back)
            assert (await bucket.try_consume(key)).source == "node"
            agent = await client.agents.get(key)
            assert agent.consumed - agent.refunded == granted + 1

    asyncio.run(run())


def test_closing_tells_what_is_owed(node: ClawdProcess, key: str) -> None:
    client = OpenClawClient(base_url=node.url, timeout=PATIENT)
    bucket = TokenBucket(client=client, capacity=1000, refill_rate=1, interval_seconds=3600)
    reservation = bucket.reserve(key, 10)
    reservation.settle(25)
    client.close()
    client.close()
    with OpenClawClient(base_url=node.url, timeout=PATIENT) as other:
        assert used(other, key) == 25


def test_a_client_leaves_no_thread_behind(node: ClawdProcess, key: str) -> None:
    before = threading.active_count()
    client = OpenClawClient(base_url=node.url, timeout=PATIENT)
    bucket = TokenBucket(client=client, capacity=1000)
    node.kill()
    bucket.consume(key)
    assert threading.active_count() == before + 1
    client.close()
    assert threading.active_count() == before


@pytest.mark.filterwarnings("ignore:.*multi-threaded.*fork:DeprecationWarning")
def test_a_child_process_has_its_own_connections_and_no_debts(node: ClawdProcess, key: str) -> None:
    with OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        bucket = TokenBucket(client=client, capacity=1000, refill_rate=1, interval_seconds=3600)
        assert bucket.consume(key)
        client._core.ledger.owe((key, bucket.policy), 5)
        children = []
        for _ in range(4):
            child = os.fork()
            if child == 0:
                code = 1
                try:
                    fine = client.unreported == 0 and all(bucket.consume(key) for _ in range(25))
                    code = 0 if fine else 2
                finally:
                    os._exit(code)
            children.append(child)
        assert all(bucket.consume(key) for _ in range(25))
        for child in children:
            assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
        assert client.flush()
        assert used(client, key) == 1 + 5 + 5 * 25


def test_a_child_born_in_an_outage_recovers_by_itself(node: ClawdProcess, key: str) -> None:
    with OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        bucket = TokenBucket(client=client, capacity=1000, refill_rate=1, interval_seconds=3600)
        assert bucket.consume(key)
        node.kill()
        assert bucket.try_consume(key).source == "local"
        client.close()  # no thread while forking
        read, write = os.pipe()
        decided, decides = os.pipe()
        child = os.fork()
        if child == 0:
            code = 1
            try:
                client._driver._closed = False
                before = bucket.try_consume(key)
                os.close(decides)
                os.read(read, 1)
                deadline = time.monotonic() + 60
                while client.degraded and time.monotonic() < deadline:
                    time.sleep(0.01)
                degraded, after = client.degraded, bucket.try_consume(key)
                print(before, degraded, after, flush=True)
                code = 0 if (before.source, after.source) == ("local", "node") else 2
            finally:
                os._exit(code)
        os.close(decides)
        os.read(decided, 1)  # on a busy machine, the node could otherwise be back before the child runs
        os.close(decided)
        node.start()
        os.write(write, b"x")
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
        os.close(read)
        os.close(write)


@pytest.mark.parametrize("algorithm", ["token-bucket", "fixed-window", "sliding-window"])
@pytest.mark.parametrize("session", [None, "s"])
def test_a_customer_within_its_rate_is_not_denied_after_an_hour(
    node: ClawdProcess, key: str, algorithm: str, session: str | None
) -> None:
    """Only the client's clock is virtual. That suffices, because a report states the age of its calls."""
    is_down = False

    def forward(request: httpx2.Request) -> httpx2.Response | Exception:
        return refused(request) if is_down else http.send(request)

    with OpenClawClient(base_url=node.url, timeout=PATIENT) as admin, httpx2.Client(trust_env=False) as http:
        rate = {"name": "rate", "capacity": 60, "refill_rate": 60, "interval_seconds": 60, "algorithm": algorithm}
        quota = {"name": "quota", "unit": "requests", "capacity": 10_000, "window": {"unit": "month"}}
        http.put(f"{node.url}/v1/policies/plan", json={"match": key, "limits": [rate, quota]}).raise_for_status()
        world = World(forward, urls=(node.url,), timeout=PATIENT)

        def call() -> Decision:
            return world.run(world.core.decide(key, 1, None, Beside.of(None, None, session, None)))

        assert call()
        is_down = True
        for _ in range(1440):
            world.clock.advance(2.5)
            assert call()
        is_down = False
        world.requests.clear()
        while world.core.ledger:
            world.clock.advance(world.run(world.core.background()) or 0)
            assert len(world.requests) < 10
        (report,) = [request for request in world.requests if request.url.path == "/v1/consume"]
        (check,) = json.loads(report.content)["checks"]
        assert (check["tokens"], check["amounts"], check.get("session")) == (1440, {"requests": 1440}, session)
        after = [call() for _ in range(30)]
        assert {(one.allowed, one.source) for one in after} == {(True, "node")}
        assert admin.agents.get(key).raw["limits"][1]["remaining"] == 10_000 - 1 - 1440 - 30


def under_money(mode: str = "local") -> World:
    """A client whose node has gone after one paid call of the agent "a"."""
    spend = {"policy": "p", "name": "spend", "scope": "agent", "unit": "money", "limit": "1", "remaining": "1"}
    grant = {"id": "h", "limits": [spend], "call": {"money": "0.03"}}
    world = World(lambda _: answer(201, grant), on_unavailable=mode)
    call_model(world, "a")
    world.answer = refused
    return world


def call_model(world: World, agent: str, *, free: bool = False) -> None:
    call = PricedCall({"model": "m", "input_tokens": 10, "free": free}, 100)
    world.run(holds.reserve(world.core, agent, 0, None, estimate=call))


@pytest.mark.parametrize("agent", ["a", "unseen"])
def test_a_call_that_needs_a_node_waits_only_at_the_beginning_of_an_outage(agent: str) -> None:
    world = under_money()
    for _ in range(2):
        with pytest.raises(RateLimitError, match="unavailable"):
            call_model(world, agent)
        assert sum(world.pauses) == pytest.approx(5, abs=0.1)


def test_other_calls_under_a_limit_of_money_pass_at_once() -> None:
    world = under_money()
    call_model(world, "a", free=True)
    assert world.run(world.core.decide("a", 1, None))
    lenient = under_money("allow")
    call_model(lenient, "a")
    assert world.pauses == lenient.pauses == []
    assert not world.run(world.core.decide("a", 1, None, Beside(money="0.01")))


def test_a_call_that_needs_a_node_outlasts_a_restart(clawd: ClawdProcess, key: str) -> None:
    is_back = threading.Event()

    def connect(request: httpx2.Request) -> None:
        if not is_back.is_set():
            raise refused(request)

    with (
        httpx2.Client(event_hooks={"request": [connect]}, trust_env=False) as http,
        OpenClawClient(base_url=clawd.url, timeout=PATIENT, http_client=http) as client,
        ThreadPoolExecutor() as threads,
    ):
        bucket = TokenBucket(client)
        reservation = threads.submit(bucket.reserve, key, 10)
        eventually(lambda: client.degraded)
        later = threads.submit(bucket.try_consume, key)
        is_back.set()
        assert reservation.result().id
        assert later.result().source == "node"
