"""The whole surface against a real node, blocking."""

from __future__ import annotations

import threading
from typing import Any

import httpx2
import pytest

from openclaw_rating import (
    BadRequestError,
    Check,
    InlinePolicy,
    NotFoundError,
    OpenClawClient,
    PreconditionFailedError,
    RateLimitError,
    TokenBucket,
    TokenUsage,
    usage_of,
)
from openclaw_rating.testing import ClawdProcess
from waiting import eventually


def test_a_bucket_grants_its_capacity_and_then_denies(bucket: TokenBucket, key: str) -> None:
    assert sum(bucket.consume(key) for _ in range(110)) in range(100, 104)  # some may have come back meanwhile
    denied = bucket.try_consume(key, tokens=50)
    assert not denied
    assert denied.source == "node"
    assert denied.limit == 100
    assert denied.retry_after is not None
    assert 1500 < denied.retry_after < 1900
    with pytest.raises(RateLimitError) as caught:
        bucket.acquire(key, 50, wait=0.2)
    assert caught.value.decision is not None
    assert caught.value.status_code == 429


def test_tokens_are_waited_for(client: OpenClawClient, key: str) -> None:
    bucket = TokenBucket(client=client, capacity=1, refill_rate=20, interval_seconds=1)
    for _ in range(3):
        assert bucket.acquire(key)


def test_give_back(bucket: TokenBucket, key: str) -> None:
    assert bucket.consume(key, 100)
    assert bucket.refund(key, 60) == 60
    assert bucket.consume(key, 60)


def test_reservations_end_in_what_was_used(bucket: TokenBucket, client: OpenClawClient, key: str) -> None:
    with bucket.reserve(key, 80) as reservation:
        reservation.use(30)
    assert reservation.id is not None
    assert reservation.settlement is not None
    assert reservation.settlement.charged == 30
    assert consumed(client, key) == 30
    with bucket.reserve(key, 10):
        pass
    assert consumed(client, key) == 40
    with pytest.raises(KeyError), bucket.reserve(key, 10):
        raise KeyError
    assert consumed(client, key) == 40
    with bucket.reserve(key, 10) as reservation:
        reservation.add(5)
        reservation.add(8)
    eventually(lambda: consumed(client, key) == 53)
    with pytest.raises(RateLimitError):
        bucket.reserve(key, 100)


def consumed(client: OpenClawClient, key: str) -> int:
    agent = client.agents.get(key)
    return agent.consumed - agent.refunded


@pytest.mark.parametrize(
    ("chunks", "more", "charged"),
    [
        ([{"choices": [{"delta": {"content": "x" * 40}}]}], {}, 50),  # nobody knows the prompt: the estimate
        ([{"choices": [{"delta": {"content": "x" * 40}}]}], {"input_tokens": 7}, 17),
        ([{"choices": [{"delta": {"tool_calls": [{"function": {"arguments": "x" * 40}}]}}]}], {"input_tokens": 7}, 17),
        (
            [
                {"message": {"usage": {"input_tokens": 20, "output_tokens": 1}}},
                {"delta": {"type": "thinking_delta", "thinking": "x" * 40}},
            ],
            {},
            31,
        ),
        (["word"], {"count": lambda _: 3, "input_tokens": 7}, 10),
    ],
)
def test_a_stream_that_is_left_is_charged(
    chunks: list[Any], more: dict[str, Any], charged: int, bucket: TokenBucket, client: OpenClawClient, key: str
) -> None:
    stream = bucket.stream(key, iter([*chunks, "the rest"]), estimate=50, usage=usage_of, **more)
    for _ in chunks:
        next(stream)
    stream.close()  # type: ignore[attr-defined]
    eventually(lambda: consumed(client, key) == charged)


def test_streams_are_metered(bucket: TokenBucket, client: OpenClawClient, key: str) -> None:
    assert list(bucket.stream(key, "abcdef", estimate=50)) == list("abcdef")
    assert consumed(client, key) == 6
    for letter in bucket.stream(key, "abcdef", estimate=50, count=lambda _: 2):
        if letter == "c":
            break
    eventually(lambda: consumed(client, key) == 12)

    def breaking() -> object:
        yield "a"
        raise LookupError

    with pytest.raises(LookupError):
        list(bucket.stream(key, breaking(), estimate=50))  # type: ignore[arg-type]
    eventually(lambda: consumed(client, key) == 13)


