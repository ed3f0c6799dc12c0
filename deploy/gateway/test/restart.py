"""A rolling restart of a gateway cuts no stream, fails no call, and bills each call: restart.py SECONDS_OF_A_STREAM."""

import base64
import concurrent.futures
import csv
import http.client
import http.server
import json
import os
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import sys
import threading
import time

import platforms
from platforms import output

STREAM = int(sys.argv[1])
WORK = pathlib.Path.home()
SECRET_DIRECTORIES = re.compile(r"(/run/secrets|/run/clawd-aws|/etc/clawd/pki|/secrets|/providers|/tls|/run/credentials/%n)/")
ANSWER = json.dumps({"model": "gpt-5", "choices": [], "usage": {"prompt_tokens": 8, "completion_tokens": 999}}).encode()  # one cent
THREADS = concurrent.futures.ThreadPoolExecutor(64)


class Provider(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        streams = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["stream"]
        self.send_response(200 if self.headers["Authorization"] == "Bearer sk-company" else 401)
        self.send_header("Content-Type", "text/event-stream" if streams else "application/json")
        self.end_headers()
        if not streams:
            self.wfile.write(ANSWER)
            return
        for _ in range(STREAM):
            self.wfile.write(b'data: {"choices":[{"index":0,"delta":{"content":"a"}}]}\n\n')
            time.sleep(1)
        self.wfile.write(b"data: " + ANSWER + b"\n\ndata: [DONE]\n\n")

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


def eventually(holds):
    deadline = time.monotonic() + 90
    while not holds():
        assert time.monotonic() < deadline, "not within 90 s"
        time.sleep(0.2)


class Gateway:
    """Two nodes and a load balancer, on three addresses of loopback."""

    def __init__(self, number, render):
        self.address = f"127.0.{number}.9"
        self.hosts = {"a": f"127.0.{number}.1", "b": f"127.0.{number}.2"}
        self.platform = render(f"https://{self.address}")
        self.dir = WORK / render.__name__
        self.dir.mkdir()
        self.nodes = {}
        self.calls = []
        self.write_secrets()
        self.trust = ssl.create_default_context(cafile=self.dir / "ca.crt")

    def write_secrets(self):
        output("clawd", "key", "new", "--out", "admin.key", cwd=self.dir)
        output("clawd", "ca", "init", "--dir", ".", cwd=self.dir)
        output("clawd", "ca", "issue", "tls", "--dir", ".", "--out", ".", "--for", "server", "--host", self.address, cwd=self.dir)
        for kind in ("crt", "key"):
            shutil.copy(self.dir / f"tls.{kind}", self.dir / f"server.{kind}")
        for name in ("gossip.key", "peer.secret"):
            (self.dir / name).write_bytes(base64.b64encode(os.urandom(32)))
        for name in ("openai", "anthropic", "openai.key", "anthropic.key", "provider-openai.key"):
            (self.dir / name).write_text("sk-company\n")

    def configure(self, name, host):
        def local(settings):
            return SECRET_DIRECTORIES.sub(f"{self.dir}/", json.dumps(settings)).replace("0.0.0.0", host)

        path = self.dir / f"{name}.yaml"
        path.write_text(local(self.platform.config))
        return {**os.environ, **json.loads(local(self.platform.env)), "CLAWD_CONFIG": str(path)}

    def start(self, name):
        output("clawd", "config", "check", env=self.configure(name, "0.0.0.0"))  # beyond loopback, a node demands more
        flags = [f"--name={name}", f"--data-dir={self.dir / name}", *(f"--join={host}:7946" for host in self.hosts.values())]
        flags += [f"--sidecar-model={p}=http://127.0.0.1:9000" for p in self.platform.config.get("sidecar_model", ["openai", "anthropic"])]
        with (self.dir / "log").open("a") as log:
            self.nodes[name] = subprocess.Popen(["clawd", "serve", *flags], env=self.configure(name, self.hosts[name]), stderr=log)

    def command(self, name, *words):
        flags = [f"--addr=https://{self.hosts[name]}:8080", "--ca-file=tls.crt", "--api-key-file=admin.key"]
        return subprocess.run(["clawd", *words, *flags], cwd=self.dir, capture_output=True, text=True, check=False)

    def people(self, *arguments):
        admin = {"CLAWD_ADDR": f"https://{self.hosts['a']}:8080", "CLAWD_CA_FILE": "tls.crt", "CLAWD_API_KEY_FILE": "admin.key"}
        output(pathlib.Path(__file__).absolute().with_name("people.sh"), *arguments, cwd=self.dir, env=os.environ | admin)

    def await_ready(self, name):
        eventually(lambda: self.command(name, "healthcheck").returncode == 0)

    def start_balancer(self):
        config = pathlib.Path("deploy/gateway/haproxy.cfg").read_text().replace("0.0.0.0", self.address)
        config = config.replace("global\n", f"global\n  stats socket {self.dir}/control level admin\n")
        config = re.sub(r"node-(.):8088", lambda m: f"{self.hosts[m[1]]}:{self.platform.port}", config)
        if self.platform.notice:  # The balancers of these platforms repeat no connection, and check too rarely to help.
            config = re.sub(r"(?m)^  (default-server|option) .*\n", "", config).replace("retries 3", "retries 0")
        (self.dir / "haproxy.cfg").write_text(config)
        with (self.dir / "log").open("a") as log:
            subprocess.Popen(["haproxy", "-db", "-f", self.dir / "haproxy.cfg"], stderr=log)
        eventually((self.dir / "control").exists)

    def tell_balancer(self, line):
        with socket.socket(socket.AF_UNIX) as control:
            control.connect(str(self.dir / "control"))
            control.sendall(f"{line}\n".encode())
            return control.makefile().read()

    def sends_to(self, name):
        rows = csv.DictReader(self.tell_balancer("show stat").splitlines())
        return any(row["svname"] == name and row["status"] in ("UP", "no check") for row in rows)

    def connect(self):
        return http.client.HTTPSConnection(self.address, context=self.trust, timeout=60)

    def call(self, connection, person, stream=False):
        key = re.search(r"ock_[\w-]+", (self.dir / f"keys/{person}.env").read_text())[0]
        body = {"model": "gpt-5", "stream": stream, "max_completion_tokens": 1000, "messages": [{"role": "user", "content": "Hi"}]}
        connection.request("POST", "/openai/v1/chat/completions", json.dumps(body), {"Authorization": f"Bearer {key}"})
        answer = connection.getresponse()
        assert answer.status == 200, answer.read()
        self.calls.append(person)
        return answer

    def call_until(self, done):
        """Calls on a lasting connection and on new ones, and repeats nothing."""
        lasting = self.connect()
        while not done.wait(0.1):
            self.call(lasting, "steady").read()
            self.call(self.connect(), "steady").read()

    def restart(self, name):
        streams = [THREADS.submit(self.call(self.connect(), "steady", stream=True).read) for _ in range(6)]
        if self.platform.notice:
            self.tell_balancer(f"set server gateway/{name} state drain")
            time.sleep(self.platform.notice)
        self.nodes[name].terminate()
        time.sleep(3)
        assert self.nodes[name].poll() is None, "the node has not waited for its streams"
        for _ in range(90):  # 90 % of a budget, of which the stopping node has held half
            self.call(self.connect(), f"eager-{name}").read()
        assert self.nodes[name].wait(self.platform.grace) == 0
        assert all(stream.result().endswith(b"[DONE]\n\n") for stream in streams)
        self.start(name)
        self.await_ready(name)
        self.tell_balancer(f"set server gateway/{name} state ready")
        eventually(lambda: self.sends_to(name))

    def billed(self):
        return sum(int(row["requests"]) for row in csv.DictReader(self.command("a", "usage", "-o", "csv").stdout.splitlines()))

    def check(self):
        for name in self.hosts:
            self.start(name)
        for name in self.hosts:
            self.await_ready(name)
        self.start_balancer()
        (self.dir / "people.csv").write_text("Person,Team,Budget\nsteady,red,500\neager-a,red,1\neager-b,red,1\n")
        imported = self.command("a", "team", "import", "people.csv", "--key-dir", "keys", "--yes")
        assert imported.returncode == 0, imported.stderr
        assert f"https://{self.address}/ui/" in (self.dir / "keys/steady.env").read_text()
        eventually(lambda: "steady" in self.command("b", "key", "list").stdout)
        listed = output(
            "sh", "-c", ". keys/steady.env && export CLAWD_CA_FILE=ca.crt && clawd budget list && clawd statusline", cwd=self.dir
        )
        assert listed.count("$500.00") == 4, listed
        self.people("import", pathlib.Path("docs/operate/gateway.md").absolute())
        done = threading.Event()
        caller = THREADS.submit(self.call_until, done)
        try:
            for name in self.hosts:
                self.restart(name)
        finally:
            done.set()
        caller.result()
        eventually(lambda: self.billed() == len(self.calls))
        self.people("use", f"https://{self.hosts['a']}:{self.platform.port}", "tls.crt")
        began = time.monotonic()
        self.nodes["a"].terminate()
        assert self.nodes["a"].wait(60) == 0
        idle = time.monotonic() - began
        return f"12 streams of {STREAM} s and {len(self.calls) - 12} calls ended and were billed; an idle node stopped in {idle:.1f} s"


def main():
    threading.Thread(target=Server(("127.0.0.1", 9000), Provider).serve_forever, daemon=True).start()
    renderers = [platforms.helm, platforms.terraform, platforms.compose, platforms.systemd]
    gateways = [Gateway(number, render) for number, render in enumerate(renderers, 1)]
    results = {gateway: THREADS.submit(gateway.check) for gateway in gateways}
    for gateway, result in results.items():
        if result.exception():
            print((gateway.dir / "log").read_text()[-6000:], f"\nrestart-test: {gateway.dir.name} FAILED", flush=True)
        print(f"restart-test: {gateway.dir.name}: {result.result()}", flush=True)


main()
