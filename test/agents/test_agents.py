"""Real clients and agents that have a base URL under `clawd run`. They stop at the cap, by the provider's own bill."""

import json
import os
import pty
import subprocess
import time
import urllib.request
from pathlib import Path

import pytest

from clouds import AWS_KEY_ID, AWS_SECRET
from commands import PATIENCE, PROGRAM, billed, clawd, denial_of

SECRET = "sk-the-key-of-the-provider"


def assert_stopped_at(cap, run, provider, least=0.9, credential=SECRET):
    assert least * cap <= provider.bill <= cap, run.stderr
    assert billed() == pytest.approx(provider.bill)
    assert run.returncode != 0
    assert f"of ${cap:.2f} today" in run.stderr
    reason, shown = denial_of(run)
    assert "budget" in reason
    assert reason[:40] in shown, "the program does not show the reason"
    assert all(credential in headers and "ock_" not in headers for headers in provider.headers)


@pytest.mark.parametrize(
    ("client", "key", "url", "path"),
    [
        ("openai", "OPENAI_API_KEY", "OPENAI_BASE_URL", "/v1"),
        ("azure", "AZURE_OPENAI_API_KEY", "AZURE_OPENAI_ENDPOINT", ""),
        ("anthropic", "ANTHROPIC_API_KEY", "ANTHROPIC_BASE_URL", ""),
        ("gemini", "GEMINI_API_KEY", "GOOGLE_GEMINI_BASE_URL", ""),
    ],
)
def test_parallel_calls_of_a_client_stop_at_the_cap(client, key, url, path, provider):
    run = clawd("run", "--budget", "5/day", "--", *PROGRAM, client, "16", **{key: SECRET, url: provider.url + path})
    assert_stopped_at(5, run, provider)


def test_bedrock_stops_at_the_cap(provider):
    aws = {"AWS_ACCESS_KEY_ID": AWS_KEY_ID, "AWS_SECRET_ACCESS_KEY": AWS_SECRET, "AWS_DEFAULT_REGION": "us-east-1"}
    run = clawd("run", "--budget", "1/day", "--model", f"bedrock={provider.url}", "--", *PROGRAM, "bedrock", "4", **aws)
    assert_stopped_at(1, run, provider, credential="Credential=AKIAOFTHETEST/")


def test_ollama_is_counted_and_free(provider):
    host = provider.url.removeprefix("http://")
    run = clawd("run", "--budget", "0.01/day", "--", *PROGRAM, "ollama", "1", "3", OLLAMA_HOST=host)
    assert run.returncode == 0, run.stderr
    assert "spent $0.00 of $0.01 today in 3 calls" in run.stderr
    assert json.loads(clawd("usage", "-o", "json").stdout)["items"][0]["output_tokens"] == 60_000


def test_codex_stops_at_the_cap(provider):
    codex = ["codex", "exec", "--skip-git-repo-check", "-c", 'model="gpt-5"', "Never stop."]
    run = clawd("run", "--budget", "2/day", "--model", f"openai={provider.url}", "--", *codex, OPENAI_API_KEY=SECRET)
    assert_stopped_at(2, run, provider)


@pytest.mark.parametrize(("name", "model"), [("anthropic", "claude-sonnet-4-5"), ("openai", "gpt-5")])
def test_opencode_stops_at_the_cap(name, model, provider):
    Path("opencode.json").write_text(json.dumps({"small_model": f"{name}/{model}"}))
    opencode = ["opencode", "run", "--model", f"{name}/{model}", "Never stop."]
    env = {f"{name.upper()}_API_KEY": SECRET, "OPENCODE_DISABLE_MODELS_FETCH": "1", "npm_config_offline": "true"}
    run = clawd("run", "--budget", "2/day", "--model", f"{name}={provider.url}", "--", *opencode, **env)
    assert_stopped_at(2, run, provider)


def test_llama_cpp_stops_at_the_cap():
    url = "http://127.0.0.1:8999"
    command = [
        "llama-server",
        "--model",
        os.environ["MODEL_FILE"],
        "--alias",
        "smol",
        "--port",
        "8999",
        "--threads",
        "1",
    ]
    with subprocess.Popen([*command, "--ctx-size", "512", "--no-cache-prompt"], stderr=subprocess.DEVNULL) as server:
        try:
            wait_until_healthy(url, server)
            run = ["run", "--budget", "0.50/day", "--model", f"openai={url}"]
            free = clawd(*run, "--", *PROGRAM, "local", "1", "1")
            assert (free.returncode, billed()) == (0, 0), free.stderr
            price = clawd("price", "set", "smol", "--input-per-million", "1000", "--output-per-million", "2000")
            assert price.returncode == 0, price.stderr
            priced = clawd(*run, "--", *PROGRAM, "local")
        finally:
            server.terminate()
    answers = [json.loads(line) for line in priced.stdout.splitlines()]
    assert all(answer["choices"][0]["message"]["content"] for answer in answers)
    cost = sum(a["usage"]["prompt_tokens"] + 2 * a["usage"]["completion_tokens"] for a in answers) / 1000
    assert 0 < cost <= 0.5, priced.stderr
    assert billed() == pytest.approx(cost)
    assert "budget" in denial_of(priced)[0]


def wait_until_healthy(url, server):
    deadline = time.monotonic() + PATIENCE
    while server.poll() is None and time.monotonic() < deadline:
        try:
            return urllib.request.urlopen(url + "/health").close()
        except OSError:
            time.sleep(0.2)
    pytest.fail("llama-server did not start")


def test_program_has_the_terminal_and_gets_one_interrupt():
    script = """
import signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
print("ready", input(), flush=True)
signal.sigwait([signal.SIGINT])
raise SystemExit(8 if signal.sigtimedwait([signal.SIGINT], 1) else 7)
"""
    pid, terminal = pty.fork()
    if pid == 0:
        os.execvp("clawd", ["clawd", "run", "--budget", "1/day", "--", "python", "-c", script])
    os.write(terminal, b"now\n")
    shown = b""
    while b"ready now" not in shown:
        shown += os.read(terminal, 1000)
    os.write(terminal, b"\x03")
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 7
    os.close(terminal)
