"""Clients of the newest openai and anthropic packages: no method of theirs reaches a model without tokens."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import re
import types
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterator
from functools import cached_property
from typing import Any

import anthropic
import httpx2
import openai
import pytest
from langchain_openai import ChatOpenAI
from pydantic import SecretStr

from openclaw_rating import (
    AsyncOpenClawClient,
    AsyncTokenBucket,
    ConfigurationError,
    OpenClawClient,
    RateLimitError,
    TokenBucket,
)
from openclaw_rating.integrations import wrap_anthropic, wrap_openai
from openclaw_rating.testing import ClawdProcess, FakeUpstream, Reply
from waiting import PATIENT, eventually_async, wait_until_settled

MESSAGES: Any = [{"role": "user", "content": "Hi"}]
ASK: Any = {"model": "m", "messages": MESSAGES}
SAY: Any = {**ASK, "max_tokens": 50}
PUT: Any = {"model": "m", "input": "Hi"}


@pytest.fixture
def large(client: OpenClawClient) -> TokenBucket:
    return TokenBucket(client=client, capacity=100_000, refill_rate=1, interval_seconds=3600)


@pytest.fixture
def plain(upstream: FakeUpstream) -> Iterator[openai.OpenAI]:
    with openai.OpenAI(api_key="sk", base_url=upstream.url, max_retries=0) as client:
        yield client


@pytest.fixture
def claude(upstream: FakeUpstream) -> Iterator[anthropic.Anthropic]:
    with anthropic.Anthropic(api_key="sk", base_url=upstream.root, max_retries=0) as client:
        yield client


def used(client: OpenClawClient, key: str) -> int:
    agent = client.agents.get(key)
    return agent.consumed - agent.refunded


def settled(clawd: ClawdProcess, client: OpenClawClient, key: str) -> int:
    """The tokens that were used, as soon as the agent has no open hold."""
    wait_until_settled(clawd.url, key)
    return used(client, key)


# --- every way to a whole answer or to a stream that is read to its end -----------------------------------------------


def read(stream: Any) -> None:
    for _ in stream:
        pass


def opened(manager: Any) -> None:
    with manager as stream:
        read(stream)


def lines(manager: Any) -> None:
    with manager as response:
        assert not any('"usage": {' in line and '"choices": []' in line for line in response.iter_lines())


def raw(manager: Any) -> None:
    with manager as response:
        assert response.parse()


OPENAI: dict[str, Callable[[openai.OpenAI], Any]] = {
    "chat": lambda ai: ai.chat.completions.create(**ASK),
    "chat, raw": lambda ai: ai.chat.completions.with_raw_response.create(**ASK).parse(),
    "chat, raw and not read": lambda ai: ai.chat.completions.with_raw_response.create(**ASK),
    "chat, streaming the response": lambda ai: raw(ai.chat.completions.with_streaming_response.create(**ASK)),
    "chat, streamed": lambda ai: read(ai.chat.completions.create(**ASK, stream=True)),
    "chat, streamed with usage": lambda ai: read(
        ai.chat.completions.create(**ASK, stream=True, stream_options={"include_usage": True})
    ),
    "chat, streamed and raw": lambda ai: read(ai.chat.completions.with_raw_response.create(**ASK, stream=True).parse()),
    "chat, streamed as lines": lambda ai: lines(ai.chat.completions.with_streaming_response.create(**ASK, stream=True)),
    "chat, helper": lambda ai: opened(ai.chat.completions.stream(**ASK)),
    "chat, parsed": lambda ai: ai.chat.completions.parse(**ASK),
    "chat, other options": lambda ai: ai.with_options(timeout=9).chat.completions.create(**ASK),
    "chat, copy": lambda ai: ai.copy(max_retries=0).chat.completions.create(**ASK),
    "chat, by hand": lambda ai: ai.post("/chat/completions", cast_to=object, body=ASK),
    "responses": lambda ai: ai.responses.create(**PUT),
    "responses, streamed": lambda ai: read(ai.responses.create(**PUT, stream=True)),
    "responses, helper": lambda ai: opened(ai.responses.stream(**PUT)),
    "responses, parsed": lambda ai: ai.responses.parse(**PUT),
}
ANTHROPIC: dict[str, Callable[[anthropic.Anthropic], Any]] = {
    "messages": lambda ai: ai.messages.create(**SAY),
    "messages, raw": lambda ai: ai.messages.with_raw_response.create(**SAY).parse(),
    "messages, streamed": lambda ai: read(ai.messages.create(**SAY, stream=True)),
    "messages, helper": lambda ai: opened(ai.messages.stream(**SAY)),
    "messages, parsed": lambda ai: ai.messages.parse(**SAY),
    "beta": lambda ai: ai.beta.messages.create(**SAY),
    "beta, helper": lambda ai: opened(ai.beta.messages.stream(**SAY)),
    "other options": lambda ai: ai.with_options(timeout=9).messages.create(**SAY),
}


@pytest.mark.parametrize("way", OPENAI)
def test_openai_is_charged(way: str, plain: openai.OpenAI, large: TokenBucket, key: str) -> None:
    OPENAI[way](wrap_openai(plain, large, agent=key))
    assert used(large.client, key) == 14


@pytest.mark.parametrize("way", ANTHROPIC)
def test_anthropic_is_charged(way: str, claude: anthropic.Anthropic, large: TokenBucket, key: str) -> None:
    ANTHROPIC[way](wrap_anthropic(claude, large, agent=key))
    assert used(large.client, key) == 14


def test_an_embedding_reserves_no_answer(
    plain: openai.OpenAI, client: OpenClawClient, upstream: FakeUpstream, key: str
) -> None:
    small = TokenBucket(client=client, capacity=20, refill_rate=1, interval_seconds=3600)
    wrap_openai(plain, small, agent=key).embeddings.create(**PUT)
    assert used(client, key) == 9


def test_an_image_is_no_text(plain: openai.OpenAI, client: OpenClawClient, key: str) -> None:
    small = TokenBucket(client=client, capacity=5000, refill_rate=1, interval_seconds=3600)
    image = {"type": "image_url", "image_url": {"url": "data:image/png;base64," + "A" * 1_000_000}}
    wrap_openai(plain, small, agent=key).chat.completions.create(
        model="m",
        messages=[{"role": "user", "content": [image]}],  # type: ignore[list-item, misc]
    )
    assert used(client, key) == 14


# --- streams that are left early --------------------------------------------------------------------------------------

LONG = Reply(text=" ".join(["y" * 39] * 200), input_tokens=10_000)  # ten tokens a word
PROMPT = "x" * 40_000


def leave(stream: Any) -> None:
    """Take a hundred words, and close."""
    words = 0
    for event in stream:
        words += "y" * 39 in str(event)
        if words == 100:
            break
    stream.close()


@pytest.mark.parametrize("says", ["text", "reasoning", "tool"])
@pytest.mark.parametrize("interface", ["chat", "responses", "messages"])
def test_a_stream_that_is_left_costs_its_prompt_and_what_came(
    says: Any, interface: str, clawd: ClawdProcess, upstream: FakeUpstream, large: TokenBucket, key: str
) -> None:
    upstream.reply = Reply(text=LONG.text, says=says, input_tokens=10_000)
    messages: Any = [{"role": "user", "content": PROMPT}]
    if interface == "messages":
        with anthropic.Anthropic(api_key="sk", base_url=upstream.root) as claude:
            leave(
                wrap_anthropic(claude, large, agent=key).messages.create(
                    model="m", max_tokens=4000, messages=messages, stream=True
                )
            )
    else:
        with openai.OpenAI(api_key="sk", base_url=upstream.url) as plain:
            ai = wrap_openai(plain, large, agent=key)
            if interface == "chat":
                leave(ai.chat.completions.create(model="m", max_tokens=4000, messages=messages, stream=True))
            else:
                leave(ai.responses.create(model="m", max_output_tokens=4000, input=PROMPT, stream=True))
    assert 10_900 <= settled(clawd, large.client, key) <= 11_300


def test_a_stream_whose_connection_breaks_costs_what_came(
    clawd: ClawdProcess, upstream: FakeUpstream, plain: openai.OpenAI, large: TokenBucket, key: str
) -> None:
    upstream.reply = Reply(text=LONG.text, says="tool", break_after=100)
    stream = wrap_openai(plain, large, agent=key).chat.completions.create(**ASK, stream=True, max_tokens=4000)
    with pytest.raises((openai.APIError, httpx2.TransportError)):
        read(stream)
    assert 900 <= settled(clawd, large.client, key) < 4000


def test_a_stream_that_is_dropped_costs_what_came(
    clawd: ClawdProcess, plain: openai.OpenAI, large: TokenBucket, key: str
) -> None:
    stream = wrap_openai(plain, large, agent=key).chat.completions.create(**ASK, stream=True)
    next(stream)
    del stream
    assert settled(clawd, large.client, key) < 10


# --- awaiting ---------------------------------------------------------------------------------------------------------


@pytest.fixture
async def abucket(clawd: ClawdProcess) -> AsyncIterator[AsyncTokenBucket]:
    async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
        yield AsyncTokenBucket(client=client, capacity=100_000, refill_rate=1, interval_seconds=3600)


async def test_awaiting_clients_are_charged(abucket: AsyncTokenBucket, upstream: FakeUpstream, key: str) -> None:
    async def net() -> int:
        agent = await abucket.client.agents.get(key)
        return agent.consumed - agent.refunded

    async with openai.AsyncOpenAI(api_key="sk", base_url=upstream.url, max_retries=0) as plain:
        ai = wrap_openai(plain, abucket, agent=key)
        await ai.chat.completions.create(**ASK)
        (await ai.chat.completions.with_raw_response.create(**ASK)).parse()
        assert [chunk.choices[0].delta.content async for chunk in await ai.chat.completions.create(**ASK, stream=True)]
        async with ai.responses.stream(**PUT) as events:
            assert [event async for event in events]
        async with ai.chat.completions.with_streaming_response.create(**ASK) as response:
            await response.parse()
        assert await net() == 5 * 14
    async with anthropic.AsyncAnthropic(api_key="sk", base_url=upstream.root, max_retries=0) as claude:
        async with wrap_anthropic(claude, abucket, agent=key).messages.stream(**SAY) as messages:
            assert await messages.get_final_text() == "Hello there, general. "
        assert await net() == 6 * 14
        upstream.reply = LONG
        stream = await wrap_anthropic(claude, abucket, agent=key).messages.create(**SAY, stream=True)
        async for _ in stream:
            break
        await stream.close()

        async def settled() -> bool:
            return 10_000 <= await net() - 6 * 14 <= 10_100

        await eventually_async(settled)


# --- no way around the bucket -----------------------------------------------------------------------------------------

NO_TOKENS = {"allowed": False, "limit": 1, "remaining": 0, "retry_after_ms": 9000}
GENERATES = {
    "chat.completions.create", "chat.completions.parse", "chat.completions.stream", "completions.create",
    "responses.create", "responses.parse", "responses.compact", "embeddings.create", "images.generate",
    "audio.speech.create", "beta.threads.runs.create", "beta.responses.create", "messages.create", "messages.parse",
    "messages.stream", "messages.batches.create", "beta.messages.create", "beta.messages.stream",
}  # fmt: skip
KEEPS = re.compile(
    r"(admin|(beta\.)?(organization|files|skills|user_profiles|compliance|environments|memory_stores|tunnels|vaults"
    r"|assistants|deployments|agents))\..*|(uploads|vector_stores|containers|conversations|webhooks|evals)\..*"
    r"|beta\.threads\.(create|update|messages\..*)|(beta\.)?chat\.completions\.update"
    r"|.*\.(cancel|archive|count|count_tokens|validate|pause|hangup|reject)"
)
"""Methods that store or administrate something, or only count."""


def methods(holder: Any, path: str = "") -> Iterator[tuple[str, Callable[..., Any]]]:
    """All public methods of a client's resources."""
    for name in dir(type(holder)):
        declared = getattr(type(holder), name)
        if name.startswith(("_", "with_")):
            continue
        if isinstance(declared, cached_property):
            yield from methods(getattr(holder, name), f"{path}{name}.")
        elif path and callable(declared):
            yield path + name, getattr(holder, name)


