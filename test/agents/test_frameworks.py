"""Runs each recipe of the guide "Give an agent a budget" with the real framework, against the providers' own bill."""

import json
import os
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from commands import PATIENCE, clawd
from guide import billed, blocks, commands, run_program, started_node, statement, type_command
from provider import FINAL_TEXT, Provider, Tool
from quota import Quota

RECIPES = {
    "LangChain and LangGraph": "frameworks",
    "OpenAI Agents SDK": "frameworks",
    "Pydantic AI": "frameworks",
    "Claude Agent SDK": "frameworks",
    "Google ADK": "frameworks",
    "CrewAI": "crewai",
    "AI SDK": "ai-sdk",
}
"""The heading of each recipe, and the environment that has its framework."""
LANGCHAIN = "LangChain and LangGraph"
RUN_BUDGET, SMALL_BUDGET = 0.50, 0.45

# Each driver starts all RUNS at once, and writes the error with which each has ended, or null.
PYTHON_DRIVER = """
import asyncio, json, pathlib

async def ending(function, user, question):
    try:
        await globals()[function](user, question)
    except Exception as error:
        return str(error)

async def main():
    endings = await asyncio.gather(*(ending(*run) for run in RUNS))
    pathlib.Path("result.json").write_text(json.dumps(endings))

asyncio.run(main())
"""
NODE_DRIVER = """
import { writeFileSync } from "node:fs";

const ending = ([name, user, question]) => eval(name)(user, question).then(() => null, (error) => error.message);
writeFileSync("result.json", JSON.stringify(await Promise.all(RUNS.map(ending))));
"""

Run = tuple[str, str, str]
"""The function of the recipe, the user, and the name of the run."""


class Assistant:
    """A model that asks its sub-agent once, and then answers. It never stops in a run named "loop…"."""

    def __init__(self, provider: Provider, recipe: str) -> None:
        self.provider, self.recipe = provider, recipe
        self.steps: Counter[str] = Counter()
        self.failed: set[str] = set()
        provider.choose, provider.fails = self.choose, self.fails
        provider.output = 3000

    def choose(self, body: str) -> Tool | None:
        question = re.search(r"Question of <(\S+?)>", body)
        if question is None:  # of a sub-agent
            return None
        run = question[1]
        self.steps[run] += 1
        if self.steps[run] > 1 and not run.startswith("loop"):
            return None
        topic = f"Topic {self.steps[run]} of <{run}>"
        if self.recipe == "Claude Agent SDK":
            task = {"description": "Research", "subagent_type": "general-purpose", "run_in_background": False}
            return "Agent", task | {"prompt": topic}
        return "research", {"request" if self.recipe == "Google ADK" else "topic": topic}

    def fails(self, body: str) -> bool:
        """The first call of the run "retry" fails."""
        is_first = "<retry>" in body and not self.failed
        if is_first:
            self.failed.add(body)
        return is_first

    def costs(self, run: str) -> list[float]:
        calls = zip(self.provider.bodies, self.provider.costs, strict=True)
        return [cost for body, cost in calls if f" of <{run}>" in body]


def recipe_of(heading: str) -> str:
    (text,) = blocks(heading, "(?:python|js)")
    return text


def without_agent(recipe: str) -> str:
    """A copy of the recipe's function that forgets to name the user."""
    function = re.search(r"(?ms)^(async def|export function) answer\(.*", recipe)[0]
    forgetful, changes = re.subn(r"agent(=f|: )[\"`]user:\$?\{user\}[\"`], ", "", function)
    assert changes == 1
    return forgetful.replace(" answer(", " forgetful(")


def endings_of(environment: str, program: str, runs: list[Run]) -> tuple[dict[str, str | None], str]:
    """Returns the error of each run, and the program's output."""
    calls = json.dumps([(function, user, f"Question of <{name}>") for function, user, name in runs])
    driver = NODE_DRIVER if environment == "ai-sdk" else PYTHON_DRIVER
    endings, output = run_program(environment, f"{program}\n{driver.replace('RUNS', calls)}")
    return dict(zip((name for *_, name in runs), endings, strict=True)), output


