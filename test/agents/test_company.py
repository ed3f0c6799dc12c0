"""Real agents that have only the key file of a person, against the gateway of the guide for teams."""

import json
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from commands import PATIENCE, clawd, write
from provider import FINAL_TEXT, Provider

SECRET = "sk-the-key-of-the-company"
BUDGET = 10
KEY_FILE = "keys/person-7@example.com.env"
COMMANDS = {"claude": "claude -p Work.", "codex": "codex exec --skip-git-repo-check Work."}


@pytest.fixture
def admin(hosted: Provider) -> Iterator[str]:
    """Runs the three commands from a spreadsheet of 60 people to their files, and yields the administrator's key."""
    rows = [f"person-{n}@example.com,team-{n % 6},{BUDGET},100" for n in range(60)]
    write("people.csv", "\n".join(["Email,Department,Budget,Team budget", *rows]))
    env = os.environ | {"OPENAI_API_KEY": SECRET, "ANTHROPIC_API_KEY": SECRET}
    with subprocess.Popen(["clawd", "serve", "--gateway"], env=env) as node:
        try:
            deadline = time.monotonic() + PATIENCE
            while clawd("healthcheck").returncode:
                assert node.poll() is None
                assert time.monotonic() < deadline
            key = json.loads(clawd("key", "create", "--role", "admin", "-o", "json").stdout)["key"]
            imported = clawd("team", "import", "people.csv", "--key-dir", "keys", OPENCLAW_API_KEY=key)
            assert len(list(Path("keys").glob("*"))) == len(rows), imported.stderr
            yield key
        finally:
            node.terminate()


def as_person(command: str) -> subprocess.CompletedProcess[str]:
    """Does what the key file says, and runs a command."""
    lines = Path(KEY_FILE).read_text().splitlines()
    write("~/.codex/config.toml", "\n".join(line.lstrip("# ") for line in lines if line.startswith("#   ")))
    shell = ["bash", "-c", f"source {KEY_FILE} && {command} 2>&1"]
    return subprocess.run(shell, input="", capture_output=True, text=True, timeout=PATIENCE)


@pytest.mark.parametrize("agent", COMMANDS)
def test_a_key_file_works_until_the_budget_is_spent(agent: str, admin: str, hosted: Provider) -> None:
    endless = hosted.plan
    hosted.plan = iter([])
    finished = as_person(COMMANDS[agent])
    assert finished.returncode == 0, finished.stdout
    assert FINAL_TEXT in finished.stdout

    hosted.plan = endless
    stopped = as_person(COMMANDS[agent])
    assert stopped.returncode != 0
    assert "402" in stopped.stdout
    assert "budget" in stopped.stdout
    assert all(SECRET in headers and "ock_" not in headers for headers in hosted.headers)
    statement = json.loads(clawd("usage", "-o", "json", OPENCLAW_API_KEY=admin).stdout)
    total = float(statement["total"])
    assert 0.9 * BUDGET <= total <= BUDGET, stopped.stdout
    if statement.get("estimated"):  # The agent's default model is newer than the price list.
        assert total >= hosted.bill - 1e-6
    else:
        assert total == pytest.approx(hosted.bill)
