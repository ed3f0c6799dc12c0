"""Follows the README's section "Give your own agent a budget", on one node or on three."""

import os
import re
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from commands import clawd
from guide import ROOT, type_command

SECTION = re.findall(r"(?ms)^## Give your own agent a budget\n(.*?)^## ", (ROOT / "README.md").read_text())[0]
SET_POLICY, _, START_SIDECAR = re.findall(r"(?ms)^```sh\n(.*?)^```", SECTION)[0].splitlines()
PROGRAM = re.findall(r"(?ms)^```python\n(.*?)^```", SECTION)[0]


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, f"in vain: {what}"
        time.sleep(0.05)


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Cluster:
    """The first node has no option. The others have those of the README's second node."""

    def __init__(self, stack: ExitStack, size: int) -> None:
        self.stack = stack
        self.addresses = [f"127.0.0.1:{8080 + 100 * number}" for number in range(size)]
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        for number in range(size):
            self.start(number)
        type_command(SET_POLICY)
        for address in self.addresses:
            wait_until(
                "the policy spreads", lambda at=address: "customers" in clawd("policy", "list", "--addr", at).stdout
            )
        self.spawn(START_SIDECAR, **({"CLAWD_ADDR": ",".join(self.addresses)} if size > 1 else {}))
        wait_until("the sidecar listens", lambda: listens(8088))

    def spawn(self, command: str, **env: str) -> subprocess.Popen[bytes]:
        process = self.stack.enter_context(subprocess.Popen(command.split(), env=os.environ | env))
        self.stack.callback(process.kill)
        return process

    def start(self, number: int) -> None:
        command = "clawd serve"
        if number > 0:
            command += f" --name n{number} --data-dir data-{number} --join 127.0.0.1:7946"
            command += f" --http-addr {self.addresses[number]} --peer-addr 127.0.0.1:{8081 + 100 * number}"
            command += f" --gossip-addr 127.0.0.1:{7946 + number}"
        self.nodes[number] = self.spawn(command)
        wait_until("a node is ready", lambda: clawd("healthcheck", "--addr", self.addresses[number]).returncode == 0)

    def restart(self, number: int, how: signal.Signals) -> None:
        self.nodes[number].send_signal(how)
        self.nodes[number].wait()
        self.start(number)


def run_program() -> dict[str, Any]:
    """Runs the README's program in this process, and returns its variables."""
    os.environ["OPENAI_API_KEY"] = "sk-made-up"
    sys.path.insert(0, str(Path(ROOT, "sdk/python/src")))
    variables: dict[str, Any] = {}
    exec(PROGRAM, variables)
    return variables