@pytest.mark.parametrize("recipe", RECIPES)
def test_recipe(providers: Provider, recipe: str) -> None:
    model = Assistant(providers, recipe)
    limits = f"--limit money={SMALL_BUDGET},window=day,mode=strict --limit money={RUN_BUDGET}/run"
    type_command(f"clawd policy set small --match user:poor {limits}")
    users = {"ada": ["plain", "loop"], "zoë": ["retry"], "poor": ["loop-1", "loop-2"]}
    runs = [("answer", user, name) for user, names in users.items() for name in names]
    text = recipe_of(recipe)

    endings, output = endings_of(RECIPES[recipe], text + without_agent(text), [*runs, ("forgetful", "ada", "lost")])

    assert (endings["plain"], endings["retry"]) == (None, None)
    assert FINAL_TEXT in output
    assert model.failed
    assert any(re.search(r'"stream": ?true', body) for body in providers.bodies) or any(
        "streamGenerateContent" in head for head in providers.headers
    )
    assert re.search(r"the run \S+ of user:ada has used up its budget: limit users/money-run ", endings["loop"])
    assert RUN_BUDGET / 2 < sum(model.costs("loop")) <= RUN_BUDGET + max(model.costs("loop"))
    for name in users["poor"]:
        assert "user:poor" in endings[name]
        assert f"of ${SMALL_BUDGET} left" in endings[name]
    assert 0 < sum(model.costs("loop-1") + model.costs("loop-2")) <= SMALL_BUDGET
    assert "no policy covers" in endings["lost"]
    assert not model.costs("lost")

    bills = {user: sum(sum(model.costs(name)) for name in names) for user, names in users.items()}
    assert {user: billed(f"user:{user}", bill) for user, bill in bills.items()} == pytest.approx(bills)
    assert sum(bills.values()) == pytest.approx(providers.bill)
    by_run = sorted(float(item["amount"]) for item in statement("user:ada", "session"))
    assert by_run == pytest.approx(sorted(sum(model.costs(name)) for name in users["ada"]))
    first, sub_agent, last = model.costs("retry")
    tags = {"": first + sub_agent + last} if recipe == "Claude Agent SDK" else {"": first + last, "research": sub_agent}
    assert {item.get("tag", ""): float(item["amount"]) for item in statement("user:zoë", "tag")} == pytest.approx(tags)
    assert not any("ock_" in head or "x-clawd" in head.lower() for head in providers.headers)


APOLOGISING = """
async def polite(user, question):
    try:
        await answer(user, question)
    except Exception as error:
        raise RuntimeError(apology(error)) from None
"""
NODE_CAUSE = """
import { denialOf } from "openclaw-rating-sdk/denial";
const polite = (user, question) =>
  answer(user, question).catch((error) => { throw new Error(denialOf(error)?.cause); });
"""


@pytest.mark.parametrize("recipe", [name for name in RECIPES if name != "Claude Agent SDK"])
def test_a_program_finds_the_cause_in_the_error_of_its_framework(providers: Provider, recipe: str) -> None:
    model = Assistant(providers, recipe)
    type_command("clawd policy set daily --match user:daily --limit money=0.10,window=day")
    type_command("clawd policy set credit --match user:credit --limit money=0,prepaid")
    type_command("clawd agents stop user:stopped")
    runs = [("polite", user, f"loop-{user}") for user in ("ada", "daily", "credit", "stopped")]
    is_node = RECIPES[recipe] == "ai-sdk"
    handler = NODE_CAUSE if is_node else blocks("Tell your user why", "python")[0] + APOLOGISING

    endings, _ = endings_of(RECIPES[recipe], recipe_of(recipe) + handler, runs)

    causes = "run", "budget", "credit", "stopped"
    messages = "This task has become", "You have used your allowance. It renews on", "Your credit", "Your account"
    for ending, start in zip(endings.values(), causes if is_node else messages, strict=True):
        assert ending.startswith(start)
    bills = {user: sum(model.costs(name)) for _, user, name in runs}
    assert {user: billed(f"user:{user}", bill) for user, bill in bills.items()} == pytest.approx(bills)
    assert sum(bills.values()) == pytest.approx(providers.bill)


