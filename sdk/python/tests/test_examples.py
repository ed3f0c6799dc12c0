"""The examples run as they are, against a real node and a double of the model's interface."""

from __future__ import annotations

import importlib.util
import sys
import time
from pathlib import Path
from types import ModuleType

import httpx2
import pytest
from fastapi.testclient import TestClient

from openclaw_rating import OpenClawClient
from openclaw_rating.testing import ClawdProcess, FakeUpstream, Reply
from waiting import eventually_async

EXAMPLES = Path(__file__).parents[1] / "examples"


@pytest.fixture(autouse=True)
def _configured(clawd: ClawdProcess, upstream: FakeUpstream, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CLAWD_ADDR", clawd.url)
    monkeypatch.setenv("OPENCLAW_AI_URL", upstream.url)


def load(name: str, monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    spec = importlib.util.spec_from_file_location(name, EXAMPLES / f"{name}.py")
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    monkeypatch.setitem(sys.modules, name, module)
    spec.loader.exec_module(module)
    return module


def test_agent_loop(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    started = time.monotonic()
    load("agent_loop", monkeypatch).main("m", ["Why?", "And then?"])
    refilled = (time.monotonic() - started) * 20_000 / 3600
    *answers, summary = capsys.readouterr().out.splitlines()
    assert answers == ["Hello there, general. "] * 2
    assert summary in [f"28 tokens used, {19_972 + more} left" for more in range(int(refilled) + 1)]


def test_fastapi_service_in_two_tests(monkeypatch: pytest.MonkeyPatch) -> None:
    service = load("fastapi_service", monkeypatch)
    for _ in range(2):
        with TestClient(service.create_app()) as http:
            assert http.post("/agents/twice/ask", params={"prompt": "Hi"}).status_code == 200


async def test_fastapi_service(client: OpenClawClient, upstream: FakeUpstream, monkeypatch: pytest.MonkeyPatch) -> None:
    app = load("fastapi_service", monkeypatch).create_app()
    transport = httpx2.ASGITransport(app=app)
    async with app.router.lifespan_context(app), httpx2.AsyncClient(transport=transport, base_url="http://app") as http:
        said = await http.post("/agents/fa/ask", params={"prompt": "Hi"})
        assert said.json() == {"text": "Hello there, general.", "charged": 14}
        assert (await http.post("/agents/fa/stream", params={"prompt": "Hi"})).text == "Hello there, general. "
        assert 'openclaw_tokens_used_total{agent_id="fa"}' in (await http.get("/metrics")).text
        upstream.reply = Reply(status=500)
        assert (await http.post("/agents/fa/ask", params={"prompt": "Hi"})).status_code == 502
        upstream.reply = Reply(input_tokens=99_000)  # a debt that lasts an hour
        assert (await http.post("/agents/fa/ask", params={"prompt": "Hi"})).status_code == 200
        upstream.reply = Reply()

        async def in_debt() -> bool:
            answer = await http.post("/agents/fa/ask", params={"prompt": "Hi"})
            return bool(answer.status_code == 429)

        await eventually_async(in_debt)
        for path in ("ask", "stream"):
            denied = await http.post(f"/agents/fa/{path}", params={"prompt": "Hi"})
            assert denied.status_code == 429
            assert int(denied.headers["retry-after"]) >= 1
        # The caller has 60 requests for all agents, and gains one per second meanwhile.
        began, admitted = time.monotonic(), 0
        while (answer := await http.post("/agents/fb/ask", params={"prompt": "Hi"})).status_code == 200:
            admitted += 1
            assert admitted <= 60 + time.monotonic() - began
        assert answer.status_code == 429
        assert answer.headers["content-type"] == "application/problem+json"
