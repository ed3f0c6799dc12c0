"""Runs clawd, and reads what it prints."""

import json
import os
import subprocess
from pathlib import Path

PROGRAM = ["python", str(Path(__file__).with_name("program.py"))]
PATIENCE = 600
DENIED = "clawd: a call was denied: "


def clawd(*args: str, typed: str = "", **env: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["clawd", *args], env=os.environ | env, input=typed, capture_output=True, text=True, timeout=PATIENCE
    )


def write(path: str, content: object) -> None:
    """Writes a text as it is, and any other value as JSON."""
    file = Path(path).expanduser()
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(content if isinstance(content, str) else json.dumps(content))


def billed() -> float:
    """The total of `clawd usage`, which finds the data of the runs without a node."""
    return float(json.loads(clawd("usage", "-o", "json").stdout)["total"])


def denial_of(run: subprocess.CompletedProcess[str]) -> tuple[str, str]:
    """The reason of the denial in the closing lines, and what the program itself has printed, in one line."""
    before, found, after = run.stderr.rpartition(DENIED)
    assert found, run.stdout + run.stderr
    return after.splitlines()[0], " ".join((run.stdout + before).split())


def runs_have_ended() -> bool:
    """The node of the runs removes its address when its last user has left."""
    return not (Path.home() / ".local/state/clawd/run/node.lock").read_text()