def test_a_deep_agent_pays_for_its_built_in_sub_agent(providers: Provider) -> None:
    task = {"description": "Topic of <deep>", "subagent_type": "general-purpose"}
    providers.plan, providers.output = iter([("task", task)]), 1000
    deep = "from deepagents import create_deep_agent\nassistant = create_deep_agent('google_genai:gemini-3.5-flash')\n"

    endings, _ = endings_of("frameworks", recipe_of(LANGCHAIN) + deep, [("answer", "ada", "deep")])

    assert endings == {"deep": None}
    assert len(providers.costs) == 3
    assert billed("user:ada", providers.bill) == pytest.approx(providers.bill)


GIVE_SEARCH = {
    LANGCHAIN: 'search = {"type": "web_search_20250305", "name": "web_search"}\n'
    'assistant = create_agent("anthropic:claude-sonnet-4-6", [search])',
    "OpenAI Agents SDK": "from agents import WebSearchTool; assistant.tools = [WebSearchTool()]",
    "Google ADK": "from google.adk.tools import google_search; runner.agent.tools = [google_search]",
}


@pytest.mark.parametrize("is_strict", [False, True])
@pytest.mark.parametrize("recipe", GIVE_SEARCH)
def test_the_budgets_admit_and_bill_a_web_search(providers: Provider, recipe: str, is_strict: bool) -> None:
    providers.output = 1000
    if is_strict:
        type_command(*commands("Never exceed a user's budget"))
        limits = json.loads(clawd("policy", "get", "users", "-o", "json").stdout)["limits"]
        assert [(limit.get("mode"), limit.get("per_run")) for limit in limits] == [("strict", None), (None, True)]

    endings, _ = endings_of("frameworks", recipe_of(recipe) + GIVE_SEARCH[recipe], [("answer", "ada", "search")])

    assert (endings, providers.searches) == ({"search": None}, 1)
    assert billed("user:ada", providers.bill) == pytest.approx(providers.bill)


LOSING_LABELS = """
from concurrent.futures import ThreadPoolExecutor

import httpx2
from fastapi import FastAPI

pool, workers, app = ThreadPoolExecutor(1), [], FastAPI()
app.get("/answer")(stream_answer)

async def in_plain_thread(user, question):
    with metered(agent=f"user:{user}", session=uuid4()):
        await asyncio.wrap_future(pool.submit(researcher.invoke, {"messages": [question]}))

async def after_block(user, question):
    with metered(agent=f"user:{user}", session=uuid4()):
        stream = assistant.astream({"messages": [question]})
    [chunk async for chunk in stream]

async def in_thread(user, question):
    with metered(agent=f"user:{user}", session=uuid4()):
        await asyncio.wrap_future(pool.submit(bind_labels(researcher.invoke), {"messages": [question]}))

async def work():
    while True:
        await (await jobs.get())()
        jobs.task_done()

async def in_queue(user, question):
    with metered(agent=f"user:{user}", session=uuid4()):
        if not workers:
            workers.append(asyncio.create_task(work()))
    await research_later(user, question)
    await jobs.join()

async def in_response(user, question):
    async with httpx2.AsyncClient(transport=httpx2.ASGITransport(app), base_url="http://app") as browser:
        print((await browser.get("/answer", params={"user": user, "question": question})).text)
"""


def check_bills(model: Assistant, users: list[str]) -> None:
    """Each user has made one run, which has the user's name."""
    bills = {user: sum(model.costs(user)) for user in users}
    assert all(bills.values())
    assert {user: billed(f"user:{user}", bill) for user, bill in bills.items()} == pytest.approx(bills)
    assert sum(bills.values()) == pytest.approx(model.provider.bill)


