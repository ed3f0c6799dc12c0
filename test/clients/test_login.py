"""Runs each program of the guide to a login three times, each time with another node of a cluster."""

import os
import re
import shlex
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from http.client import HTTPConnection
from pathlib import Path

import pytest
from openclaw_rating import OpenClawClient
from openclaw_rating.testing import ClawdProcess

ROOT = Path(__file__).parents[2]
BLOCKS = dict(re.findall(r"(?ms)^```(\w+)\n(.*?)^```", (ROOT / "docs/guide/login.md").read_text()))
PROXY = "127.0.0.1"


def until(holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 120
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def start_cluster(stack: ExitStack) -> list[ClawdProcess]:
    nodes: list[ClawdProcess] = []
    for name in "abc":
        node = ClawdProcess(join=[node.gossip_addr for node in nodes], flags=["--name", name])
        nodes.append(stack.enter_context(node))
    clients = [stack.enter_context(OpenClawClient(base_url=node.url, timeout=60)) for node in nodes]
    until(lambda: [member.state for c in clients for member in c.cluster.get().members] == ["ready"] * 9)
    subprocess.run([ROOT / "bin/clawd", *shlex.split(BLOCKS["sh"])[1:], "--addr", nodes[0].url], check=True)
    until(lambda: all(any(policy.name == "login" for policy in c.policies.list()) for c in clients))
    return nodes


def build(language: str, directory: Path) -> list[str]:
    if language == "python":
        return [sys.executable, "-c", BLOCKS[language]]
    if language == "js":
        return ["node", "--input-type=module", "-e", BLOCKS[language]]
    (directory / "main.go").write_text(BLOCKS[language])
    subprocess.run(["go", "build", "-o", directory / "login", directory / "main.go"], cwd=ROOT, check=True)
    return [str(directory / "login")]


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def start_service(stack: ExitStack, command: list[str], node: ClawdProcess) -> int:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port: int = free.getsockname()[1]
    env = {**os.environ, "PORT": str(port), "CLAWD_ADDR": node.url}
    service = stack.enter_context(subprocess.Popen(command, env=env, cwd=ROOT / "sdk/typescript"))
    stack.callback(service.kill)
    until(lambda: listens(port) or service.poll() is not None)
    return port


def log_in(port: int, address: str, forwarded: str = "", path: str = "/login") -> int:
    connection = HTTPConnection("127.0.0.1", port, source_address=(address, 0))
    connection.request("POST", path, headers={"X-Forwarded-For": forwarded} if forwarded else {})
    response = connection.getresponse()
    connection.close()
    assert ("Retry-After" in response.headers) == (response.status == 429)
    return response.status


@pytest.mark.parametrize("language", ["go", "python", "js"])
def test_an_address_has_exactly_five_attempts(language: str, tmp_path: Path) -> None:
    command = build(language, tmp_path)
    with ExitStack() as stack:
        nodes = start_cluster(stack)
        ports = [start_service(stack, command, node) for node in nodes]
        for address in ("127.0.0.2", "127.0.0.3"):
            assert [log_in(port, address) for port in ports * 3] == [200] * 5 + [429] * 4
        # Only the proxy may state an address, and only the last one is its own statement.
        assert log_in(ports[0], "127.0.0.2", "192.0.2.1") == 429
        for callers in ("192.0.2.{}, 203.0.113.7", "::ffff:203.0.113.8", "::ffff:203.0.113.9", "2001:db8::{}", "2001:db8:0:1::{}"):
            assert [log_in(ports[0], PROXY, callers.format(n)) for n in range(1, 7)] == [200] * 5 + [429], callers
        nodes[0].kill()
        assert log_in(ports[0], "127.0.0.4") == 429


def test_the_python_program_limits_under_a_path_prefix() -> None:
    prefixed = "import functools, uvicorn\nuvicorn.run = functools.partial(uvicorn.run, root_path='/api')\n"
    with ExitStack() as stack:
        port = start_service(stack, [sys.executable, "-c", prefixed + BLOCKS["python"]], start_cluster(stack)[0])
        assert [log_in(port, "127.0.0.2") for _ in range(6)] == [200] * 5 + [429]
        assert log_in(port, "127.0.0.2", path="/login%0A") == 429  # The router may ignore a final line break.
