"""`clawd sidecar` limits the clients of OpenAI and Anthropic by their base URL alone."""

from __future__ import annotations

import contextlib
import os
import subprocess
from collections.abc import Callable, Iterator

import anthropic
import httpx2
import openai
import pytest

from openclaw_rating import OpenClawClient, TokenBucket
from openclaw_rating.testing import ClawdProcess, FakeUpstream, Reply
from openclaw_rating.testing._process import _free_port
from waiting import eventually


@pytest.fixture
def sidecar(clawd: ClawdProcess, upstream: FakeUpstream) -> Iterator[str]:
    with running_sidecar(clawd.url, upstream) as url:
        yield url


@contextlib.contextmanager
def running_sidecar(node: str, upstream: FakeUpstream) -> Iterator[str]:
    url = f"http://127.0.0.1:{_free_port()}"
    models = [f"--model={name}={upstream.root}" for name in ("openai", "anthropic")]
    command = [os.environ["OPENCLAW_CLAWD_BIN"], "sidecar", f"--addr={node}", f"--listen={url[7:]}", *models]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
        try:
            eventually(lambda: _answers(url))
            yield url
        finally:
            process.terminate()


def _answers(url: str) -> bool:
    try:
        return httpx2.get(url).status_code == 404
    except httpx2.TransportError:
        return False


def test_clients(sidecar: str, client: OpenClawClient, upstream: FakeUpstream, key: str) -> None:
    ai = openai.OpenAI(api_key="k", base_url=f"{sidecar}/agent/{key}/openai/v1")
    claude = anthropic.Anthropic(api_key="k", base_url=f"{sidecar}/agent/{key}/anthropic")
    client.policies.put("sidecar", match=key, capacity=1000, refill_rate=1, interval_seconds=1_000_000)
    question = {"role": "user", "content": "Hello"}
    ai.chat.completions.create(model="gpt-4o", messages=[question])  # type: ignore[list-item]
    with ai.chat.completions.stream(model="gpt-4o", messages=[question]) as stream:  # type: ignore[list-item]
        stream.until_done()
    claude.messages.create(model="claude", max_tokens=50, messages=[question])  # type: ignore[list-item]
    eventually(lambda: client.agents.get(key).level == 1000 - 3 * 14)
    asked = len(upstream.requests)
    assert TokenBucket(client).consume(key, 900)
    with pytest.raises(openai.APIStatusError, match="402"):
        ai.chat.completions.create(model="gpt-4o", messages=[question])  # type: ignore[list-item]
    assert len(upstream.requests) == asked


def _ask_openai(url: str, timeout: float) -> None:
    with openai.OpenAI(api_key="k", base_url=f"{url}/openai/v1", max_retries=0, timeout=timeout) as ai:
        list(ai.chat.completions.create(model="m", messages=[{"role": "user", "content": "Hello"}], stream=True))


def _ask_anthropic(url: str, timeout: float) -> None:
    with anthropic.Anthropic(api_key="k", base_url=f"{url}/anthropic", max_retries=0, timeout=timeout) as ai:
        list(ai.messages.create(model="m", max_tokens=50, messages=[{"role": "user", "content": "Hello"}], stream=True))


@pytest.mark.parametrize("ask", [_ask_openai, _ask_anthropic])
def test_slow_failing_and_unreachable_models(
    sidecar: str, client: OpenClawClient, upstream: FakeUpstream, key: str, ask: Callable[[str, float], None]
) -> None:
    client.policies.put(key, match=key, capacity=10_000, refill_rate=1, interval_seconds=1_000_000)
    url = f"{sidecar}/agent/{key}"
    upstream.gate.clear()

    def gives_up() -> bool:
        with pytest.raises((openai.APITimeoutError, anthropic.APITimeoutError)):
            ask(url, 0.2)
        return bool(upstream.requests)

    eventually(gives_up)
    eventually(lambda: client.agents.get(key).level == 10_000 - 3 * len(upstream.requests))  # the prompts
    left = 10_000 - 3 * len(upstream.requests)
    upstream.gate.set()
    failed = (openai.InternalServerError, anthropic.InternalServerError)
    for reply, message in ((Reply(status=500), "told to fail"), (Reply(break_after=0), "did not answer")):
        upstream.reply = reply
        with pytest.raises(failed, match=message):
            ask(url, 60)
    upstream.close()
    with pytest.raises(failed, match="did not answer"):
        ask(url, 60)
    eventually(lambda: client.agents.get(key).level == left)


def test_clawd_unavailable(upstream: FakeUpstream) -> None:
    with FakeUpstream(Reply(break_after=0)) as node, running_sidecar(node.root, upstream) as url:
        for ask in (_ask_openai, _ask_anthropic):
            with pytest.raises((openai.APIStatusError, anthropic.APIStatusError), match="cannot be reached") as refusal:
                ask(url, 60)
            assert isinstance(refusal.value, (openai.APIStatusError, anthropic.APIStatusError))
            assert refusal.value.status_code == 503  # An outage is no exceeded quota.
    assert not upstream.requests