def test_lost_labels_are_refused_and_the_remedies_keep_them(providers: Provider) -> None:
    model = Assistant(providers, LANGCHAIN)
    program = "\n".join([recipe_of(LANGCHAIN), *blocks("Keep the labels", "python"), LOSING_LABELS])
    lost = [(name, "ada", name) for name in ("in_plain_thread", "after_block")]
    kept = [(way, f"{way}-{n}", f"{way}-{n}") for way in ("in_thread", "in_queue", "in_response") for n in range(3)]

    endings, output = endings_of("frameworks", program, lost + kept)

    assert ["no policy covers" in endings[name] for *_, name in lost] == [True, True]
    assert {endings[name] for *_, name in kept} == {None}
    assert output.count(f"{FINAL_TEXT}\n") == 3
    assert "has ended" not in output
    check_bills(model, [user for _, user, _ in kept])


NODE_QUEUES = """
import Bottleneck from "bottleneck";
import { bindLabels, bindStream } from "openclaw-rating-sdk/sidecar";
import PQueue from "p-queue";

const [queue, limiter] = [new PQueue({ concurrency: 1 }), new Bottleneck({ maxConcurrent: 1 })];
const inBlock = (work) => async (user, prompt) => {
  const job = async () => (await generateText({ model, prompt })).text;
  return metered({ agent: `user:${user}`, session: crypto.randomUUID() }, () => work(job));
};
const inQueue = inBlock((job) => queue.add(bindLabels(job)));
const inLimiter = inBlock((job) => limiter.schedule(bindLabels(job)));
const generate = inBlock((job) => bindStream((async function* () { yield await job(); yield await job(); })()));
const inStream = async (user, prompt) => Array.fromAsync(await generate(user, prompt));
"""


def test_the_queues_and_streams_of_node_keep_the_labels(providers: Provider) -> None:
    model = Assistant(providers, "AI SDK")
    runs = [(way, f"{way}-{n}", f"{way}-{n}") for way in ("inQueue", "inLimiter", "inStream") for n in range(3)]

    endings, _ = endings_of("ai-sdk", recipe_of("AI SDK") + NODE_QUEUES, runs)

    assert set(endings.values()) == {None}
    check_bills(model, [user for _, user, _ in runs])


FANNING_OUT = {
    LANGCHAIN: """
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import Send

graph = StateGraph(MessagesState).add_node("researcher", researcher)
graph = graph.add_conditional_edges(START, lambda state: [Send("researcher", state) for _ in range(10)]).compile()

async def fan_out(user, question):
    with metered(agent=f"user:{user}", session=uuid4()):
        await asyncio.to_thread(graph.batch, [{"messages": [question]}] * 2)
""",
    "OpenAI Agents SDK": """
async def fan_out(user, question):
    with metered(agent=f"user:{user}", session=uuid4()):
        await asyncio.gather(*(Runner.run(researcher, question) for _ in range(20)))
""",
}


@pytest.mark.parametrize("recipe", FANNING_OUT)
def test_each_user_pays_for_twenty_parallel_sub_agents(providers: Provider, recipe: str) -> None:
    model = Assistant(providers, recipe)
    providers.output = 500
    users = ["ada", "bob"]

    endings, _ = endings_of("frameworks", recipe_of(recipe) + FANNING_OUT[recipe], [("fan_out", n, n) for n in users])

    assert endings == {"ada": None, "bob": None}
    assert [len(model.costs(user)) for user in users] == [20, 20]
    check_bills(model, users)


WEB_HANDLER = """
const handle = async (request) => {
  const { user, prompt } = await request.json();
  return metered({ agent: `user:${user}`, session: crypto.randomUUID() }, () =>
    streamText({ model, prompt, tools: { research }, stopWhen: stepCountIs(100) }).toTextStreamResponse());
};
async function browse(user, prompt) {
  const response = await handle(new Request("http://app/", { method: "POST", body: JSON.stringify({ user, prompt }) }));
  console.log(await response.text());
}
"""