def attempt(method: Callable[..., Any], reached: list[str]) -> str:
    """Call a method with anything that it takes; returns how that ended."""
    needed = [one.name for one in inspect.signature(method).parameters.values() if one.default is one.empty]
    outcome = ""
    values: tuple[Any, ...] = ("x", [], {}, [{}], b"x")
    for value in values:
        try:
            answer = method(**{name: 1 if name == "max_tokens" else value for name in needed if name != "kwargs"})
            if hasattr(answer, "__enter__"):
                answer.__enter__()
        except (RateLimitError, ConfigurationError) as exc:
            return type(exc).__name__
        except Exception as exc:  # noqa: BLE001 - arguments of the wrong kind, or the model's double, which fails
            outcome = type(exc).__name__
        if reached:
            return reached[0]
    return outcome


@pytest.mark.filterwarnings("ignore")  # methods that are deprecated are tried, too
@pytest.mark.parametrize("package", [openai, anthropic])
def test_no_method_of_the_package_reaches_a_model_without_tokens(package: Any) -> None:
    def model(request: httpx2.Request) -> httpx2.Response:
        reached.append(request.method)
        return httpx2.Response(400, json={})

    reached: list[str] = []
    outcomes: dict[str, set[str]] = defaultdict(set)
    node = httpx2.MockTransport(lambda _: httpx2.Response(429, json=NO_TOKENS))
    with httpx2.Client(transport=node) as http, httpx2.Client(transport=httpx2.MockTransport(model)) as provider:
        client = OpenClawClient(base_url="http://node", http_client=http)
        bucket = TokenBucket(client=client, capacity=1, refill_rate=1, interval_seconds=3600)
        if package is openai:
            ai: Any = wrap_openai(openai.OpenAI(api_key="k", admin_api_key="k", http_client=provider), bucket, "a")
        else:
            ai = wrap_anthropic(anthropic.Anthropic(api_key="k", http_client=provider), bucket, "a")
        for name, method in methods(ai):
            reached.clear()
            outcomes[attempt(method, reached)].add(name)
    tried = set().union(*outcomes.values())
    assert len(tried) > 100
    around = {name for verb in ("POST", "PUT", "PATCH") for name in outcomes.pop(verb, ()) if not KEEPS.fullmatch(name)}
    assert around == set()
    denied = outcomes.pop("RateLimitError") | outcomes.pop("ConfigurationError", set())
    assert len(GENERATES & tried) > 5
    assert denied >= GENERATES & tried
    del outcomes["GET"], outcomes["DELETE"]
    assert sum(map(len, outcomes.values())) < len(tried) / 20, f"methods that could not be tried: {dict(outcomes)}"


