"""The cases that the SDKs of all languages share."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import nullcontext
from fractions import Fraction
from pathlib import Path
from typing import Any

import httpx2
import openai
import pytest

from openclaw_rating import ConfigurationError, OpenClawClient, RateLimitError, TokenBucket, usage_of
from openclaw_rating import _calls as calls
from openclaw_rating import _holds as holds
from openclaw_rating._core import Core
from openclaw_rating._literal import number, seconds
from openclaw_rating._local import LocalBuckets, Seen, per_second
from openclaw_rating._messages import retry_after, status_error
from openclaw_rating._models import Beside, InlinePolicy
from openclaw_rating._settings import Settings, _urls, secret
from openclaw_rating._usage import generated_bytes
from openclaw_rating._waiting import acquire
from openclaw_rating.integrations import wrap_openai
from openclaw_rating.integrations._metering import Meter
from script import World, answer, decision, refused

FILE = Path(__file__).parents[2] / "vectors.json"
MILLISECOND = 1_000_000

if not (FILE.parents[1] / "go.mod").exists():
    pytest.skip("the vectors are in the repository and not in the package", allow_module_level=True)
VECTORS: dict[str, Any] = json.loads(FILE.read_text("utf-8"))


def each(name: str) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("case", VECTORS[name], ids=lambda case: case.get("name") or json.dumps(case)[:60])


@each("retry_after")
def test_retry_after(case: dict[str, Any]) -> None:
    found = retry_after(httpx2.Response(429, headers=case["headers"]))
    wanted = case["wait_ms"]
    assert found == (None if wanted is None else wanted / 1000)


@each("remedies")
def test_remedies(case: dict[str, Any]) -> None:
    core = Core(Settings(("http://127.0.0.1:1",)))
    response = httpx2.Response(case["status"], headers=case.get("headers"))
    call = calls.Call("GET", "/", lambda _: None, repeatable=case["repeatable"])
    error = status_error(call, response)
    assert core.nodes._remedy(call, response, error, core.endpoints.all[0]) == case["remedy"]


@each("durations")
def test_durations(case: dict[str, Any]) -> None:
    with pytest.raises(TypeError, match="wait must be") if case["seconds"] is None else nullcontext():
        assert seconds("wait", case["text"]) == case["seconds"]


@each("whole_numbers")
def test_whole_numbers(case: dict[str, Any]) -> None:
    with pytest.raises(TypeError, match="capacity must be") if case["number"] is None else nullcontext():
        assert number("capacity", case["text"], whole=True) == case["number"]


@each("denials")
def test_denials(case: dict[str, Any]) -> None:
    here = World(lambda request: decision(request, allowed=False, agent="a", **case["answer"]))
    for flow in (acquire(here.core, "a", 5, None, False), holds.reserve(here.core, "a", 5, None)):
        with pytest.raises(RateLimitError) as denial:
            here.run(flow)
        assert str(denial.value) == case["message"]
        assert denial.value.decision is not None
        assert list(denial.value.decision.rights_elsewhere) == case.get("elsewhere", [])


@each("strict_outages")
@pytest.mark.parametrize("mode", ["local", "allow"])
def test_strict_outages(case: dict[str, Any], mode: str) -> None:
    policy, answers = InlinePolicy(100, 1, 1), iter(case["calls"])

    def node(request: httpx2.Request) -> httpx2.Response | Exception:
        call = next(answers, None)
        return decision(request, allowed=call["allowed"], limits=[{"mode": call.get("mode")}]) if call else refused()

    here = World(node, on_unavailable=mode)
    for call in case["calls"]:
        here.run(here.core.decide("\u00e9", 1, policy, Beside.of(None, None, call.get("session"))))
    assert here.run(here.core.decide("e\u0301", 1, policy)).allowed == case["granted"]


@each("waits")
def test_waits(case: dict[str, Any]) -> None:
    answers = iter(case["answers"])

    def node(request: httpx2.Request) -> httpx2.Response:
        said = next(answers)
        return decision(request) if said == "allowed" else decision(request, allowed=False, retry_after_ms=said)

    here = World(node)
    with nullcontext() if case["granted"] else pytest.raises(RateLimitError):
        here.run(acquire(here.core, "a", 1, None, case["patience_ms"] / 1000))
    assert [int(one.url.params.get("wait_ms", 0)) or None for one in here.requests] == case["wait_ms"]


@each("secrets")
def test_secrets(case: dict[str, Any]) -> None:
    if case.get("error"):
        with pytest.raises(ConfigurationError):
            secret("api_key", case["given"])
    else:
        assert secret("api_key", case["given"]) == case["key"]


@each("addresses")
def test_addresses(case: dict[str, Any]) -> None:
    if case.get("error"):
        with pytest.raises(ConfigurationError):
            _urls(case["given"])
    else:
        assert list(_urls(case["given"])) == case["urls"]


@each("environments")
def test_environments(case: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in case["env"].items():
        monkeypatch.setenv(name, value)
    if case.get("error"):
        with pytest.raises(ConfigurationError, match="put the address into CLAWD_ADDR"):
            OpenClawClient()
        return
    settings = OpenClawClient(base_url=case.get("base_url"))._core.settings
    assert (list(settings.urls), settings.api_key) == (case["urls"], case["key"])


@each("outages")
def test_outages(case: dict[str, Any]) -> None:
    policy = None if case["policy"] is None else InlinePolicy(**case["policy"])
    buckets = LocalBuckets(Fraction(str(case["share"])), 10)
    key = "a", policy
    for step in case["steps"]:
        now = (1000 + step["at"]) * MILLISECOND  # a clock that has started
        if seen := step.get("seen"):
            rate = Fraction(seen["refill_rate"], seen["interval_seconds"]) if policy is None else per_second(policy)
            buckets.observe(key, Seen(seen["remaining"], seen["limit"], rate, now))
        elif "give" in step:
            buckets.give(key, step["give"], now)
        else:
            verdict = buckets.take(key, step["take"], now)
            for name in ("allowed", "limit", "remaining"):
                if name in step:
                    assert getattr(verdict, name) == step[name], (name, step)
            if "wait_ms" in step:
                wait = None if verdict.wait is None else verdict.wait / MILLISECOND
                assert wait == step["wait_ms"], step


@each("usage")
def test_usage(case: dict[str, Any]) -> None:
    found = usage_of(case["answer"])
    if case["input"] is None:
        assert found is None
        return
    assert found is not None
    read = found.input_tokens, found.output_tokens, found.cached_input_tokens, found.reasoning_tokens
    assert read == (case["input"], case["output"], case.get("cached", 0), case.get("reasoning", 0))


@each("billed")
def test_billed(case: dict[str, Any]) -> None:
    sent: list[dict[str, Any]] = []

    def node(request: httpx2.Request) -> httpx2.Response:
        sent.append(json.loads(request.content).get("usage", {}))
        return answer(200, {"id": "h"})

    with httpx2.Client(transport=httpx2.MockTransport(node)) as http:
        bucket = TokenBucket(OpenClawClient(base_url="http://node", http_client=http))
        bucket.reserve("a", 1).settle(usage=usage_of(case["answer"]), model="m")
    assert sent[1] == {"model": "m", **case["usage"]}


@each("generated_bytes")
def test_generated_bytes(case: dict[str, Any]) -> None:
    assert generated_bytes(case["chunk"]) == case["bytes"]


@pytest.fixture
def empty() -> Iterator[TokenBucket]:
    """A bucket that denies everything."""
    denial = {"allowed": False, "limit": 1, "remaining": 0, "retry_after_ms": 9000}
    node = httpx2.MockTransport(lambda _: httpx2.Response(429, json=denial))
    with httpx2.Client(transport=node) as http:
        yield TokenBucket(client=OpenClawClient(base_url="http://node", http_client=http), capacity=1)


@pytest.mark.parametrize(("call", "path"), [(case["call"], path) for case in VECTORS["paths"] for path in case["of"]])
def test_paths(call: str, path: str, empty: TokenBucket) -> None:
    provider = httpx2.MockTransport(lambda _: httpx2.Response(200, json={}))
    with httpx2.Client(transport=provider) as http:
        ai = wrap_openai(openai.OpenAI(api_key="k", http_client=http), empty, agent="a")
        expected = {"metered": RateLimitError, "refused": ConfigurationError}.get(call)
        with pytest.raises(expected) if expected else nullcontext():
            ai.post(f"http://provider{path}?a=/v1/b", cast_to=object, body={})


def of_wrappers(name: str) -> pytest.MarkDecorator:
    cases = [case for case in VECTORS[name] if case["interface"] in ("openai", "anthropic")]
    return pytest.mark.parametrize("case", cases, ids=lambda case: case["name"])


def exchange(case: dict[str, Any]) -> list[dict[str, Any]]:
    """What a wrapped client sends to a node for a call."""
    sent: list[dict[str, Any]] = []

    def node(request: httpx2.Request) -> httpx2.Response:
        sent.append(json.loads(request.content))
        return answer(200, {"id": "h", "call": {"money": "0"}})

    events = "".join(f"data: {json.dumps(event)}\n\n" for event in case.get("events", ()))
    streamed = httpx2.Response(200, content=iter([events.encode()]), headers={"content-type": "text/event-stream"})
    provider = httpx2.MockTransport(lambda _: streamed if events else httpx2.Response(200, json=case.get("answer", {})))
    with (
        httpx2.Client(transport=httpx2.MockTransport(node)) as http,
        httpx2.Client(transport=provider) as model,
        OpenClawClient(base_url="http://node", http_client=http) as client,
    ):
        bucket = TokenBucket(client)
        ai = wrap_openai(openai.OpenAI(api_key="k", base_url="http://model", http_client=model), bucket, agent="a")
        ai.post(case["path"], body=case["request"], cast_to=httpx2.Response, stream=bool(events)).read()
    return sent


@of_wrappers("requests")
def test_requests(case: dict[str, Any]) -> None:
    call = exchange(case)[0]["call"]
    for flag in ("unbounded", "unmetered"):
        assert bool(call.pop(flag, "")) == case.get(flag, False)
    bound = {name: value for name, value in case["bound"].items() if name != "min_output_tokens"}  # nothing is lowered
    assert call == {**bound, "provider": "model", "default_output_tokens": 512}


@of_wrappers("answers")
def test_answers(case: dict[str, Any]) -> None:
    settlement = exchange(case)[1]
    usage = settlement.get("usage", {})
    assert {name: value for name, value in usage.items() if name != "model"} == case["usage"]
    assert settlement["tokens"] == usage.get("input_tokens", 0) + usage.get("output_tokens", 0)
    assert settlement.get("answer_model", "") == case["model"]


@each("estimates")
def test_estimates(case: dict[str, Any], empty: TokenBucket) -> None:
    assert Meter(empty, "a", 512).call(case["request"]).estimate == case["tokens"]


def test_a_node_gets_the_usage_of_the_provider_and_nothing_that_the_model_has_said() -> None:
    sent: list[dict[str, Any]] = []

    def node(request: httpx2.Request) -> httpx2.Response:
        sent.append(json.loads(request.content))
        return answer(200, {"id": "h", "call": {"money": "0"}})

    said = {"usage": {"input_tokens": 5, "output_tokens": 7}, "output": [{"type": "message", "content": "secret"}]}
    with (
        httpx2.Client(transport=httpx2.MockTransport(node)) as http,
        httpx2.Client(transport=httpx2.MockTransport(lambda _: httpx2.Response(200, json=said))) as model,
        OpenClawClient(base_url="http://node", http_client=http) as client,
    ):
        ai = wrap_openai(openai.OpenAI(api_key="k", http_client=model), TokenBucket(client), agent="a")
        ai.post("/responses", body={"model": "m", "tools": [{"type": "file_search"}]}, cast_to=object)
    hold, settlement = sent[:2]
    assert hold["call"]["unmetered"]
    assert settlement["provider_usage"][0]["usage"] == said["usage"]
    assert "secret" not in json.dumps(sent)
    assert (settlement["provider"], settlement["tokens"]) == ("api.openai.com", 12)
