"""What meters calls by itself sends none with a model that an allow list lacks."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

import httpx2
import pytest

from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, OpenClawClient, PermissionDeniedError, TokenBucket
from openclaw_rating.integrations import litellm_callback
from openclaw_rating.testing import ClawdProcess, FakeUpstream
from test_money import ASK, caller


@pytest.fixture(scope="module")
def node() -> Iterator[ClawdProcess]:
    """A node on which the agents named rich-* may call the model of ASK, and all others may not."""
    with ClawdProcess() as process, httpx2.Client(base_url=process.url, trust_env=False) as http:
        tokens = {"capacity": 1_000_000, "window": {"unit": "month"}}
        for name, match, model in [("all", "*", "cheap"), ("rich", "rich-*", ASK["model"])]:
            policy = {"match": match, "allowed_models": [model], **tokens}
            http.put(f"/v1/policies/{name}", json=policy).raise_for_status()
        yield process


@pytest.mark.parametrize("kind", ["openai", "stream", "anthropic", "invoke_ai"])
def test_only_an_allowed_model_is_called(kind: str, node: ClawdProcess, key: str, upstream: FakeUpstream) -> None:
    with OpenClawClient(base_url=node.url, ai_base_url=upstream.url, timeout=60) as client:
        bucket = TokenBucket(client)
        with (
            caller(kind, bucket, key, upstream) as call,
            pytest.raises(PermissionDeniedError, match="all allows only cheap"),
        ):
            call()
        assert not upstream.requests
        with caller(kind, bucket, f"rich-{key}", upstream) as call:
            call()
        assert len(upstream.requests) == 1


def test_litellm(node: ClawdProcess, key: str) -> None:
    async def proxy() -> None:
        async with AsyncOpenClawClient(base_url=node.url, timeout=60) as client:
            hooks = litellm_callback(AsyncTokenBucket(client), key)
            await hooks.async_pre_call_hook(None, None, {**ASK, "litellm_call_id": "1"}, "completion")

    with pytest.raises(PermissionDeniedError, match="all allows only cheap"):
        asyncio.run(proxy())