def test_what_cannot_be_metered_is_refused(plain: openai.OpenAI, large: TokenBucket, key: str) -> None:
    ai = wrap_openai(plain, large, agent=key)
    with pytest.raises(ConfigurationError, match=r"POST /batches cannot be metered.*bucket\.reserve"):
        ai.batches.create(input_file_id="f", endpoint="/v1/chat/completions", completion_window="24h")
    with pytest.raises(ConfigurationError, match="A WebSocket"), ai.realtime.connect(model="m"):
        pass
    with pytest.raises(TypeError, match="AsyncOpenAI awaits: meter it with an AsyncTokenBucket"):
        wrap_openai(openai.AsyncOpenAI(api_key="sk"), large, agent=key)


def test_a_metered_client_is_still_that_client(
    plain: openai.OpenAI, upstream: FakeUpstream, large: TokenBucket, key: str
) -> None:
    ai = wrap_openai(plain, large, agent=lambda arguments: arguments["extra_headers"]["x-agent"])
    assert isinstance(ai, openai.OpenAI)
    assert str(ai.base_url) == upstream.url + "/"
    plain.api_key = "sk-renewed"  # they share what they know
    ai.chat.completions.create(**ASK, extra_headers={"x-agent": key})
    assert upstream.requests[-1].headers["authorization"] == "Bearer sk-renewed"
    ai.api_key = "sk-again"
    plain.chat.completions.create(**ASK)  # this one is not metered
    assert upstream.requests[-1].headers["authorization"] == "Bearer sk-again"
    assert used(large.client, key) == 14


