"""Agent frameworks and limiter libraries, the real ones: `make sdk-python FORM=search` installs them."""

# pyright: reportMissingImports=false

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, OpenClawClient, RateLimitError, TokenBucket
from openclaw_rating.integrations import agents
from openclaw_rating.testing import ClawdProcess, FakeUpstream
from openclaw_rating.testing._upstream import Reply
from waiting import PATIENT, eventually

pytestmark = [
    pytest.mark.latest,
    pytest.mark.filterwarnings("ignore::ImportWarning", "ignore::DeprecationWarning:crewai"),  # of CrewAI
]

CAPACITY = 10_000
CALL = 120
"""Tokens that the double of the model states for each call."""


@pytest.fixture(autouse=True)
def _model(upstream: FakeUpstream, monkeypatch: pytest.MonkeyPatch) -> None:
    upstream.reply = Reply(input_tokens=CALL - 20, output_tokens=20)
    monkeypatch.setenv("OPENAI_API_KEY", "k")
    monkeypatch.setenv("OPENAI_BASE_URL", upstream.url)
    monkeypatch.setenv("OPENAI_API_BASE", upstream.url)


@pytest.fixture
def bucket(client: OpenClawClient) -> TokenBucket:
    return TokenBucket(client, CAPACITY, 1, 1_000_000)


def charged(bucket: TokenBucket, key: str, tokens: int) -> None:
    """Exactly so many tokens were charged."""
    eventually(lambda: bucket.consume(key, CAPACITY - tokens))
    assert not bucket.consume(key, 1)


# --- Limiter libraries ------------------------------------------------------------------------------------------------


def test_flask_limiter(clawd: ClawdProcess) -> None:
    import flask
    from flask_limiter import Limiter

    import openclaw_rating.integrations.limits  # noqa: F401 - registers the storage

    app = flask.Flask("test")
    uri = clawd.url.replace("http", "clawd")
    limiter = Limiter(lambda: "flask", app=app, storage_uri=uri, strategy="moving-window", headers_enabled=True)

    @app.route("/")
    @limiter.limit("5/minute")
    def index() -> str:
        return "hello"

    with app.test_client() as caller:
        answers = [caller.get("/") for _ in range(6)]
    assert [answer.status_code for answer in answers] == [200] * 5 + [429]
    assert answers[0].headers["X-RateLimit-Remaining"] == "4"
    assert answers[5].headers["X-RateLimit-Remaining"] == "0"
    limiter.storage.close()


def test_slowapi(clawd: ClawdProcess) -> None:
    from slowapi import Limiter, _rate_limit_exceeded_handler
    from slowapi.errors import RateLimitExceeded
    from starlette.applications import Starlette
    from starlette.requests import Request
    from starlette.responses import PlainTextResponse
    from starlette.testclient import TestClient

    import openclaw_rating.integrations.limits  # noqa: F401 - registers the storage

    limiter = Limiter(lambda: "slowapi", storage_uri=clawd.url.replace("http", "clawd"), strategy="moving-window")
    app = Starlette()
    app.state.limiter = limiter
    app.add_exception_handler(RateLimitExceeded, _rate_limit_exceeded_handler)  # type: ignore[arg-type]

    @limiter.limit("5/minute")
    async def index(request: Request) -> PlainTextResponse:
        return PlainTextResponse("hello")

    app.add_route("/", index)

    caller = TestClient(app)
    assert [caller.get("/").status_code for _ in range(6)] == [200] * 5 + [429]
    limiter.limiter.storage.close()


def test_limits(clawd: ClawdProcess) -> None:
    from limits import RateLimitItemPerHour, aio, strategies
    from limits.storage import storage_from_string

    from openclaw_rating.integrations.limits import ClawdStorage

    uri = clawd.url.replace("http", "clawd")
    storage = storage_from_string(uri)
    assert isinstance(storage, ClawdStorage)
    window = strategies.MovingWindowRateLimiter(storage)
    item = RateLimitItemPerHour(10)
    assert window.test(item, "a")
    assert window.hit(item, "a", cost=7)
    assert window.get_window_stats(item, "a").remaining == 3
    assert not window.hit(item, "a", cost=4)
    assert not window.hit(item, "a", cost=11)
    window.clear(item, "a")
    assert window.hit(item, "a", cost=10)
    storage.close()  # pyright: ignore[reportAttributeAccessIssue]

    async def awaiting() -> list[bool]:
        limiter = aio.strategies.MovingWindowRateLimiter(storage_from_string(f"async+{uri}"))  # type: ignore[arg-type]
        hits = [await limiter.hit(item, "b", cost=6) for _ in range(2)]
        await limiter.storage.close()  # type: ignore[attr-defined]
        return hits

    assert asyncio.run(awaiting()) == [True, False]


# --- Agents -----------------------------------------------------------------------------------------------------------


