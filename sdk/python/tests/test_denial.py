"""`denial_of` finds the denial of a real sidecar in the errors of real libraries."""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import Callable, Iterator
from datetime import datetime, timezone
from typing import Any

import anthropic
import httpx2
import openai
import pytest
from langchain_openai import ChatOpenAI
from pydantic import SecretStr

from openclaw_rating import Denial, OpenClawClient, RateLimitError, TokenBucket, denial_of
from openclaw_rating.integrations import wrap_openai
from openclaw_rating.testing import ClawdProcess, FakeUpstream, Reply
from test_sidecar import running_sidecar
from waiting import PATIENT

MESSAGES: Any = [{"role": "user", "content": "Hi"}]
AGENT = "spent:ada"


def error_of(call: Callable[[], object]) -> BaseException:
    with pytest.raises(Exception) as caught:  # noqa: PT011 - each library has its own
        call()
    return caught.value


@pytest.fixture(scope="module")
def admin() -> Iterator[OpenClawClient]:
    """The client of a node on which `AGENT` has spent its day."""
    with ClawdProcess() as node, OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        day = {"name": "day", "unit": "money", "capacity": "1", "window": {"unit": "day"}}
        client.policies.put("users", match="spent:*", limits=[day])
        assert TokenBucket(client).try_consume(AGENT, money="1")
        yield client


@pytest.fixture(scope="module")
def denying(admin: OpenClawClient) -> Iterator[str]:
    """The URL of a sidecar, for the calls of `AGENT`."""
    with FakeUpstream() as provider, running_sidecar(admin._core.settings.urls[0], provider) as url:
        yield f"{url}/agent/{AGENT}"


def with_openai(url: str) -> None:
    with openai.OpenAI(api_key="k", base_url=f"{url}/openai/v1") as ai:
        ai.chat.completions.create(model="gpt-4o", messages=MESSAGES)


def with_anthropic(url: str) -> None:
    with anthropic.Anthropic(api_key="k", base_url=f"{url}/anthropic") as ai:
        ai.messages.create(model="claude-haiku-4-5", max_tokens=50, messages=MESSAGES, stream=True)


def with_langchain(url: str) -> None:
    with httpx2.Client() as http:
        ChatOpenAI(model="gpt-4o", api_key=SecretStr("k"), base_url=f"{url}/openai/v1", http_client=http).invoke("Hi")


def with_openai_agents(url: str) -> None:
    from agents import Agent, OpenAIResponsesModel, RunConfig, Runner

    async def run() -> None:
        async with openai.AsyncOpenAI(api_key="k", base_url=f"{url}/openai/v1") as ai:
            agent = Agent("assistant", model=OpenAIResponsesModel("gpt-4o", ai))
            await Runner.run(agent, "Hi", run_config=RunConfig(tracing_disabled=True))

    asyncio.run(run())


def assert_spent_day(denial: Denial | None) -> None:
    assert denial is not None
    assert denial == Denial("budget", AGENT, "users/day", "money", "0", denial.renews_at)
    assert denial.renews_at is not None
    assert 0 < (denial.renews_at - datetime.now(timezone.utc)).total_seconds() <= 86_401


@pytest.mark.parametrize("call", [with_openai, with_anthropic, with_langchain, with_openai_agents])
def test_the_error_of_a_library(call: Callable[[str], None], denying: str) -> None:
    assert_spent_day(denial_of(error_of(lambda: call(denying))))


def test_the_errors_of_this_package(admin: OpenClawClient) -> None:
    bucket = TokenBucket(admin)
    with openai.OpenAI(api_key="k", base_url="http://127.0.0.1:9") as plain:
        ai = wrap_openai(plain, bucket, AGENT, provider="openai")
        assert_spent_day(denial_of(error_of(lambda: ai.chat.completions.create(model="gpt-4o", messages=MESSAGES))))
    assert_spent_day(denial_of(error_of(lambda: bucket.acquire(AGENT, money="0.5", wait=False))))


def test_an_outage_is_a_denial() -> None:
    with OpenClawClient(base_url="http://127.0.0.1:9", close_wait=0) as client:
        bucket = TokenBucket(client, capacity=10)
        assert denial_of(RateLimitError.of(bucket.try_consume("a", 9))) == Denial("unavailable", "a")


def test_the_rate_limit_of_a_provider_is_no_denial(upstream: FakeUpstream) -> None:
    upstream.reply = Reply(status=429)
    with openai.OpenAI(api_key="k", base_url=upstream.url, max_retries=0) as ai:
        assert denial_of(error_of(lambda: ai.chat.completions.create(model="m", messages=MESSAGES))) is None


BODY = {"error": {"message": 'a "clawd": {text}', "clawd": {"cause": "run", "agent": 'o\'hara "é" {1}'}}}


def caused_by(cause: BaseException, link: str) -> BaseException:
    error = RuntimeError("the run has failed")
    setattr(error, link, cause)
    return error


@pytest.mark.parametrize(
    "text",
    [json.dumps(BODY), json.dumps(BODY, indent=2), str(BODY), repr(json.dumps(BODY)), json.dumps(json.dumps(BODY))],
)
def test_an_error_that_keeps_only_a_text(text: str) -> None:
    error = ValueError(f"status 402: {text}")
    wrapped = [error, caused_by(error, "__cause__"), caused_by(caused_by(error, "__context__"), "__cause__")]
    if sys.version_info >= (3, 11):
        wrapped.append(ExceptionGroup("tasks", [KeyError(), ExceptionGroup("inner", [error])]))  # noqa: F821
    for one in wrapped:
        assert denial_of(one) == Denial("run", 'o\'hara "é" {1}')


def test_a_strange_error_has_no_denial() -> None:
    class StrangeError(Exception):
        @property
        def response(self) -> object:
            raise RuntimeError

        def __str__(self) -> str:
            raise RuntimeError

    error = StrangeError()
    error.__cause__ = caused_by(error, "__context__")
    assert denial_of(error) is None
    assert denial_of(ValueError("'clawd': {'cause': 5}")) is None
