"""LiteLLM's proxy with the callback, as a process of its own. It takes half a minute to start."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from secrets import token_hex
from typing import Any

import httpx2
import pytest

from openclaw_rating import OpenClawClient, TokenBucket
from openclaw_rating.testing import ClawdProcess, FakeUpstream, Reply
from openclaw_rating.testing._process import _free_port
from waiting import PATIENT, eventually, wait_until_settled

pytestmark = pytest.mark.latest

CALLBACK = """
import litellm.integrations.custom_logger
from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket
from openclaw_rating.integrations import litellm_callback

bucket = AsyncTokenBucket(client=AsyncOpenClawClient(), capacity=1000, refill_rate=1, interval_seconds=3600)
callback = litellm_callback(bucket, agent=lambda data: data["user"])
"""
MESSAGES = [{"role": "user", "content": "Hi"}]


@pytest.fixture(scope="module")
def upstream() -> Iterator[FakeUpstream]:
    with FakeUpstream() as double:
        yield double


@pytest.fixture(scope="module")
def proxy(clawd: ClawdProcess, upstream: FakeUpstream, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    place = tmp_path_factory.mktemp("proxy")
    master_key, port = "sk-" + token_hex(32), _free_port()
    models = [
        {"model_name": "m", "litellm_params": {"model": "openai/m", "api_base": upstream.url, "api_key": "sk"}},
        {"model_name": "c", "litellm_params": {"model": "anthropic/c", "api_base": upstream.root, "api_key": "sk"}},
    ]
    settings = {
        "model_list": models,
        "general_settings": {"master_key": master_key},
        "litellm_settings": {"callbacks": ["limits.callback"]},
    }
    (place / "config.yaml").write_text(json.dumps(settings))
    (place / "limits.py").write_text(CALLBACK)
    source = Path(__file__).parents[1] / "src"
    environment = {**os.environ, "CLAWD_ADDR": clawd.url, "PYTHONPATH": f"{source}{os.pathsep}{place}"}
    command = [str(Path(sys.executable).with_name("litellm")), "--config", "config.yaml", "--host", "127.0.0.1"]
    with (place / "log").open("w") as log:
        process = subprocess.Popen(
            [*command, "--port", str(port), "--telemetry", "False"],
            cwd=place,
            env={**environment, "LITELLM_LOCAL_MODEL_COST_MAP": "True"},
            stdout=log,
            stderr=log,
        )
    headers = {"Authorization": f"Bearer {master_key}"}
    try:
        with httpx2.Client(base_url=f"http://127.0.0.1:{port}", headers=headers, timeout=60, trust_env=False) as http:

            def ready() -> bool:
                assert process.poll() is None, (place / "log").read_text()[-2000:]
                try:
                    return bool(http.get("/health/liveliness").status_code == 200)
                except httpx2.TransportError:
                    return False

            eventually(ready, seconds=600)
            yield http
    finally:
        process.terminate()
        process.wait(60)


@pytest.fixture
def node(clawd: ClawdProcess) -> Iterator[OpenClawClient]:
    with OpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
        yield client


def charged(node: OpenClawClient, agent: str) -> int:
    found = node.agents.get(agent)
    return found.consumed - found.refunded


@pytest.mark.parametrize(
    ("path", "body", "tokens"),
    [
        ("/chat/completions", {"messages": MESSAGES, "max_tokens": 40}, 14),
        ("/chat/completions", {"messages": MESSAGES, "max_tokens": 40, "stream": True}, 14),
        ("/v1/responses", {"input": "Hi", "max_output_tokens": 40}, 14),
        ("/embeddings", {"input": "Hi"}, 9),
    ],
)
def test_calls_are_charged(path: str, body: dict[str, Any], tokens: int, proxy: Any, node: Any, key: str) -> None:
    answer = proxy.post(path, json={"model": "m", "user": key, **body})
    assert answer.status_code == 200, answer.text
    eventually(lambda: charged(node, key) == tokens, seconds=30)


def test_a_denial_says_when_to_come_back(proxy: Any, node: Any, key: str) -> None:
    assert TokenBucket(node, capacity=1000, refill_rate=1, interval_seconds=3600).consume(key, 1000)
    body = {"model": "m", "messages": MESSAGES, "user": key, "max_tokens": 4}  # with its prompt, six tokens
    denied = proxy.post("/chat/completions", json=body)
    assert denied.status_code == 429
    assert 5 * 3600 < int(denied.headers["retry-after"]) <= 6 * 3600


def test_a_call_without_a_user_belongs_to_the_proxys_caller(proxy: Any, node: Any, key: str) -> None:
    body = {"model": "c", "messages": MESSAGES, "max_tokens": 40, "metadata": {"user_id": key}}
    assert proxy.post("/v1/messages", json=body).status_code == 200
    eventually(lambda: charged(node, key) == 14, seconds=30)
    assert proxy.post("/v1/messages", json={**body, "metadata": {}}).status_code == 200


def test_a_stream_that_its_reader_leaves_is_charged(
    clawd: ClawdProcess, proxy: Any, node: Any, upstream: FakeUpstream, key: str
) -> None:
    upstream.reply = Reply(text=" ".join(["y" * 39] * 20_000), input_tokens=100)  # ten tokens a word
    body = {"model": "m", "messages": MESSAGES, "user": key, "max_tokens": 900, "stream": True}
    with proxy.stream("POST", "/chat/completions", json=body) as answer:
        for number, _ in enumerate(answer.iter_lines()):
            if number == 40:
                break
    wait_until_settled(clawd.url, key, seconds=60)
    assert charged(node, key) > 150
