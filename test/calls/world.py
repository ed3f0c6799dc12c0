"""A provider that gives prepared answers, and a node with a sidecar in front of that provider."""

import base64
import http.client
import itertools
import json
import os
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

Json = dict[str, Any]
Reply = tuple[int, str, bytes]
"""A status, a content type and a body."""

WORK, HERE = Path(os.environ["WORK"]), Path(__file__).parent
UPSTREAMS = "openai", "anthropic", "openrouter", "groq", "xai", "deepseek", "mistral", "gemini", "bedrock"
WAYS = "sidecar", "python", "typescript"
PATIENCE = 60
PORTS = itertools.count(20_000)
"""The tests have a network of their own, and the kernel assigns only higher ports."""


def compact(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def free_address() -> str:
    return f"127.0.0.1:{next(PORTS)}"


def wait_for(condition: Callable[[], Any]) -> Any:
    """Returns the first true result, or the last one when the patience has run out."""
    deadline = time.monotonic() + PATIENCE
    while not (result := condition()) and time.monotonic() < deadline:
        time.sleep(0.05)
    return result


@contextmanager
def provider(reply: Callable[[BaseHTTPRequestHandler, bytes], Reply]) -> Iterator[str]:
    """Serves a function of the request and its body, and yields the URL."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def log_message(self, *_: Any) -> None:
            pass

        def do_POST(self) -> None:
            status, kind, body = reply(self, self.rfile.read(int(self.headers["Content-Length"])))
            head = f"HTTP/1.1 {status} -\r\nContent-Type: {kind}\r\nContent-Length: {len(body)}\r\n\r\n"
            self.wfile.write(head.encode() + body)

    class Server(ThreadingHTTPServer):
        request_queue_size = 128

    with Server(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


class Node:
    """A node whose sidecar forwards all upstreams to one provider."""

    def __init__(self, stack: ExitStack, upstream: str, binary: str = os.environ["CLAWD"]) -> None:
        self.address, self.sidecar = free_address(), free_address()
        command = [binary, "serve", "--name=a", "--log-level=warn", f"--data-dir={tempfile.mkdtemp()}"]
        command += [f"--http-addr={self.address}", f"--sidecar-addr={self.sidecar}"]
        command += ["--peer-addr=127.0.0.1:0", "--gossip-addr=127.0.0.1:0"]
        self.process = stack.enter_context(
            subprocess.Popen(command + [f"--sidecar-model={name}={upstream}" for name in UPSTREAMS])
        )
        stack.callback(self.process.kill)
        self.connection = stack.enter_context(closing(http.client.HTTPConnection(self.address, timeout=PATIENCE)))
        assert wait_for(self.is_ready)

    def is_ready(self) -> bool:
        try:
            return self.ask("GET", "/readyz")[0] == 200
        except OSError:
            self.connection.close()
            return False

    def ask(self, method: str, path: str, body: Json | None = None) -> tuple[int, bytes]:
        self.connection.request(method, path, body and compact(body), {"Content-Type": "application/json"})
        answer = self.connection.getresponse()
        return answer.status, answer.read()

    def limit(self, name: str, dollars: str, **options: str) -> None:
        """Gives each agent whose name begins with NAME- a daily budget."""
        limit = {"name": "spend", "unit": "money", "capacity": dollars, "window": {"unit": "day"}, **options}
        status, text = self.ask("PUT", f"/v1/policies/{name}", {"match": f"{name}-*", "limits": [limit]})
        assert status == 201, text

    def statement(self, agent: str) -> Json:
        status, text = self.ask("GET", f"/v1/agents/{agent}/usage?group_by=model")
        assert status == 200, text
        return json.loads(text)

    def total(self, agent: str) -> str:
        return self.statement(agent).get("total") or "0"


class Scene:
    """Sends calls in each of the three ways. A call has the members that generate.py describes."""

    def __init__(self, stack: ExitStack, calls: Sequence[Json], binary: str = os.environ["CLAWD"]) -> None:
        self.calls = calls
        self.arrived: dict[tuple[str, int], Json] = {}  # what each way has made of the members that it may change
        self.upstream = stack.enter_context(provider(self.reply))
        self.node = Node(stack, self.upstream, binary)

    def reply(self, request: BaseHTTPRequestHandler, body: bytes) -> Reply:
        if request.path.endswith(("/count_tokens", "/input_tokens")):  # only the sidecar would ask a token counter
            return 404, "application/json", b"{}"
        way, number = request.headers["X-Call"].split()
        call = self.calls[int(number)]
        sent = {} if "file" in call else json.loads(body)
        self.arrived[way, int(number)] = {name: sent.get(name) for name in ("provider", "stream_options")}
        return call["status"], call["type"], call["answer"].encode()

    def send(self, way: str, calls: Sequence[Json] = (), sdks: str = "current", workers: int = 8) -> None:
        """Sends some of the calls, or else all."""
        calls = calls or self.calls
        if way == "sidecar":
            with ThreadPoolExecutor(workers) as pool:
                list(pool.map(self.send_through_sidecar, (calls[i::workers] for i in range(workers))))
        else:
            self.send_through_sdk(calls, way, sdks, workers)
        self.node.connection.close()  # the node may have closed the idle connection

    def send_through_sdk(self, calls: Sequence[Json], way: str, sdks: str, workers: int) -> None:
        requests = [{name: value for name, value in call.items() if name != "answer"} for call in calls]
        job = {"node": f"http://{self.node.address}", "upstream": self.upstream, "workers": workers, "calls": requests}
        command = ["python", HERE / "sender.py"] if way == "python" else ["node", HERE / "sender.mjs"]
        environment = os.environ | {"PYTHONPATH": str(WORK / sdks / "python"), "SDK": str(WORK / sdks / "sdk.mjs")}
        subprocess.run(command, input=compact(job).encode(), env=environment, check=True)

    def send_through_sidecar(self, calls: Sequence[Json]) -> None:
        with closing(http.client.HTTPConnection(self.node.sidecar, timeout=PATIENCE)) as connection:
            for call in calls:
                kind, body = form_of(call) if "file" in call else ("application/json", compact(call["body"]).encode())
                path = f"/agent/{call['agent']}-sidecar/{call['provider']}/v1{call['path']}"
                connection.request("POST", path, body, {"Content-Type": kind, "X-Call": f"sidecar {call['number']}"})
                connection.getresponse().read()


def form_of(call: Json) -> tuple[str, bytes]:
    start = "--boundary\r\nContent-Disposition: form-data; name="
    text = "".join(f'{start}"{name}"\r\n\r\n{value}\r\n' for name, value in call["body"].items())
    text += f'{start}"file"; filename="a"\r\n\r\n'
    body = text.encode() + base64.b64decode(call["file"]) + b"\r\n--boundary--\r\n"
    return "multipart/form-data; boundary=boundary", body
