"""The programs of the guide to locks run as they are written."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

from openclaw_rating import OpenClawClient
from openclaw_rating.testing import ClawdProcess

GUIDE = Path(__file__).parents[3] / "docs/guide/locks.md"
RECIPES = "\n".join(re.findall(r"(?ms)^```python\n(.*?)^```$", GUIDE.read_text()))

# The first leader pauses at the worst moment: after its check and its read, and before its write.
LEADER = """
import os, signal, sys

def step(lock):
    def change(names):
        if sys.argv[1] == "first":
            print("pausing")
            os.kill(os.getpid(), signal.SIGSTOP)
        return [*(names or []), sys.argv[1]]

    update(lock, "leaders", change)
    print("written")
    signal.pause()

lead(step, ttl_seconds=3)
"""


@contextmanager
def running(node: ClawdProcess, program: str, *arguments: str) -> Generator[subprocess.Popen[str], None, None]:
    command = [sys.executable, "-u", "-c", RECIPES + program, *arguments]
    environment = {**os.environ, "CLAWD_ADDR": node.url, "PYTHONPATH": str(Path(__file__).parents[1] / "src")}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def next_line(process: subprocess.Popen[str]) -> str:
    assert process.stdout is not None
    return str(process.stdout.readline()).strip()


def test_one_worker_writes_the_report(clawd: ClawdProcess) -> None:
    with running(clawd, "report_once([lambda: print('began'), lambda: report_once([print])])") as worker:
        assert next_line(worker) == "began"
        assert next_line(worker) == "another worker is writing the report"
        assert worker.wait() == 0


def test_a_paused_leader_is_replaced_and_cannot_write(clawd: ClawdProcess, client: OpenClawClient) -> None:
    with running(clawd, LEADER, "first") as first:
        assert next_line(first) == "pausing"
        with running(clawd, LEADER, "second") as second:
            assert next_line(second) == "written"
            first.send_signal(signal.SIGCONT)
            assert next_line(first) == "no longer the leader"
            assert client.kv.get("leaders").json()["value"] == ["second"]
        assert next_line(first) == "pausing"  # It leads again after the crash of the second.
