"""The SDKs' adapters for frameworks meter calls without the sidecar. They must bill what the providers bill."""

import itertools
import re
import textwrap
from collections import Counter
from typing import Any

import pytest

from commands import clawd
from guide import billed, run_program, statement, type_command
from provider import Provider

PYTHON_PROGRAM = """
import asyncio, json, pathlib
from openclaw_rating import *
from openclaw_rating.integrations.agents import *

async def work(bucket, async_bucket):
BODY

async def main():
    with OpenClawClient() as client:
        async with AsyncOpenClawClient() as async_client:
            try:
                result = await work(TokenBucket(client), AsyncTokenBucket(async_client))
            except Exception as error:
                result = f"{type(error).__name__}: {error}"
    pathlib.Path("result.json").write_text(json.dumps(result))

asyncio.run(main())
"""
LANGCHAIN = """
import pydantic
from langchain.agents import create_agent
from langchain.agents.middleware import ModelRetryMiddleware
from langchain_openai import ChatOpenAI

class Answer(pydantic.BaseModel):
    count: int

budget = langchain_middleware("ada", bucket=bucket, async_bucket=async_bucket)
retries = lambda times: ModelRetryMiddleware(max_retries=times, initial_delay=0, on_failure="error")
question = {"messages": ["Hello " * 2000]}
"""
CLAUDE = """
from claude_agent_sdk import ClaudeAgentOptions

async def ask(**more):
    options = ClaudeAgentOptions(model="claude-sonnet-4-6", allowed_tools=["Bash"], **more)
    return [one async for one in claude_query(async_bucket, "ada", estimate=5000, prompt="Hello", options=options)]
"""
ADK = """
from google.adk.agents import Agent, LoopAgent
from google.adk.apps import App
from google.adk.runners import InMemoryRunner
from google.adk.tools import google_search
from google.genai.types import UserContent

async def ask(agent):
    app = App(name="test", root_agent=agent, plugins=[google_adk_plugin(async_bucket, lambda _: "ada")])
    runner = InMemoryRunner(app=app)
    chat = await runner.session_service.create_session(app_name="test", user_id="ada")
    events = 0
    async for event in runner.run_async(user_id="ada", session_id=chat.id, new_message=UserContent("Hello")):
        events += 1
        assert events < 100, "the loop is endless"
"""
BASH = ("Bash", {"command": "true"})
PROVIDER_KEYS = dict.fromkeys(("OPENAI_API_KEY", "ANTHROPIC_API_KEY", "GOOGLE_API_KEY"), "made-up")


def run_python(*parts: str, budget: float = 5) -> tuple[Any, str]:
    """Returns the result of a function with this body, or its error as a text, and the program's output."""
    type_command(f"clawd policy set ada --limit money={budget},window=day")
    body = textwrap.indent("\n".join(map(textwrap.dedent, parts)), "    ")
    return run_program("frameworks", PYTHON_PROGRAM.replace("BODY", body), **PROVIDER_KEYS)


@pytest.mark.parametrize(
    "arguments",
    [
        pytest.param('"anthropic:claude-sonnet-4-6"', id="cache"),
        pytest.param('ChatOpenAI(model="gpt-5.4", service_tier="priority")', id="tier"),
    ],
)
def test_langchain_bills_caches_and_tiers(providers: Provider, arguments: str) -> None:
    providers.cache, providers.output = Counter(), 100

    result, output = run_python(
        LANGCHAIN,
        f"""
        for _ in range(2):
            create_agent({arguments}, middleware=[langchain_middleware("ada", bucket=bucket)]).invoke(question)
        """,
    )

    assert result is None
    assert billed("ada", providers.bill) == pytest.approx(providers.bill)
    assert output.count("langchain_middleware is deprecated") == 1


@pytest.mark.parametrize(
    "arguments",
    [
        pytest.param('ChatOpenAI(model="gpt-5.4", use_responses_api=True), [{"type": "web_search"}]', id="openai"),
        pytest.param(
            '"anthropic:claude-sonnet-4-6", [{"type": "web_search_20250305", "name": "web_search"}]', id="claude"
        ),
        pytest.param('"google_genai:gemini-3.5-flash", [{"google_search": {}}]', id="gemini"),
    ],
)
def test_langchain_bills_searches(providers: Provider, arguments: str) -> None:
    providers.output = 100

    result, _ = run_python(LANGCHAIN, f"await create_agent({arguments}, middleware=[budget]).ainvoke(question)")

    assert (result, providers.searches) == (None, 1)
    assert billed("ada", providers.bill) == pytest.approx(providers.bill)


@pytest.mark.parametrize(
    ("middleware", "error"), [("retries(50), budget", "RateLimitError"), ("budget, retries(2)", "StructuredOutput")]
)
def test_langchain_bills_invalid_output(providers: Provider, middleware: str, error: str) -> None:
    providers.output = 1000
    agent = f'create_agent("openai:gpt-5.4", response_format=Answer, middleware=[{middleware}])'

    result, _ = run_python(LANGCHAIN, f"await {agent}.ainvoke(question)", budget=0.1)

    assert result.startswith(error)
    assert 3 <= len(providers.costs) <= 5
    assert billed("ada", providers.bill) == pytest.approx(providers.bill)