def test_a_stream_that_a_web_handler_returns_keeps_its_labels(providers: Provider) -> None:
    model = Assistant(providers, "AI SDK")
    users = ["ada", "bob", "eve"]

    endings, output = endings_of("ai-sdk", recipe_of("AI SDK") + WEB_HANDLER, [("browse", n, n) for n in users])

    assert (set(endings.values()), output.count(FINAL_TEXT)) == ({None}, 3)
    assert [len(model.costs(user)) for user in users] == [3, 3, 3]
    check_bills(model, users)


SHOWING_CREDIT = {
    "OpenAI Agents SDK": """
from openclaw_rating import ClawdClient

async def show(user, question):
    with metered(agent=f"user:{user}", session="run-1"):
        await Runner.run(assistant, question)
    client, agent = ClawdClient(), f"user:{user}"
    print("Shown:", client.usage.get(agent, session="run-1").total, client.budgets.balance(agent).left)
""",
    "AI SDK": """
import { ClawdClient } from "openclaw-rating-sdk";
import { balanceOf } from "openclaw-rating-sdk/budgets";

async function show(user, prompt) {
  const [agent, session, client] = [`user:${user}`, "run-1", new ClawdClient()];
  await metered({ agent, session }, () => generateText({ model, prompt }));
  console.log("Shown:", (await client.usage.get(agent, { session })).total, (await balanceOf(client, agent)).left);
}
""",
}


@pytest.mark.parametrize("recipe", SHOWING_CREDIT)
def test_a_program_shows_the_cost_of_a_run_and_the_credit_that_is_left(providers: Provider, recipe: str) -> None:
    model = Assistant(providers, recipe)
    type_command("clawd policy set credit --match user:ada --limit money=0,prepaid")
    type_command("clawd budget top-up user:ada 3 --id first")

    endings, output = endings_of(RECIPES[recipe], recipe_of(recipe) + SHOWING_CREDIT[recipe], [("show", "ada", "ada")])

    assert endings == {"ada": None}
    shown = [float(amount) for amount in re.search(r"Shown: (\S+) (\S+)", output).groups()]
    assert shown == pytest.approx([providers.bill, 3 - providers.bill])
    check_bills(model, ["ada"])


@pytest.mark.parametrize("recipe", ["OpenAI Agents SDK", "Claude Agent SDK", "AI SDK"])
def test_a_loop_ends_at_the_budget_that_its_run_states(providers: Provider, recipe: str) -> None:
    model = Assistant(providers, recipe)
    type_command("clawd policy set users --limit money=4/run")
    text = recipe_of(recipe).replace("uuid4())", 'uuid4(), budget="0.60")')
    text = text.replace("randomUUID() }", 'randomUUID(), budget: "0.60" }')

    endings, _ = endings_of(RECIPES[recipe], text, [("answer", "loop", "loop")])

    assert "of $0.60 left" in endings["loop"]
    assert sum(model.costs("loop")) <= 0.60 + max(model.costs("loop"))
    check_bills(model, ["loop"])


def test_a_child_process_reaches_only_the_server_that_its_parent_has_chosen(
    hosted: Provider, provider: Provider
) -> None:
    model = Assistant(provider, "Claude Agent SDK")
    with started_node(f"--sidecar-model company={provider.url}"):
        os.environ["ANTHROPIC_BASE_URL"] = "https://gateway.test"
        refused, _ = endings_of("frameworks", recipe_of("Claude Agent SDK"), [("answer", "ada", "ada")])
        os.environ |= {"ANTHROPIC_BASE_URL": provider.url, "ANTHROPIC_API_KEY": os.environ["APP_KEY"] + ":company-key"}
        passed, _ = endings_of("frameworks", recipe_of("Claude Agent SDK"), [("answer", "ada", "ada")])

        assert "the program has chosen https://gateway.test" in refused["ada"]
        assert (passed, hosted.bodies) == ({"ada": None}, [])
        check_bills(model, ["ada"])


