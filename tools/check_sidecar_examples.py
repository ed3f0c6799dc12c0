"""Runs the examples in deploy/sidecar without an engine: check_sidecar_examples.py DIRECTORY, as deploy-test.sh has filled it.

clawd gets the arguments, variables and configuration of each example, with free ports and a local model in place of the providers.
"""

import contextlib
import http.server
import json
import pathlib
import re
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator

import yaml

WORK = pathlib.Path(sys.argv[1])
EXAMPLES = pathlib.Path("deploy/sidecar")
PORTS = iter(range(19_000, 20_000))  # Neither the kernel nor another test assigns these.
TRUST = ssl.create_default_context(cafile=WORK / "ca.crt")
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=TRUST))


class Model(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        known = self.path in ("/v1/chat/completions", "/v1/messages") and self.headers["Authorization"] == "Bearer sk-1"
        self.send_response(200 if known else 400)
        self.end_headers()
        self.wfile.write(b'{"usage":{"input_tokens":100,"output_tokens":20}}')

    def log_message(self, *_: object) -> None:
        pass


class Pod:
    """Gives each port of an example a free one."""

    def __init__(self, model: str) -> None:
        self.model = model
        self.ports: dict[str, int] = {}

    def local(self, text: str) -> str:
        text = re.sub(r"(?:0\.0\.0\.0|127\.0\.0\.1|clawd)?:(\d{4})\b", lambda found: self.address(found[1]), text)
        return re.sub(r"\b(openai|anthropic)=https://[\w.]+", rf"\1={self.model}", text)

    def address(self, port: str) -> str:
        while port not in self.ports:
            candidate = next(PORTS)
            with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", candidate)):
                self.ports[port] = candidate
        return f"127.0.0.1:{self.ports[port]}"

    def mocks(self, upstreams: list[str]) -> None:
        assert upstreams == [f"openai={self.model}", f"anthropic={self.model}"], (
            f"the test would call {upstreams or 'the default providers'}"
        )


def call(url: str, key: str = "", body: object = None) -> bytes:
    headers = {"Authorization": f"Bearer {key}", "Content-Type": "application/json"}
    with OPENER.open(urllib.request.Request(url, json.dumps(body).encode() if body else None, headers), timeout=60) as answer:
        return answer.read()


@contextlib.contextmanager
def clawd(args: list[str], environment: dict[str, str], probe: str) -> Iterator[None]:
    with tempfile.TemporaryFile("w+") as log, subprocess.Popen([WORK / "clawd", *args], env=environment, stdout=log, stderr=log) as process:
        try:
            deadline = time.monotonic() + 60
            while True:
                with contextlib.suppress(OSError):
                    call(probe)
                    break
                assert process.poll() is None and time.monotonic() < deadline, f"{probe} does not answer"
                time.sleep(0.05)
            yield
        finally:
            process.terminate()
            code = process.wait()
            log.seek(0)
            assert code == 0, log.read()


def act_as_agent(pod: Pod, environment: dict[str, str]) -> None:
    for url in (environment["OPENAI_BASE_URL"] + "/chat/completions", environment["ANTHROPIC_BASE_URL"] + "/v1/messages"):
        call(pod.local(url), "sk-1", {"model": "m", "max_tokens": 4096})


def refused(url: str, key: str = "", body: object = None) -> None:
    try:
        call(url, key, body)
    except urllib.error.HTTPError as error:
        assert error.code in (400, 401, 403, 404), f"{url}: {error}"
    else:
        raise AssertionError(f"the agent can call {url}")


def billed(node: str, key: str, calls: int) -> None:
    items = json.loads(call(f"{node}/v1/agents/support-bot/usage", key))["items"]
    assert sum(item["input_tokens"] for item in items) == 100 * calls, f"{calls} calls were billed as {items}"


def compose(pod: Pod) -> None:
    example = yaml.safe_load((EXAMPLES / "compose.yaml").read_text())
    services = example["services"]
    # The agent's network has no route to the providers, and only the sidecar listens beyond the node's loopback address.
    [network] = services["agent"]["networks"]
    assert example["networks"][network]["internal"] and "network_mode" not in services["agent"] and "ports" not in services["clawd"]
    assert [name for name in services["clawd"]["environment"] if name.endswith("_ADDR")] == ["CLAWD_SIDECAR_ADDR"]
    assert (EXAMPLES / services["clawd"]["build"]["context"] / services["clawd"]["build"]["dockerfile"]).exists()
    environment = {name: pod.local(value) for name, value in services["clawd"]["environment"].items()}
    pod.mocks(environment["CLAWD_SIDECAR_MODEL"].split(","))
    args = pod.local("serve --http-addr=:8080 --peer-addr=:8081 --gossip-addr=:7946").split()
    node = pod.local("http://:8080")
    with clawd([*args, f"--data-dir={tempfile.mkdtemp(dir=WORK)}"], environment, f"{node}/readyz"):
        act_as_agent(pod, services["agent"]["environment"])
        billed(node, "", 2)
        refused(pod.local("http://clawd:8088/v1/policies"))
        refused(pod.local("http://clawd:8088/agent/other/openai/v1/chat/completions"), "sk-1", {"model": "m"})


def helm(pod: Pod) -> None:
    config = yaml.safe_load(pod.local((WORK / "example.yaml").read_text()))
    pod.mocks(config["sidecar_model"])
    (WORK / "local.yaml").write_text(yaml.safe_dump({**config, "join": [], "data_dir": tempfile.mkdtemp(dir=WORK)}))
    node = pod.local("https://clawd:8080")
    with clawd(["serve", f"--config={WORK}/local.yaml"], {}, f"{node}/readyz"):
        admin = (WORK / "admin.key").read_text().strip()
        of_agent, of_sidecar = (
            json.loads(call(f"{node}/v1/keys", admin, {"role": role, "agents": ["support-bot"]}))["key"] for role in ("agent", "consumer")
        )
        call(pod.local("https://clawd:8088/openai/v1/chat/completions"), f"{of_agent}:sk-1", {"model": "m"})
        billed(node, admin, 1)
        for key in ("", of_agent):
            refused(f"{node}/v1/agents/support-bot/refund", key, {"tokens": 1})
        other = Pod(pod.model)
        other.ports["8080"] = pod.ports["8080"]
        kubernetes(other, of_sidecar)
        billed(node, admin, 3)


def kubernetes(pod: Pod, key: str) -> None:
    spec = yaml.safe_load((EXAMPLES / "kubernetes.yaml").read_text())["spec"]["template"]["spec"]
    [sidecar], [agent] = spec["initContainers"], spec["containers"]
    assert not spec["automountServiceAccountToken"] and "volumeMounts" not in agent and all("value" in entry for entry in agent["env"])
    [mount], [secret], probe = sidecar["volumeMounts"], sidecar["env"], sidecar["startupProbe"]["httpGet"]
    assert (
        sidecar["restartPolicy"] == "Always"
        and sidecar["livenessProbe"]["httpGet"] == probe
        and mount["name"] == spec["volumes"][0]["name"]
    )
    args = [pod.local(arg).replace(mount["mountPath"], str(WORK)) for arg in sidecar["args"]]
    pod.mocks([arg.removeprefix("--model=") for arg in args if arg.startswith("--model=")])
    with clawd(args, {secret["name"]: key}, pod.local(f"http://:{probe['port']}{probe['path']}")):
        act_as_agent(pod, {entry["name"]: entry["value"] for entry in agent["env"]})


with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Model) as server:
    threading.Thread(target=server.serve_forever, daemon=True).start()
    for example in (compose, helm):
        example(Pod(f"http://127.0.0.1:{server.server_port}"))