def test_langchain(bucket: TokenBucket, key: str, upstream: FakeUpstream) -> None:
    from langchain.agents import create_agent

    budget = agents.langchain_middleware(key, bucket=bucket)
    agent = create_agent("openai:gpt-4o", middleware=[budget])
    question: Any = {"messages": [{"role": "user", "content": "Hello"}]}
    assert agent.invoke(question)["messages"][-1].content == "Hello there, general."
    charged(bucket, key, CALL)
    calls = len(upstream.requests)
    with pytest.raises(RateLimitError):
        agent.invoke(question)
    assert len(upstream.requests) == calls


def test_langchain_awaiting(clawd: ClawdProcess, bucket: TokenBucket, key: str) -> None:
    from langchain.agents import create_agent

    async def ask() -> None:
        async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
            budget = agents.langchain_middleware(key, async_bucket=AsyncTokenBucket(client, CAPACITY, 1, 1_000_000))
            question: Any = {"messages": [{"role": "user", "content": "Hello"}]}
            await create_agent("openai:gpt-4o", middleware=[budget]).ainvoke(question)

    asyncio.run(ask())
    charged(bucket, key, CALL)


@pytest.fixture
def crew(monkeypatch: pytest.MonkeyPatch) -> Callable[[str], Any]:
    monkeypatch.setenv("CREWAI_DISABLE_TELEMETRY", "true")
    monkeypatch.setenv("OTEL_SDK_DISABLED", "true")
    monkeypatch.setenv("CREWAI_TRACING_ENABLED", "false")
    import crewai

    def kickoff(role: str) -> Any:
        agent = crewai.Agent(role=role, goal="answer", backstory="none", llm=crewai.LLM(model="openai/gpt-4o"))
        task = crewai.Task(description="Say hello", expected_output="a greeting", agent=agent)
        return crewai.Crew(agents=[agent], tasks=[task]).kickoff()

    return kickoff


def test_crewai(bucket: TokenBucket, key: str, upstream: FakeUpstream, crew: Callable[[str], Any]) -> None:
    end = agents.crewai_limit(bucket, agent=lambda role: f"{key}:{role}")
    try:
        upstream.reply = Reply("Thought: done\nFinal Answer: hello", input_tokens=CALL - 20, output_tokens=20)
        crew("greeter")
        charged(bucket, f"{key}:greeter", CALL * len(upstream.requests))
        calls = len(upstream.requests)
        with pytest.raises(Exception, match="may not take"):
            crew("greeter")
        assert len(upstream.requests) == calls
    finally:
        end()


def test_google_adk(clawd: ClawdProcess, bucket: TokenBucket, key: str) -> None:
    from google.adk.agents import LlmAgent
    from google.adk.apps import App
    from google.adk.models import BaseLlm, LlmResponse
    from google.adk.runners import InMemoryRunner
    from google.genai import types

    class Model(BaseLlm):
        """Google's models cannot be reached here: the runner, its agents and its plugins are the real ones."""

        async def generate_content_async(self, llm_request: Any, stream: bool = False) -> Any:
            usage = types.GenerateContentResponseUsageMetadata(total_token_count=CALL)
            content = types.Content(role="model", parts=[types.Part(text="hello")])
            yield LlmResponse(content=content, usage_metadata=usage)

    async def ask() -> list[str]:
        async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
            budget = agents.google_adk_plugin(AsyncTokenBucket(client, CAPACITY, 1, 1_000_000), lambda _: key)
            agent = LlmAgent(name="greeter", model=Model(model="double"))
            runner = InMemoryRunner(app=App(name="test", root_agent=agent, plugins=[budget]))
            session = await runner.session_service.create_session(app_name="test", user_id="u")
            message = types.Content(role="user", parts=[types.Part(text="Hello")])
            run = runner.run_async(user_id="u", session_id=session.id, new_message=message)
            return [part.text or "" async for event in run if event.content for part in event.content.parts or ()]

    assert asyncio.run(ask()) == ["hello"]
    charged(bucket, key, CALL)
    with pytest.raises(RuntimeError, match="may not take"):
        asyncio.run(ask())


def test_claude_agent_sdk(
    clawd: ClawdProcess, bucket: TokenBucket, key: str, upstream: FakeUpstream, tmp_path: Any
) -> None:
    from claude_agent_sdk import ClaudeAgentOptions, ResultMessage

    env = {
        "ANTHROPIC_BASE_URL": upstream.root,
        "ANTHROPIC_API_KEY": "k",
        "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
        "HOME": str(tmp_path),
    }
    options = ClaudeAgentOptions(env=env, cwd=str(tmp_path), max_turns=1, setting_sources=[], allowed_tools=[])

    async def ask() -> list[Any]:
        async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
            limited = AsyncTokenBucket(client, CAPACITY, 1, 1_000_000)
            messages = agents.claude_query(limited, key, estimate=1000, prompt="Hello", options=options)
            return [message async for message in messages]

    result = next(message for message in asyncio.run(ask()) if isinstance(message, ResultMessage))
    usage = result.usage or {}
    charged(bucket, key, usage["input_tokens"] + usage["output_tokens"])
    calls = len(upstream.requests)
    with pytest.raises(RateLimitError):
        asyncio.run(ask())
    assert len(upstream.requests) == calls