def test_functions_are_limited(client: OpenClawClient, key: str) -> None:
    bucket = TokenBucket(client=client, capacity=3, refill_rate=1, interval_seconds=3600)

    @bucket.limit(key + ":{agent_id}", tokens=lambda prompt, agent_id="1": len(prompt))
    def ask(prompt: str, agent_id: str = "1") -> str:
        return prompt.upper()

    assert ask("ab") == "AB"
    assert ask.__name__ == "ask"
    with pytest.raises(RateLimitError):
        ask("ab")
    assert ask("abc", agent_id="2") == "ABC"


def test_the_nodes_policies_count_where_a_bucket_has_no_numbers(client: OpenClawClient, key: str) -> None:
    client.policies.put("seven", match=key, capacity=7, refill_rate=1, interval_seconds=3600)
    bucket = TokenBucket(client=client)
    assert sum(bucket.consume(key) for _ in range(10)) == 7
    client.policies.delete("seven")


def test_batches(client: OpenClawClient, key: str) -> None:
    policy = InlinePolicy(5, 1, 3600)
    checks = [Check(key, 3, policy), Check(key + "b", 9, InlinePolicy(9, 1, 3600))]
    assert client.agents.consume_batch(checks, atomic=True)
    again = client.agents.consume_batch(checks, atomic=True)
    assert not again
    assert again.binding == 1
    single = client.agents.consume_batch([Check(key, 2, policy), Check(key, 2, policy)])
    assert [one.allowed for one in single.results] == [True, False]


def test_agents_are_explained_and_listed(client: OpenClawClient, key: str) -> None:
    assert client.agents.consume(key, 5)
    agent = client.agents.get(key)
    assert (agent.consumed, agent.limit, agent.policy.capacity, agent.policy_source) == (5, 1000, 1000, "default")
    assert agent.origins
    assert agent.origins[0].consumed == 5
    assert agent.raw["tenant"] == "default"
    assert client.agents.peek(key, 995)
    assert not client.agents.peek(key, 1000)
    assert key in [one.agent for one in client.agents.iterate(prefix=key)]
    assert client.agents.top(10)
    assert client.agents.refund(key, 2).refunded == 2
    client.agents.reset(key)
    assert client.agents.get(key).level == 1000
    client.agents.delete(key)
    assert client.agents.get(key).consumed == 0


def test_pages_follow_one_another(client: OpenClawClient, key: str) -> None:
    for number in range(5):
        client.agents.consume(f"{key}-{number}")
    page = client.agents.list(prefix=key, limit=2)
    assert len(page) == 2
    following = client.agents.list(prefix=key, after=page.next, limit=2)
    assert [one.agent for one in page] + [one.agent for one in following] == [f"{key}-{n}" for n in range(4)]


def test_policies(client: OpenClawClient) -> None:
    made = client.policies.put(
        "py-paid", match="py-paid:*", capacity=50, refill_rate=0.5, interval_seconds=1.5, durability="sync",
        floor=10, allow_inline=False,
    )  # fmt: skip
    assert (made.capacity, made.refill_rate, made.durability, made.allow_inline) == (50, 0.5, "sync", False)
    got = client.policies.get("py-paid")
    assert got == made
    assert got.etag
    with pytest.raises(PreconditionFailedError):
        client.policies.put("py-paid", capacity=1, refill_rate=1, interval_seconds=1, if_none_match="*")
    assert "py-paid" in [one.name for one in client.policies.iterate()]
    assert [one.name for one in client.policies.list(prefix="py-")] == ["py-paid"]
    client.policies.delete("py-paid", if_match=got.etag)
    with pytest.raises(NotFoundError):
        client.policies.get("py-paid")