SEARCHING = """
assistant.tools.append(function_tool(search))

async def search_in_one_run(user, question):
    with metered(agent=f"user:{user}", session="run-1"):
        await Runner.run(assistant, question)
"""


def test_a_run_pays_for_three_searches_and_shows_its_cost(providers: Provider) -> None:
    providers.plan = iter([("search", {"query": f"tide {number}"}) for number in range(4)])
    providers.output = 100
    type_command(*commands("Charge for a tool"))
    program = "\n".join([recipe_of("OpenAI Agents SDK"), *blocks("Charge for a tool", "python"), SEARCHING])

    endings, _ = endings_of("frameworks", program, [("search_in_one_run", "ada", "searches")])

    assert endings == {"searches": None}
    assert re.findall(r"Results for tide (\d)|You may not search", providers.bodies[-1]) == ["0", "1", "2", ""]
    cost = providers.bill + 3 * 0.008
    assert billed("user:ada", cost) == pytest.approx(cost)
    showing = 'import json\njson.dump(summary("ada", "run-1"), open("result.json", "w"))'
    shown, _ = run_program("frameworks", blocks("See what a run cost", "python")[0] + showing)
    assert [float(amount) for amount in re.findall(r"\$(\d+\.\d+)", shown)] == pytest.approx([cost, 5 - cost])


OTHER_CALLS = """
import json, os, pathlib
import cohere, openai
from google import genai
from openclaw_rating import metered, use_sidecar

use_sidecar("http://127.0.0.1:8088")
key = os.environ["APP_KEY"]
ranker, vertex = cohere.ClientV2(key), genai.Client(vertexai=True, api_key=key)
european = openai.OpenAI(base_url="https://eu.api.openai.com/v1")
calls = {
    "embeddings": lambda: openai.OpenAI().embeddings.create(model="text-embedding-3-small", input="tides " * 4000),
    "reranking": lambda: ranker.rerank(model="rerank-v3.5", query="tides", documents=["The moon."]),
    "cohere": lambda: ranker.embed(model="embed-v4.0", texts=["tides " * 4000], input_type="search_document"),
    "summary": lambda: cohere.Client(key).summarize(model="command-a-03-2025", text="tides " * 400),
    "speech": lambda: openai.OpenAI().audio.speech.create(model="tts-1", voice="alloy", input="tides " * 100),
    "region": lambda: european.responses.create(model="gpt-5.4", input="Hi"),
    "vertex": lambda: vertex.models.generate_content(model="gemini-3.5-flash", contents="Hi"),
}
endings = {}
for name, call in calls.items():
    with metered(agent="user:ada", session="run", tag=name):
        try:
            call()
        except Exception as error:
            endings[name] = str(error)
pathlib.Path("result.json").write_text(json.dumps(endings))
"""


def test_a_call_of_any_known_provider_is_billed_or_refused(hosted: Provider) -> None:
    with started_node("--sidecar-model cohere --sidecar-credential cohere=env:OPENAI_API_KEY"):
        endings, _ = run_program("frameworks", OTHER_CALLS)

        assert list(endings) == ["region", "vertex"]
        assert "openai=https://eu.api.openai.com" in endings["region"]
        assert "vertex_ai=https://aiplatform.googleapis.com" in endings["vertex"]
        assert billed("user:ada", hosted.bill) == pytest.approx(hosted.bill)
        tags = {item["tag"] for item in statement("user:ada", "tag")}
        assert tags == {"embeddings", "reranking", "cohere", "summary", "speech"}


AFTER_RESTART = """
import asyncio, os

@function_tool(name_override="research")
async def wait_for_restart(topic: str) -> str:
    while not os.path.exists("restarted"):
        await asyncio.sleep(0.05)
    return "The moon."

assistant.tools = [wait_for_restart]
"""


