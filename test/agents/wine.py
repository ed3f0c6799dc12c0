"""clawd for Windows under Wine. pytest collects this file only if it is named, as `make wine-test` does."""

import json
import os
import re
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from commands import PATIENCE, denial_of

BINARIES = Path(__file__).parents[2] / "bin" / "windows"
KEY = "sk-ant-api03-the-made-up-key-of-the-provider"


def add_random_numbers(directory):
    """Go needs a library that Wine 8 lacks. This one forwards its only function to an older equivalent."""
    (directory / "exports.def").write_text("EXPORTS\nProcessPrng = advapi32.SystemFunction036\n")
    script = """
        x86_64-w64-mingw32-as /dev/null -o empty.o
        x86_64-w64-mingw32-ld -shared -e 0 -o bcryptprimitives.dll empty.o exports.def"""
    subprocess.run(["sh", "-ec", script], cwd=directory, check=True)


def without_udp_netreset(binary):
    """Go sets two options on each UDP socket, and Wine 8 rejects the second. The copy sets the first one twice."""
    load_netreset, load_connreset = bytes.fromhex("bb0f000098488d"), bytes.fromhex("bb0c000098488d")
    assert binary.count(load_netreset) == 1, "Go now compiles the call with SIO_UDP_NETRESET differently"
    return binary.replace(load_netreset, load_connreset)


def with_older_deletion(binary):
    """Wine 8 lacks the newer call for deleting a file, and says so with a status that Go does not expect.

    Go has a switch for its own tests that selects the older call. The copy inverts the comparison of that switch.
    """
    disassemble = ["x86_64-w64-mingw32-objdump", "--disassemble=internal/syscall/windows.Deleteat", "clawd.exe"]
    code = subprocess.run(disassemble, cwd=BINARIES, check=True, capture_output=True, text=True).stdout
    compare = bytes.fromhex(re.search(r"\t([0-9a-f ]+)\tcmpb .*TestDeleteatFallback", code)[1])
    assert binary.count(compare) == 1
    return binary.replace(compare, compare[:-1] + b"\x01")


@pytest.fixture
def clawd(tmp_path, hosts):
    """Runs clawd.exe in a new prefix of Wine."""
    settings = {"WINEPREFIX": str(tmp_path / "wine"), "WINEDEBUG": "-all", "WINEDLLOVERRIDES": "mscoree,mshtml="}
    env = os.environ | settings | {"ANTHROPIC_API_KEY": KEY, "SSL_CERT_FILE": f"Z:{hosts}/root.pem"}
    # Otherwise, a later command would start the services of Wine again, and they would keep its output open.
    (tmp_path / "wine").mkdir()
    subprocess.run(["wineserver", "--persistent"], env=env, check=True)
    subprocess.run(["wineboot", "--init"], env=env, check=True, stderr=subprocess.DEVNULL, timeout=PATIENCE)
    system = tmp_path / "wine/drive_c/windows/system32"
    add_random_numbers(system)
    binary = (BINARIES / "clawd.exe").read_bytes()
    (system / "clawd.exe").write_bytes(with_older_deletion(without_udp_netreset(binary)))
    (system / "caller.exe").write_bytes((BINARIES / "caller.exe").read_bytes())
    (system / "agent.cmd").write_text("@caller.exe %*\r\n")  # npm installs programs as such scripts.

    def run(*args):
        command = ["wine", "clawd.exe", *args]
        return subprocess.run(command, env=env, input="", capture_output=True, text=True, timeout=PATIENCE)

    def start(*args):
        # Without the path, Wine would start a parent process, which would get the signals.
        return subprocess.Popen(["wine", system / "clawd.exe", *args], env=env, stdin=subprocess.DEVNULL)

    run.start = start
    yield run
    subprocess.run(["wineserver", "--kill"], env=env, check=False)  # It ends only the processes of this prefix.


def test_concurrent_runs_share_a_budget_that_outlasts_them(clawd, hosted):
    def run_agent(way):
        return clawd("run", "--budget", "5/day", "--", "agent", way)

    with ThreadPoolExecutor() as pool:
        runs = list(pool.map(run_agent, ["base-url", "proxy"]))
    for run in runs:
        print(run.stderr)
        assert run.returncode == 3, run.stderr
        assert "clawd: agent spent $" in run.stderr
        reason, shown = denial_of(run)
        assert "budget" in reason
        assert reason[:30] in shown
    bill = hosted.bill
    assert 4.5 <= bill <= 5
    assert all(KEY in headers for headers in hosted.headers)
    assert float(json.loads(clawd("usage", "--addr", "run", "-o", "json").stdout)["total"]) == pytest.approx(bill)

    assert "budget" in denial_of(clawd("run", "--", "agent", "proxy"))[0]
    assert hosted.bill == bill

    for way in "base-url", "proxy":
        assert clawd("reset", "agent", "--addr", "run").returncode == 0
        hosted.bill = 0
        assert run_agent(way).returncode == 3
        assert 4.5 <= hosted.bill <= 5


def test_nodes_serve_restart_and_restore_their_backups(clawd):
    def succeed(*args):
        done = clawd(*args)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def serve(name, port, *flags):
        ports = [f"--{kind}-addr=127.0.0.1:{port + i}" for i, kind in enumerate(["http", "peer", "gossip"])]
        node = clawd.start("serve", "--name", name, "--data-dir", f"C:/{name}", *ports, *flags)
        deadline = time.monotonic() + PATIENCE
        while clawd("kv", "list", "--addr", f"127.0.0.1:{port}").returncode != 0:
            assert node.poll() is None
            assert time.monotonic() < deadline
        return node

    def stop(node):
        node.send_signal(signal.SIGINT)  # Wine turns this into Ctrl-C.
        assert node.wait(PATIENCE) == 0

    def count(port=8080):
        return succeed("kv", "get", "count", "--addr", f"127.0.0.1:{port}").strip()

    node = serve("a", 8080)
    succeed("consume", "bot")
    succeed("kv", "incr", "count", "41")
    stop(node)
    node = serve("a", 8080)
    succeed("kv", "incr", "count", "1")
    node.kill()
    node.wait()
    node = serve("a", 8080)
    assert count() == "42"

    peer = serve("b", 9080, "--join", "127.0.0.1:8082")
    assert count(9080) == "42"
    stop(peer)

    succeed("backup", "--out", "C:/backup.tar.gz")
    succeed("backup", "C:/backup")
    for backup in "C:/backup.tar.gz", "C:/backup":
        succeed("kv", "incr", "count", "100")
        stop(node)
        succeed("restore", backup, "--data-dir", "C:/a", "--replace", "--new-cluster")
        node = serve("a", 8080)
        assert count() == "42"
    stop(node)

    succeed("ca", "init", "--dir", "C:/ca")
    succeed("ca", "issue", "a", "--dir", "C:/ca", "--out", "C:/pki")