def test_the_store(client: OpenClawClient) -> None:
    etag = client.kv.put("py/a b?c#é", "grüezi")
    entry = client.kv.get("py/a b?c#é")
    assert (entry.text, entry.kind, entry.etag) == ("grüezi", "register", etag)
    assert entry.content_type.startswith("text/plain")
    client.kv.put("py/bytes", b"\x00\xff", ttl_seconds=60)
    stored = client.kv.get("py/bytes")
    assert stored.value == b"\x00\xff"
    assert stored.expires_at is not None
    with pytest.raises(PreconditionFailedError):
        client.kv.put("py/bytes", b"", if_match='"other"')
    assert client.kv.increment("py/n", 5) == 5
    assert client.kv.increment("py/n", -2) == 3
    assert client.kv.get("py/n").counter == 3
    entries = {one.key: one for one in client.kv.iterate(prefix="py/", values=True)}
    assert entries["py/bytes"].value == b"\x00\xff"
    assert entries["py/n"].counter == 3
    results = client.kv.batch(
        [
            {"op": "put", "key": "py/x", "value": b"\xfe"},
            {"op": "get", "key": "py/x"},
            {"op": "increment", "key": "py/x"},
            {"op": "delete", "key": "py/x"},
        ]
    )
    assert [one.ok for one in results] == [True, True, False, True]
    assert results[1].entry is not None
    assert results[1].entry.value == b"\xfe"
    assert results[2].problem
    client.kv.delete("py/n")
    with pytest.raises(NotFoundError):
        client.kv.get("py/n")


def test_changes_are_watched(clawd: ClawdProcess, client: OpenClawClient) -> None:
    seen = []
    opened, done = threading.Event(), threading.Event()

    def watch() -> None:
        with OpenClawClient(base_url=clawd.url) as other:
            for change in other.kv.watch(prefix="watch/"):
                seen.append(change)
                opened.set()
                if change.event == "delete":
                    break
        done.set()

    thread = threading.Thread(target=watch, daemon=True)
    thread.start()
    assert opened.wait(30)
    client.kv.put("watch/a", "1")
    eventually(lambda: any(one.event == "put" for one in seen))
    client.kv.delete("watch/a")
    assert done.wait(30)
    thread.join(30)
    assert seen[0].event == "open"
    put = next(one for one in seen if one.event == "put")
    assert put.entry is not None
    assert put.entry.text == "1"
    assert put.id


def test_the_cluster(client: OpenClawClient) -> None:
    cluster = client.cluster.get()
    assert [one.state for one in cluster.members] == ["ready"]
    assert client.cluster.ready()
    assert client.cluster.alive().status == "ok"


def test_errors_name_what_was_wrong(client: OpenClawClient, key: str) -> None:
    with pytest.raises(BadRequestError) as caught:
        client.agents.consume(key, 2000)
    assert caught.value.field == "tokens"
    assert caught.value.request_id
    with pytest.raises(BadRequestError):
        TokenBucket(client=client, capacity=5, refill_rate=1).consume(key, 6)


def test_options_for_some_calls_share_everything_else(client: OpenClawClient) -> None:
    patient = client.with_options(timeout=30, max_retries=0)
    assert patient.cluster.get() == client.cluster.get()
    assert patient._core is client._core


def test_a_client_that_was_given_stays_open(clawd: ClawdProcess, key: str) -> None:
    with httpx2.Client(trust_env=False) as http:
        with OpenClawClient(base_url=clawd.url, http_client=http) as client:
            assert TokenBucket(client=client, capacity=5).consume(key)
        assert http.get(clawd.url + "/livez").status_code == 200


