"""The agent of clawd's own README runs as it is written, and ends at its budget."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from pathlib import Path

from openclaw_rating import ClawdClient
from openclaw_rating.testing import ClawdProcess, FakeUpstream, Reply
from test_sidecar import running_sidecar
from waiting import eventually

SDK = Path(__file__).parents[1]


def block(language: str) -> str:
    section = (SDK.parents[1] / "README.md").read_text().split("## Give your own agent a budget")[1]
    return section.split(f"```{language}\n")[1].split("```")[0]


def test_an_agent_that_loops_ends_at_the_budget_of_its_run(upstream: FakeUpstream) -> None:
    policy, _, sidecar = block("sh").splitlines()
    assert sidecar == "clawd sidecar"
    with ClawdProcess() as node, running_sidecar(node.url, upstream) as url, ClawdClient(base_url=node.url) as client:
        env = {**os.environ, "CLAWD_ADDR": node.url, "OPENAI_API_KEY": "sk-own", "PYTHONPATH": str(SDK / "src")}
        subprocess.run([os.environ["OPENCLAW_CLAWD_BIN"], *shlex.split(policy)[1:]], env=env, check=True)
        program = block("python").replace("http://127.0.0.1:8088", url)

        def run(text: str) -> subprocess.CompletedProcess[str]:
            return subprocess.run([sys.executable, "-c", text], env=env, capture_output=True, text=True, check=False)

        assert run(program).stdout == "Hello there, general.\n"
        eventually(lambda: float(client.usage.get("customer:ada").total) > 0)

        upstream.reply = Reply("Again.", input_tokens=100_000)
        looping = run(program.replace("    answer = ", "    for _ in range(10): answer = "))
        assert "Error code: 402" in looping.stderr
        assert "$0.50" in looping.stderr