def test_a_run_survives_a_restart_of_the_node_during_its_call(hosted: Provider) -> None:
    model = Assistant(hosted, "OpenAI Agents SDK")
    with started_node() as node, ThreadPoolExecutor() as pool:

        def restart() -> None:
            node.process.wait(PATIENCE)
            node.start()
            node.wait_until_ready()
            Path("restarted").touch()

        def stop_during_the_first_call(_: str) -> bool:
            if not hosted.bodies:
                node.process.terminate()
                pool.submit(restart)
            return False

        hosted.fails = stop_during_the_first_call
        endings, _ = endings_of(
            "frameworks", recipe_of("OpenAI Agents SDK") + AFTER_RESTART, [("answer", "ada", "ada")]
        )

        assert (endings, len(hosted.costs)) == ({"ada": None}, 2)
        check_bills(model, ["ada"])


@pytest.mark.parametrize("recipe", [LANGCHAIN, "OpenAI Agents SDK", "Pydantic AI"])
def test_the_guides_test_passes_without_a_provider(recipe: str) -> None:
    Path("app.py").write_text(recipe_of(recipe))
    Path("test_app.py").write_text(blocks("Test your agent", "python")[0])
    os.environ |= dict.fromkeys(["OPENAI_API_KEY", "ANTHROPIC_API_KEY", "GOOGLE_API_KEY", "APP_KEY"], "any text")

    status, _ = run_program("frameworks", 'import pytest\nprint(int(pytest.main()), file=open("result.json", "w"))')

    assert status == 0


GIVE_TOOL = {
    LANGCHAIN: 'assistant = create_agent("anthropic:claude-sonnet-4-6", [send_email])',
    "OpenAI Agents SDK": "assistant.tools.append(function_tool(send_email))",
    "Pydantic AI": "assistant.tool_plain(send_email)",
    "Google ADK": "runner.agent.tools.append(send_email)",
    "CrewAI": "research = tool(send_email)",
}


@pytest.mark.parametrize("recipe", GIVE_TOOL)
def test_the_model_reads_the_denial_of_a_tool(providers: Provider, recipe: str) -> None:
    providers.plan = iter([("send_email", {"to": "bob", "text": f"Hello {number}"}) for number in range(4)])
    providers.output = 100
    program = "\n".join([recipe_of(recipe), *blocks("Limit a tool", "python"), GIVE_TOOL[recipe]])

    endings, output = endings_of(RECIPES[recipe], program, [("answer", "ada", "mails")])

    assert endings == {"mails": None}
    assert re.findall(r"To bob: Hello (\d)", output) == ["0", "1", "2"]
    (shown,) = blocks("Limit a tool", "text")
    assert re.search(re.escape(shown.strip()).replace("60", r"[\d.]+"), providers.bodies[-1])


MCP_CLIENTS = """
import asyncio, json, pathlib, socket
import uvicorn
from fastmcp import Client, FastMCP
from fastmcp.server.auth import StaticTokenVerifier

tokens = StaticTokenVerifier({name: {"client_id": name, "scopes": []} for name in ("one", "two")})
server = FastMCP(auth=tokens, middleware=[ToolLimits()])
server.tool(lambda: "done", name="search")
server.tool(lambda: "done", name="send")

async def call(url, token, tool, times):
    async with Client(url, auth=token) as caller:
        await caller.list_tools()
        results = await asyncio.gather(*(caller.call_tool(tool, raise_on_error=False) for _ in range(times)))
    return sorted([result.is_error, result.content[0].text] for result in results)

async def main():
    listener = socket.create_server(("127.0.0.1", 0))
    url = f"http://127.0.0.1:{listener.getsockname()[1]}/mcp"
    http = uvicorn.Server(uvicorn.Config(server.http_app()))
    serving = asyncio.create_task(http.serve([listener]))
    calls = ("one", "search", 11), ("one", "send", 1), ("two", "search", 1)
    pathlib.Path("result.json").write_text(json.dumps([await call(url, *each) for each in calls]))
    http.should_exit = True
    await serving

asyncio.run(main())
"""
MCP = "Limit the tools of an MCP server"
DONE = [False, "done"]


