"""LiteLLM itself, as a library, with the callback."""

from __future__ import annotations

import gc
import importlib
import os
import warnings
from collections.abc import Iterator
from typing import Any

import pytest

from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, OpenClawClient, TokenBucket, denial_of
from openclaw_rating.integrations import litellm_callback
from openclaw_rating.testing import ClawdProcess, FakeUpstream
from test_sidecar import running_sidecar
from waiting import PATIENT, eventually, eventually_async

pytestmark = pytest.mark.filterwarnings("ignore")  # of a package that is not ours
MESSAGES = [{"role": "user", "content": "Hi"}]


@pytest.fixture(scope="module")
def litellm() -> Iterator[Any]:
    os.environ["LITELLM_LOCAL_MODEL_COST_MAP"] = "True"  # it would look for prices on the internet
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        # By name: the tests use none of its types, which are a large part of what the type checkers would read.
        litellm: Any = importlib.import_module("litellm")
    litellm.suppress_debug_info = True
    yield litellm
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        gc.collect()  # it leaves an event loop open, which no later test should have to report


@pytest.fixture
def ask(litellm: Any, upstream: FakeUpstream) -> Iterator[dict[str, Any]]:
    """Arguments of a call to the double."""
    yield {"model": "openai/m", "messages": MESSAGES, "api_base": upstream.url, "api_key": "sk", "max_retries": 0}
    litellm.logging_callback_manager._reset_all_callbacks()
    gc.collect()


def used(client: OpenClawClient, key: str) -> int:
    client.flush()
    agent = client.agents.get(key)
    return agent.consumed - agent.refunded


def test_blocking_calls_are_charged(litellm: Any, ask: dict[str, Any], bucket: TokenBucket, key: str) -> None:
    litellm.callbacks = [litellm_callback(bucket, agent=lambda data: data["user"])]
    litellm.completion(**ask, user=key)
    eventually(lambda: used(bucket.client, key) == 14)
    for _ in litellm.completion(**ask, user=key, stream=True, stream_options={"include_usage": True}):
        pass
    eventually(lambda: used(bucket.client, key) == 28)


async def test_awaited_calls_are_charged(litellm: Any, ask: dict[str, Any], clawd: ClawdProcess, key: str) -> None:
    async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
        bucket = AsyncTokenBucket(client=client, capacity=1000, refill_rate=1, interval_seconds=3600)
        litellm.callbacks = [litellm_callback(bucket, agent=key)]

        async def charged(tokens: int) -> None:
            async def check() -> bool:
                await client.flush()
                agent = await client.agents.get(key)
                assert agent.consumed - agent.refunded <= tokens
                return agent.consumed - agent.refunded == tokens

            await eventually_async(check)

        await litellm.acompletion(**ask)
        await charged(14)
        async for _ in await litellm.acompletion(**ask, stream=True, stream_options={"include_usage": True}):
            pass
        await charged(28)
        await litellm.aembedding(**{**ask, "input": ["Hi"], "messages": None})
        await charged(37)


async def test_a_call_that_times_out_costs_an_estimate(litellm: Any, clawd: ClawdProcess, key: str) -> None:
    async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
        hooks = litellm_callback(AsyncTokenBucket(client), key)
        request = {"model": "m", "messages": MESSAGES, "max_tokens": 50, "litellm_call_id": "1"}
        data = await hooks.async_pre_call_hook(None, None, request, "completion")
        await hooks.async_post_call_failure_hook(data, litellm.Timeout("late", "m", "openai"), None)
        assert [item["output_tokens"] for item in (await client.usage.get(key)).items] == [50]


@pytest.mark.parametrize(
    ("model", "path"), [("openai/gpt-4o", "openai/v1"), ("anthropic/claude-haiku-4-5", "anthropic")]
)
def test_its_error_has_the_denial_of_the_sidecar(
    litellm: Any, ask: dict[str, Any], clawd: ClawdProcess, upstream: FakeUpstream, key: str, model: str, path: str
) -> None:
    with running_sidecar(clawd.url, upstream) as url, pytest.raises(Exception, match=key) as caught:
        litellm.completion(**ask | {"model": model, "api_base": f"{url}/agent/{key}/{path}"})
    denial = denial_of(caught.value)
    assert denial is not None
    assert (denial.cause, denial.agent) == ("uncovered", key)
