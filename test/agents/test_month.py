"""What decides whether a user keeps the cap: it counts as the agent does, warns in time, and covers every start."""

import itertools
import json
import os
import re
import shutil
import subprocess
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from commands import PATIENCE, billed, clawd, denial_of, write
from provider import Provider, Tool
from test_defaults import AGENTS, KEY, TASK

LONG_CONVERSATION = 200_000
OWN_COSTS = {
    "claude": (["--output-format", "json"], r'"total_cost_usd":([\d.]+)'),
    "opencode": (["--format", "json", "--title", "Notes"], r'"cost":([\d.]+)'),
    "cline": (["--json"], r'"totalCost":([\d.]+)'),
    "openclaw": (["--json"], r'"costUsd": ?([\d.]+)'),
}
"""The flags with which an agent states its cost, and where. Codex and Gemini CLI state only tokens."""


def assert_same_cost(pattern: str, run: subprocess.CompletedProcess[str]) -> None:
    stated = re.findall(pattern, run.stdout)
    assert stated, run.stdout + run.stderr
    print(f"the agent says ${stated[-1]}, and clawd ${billed()}")
    assert billed() == pytest.approx(float(stated[-1]), rel=0.02) != 0, run.stderr


@pytest.mark.parametrize("name", OWN_COSTS)
def test_default_model_costs_what_the_agent_says(name: str, hosted: Provider) -> None:
    agent = AGENTS[name]
    flags, pattern = OWN_COSTS[name]
    hosted.plan = iter(agent.finish)
    hosted.has_side_questions = True
    hosted.searches = 1  # The mock then makes no search, whose fee some agents leave out.
    assert_same_cost(pattern, clawd("run", "--budget", "50/day", *agent.command, *flags, **{agent.variable: KEY}))


@pytest.mark.usefixtures("hosted")
def test_default_model_costs_what_aider_says() -> None:
    aider = ["aider", "--no-git", "--no-analytics", "--yes-always", "--no-stream", "--message", TASK]
    assert_same_cost(r"\$([\d.]+)\s+session", clawd("run", "--budget", "50/day", *aider, ANTHROPIC_API_KEY=KEY))


def growing_conversation(cache: Counter[str]) -> Iterator[Tool]:
    for number in itertools.count():
        lines = 250 if max(cache.values()) < LONG_CONVERSATION else 1
        note = Path(f"note-{number}.txt").absolute()
        note.write_text(("word " * 19 + "\n") * lines)
        yield "Read", {"file_path": str(note)}


@pytest.mark.parametrize("budget", [5, 20])
def test_long_conversation_is_told_to_wrap_up_in_time(budget: int, hosted: Provider) -> None:
    hosted.cache = Counter()
    hosted.plan = growing_conversation(hosted.cache)
    hosted.output = 3000
    run = clawd("run", "--budget", f"{budget}/day", "--wrap-up", "claude", "-p", TASK, ANTHROPIC_API_KEY=KEY)
    tokens = max(hosted.cache.values())
    told = sum("The user limits this session with clawd" in body for body in hosted.bodies)
    print(f"${hosted.bill:.2f} of ${budget}, {tokens} tokens, {told} of {len(hosted.bodies)} calls after the notice")
    assert "budget" in denial_of(run)[0]
    assert tokens >= LONG_CONVERSATION
    assert 3 <= told <= len(hosted.bodies) / 3
    assert billed() == pytest.approx(hosted.bill)


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_cap_covers_the_scripts_of_a_new_shell(shell: str, hosted: Provider) -> None:
    def type_in(line: str) -> subprocess.CompletedProcess[str]:
        env = os.environ | {"ANTHROPIC_API_KEY": KEY, "TERM": "xterm"}
        return subprocess.run([shell, "-ic", line], env=env, input="", capture_output=True, text=True, timeout=PATIENCE)

    plain = type_in("claude --version 2>&1").stdout
    assert clawd("cap", "claude", "--budget", "0/day", "--yes", SHELL=shell).returncode == 0
    assert type_in("claude --version 2>&1").stdout == plain != ""
    write("job.sh", "timeout 300 claude -p Hello; echo Hello | xargs claude -p")
    assert type_in("sh job.sh").stderr.count("a call was denied") == 2
    assert hosted.bill == 0


@pytest.mark.parametrize(
    ("shell", "file"), [("bash", ".bashrc"), ("zsh", ".zshrc"), ("fish", ".config/fish/config.fish")]
)
def test_list_of_starts_follows_the_startup_files(shell: str, file: str) -> None:
    def answers(*arguments: str) -> list[str]:
        listing = clawd("cap", *arguments, SHELL=shell).stdout
        return re.findall(r"(?:new shells|a login shell) +(\w+)", listing)

    def append(line: str) -> None:
        write(f"~/{file}", (Path.home() / file).read_text() + line + "\n")

    agent = Path(shutil.which("claude") or "")
    assert answers("claude", "--budget", "1/day") == ["no", "no"]
    assert answers("claude", "--yes") == ["yes", "yes"]
    append(f'export PATH="{agent.parent}:$PATH"')
    assert answers()[0] == "no"
    assert answers("claude", "--yes") == ["yes", "yes"]
    append(f"alias claude={agent}")
    assert answers()[0] == ("unknown" if shell == "fish" else "no")  # An alias of fish is a function.


@pytest.mark.parametrize("name", ["gemini", "openclaw"])
def test_agent_in_node_is_counted_without_the_preload(name: str, hosted: Provider) -> None:
    agent = AGENTS[name]
    hosted.plan = iter(agent.finish)
    hosted.output = 200
    run = clawd("run", "--budget", "50/day", "--no-preload", *agent.command, **{agent.variable: KEY})
    assert billed() == pytest.approx(hosted.bill) != 0, run.stderr


@pytest.mark.parametrize("command", [["codex"], ["--base-urls", "clawd", "codex"], ["env", "codex"]])
def test_codex_saves_the_real_key(command: list[str]) -> None:
    write("bin/codex", f"#!/bin/sh\nprintenv OPENAI_API_KEY | {shutil.which('codex')} login --with-api-key")
    Path("bin/codex").chmod(0o755)
    clawd("run", "--budget", "1/day", *command, OPENAI_API_KEY=KEY, PATH=f"{Path.cwd()}/bin:{os.environ['PATH']}")
    assert json.loads((Path.home() / ".codex/auth.json").read_text())["OPENAI_API_KEY"] == KEY