@pytest.mark.usefixtures("providers")
def test_an_mcp_server_limits_each_client_and_tool() -> None:
    (flood, other_tool, other_client), _ = run_program("frameworks", blocks(MCP, "python")[0] + MCP_CLIENTS)

    *allowed, (is_error, text) = flood
    assert (allowed, other_tool, other_client) == ([DONE] * 10, [DONE], [DONE])
    assert is_error
    assert re.fullmatch(r"The tool search was not run, .* may not take 1 token now; try again in [\d.]+ s\.", text)


OFFICIAL_MCP_SERVERS = {
    "frameworks": """
import asyncio, json, pathlib
from mcp import Client
from mcp.server.mcpserver import MCPServer
from mcp.server.mcpserver.exceptions import ToolError
from openclaw_rating import OpenClawClient, RateLimitError, TokenBucket

server = MCPServer("test")
calls = TokenBucket(OpenClawClient(), 1, interval_seconds="1h", name="tools", independent=True)

@server.tool()
def search() -> str:
    try:
        calls.acquire("mcp:one:search", wait=False)
    except RateLimitError as denied:
        raise ToolError(str(denied)) from denied
    return "done"

async def main():
    async with Client(server) as caller:
        results = [await caller.call_tool("search") for _ in range(2)]
    pathlib.Path("result.json").write_text(json.dumps([[one.is_error, one.content[0].text] for one in results]))

asyncio.run(main())
""",
    "ai-sdk": """
import { writeFileSync } from "node:fs";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { InMemoryTransport } from "@modelcontextprotocol/sdk/inMemory.js";
import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { OpenClawClient, TokenBucket } from "openclaw-rating-sdk";

const server = new McpServer({ name: "test", version: "1" });
const limit = { capacity: 1, intervalSeconds: 3600, name: "tools", independent: true };
const calls = new TokenBucket(new OpenClawClient(), limit);
server.registerTool("search", {}, async () => {
  await calls.acquire("mcp:one:search", 1, { waitMs: 0 });
  return { content: [{ type: "text", text: "done" }] };
});
const caller = new Client({ name: "test", version: "1" });
const [near, far] = InMemoryTransport.createLinkedPair();
await Promise.all([server.connect(far), caller.connect(near)]);
const results = [await caller.callTool({ name: "search" }), await caller.callTool({ name: "search" })];
writeFileSync("result.json", JSON.stringify(results.map((one) => [Boolean(one.isError), one.content[0].text])));
""",
}


@pytest.mark.usefixtures("providers")
@pytest.mark.parametrize("environment", OFFICIAL_MCP_SERVERS)
def test_the_official_mcp_sdks_pass_a_denial_on(environment: str) -> None:
    (allowed, (is_error, text)), _ = run_program(environment, OFFICIAL_MCP_SERVERS[environment])

    assert (allowed, is_error) == (DONE, True)
    assert re.search(r"mcp:one:search may not take 1 token now; try again in [\d.]+ min$", text)


def test_many_workers_share_a_quota_through_a_pool(providers: Provider) -> None:
    model = Assistant(providers, "OpenAI Agents SDK")
    providers.output, providers.quota = 100, Quota(per_minute=300, left=10)
    for command in commands("Share a provider's quota among many workers"):
        type_command(command)
    runs = [("answer", str(worker), f"worker-{worker}") for worker in range(30)]

    endings, _ = endings_of("frameworks", recipe_of("OpenAI Agents SDK"), runs)

    assert set(endings.values()) == {None}
    assert len(providers.costs) == 90
    assert billed("user:0", sum(model.costs("worker-0"))) == pytest.approx(sum(model.costs("worker-0")))