def test_langchain_bills_a_cancelled_call_by_its_estimate(providers: Provider) -> None:
    result, _ = run_python(
        LANGCHAIN,
        """
        arrived = asyncio.Queue()
        silent = await asyncio.start_server(lambda _, writer: arrived.put_nowait(writer), "127.0.0.1", 0)
        model = ChatOpenAI(model="gpt-5.4", base_url=f"http://127.0.0.1:{silent.sockets[0].getsockname()[1]}")
        run = asyncio.create_task(create_agent(model, middleware=[budget]).ainvoke(question))
        connection = await arrived.get()
        run.cancel()
        await asyncio.wait([run])
        """,
    )

    assert result is None
    (item,) = statement("ada", "model")
    assert "estimated" in item["model"]
    assert item["input_tokens"] >= 3000


def test_langchain_bills_no_call_that_the_provider_rejects(providers: Provider) -> None:
    providers.fails = lambda _: True
    agent = 'create_agent(ChatOpenAI(model="gpt-5.4", max_retries=0), middleware=[budget])'

    result, _ = run_python(LANGCHAIN, f"await {agent}.ainvoke(question)")

    assert "overloaded" in result
    assert statement("ada", "model") == []


def test_langchain_waits_in_the_providers_pool(providers: Provider) -> None:
    type_command("clawd pool set openai --upstream openai")

    result, _ = run_python(LANGCHAIN, 'await create_agent("openai:gpt-5.4", middleware=[budget]).ainvoke(question)')

    assert result is None
    assert re.search(r"calls +1 started", clawd("pool", "get", "openai").stdout)


def test_claude_query_stops_at_a_budget_of_money(providers: Provider) -> None:
    providers.plan, providers.cache, providers.output = itertools.repeat(BASH, 40), Counter(), 2000

    result, output = run_python(CLAUDE, "await ask()", budget=0.2)

    assert result.startswith("RateLimitError: ada has reached its money limit")
    assert len(providers.costs) < 40
    assert providers.bill > 0.2 - max(providers.costs)
    assert billed("ada", providers.bill) == pytest.approx(providers.bill)
    assert "claude_query is deprecated" in output


def test_claude_query_bills_a_sub_agent_and_a_resumed_conversation_once(providers: Provider) -> None:
    task = {"description": "Look", "prompt": "Look", "subagent_type": "general-purpose", "run_in_background": False}
    providers.plan, providers.cache, providers.output = iter([("Agent", task), BASH]), Counter(), 700

    result, _ = run_python(
        CLAUDE,
        """
        first = await ask()
        second = await ask(resume=first[-1].session_id)
        await async_bucket.client.flush()
        agent = await async_bucket.client.agents.get("ada")
        return [sorted({type(message).__name__ for message in first + second}), agent.limits[0].remaining]
        """,
    )

    kinds, left = result
    assert "StreamEvent" not in kinds
    assert billed("ada", providers.bill) == pytest.approx(providers.bill)
    assert 5 - float(left) == pytest.approx(providers.bill, abs=1e-5)


def test_claude_query_counts_the_stated_cost_of_a_model_without_a_price(providers: Provider) -> None:
    providers.plan, providers.output = iter([BASH]), 700

    (stated, left), _ = run_python(
        CLAUDE.replace("claude-sonnet-4-6", "claude-unlisted"),
        """
        stated = (await ask())[-1].total_cost_usd
        await async_bucket.client.flush()
        return [stated, (await async_bucket.client.agents.get("ada")).limits[0].remaining]
        """,
    )

    assert stated > 0
    assert 5 - float(left) == pytest.approx(stated, abs=1e-5)


def test_a_denial_ends_a_loop_of_adk(providers: Provider) -> None:
    providers.output = 4000
    loop = 'LoopAgent(name="loop", sub_agents=[Agent(name="writer", model="gemini-3.5-flash")])'

    result, output = run_python(ADK, f"await ask({loop})", budget=0.1)

    assert result.startswith("RuntimeError")
    assert "has used up its budget" in result
    assert billed("ada", providers.bill) == pytest.approx(providers.bill)
    assert "google_adk_plugin is deprecated" in output


def test_adk_bills_searches(providers: Provider) -> None:
    result, _ = run_python(ADK, 'await ask(Agent(name="finder", model="gemini-3.5-flash", tools=[google_search]))')

    assert (result, providers.searches) == (None, 1)
    assert billed("ada", providers.bill) == pytest.approx(providers.bill)


AI_SDK_PROGRAM = """
import { writeFileSync } from "node:fs";
import { anthropic } from "@ai-sdk/anthropic";
import { google } from "@ai-sdk/google";
import { openai } from "@ai-sdk/openai";
import { generateText, streamText, wrapLanguageModel } from "ai";
import { OpenClawClient, TokenBucket } from "openclaw-rating-sdk";
import { rateLimitMiddleware } from "openclaw-rating-sdk/ai";

const client = new OpenClawClient();
const middleware = rateLimitMiddleware(new TokenBucket(client), { agent: "ada" });
const searches = [
  [openai("gpt-5.4"), openai.tools.webSearch()],
  [anthropic("claude-sonnet-4-6"), anthropic.tools.webSearch_20250305({ maxUses: 2 })],
  [google("gemini-3.5-flash"), google.tools.googleSearch({})],
];
for (const [model, search] of searches) {
  const call = { model: wrapLanguageModel({ model, middleware }), tools: { search }, prompt: "Hello" };
  await generateText(call);
  await streamText(call).text;
}
await client.close();
writeFileSync("result.json", "null");
"""


def test_the_middleware_of_the_ai_sdk_bills_searches(providers: Provider) -> None:
    providers.output = 100
    type_command("clawd policy set ada --limit money=5,window=day")

    run_program("ai-sdk", AI_SDK_PROGRAM, GOOGLE_GENERATIVE_AI_API_KEY="made-up", **PROVIDER_KEYS)

    assert providers.searches == 6
    assert billed("ada", providers.bill) == pytest.approx(providers.bill)
