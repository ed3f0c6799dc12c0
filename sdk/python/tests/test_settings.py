"""What a client is given: as files, shells and the environment have it. Keys are shown to nobody."""

from __future__ import annotations

import logging
import os
import pickle
import subprocess
import traceback
from pathlib import Path

import httpx2
import pytest

from openclaw_rating import (
    APIConnectionError,
    APIStatusError,
    ConfigurationError,
    InlinePolicy,
    OpenClawClient,
    TokenBucket,
)
from openclaw_rating._http import is_loopback
from openclaw_rating.testing import ClawdProcess, FakeUpstream
from waiting import PATIENT

KEY = "ock_0123456789abcdef"


@pytest.mark.parametrize("around", ["{}\n", " {}\r\n", "\ufeff{}\n", '"{}"', "'{}'\n", '\ufeff" {} "'])
def test_a_key_from_a_file_is_trimmed(around: str, monkeypatch: pytest.MonkeyPatch) -> None:
    wrapped = around.format(KEY)
    assert OpenClawClient(wrapped)._core.settings.api_key == KEY
    assert OpenClawClient(ai_base_url="http://m", ai_api_key=wrapped)._core.settings.ai_key == KEY
    monkeypatch.setenv("OPENCLAW_API_KEY", wrapped)
    monkeypatch.setenv("CLAWD_ADDR", '"http://127.0.0.1:8081"')
    settings = OpenClawClient()._core.settings
    assert (settings.api_key, settings.urls) == (KEY, ("http://127.0.0.1:8081",))


@pytest.mark.parametrize("variable", ["CLAWD_CA_FILE", "CLAWD_CLIENT_CERT_FILE"])
def test_the_certificates_of_the_commands_belong_to_their_address(
    variable: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("CLAWD_ADDR", "https://a")
    monkeypatch.setenv(variable, str(tmp_path / "missing.crt"))
    with pytest.raises(ConfigurationError, match="cannot be used"):
        OpenClawClient()
    assert OpenClawClient(base_url="https://b")._core.settings.tls is None


def test_a_nodes_own_key_file_works(tmp_path: Path) -> None:
    subprocess.run([os.environ["OPENCLAW_CLAWD_BIN"], "key", "new", "--out", tmp_path / "admin.key"], check=True)
    key = (tmp_path / "admin.key").read_text()
    assert key.endswith("\n")
    with (
        ClawdProcess(flags=[f"--admin-key-file={tmp_path / 'admin.key'}"]) as node,
        OpenClawClient(key, node.url, timeout=PATIENT) as client,
    ):
        bucket = TokenBucket(client=client, capacity=1000, refill_rate=1000, interval_seconds=3600)
        decision = bucket.try_consume("agent-1")
        assert (decision.source, decision.limit) == ("node", 1000)


def test_keys_are_shown_nowhere(upstream: FakeUpstream, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG)
    with pytest.raises(ConfigurationError) as refused:
        OpenClawClient(f"{KEY}\n{KEY}")
    seen = ["".join(traceback.format_exception(refused.value))]
    node = httpx2.MockTransport(lambda _: httpx2.Response(403, json={"detail": "no"}))
    with httpx2.Client(transport=node) as http:
        client = OpenClawClient(KEY, upstream.root, ai_base_url=upstream.url, ai_api_key=KEY, http_client=http)
        with pytest.raises(APIStatusError) as denied:
            client.agents.list()
        error = pickle.loads(pickle.dumps(denied.value))
        assert (type(error), error.status_code, str(error)) == (type(denied.value), 403, str(denied.value))
        settings = client._core.settings
        seen += [repr(settings), repr(client), repr(denied.value), "".join(traceback.format_exception(denied.value))]
        assert pickle.loads(pickle.dumps(settings)).urls == settings.urls
        assert KEY.encode() not in pickle.dumps(settings) + pickle.dumps(denied.value)
    assert KEY not in "".join(seen) + caplog.text


def test_a_password_in_a_url_is_not_shown(caplog: pytest.LogCaptureFixture) -> None:
    with OpenClawClient(base_url="http://me:hidden@127.0.0.1:9", max_retries=0, on_unavailable="raise") as client:
        with pytest.raises(APIConnectionError) as lost:
            client.agents.list()
        seen = str(lost.value) + repr(client._core.settings) + repr(client._core.endpoints.all) + caplog.text
    assert "http://127.0.0.1:9" in seen
    assert "hidden" not in seen


def test_settings_may_be_text() -> None:
    client = OpenClawClient(timeout="3000ms", max_retries="1", local_share="0.25")  # type: ignore[arg-type]
    settings = client._core.settings
    assert (settings.timeout.read, settings.max_retries, float(settings.local_share or 0)) == (3, 1, 0.25)
    bucket = TokenBucket(client=client, capacity="10", refill_rate="2.5", interval_seconds="60")  # type: ignore[arg-type]
    assert bucket.policy == InlinePolicy(10, 2.5, 60)
    with pytest.raises(TypeError, match="interval_seconds must be a number of seconds or a duration"):
        TokenBucket(client=client, capacity=1, interval_seconds="1M")
    with pytest.raises(TypeError, match=r"capacity must be a whole number, not 1\.5"):
        TokenBucket(client=client, capacity=1.5)  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="exactly_once must be True or False, not 'no'"):
        OpenClawClient(exactly_once="no")  # type: ignore[arg-type]


def test_a_key_may_be_a_number(bucket: TokenBucket, client: OpenClawClient) -> None:
    number = 42
    assert bucket.consume(number, 3)  # type: ignore[arg-type]
    with bucket.reserve(number, 5) as hold:  # type: ignore[arg-type]
        hold.use(2)
    assert client.agents.get(str(number)).consumed - client.agents.get(str(number)).refunded == 5
    with pytest.raises(TypeError, match="a key must be text or a whole number, not None"):
        bucket.consume(None)  # type: ignore[arg-type]


def test_no_proxy_is_asked_for_the_way_to_this_machine(
    clawd: ClawdProcess, upstream: FakeUpstream, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("http_proxy", upstream.root)
    with OpenClawClient(base_url=clawd.url) as client:
        assert client.cluster.get().members
    assert upstream.requests == []
    assert [is_loopback(host) for host in ("localhost", "127.8.9.1", "::1", "example.org", "10.0.0.1")] == [
        True, True, True, False, False,
    ]  # fmt: skip