def test_methods_that_were_replaced_are_metered(
    plain: openai.OpenAI, large: TokenBucket, key: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    create = plain.chat.completions.create
    seen: list[str] = []

    def traced(**kwargs: Any) -> Any:
        seen.append(kwargs["model"])
        return create(**kwargs)

    monkeypatch.setattr(plain.chat.completions, "create", traced)
    ai = wrap_openai(plain, large, agent=key)
    ai.chat.completions.create(**ASK)
    read(ai.chat.completions.create(**ASK, stream=True))
    assert seen == ["m", "m"]
    assert used(large.client, key) == 28


def test_clients_that_make_their_resources_at_once_are_metered(large: TokenBucket, key: str) -> None:
    """As releases of openai and anthropic before 2025 do."""

    class SyncAPIResource:
        def __init__(self, client: Any) -> None:
            self._client = client

        def create(self, **body: Any) -> Any:
            options = types.SimpleNamespace(method="post", url="/messages", json_data=body, extra_json=None, headers={})
            return self._client.request(object, options)

    class SyncAPIClient:
        def __init__(self) -> None:
            self.messages = SyncAPIResource(self)

        def request(self, cast_to: Any, options: Any) -> Any:
            return {"usage": {"input_tokens": 9, "output_tokens": len(options.json_data["messages"])}}

    assert wrap_anthropic(SyncAPIClient(), large, agent=key).messages.create(**ASK)
    assert used(large.client, key) == 10


def test_two_buckets_meter_one_client(plain: openai.OpenAI, large: TokenBucket, key: str) -> None:
    ai = wrap_openai(wrap_openai(plain, large, agent=key), large, agent=key + "-all")
    ai.chat.completions.create(**ASK)
    assert (used(large.client, key), used(large.client, key + "-all")) == (14, 14)


def test_langchain_with_a_metered_client(plain: openai.OpenAI, large: TokenBucket, key: str) -> None:
    ai = wrap_openai(plain, large, agent=key)
    chat = ChatOpenAI(model="m", api_key=SecretStr("sk"), client=ai.chat.completions, root_client=ai)
    assert chat.invoke("Hi").content == "Hello there, general."
    assert "".join(str(chunk.content) for chunk in chat.stream("Hi")) == "Hello there, general. "
    assert used(large.client, key) == 28


def test_an_object_like_a_client_is_metered(large: TokenBucket, key: str) -> None:
    answer = {"usage": {"input_tokens": 9, "output_tokens": 5}}
    messages = types.SimpleNamespace(create=lambda **_: answer, invent=lambda **_: answer, list=lambda: ["kept"])
    ai = wrap_anthropic(types.SimpleNamespace(messages=messages, region="eu"), large, agent=key)
    assert ai.messages.create(**SAY) == answer
    assert ai.messages.invent(**SAY) == answer  # nobody knows this method, so it is metered
    assert ai.messages.list() == ["kept"]
    assert ai.region == "eu"
    assert used(large.client, key) == 28


async def test_an_awaiting_object_like_a_client_is_metered(abucket: AsyncTokenBucket, key: str) -> None:
    @contextlib.asynccontextmanager
    async def stream(**_: Any) -> AsyncIterator[str]:
        yield "a stream"

    async def create(**_: Any) -> dict[str, Any]:
        return {"usage": {"input_tokens": 9, "output_tokens": 5}}

    messages = types.SimpleNamespace(create=create, stream=stream)
    ai = wrap_anthropic(types.SimpleNamespace(messages=messages), abucket, agent=key)
    await ai.messages.create(**SAY)
    async with ai.messages.stream(**SAY) as opened_stream:
        assert opened_stream == "a stream"
    agent = await abucket.client.agents.get(key)
    assert agent.consumed - agent.refunded == 14 + 52  # the second says nothing of its usage: the estimate


# --- calls that their program gives up --------------------------------------------------------------------------------


def failing(*errors: type[httpx2.TransportError]) -> openai.OpenAI:
    """A client whose attempts fail in these ways, and then succeed with 14 tokens."""
    left = list(errors)

    def attempt(request: httpx2.Request) -> httpx2.Response:
        if left:
            raise left.pop(0)("failed", request=request)
        return httpx2.Response(200, json={"usage": {"prompt_tokens": 9, "completion_tokens": 5}})

    return openai.OpenAI(api_key="k", http_client=httpx2.Client(transport=httpx2.MockTransport(attempt)), max_retries=1)


@pytest.mark.parametrize(
    ("errors", "outputs"),
    [
        ([httpx2.ReadTimeout, httpx2.ReadTimeout], [50, 50]),
        ([httpx2.ReadTimeout, httpx2.ConnectError], [50]),
        ([httpx2.ReadTimeout], [50, 5]),
        ([httpx2.ConnectTimeout, httpx2.PoolTimeout], []),
    ],
)
def test_each_attempt_that_times_out_costs_an_estimate(
    errors: list[type[httpx2.TransportError]], outputs: list[int], large: TokenBucket, key: str
) -> None:
    with failing(*errors) as provider, contextlib.suppress(openai.APIConnectionError):
        wrap_openai(provider, large, key).chat.completions.create(**SAY)
    assert large.client.flush()
    lines = large.client.usage.get(key).items
    assert sum(line["output_tokens"] for line in lines) == sum(outputs)
    assert sum(outputs) <= used(large.client, key) <= sum(outputs) + 20 * len(outputs)


@pytest.mark.parametrize("streams", [False, True])
async def test_a_cancelled_call_costs_an_estimate(
    streams: bool, abucket: AsyncTokenBucket, upstream: FakeUpstream, key: str
) -> None:
    async def has_arrived() -> bool:
        return bool(upstream.requests)

    upstream.gate.clear()
    async with openai.AsyncOpenAI(api_key="sk", base_url=upstream.url) as provider:
        call = asyncio.create_task(wrap_openai(provider, abucket, key).chat.completions.create(**SAY, stream=streams))
        await eventually_async(has_arrived)
        call.cancel()
        await asyncio.wait([call])
    assert await abucket.client.flush()
    [line] = (await abucket.client.usage.get(key)).items
    assert line["input_tokens"] > 0
    assert line["output_tokens"] == (0 if streams else 50)
