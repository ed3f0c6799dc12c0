"""What meters calls by itself holds their price, and bills them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from decimal import Decimal
from types import SimpleNamespace
from typing import Any

import anthropic
import httpx2
import openai
import pytest

from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, OpenClawClient, RateLimitError, TokenBucket
from openclaw_rating.integrations import litellm_callback, wrap_anthropic, wrap_openai
from openclaw_rating.testing import ClawdProcess, FakeUpstream, Reply
from waiting import eventually

ASK: Any = {"model": "dear", "messages": [{"role": "user", "content": "Hi"}], "max_tokens": 10_000}
ANSWER = {"model": "dear", "usage": {"prompt_tokens": 10, "completion_tokens": 10_000}}


@pytest.fixture(scope="module")
def node() -> Iterator[ClawdProcess]:
    """A node on which each agent has 5 dollars, and a call costs one."""
    with ClawdProcess() as process, httpx2.Client(base_url=process.url, trust_env=False) as http:
        spend = {"name": "spend", "unit": "money", "capacity": "5", "window": {"unit": "month"}, "mode": "strict"}
        http.put("/v1/prices/dear", json={"currency": "USD", "output_per_million": "100"}).raise_for_status()
        http.put("/v1/policies/capped", json={"match": "*", "limits": [spend]}).raise_for_status()
        yield process


@pytest.fixture
def capped(node: ClawdProcess, upstream: FakeUpstream) -> Iterator[TokenBucket]:
    upstream.reply = Reply("Hello", input_tokens=10, output_tokens=10_000)
    with OpenClawClient(base_url=node.url, ai_base_url=upstream.url, timeout=60) as client:
        yield TokenBucket(client)


def spent(bucket: TokenBucket, key: str, dollars: int) -> None:
    eventually(lambda: Decimal(bucket.client.usage.get(key).total) == dollars)
    assert bucket.client.agents.get(key).limits[0].remaining == str(5 - dollars)


@contextmanager
def caller(kind: str, bucket: TokenBucket, key: str, upstream: FakeUpstream) -> Iterator[Callable[[], object]]:
    plain_gpt = openai.OpenAI(api_key="k", base_url=upstream.url)
    plain_claude = anthropic.Anthropic(api_key="k", base_url=upstream.root)
    gpt = wrap_openai(plain_gpt, bucket, key)
    claude = wrap_anthropic(plain_claude, bucket, key)
    calls: dict[str, Callable[[], object]] = {
        "openai": lambda: gpt.chat.completions.create(**ASK),
        "stream": lambda: list(gpt.chat.completions.create(**ASK, stream=True)),
        "anthropic": lambda: claude.messages.create(**ASK),
        "invoke_ai": lambda: bucket.client.invoke_ai(**ASK, agent=key),
    }
    with plain_gpt, plain_claude:
        yield calls[kind]


@pytest.mark.parametrize("kind", ["openai", "stream", "anthropic", "invoke_ai"])
def test_parallel_calls_stay_within_the_limit(kind: str, capped: TokenBucket, key: str, upstream: FakeUpstream) -> None:
    with caller(kind, capped, key, upstream) as call, ThreadPoolExecutor(12) as pool:
        errors = [future.exception() for future in [pool.submit(call) for _ in range(12)]]
    assert len(upstream.requests) == errors.count(None) == 5
    assert all(isinstance(error, RateLimitError) and "of $5.00" in str(error) for error in errors if error)
    spent(capped, key, 5)


def test_a_model_without_a_price_is_refused_unless_it_is_free(capped: TokenBucket, key: str) -> None:
    local = SimpleNamespace(create=lambda **_: ANSWER)
    with pytest.raises(RateLimitError, match="no price"):
        wrap_openai(local, capped, key).create(**ASK | {"model": "unknown"})
    wrap_openai(local, capped, key, provider="free").create(**ASK | {"model": "unknown"})
    spent(capped, key, 0)


def test_litellm(node: ClawdProcess, capped: TokenBucket, key: str) -> None:
    async def proxy() -> None:
        async with AsyncOpenClawClient(base_url=node.url) as client:
            hooks = litellm_callback(AsyncTokenBucket(client), key)
            data = await hooks.async_pre_call_hook(None, None, {**ASK, "litellm_call_id": "1"}, "completion")
            await hooks.async_post_call_success_hook(data, None, ANSWER)

    asyncio.run(proxy())
    litellm_callback(capped, key).log_success_event({**ASK, "litellm_call_id": "2"}, ANSWER)
    spent(capped, key, 2)
