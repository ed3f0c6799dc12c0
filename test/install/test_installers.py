"""Each installer puts a working clawd on the PATH, outside the clone and without Go."""

import http.server
import json
import os
import platform
import pty
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import threading
import time
import urllib.request
from pathlib import Path

import pytest

DIST = Path(__file__).parents[2] / "dist"
PATIENCE = 300
ARM = platform.machine() == "aarch64"


def shell(script, env, **options):
    return subprocess.run(["sh", "-ec", script], env=env, cwd=env["HOME"], timeout=PATIENCE, text=True, **options)


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def request_when_up(url, process, data=None):
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            with urllib.request.urlopen(url, data) as response:
                return response.read()
        except OSError:
            assert process.poll() is None
            assert time.monotonic() < deadline
            time.sleep(0.05)


@pytest.fixture(scope="module")
def registry(tmp_path_factory):
    """A real registry, to which all packages are published as CONTRIBUTING.md says."""
    home, address = tmp_path_factory.mktemp("registry"), f"127.0.0.1:{free_port()}"
    rules = {"**": {"access": "$all", "publish": "$all"}}
    (home / "config.yaml").write_text(json.dumps({"storage": "storage", "max_body_size": "100mb", "packages": rules}))
    (home / ".npmrc").write_text(f"registry=http://{address}/\n//{address}/:_authToken=made-up\n")
    env = {"HOME": str(home), "PATH": f"{os.environ['REGISTRY']}:{os.environ['NPM_12']}:{os.environ['PATH']}"}
    with subprocess.Popen(["verdaccio", "--config", home / "config.yaml", "--listen", address], env=env) as server:
        try:
            request_when_up(f"http://{address}/-/ping", server)
            shell(f'for file in {DIST}/openclaw-clawd-*.tgz; do npm publish --silent --tag latest "$file"; done', env, check=True)
            yield f"http://{address}/"
        finally:
            server.terminate()


# The variable with the directories of the tools, and the commands. npm 11 has a Node.js that cannot replace itself.
WHEELS = "--no-index --find-links $DIST openclaw-clawd"
NPM_FILES = f"$DIST/openclaw-clawd-[0-9]*.tgz $DIST/openclaw-clawd-linux-{'arm64' if ARM else 'x64'}-*.tgz"
INSTALLERS = {
    "uv": ("PYTHON_TOOLS", f"uv tool install --python $PYTHON {WHEELS}"),
    "pip": ("PYTHON_TOOLS", f"$PYTHON -m venv .local && .local/bin/pip install {WHEELS}"),
    "pipx": ("PYTHON_TOOLS", f"pipx install $DIST/*manylinux*{platform.machine()}.whl"),
    "npm 11": ("NPM_11", "npm install --global --registry $REGISTRY openclaw-clawd"),
    "npm 12": ("NPM_12", "npm install --global --registry $REGISTRY openclaw-clawd"),
    "npm from files": ("NPM_12", f"npm install --global --offline {NPM_FILES}"),
    "archive": ("PATH", f"mkdir -p .local/bin && tar xf $DIST/*linux-{'arm64' if ARM else 'amd64'}.tar.gz && mv clawd-*/clawd .local/bin"),
}


@pytest.fixture(scope="module", params=INSTALLERS)
def env(request, tmp_path_factory):
    """The environment of a user who has installed clawd."""
    tools, commands = INSTALLERS[request.param]
    home = tmp_path_factory.mktemp("home")
    env = {"HOME": str(home), "PATH": f"{home}/.local/bin:{os.environ[tools]}:{os.environ['PATH']}"}
    assert not shutil.which("go", path=env["PATH"])
    settings = {"DIST": str(DIST), "PYTHON": sys.executable, "npm_config_prefix": f"{home}/.local"}
    if "$REGISTRY" in commands:
        settings["REGISTRY"] = request.getfixturevalue("registry")
    shell(commands, env | settings, check=True)
    return env


class Provider(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        output = min(request.get("max_tokens", 1000), request.get("max_completion_tokens", 1000))
        self.server.dollars += (8 * 2.5 + output * 10) / 1e6
        body = json.dumps({"model": "gpt-4o", "usage": {"prompt_tokens": 8, "completion_tokens": output}}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def test_it_caps_a_program(env):
    loop = """for call in $(seq 30); do curl -sf "$OPENAI_BASE_URL/chat/completions" -H "Authorization: Bearer $OPENAI_API_KEY" \
        -H 'Content-Type: application/json' -d '{"model":"gpt-4o","max_tokens":1000,"messages":[]}' || exit; done"""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Provider) as provider:
        provider.dollars = 0
        threading.Thread(target=provider.serve_forever, daemon=True).start()
        settings = {"OPENAI_BASE_URL": f"http://127.0.0.1:{provider.server_port}/v1", "OPENAI_API_KEY": "made-up", "LOOP": loop}
        done = shell('clawd run --budget 0.10/day --agent loop -- sh -c "$LOOP"', env | settings, capture_output=True)
        provider.shutdown()
    assert done.returncode == 22, done.stderr  # That is how curl reports the status 402.
    assert "has used up its budget" in done.stderr
    assert 0.08 <= provider.dollars <= 0.10


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGINT])
def test_it_serves_a_call_and_stops_in_order(env, stop):
    command = ["clawd", "serve", "--data-dir", f"data-{stop}"]
    with subprocess.Popen(command, env=env, cwd=env["HOME"], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL) as node:
        try:
            assert json.loads(request_when_up("http://127.0.0.1:8080/v1/agents/demo/consume", node, b""))["remaining"] == 999
        finally:
            node.send_signal(stop)
    assert node.returncode == 0


def test_the_exit_code_and_the_input_pass(env):
    done = shell("clawd run --budget 1/run -- sh -c 'cat; exit 42'", env, input="typed", capture_output=True)
    assert (done.returncode, done.stdout) == (42, "typed")


def test_the_program_has_the_terminal_and_gets_ctrl_c_once(env):
    program = """
import os, signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
print("foreground", os.tcgetpgrp(0) == os.getpgrp(), flush=True)
signal.sigwait([signal.SIGINT])
print("again", signal.sigtimedwait([signal.SIGINT], 0.5))
raise SystemExit(7)"""
    pid, terminal = pty.fork()
    if pid == 0:
        os.execvpe("clawd", ["clawd", "run", "--budget", "1/run", "--", sys.executable, "-c", program], env)
    with open(terminal, "r+b", buffering=0) as screen:
        assert b"True" in next(line for line in screen if b"foreground" in line)
        screen.write(b"\x03")
        assert b"again None" in next(line for line in screen if b"again" in line)
        assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 7


def test_an_empty_run_succeeds_and_prints_its_time(env, capsys):
    seconds = []
    for _ in range(5):
        began = time.monotonic()
        shell("clawd run --budget 1/day -- true", env, check=True, capture_output=True)
        seconds.append(time.monotonic() - began)
    with capsys.disabled():
        print(f" clawd run -- true takes {statistics.median(seconds):.2f} s")