def test_the_environment_configures(clawd: ClawdProcess, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CLAWD_ADDR", f"http://127.0.0.1:9, {clawd.url}/")
    monkeypatch.setenv("OPENCLAW_API_KEY", "from-the-environment")
    with OpenClawClient() as client:
        assert client.cluster.get().members
        assert client._core.settings.api_key == "from-the-environment"


def test_many_threads_share_a_client(client: OpenClawClient, key: str) -> None:
    bucket = TokenBucket(client=client, capacity=200, refill_rate=1, interval_seconds=3600)
    granted = [0] * 8

    def work(number: int) -> None:
        granted[number] = sum(bucket.consume(key) for _ in range(40))

    threads = [threading.Thread(target=work, args=(number,)) for number in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sum(granted) == 200
    assert consumed(client, key) == 200


def test_several_limits_are_decided_at_once(client: OpenClawClient, key: str) -> None:
    team = client.policies.put(
        f"team-{key}",
        limits=[{"name": "spend", "unit": "money", "capacity": "1", "window": {"unit": "month"}, "warn_at": [0.5]}],
    )
    assert team.limits[0]["capacity"] == "1"
    calls = {"name": "calls", "unit": "requests", "capacity": 5, "refill_rate": 1, "interval_seconds": 86400}
    each = {"name": "each", "capacity": 100, "window": {"unit": "day"}, "scope": "session"}
    below = client.policies.put(f"below-{key}", match=key, parent=team.name, limits=[calls, each], max_holds=9)
    assert below.parent == team.name
    assert below.capacity == 0

    bucket = TokenBucket(client=client)
    first = bucket.try_consume(key, 90, money="0.25", requests=2, session="a")
    assert first
    assert {one["name"]: one["remaining"] for one in first.limits} == {"calls": 3, "each": 10, "spend": "0.75"}
    assert bucket.try_consume(key, 20, session="a").binding == f"below-{key}/each"
    assert bucket.acquire(key, 20, money="0.05", session="b", wait=False)
    assert client.agents.consume(key, 1, requests=3, session="b").binding == f"below-{key}/calls"
    assert client.agents.peek(key, 1, money="0.70", session="c")
    assert not client.agents.peek(key, 1, money="0.71", session="c")
    batch = client.agents.consume_batch([Check(key, money="0.71", session="c"), Check(key, session="c")], atomic=True)
    assert not batch
    assert batch.binding == 0


def test_a_reservation_is_estimated_and_settled_with_its_usage(client: OpenClawClient, key: str) -> None:
    client.prices.put(f"{key}-model", currency="USD", input_per_million="2", output_per_million="8")
    bucket = TokenBucket(client=client)
    used = TokenUsage(100, 25)
    with bucket.reserve(key, estimate="auto", model=f"{key}-model", input_tokens=100, max_tokens=200) as reservation:
        assert reservation.tokens == 300  # nothing is known of the model yet
        reservation.use(usage=used)
    settled = reservation.settlement
    assert settled is not None
    assert (settled.charged, settled.returned) == (125, 175)
    assert settled.charge is not None
    assert settled.charge.total == "0.0004"
    assert reservation.settle(usage=used) == settled
    assert client.usage.get(key).total == "0.0004"
    with pytest.raises(ValueError, match="do not go with an estimate"):
        bucket.reserve(key, 5, estimate="auto", model="m", max_tokens=5)
    with pytest.raises(ValueError, match="needs model and max_tokens"):
        bucket.reserve(key, estimate="auto", model="m")
    with pytest.raises(ValueError, match="go with estimate"):
        bucket.reserve(key, 5, model="m")
    with pytest.raises(ValueError, match="needs the model"), bucket.reserve(key, 5) as unnamed:
        unnamed.use(usage=used)


def test_money_is_held_and_settled(client: OpenClawClient, key: str) -> None:
    client.policies.put(key, limits=[{"name": "spend", "unit": "money", "capacity": "1", "window": {"unit": "month"}}])
    bucket = TokenBucket(client=client)
    with bucket.reserve(key, 500, money="0.60") as reservation:
        with pytest.raises(RateLimitError) as denied:
            bucket.reserve(key, money="0.50")
        assert denied.value.decision is not None
        assert denied.value.decision.binding == f"{key}/spend"
        reservation.use(400, money="0.15")
    assert reservation.settlement is not None
    assert reservation.settlement.money == "0.15"
    alone = bucket.reserve(key, money="0.85")
    assert alone.tokens == 0
    assert alone.settle(0, money="0.5").money == "0.5"
    with pytest.raises(ValueError, match="at least 1"):
        bucket.reserve(key)
