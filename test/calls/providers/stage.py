"""`clawd run` behind a proxy that answers for every host, so that calls keep their real addresses."""

import base64
import http.client
import json
import os
import ssl
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit

CLAWD, HOME = os.environ["CLAWD"], Path.home()
PATIENCE = 120
ANSWER = json.dumps({"usage": {"input_tokens": 100, "output_tokens": 10}}).encode()


class Providers(ThreadingHTTPServer):
    """Accepts every request, and notes its URL in `seen`."""

    def __init__(self, hosts: set[str]) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.seen: list[str] = []
        self.certificate, key = HOME / "providers.pem", HOME / "providers.key"
        command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=providers"
        names = "subjectAltName=" + ",".join("DNS:" + host for host in hosts)
        files = ["-keyout", str(key), "-out", str(self.certificate)]
        subprocess.run([*command.split(), *files, "-addext", names], check=True, capture_output=True)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(self.certificate, key)
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Providers

    def log_message(self, *_: object) -> None:
        pass

    def do_CONNECT(self) -> None:
        self.wfile.write(b"HTTP/1.1 200 -\r\n\r\n")
        self.request = self.server.tls.wrap_socket(self.request, server_side=True)
        self.setup()
        self.close_connection = False

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.seen.append(f"https://{self.headers['Host']}{self.path}")
        head = f"HTTP/1.1 200 -\r\nContent-Type: application/json\r\nContent-Length: {len(ANSWER)}\r\n\r\n"
        self.wfile.write(head.encode() + ANSWER)

    do_PUT = do_PATCH = do_POST


class Run:
    """A run whose program only tells its environment. The caller makes the calls of that program."""

    def __init__(self, providers: Providers, agent: str, *flags: str) -> None:
        self.agent = agent
        program = "import json, os, sys; print(json.dumps(dict(os.environ)), flush=True); sys.stdin.read()"
        outside = {
            "HTTPS_PROXY": f"http://127.0.0.1:{providers.server_port}",
            "SSL_CERT_FILE": str(providers.certificate),
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        command = [CLAWD, "run", "--agent", agent, *flags, "--", sys.executable, "-S", "-c", program]
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(
            command, stdin=pipe, stdout=pipe, stderr=pipe, text=True, env=os.environ | outside, cwd=HOME
        )
        assert self.process.stdout
        self.environment: dict[str, str] = json.loads(self.process.stdout.readline() or sys.exit(self.end()))
        self.tls = ssl.create_default_context(cafile=self.environment["SSL_CERT_FILE"])

    def send(self, method: str, url: str, kind: str, body: bytes, tag: str = "") -> str | None:
        """Returns the message of a refusal, or None if the provider has answered."""
        proxy, to = urlsplit(self.environment["HTTPS_PROXY"]), urlsplit(url)
        connection = http.client.HTTPSConnection("127.0.0.1", proxy.port, context=self.tls, timeout=PATIENCE)
        password = base64.b64encode(f"{proxy.username}:{proxy.password}".encode()).decode()
        connection.set_tunnel(to.netloc, 443, {"Proxy-Authorization": "Basic " + password})
        headers = {"Content-Type": kind, "Authorization": "Bearer made-up", "X-Clawd-Tag": tag}
        connection.request(method, to.path, body, headers)
        text = connection.getresponse().read()
        connection.close()
        return None if text == ANSWER else str(json.loads(text)["message"])

    def end(self) -> str:
        """Returns the closing lines."""
        return self.process.communicate(timeout=PATIENCE)[1]

    def billed_tags(self) -> set[str]:
        """Returns the tags of the calls that have cost money. Call it after `end`."""
        command = [CLAWD, "usage", self.agent, "--group-by", "tag", "--addr", "run", "-o", "json"]
        items = json.loads(subprocess.check_output(command))["items"]
        return {item.get("tag") for item in items if float(item.get("amount") or 0) > 0}
