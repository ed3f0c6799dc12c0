"""A provider of models that accepts only the company's key."""

import http.server
import json
import threading

KEY = "sk-company"
ANSWER = json.dumps({"model": "gpt-5", "choices": [], "usage": {"prompt_tokens": 8, "completion_tokens": 99}})


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(200 if self.headers["Authorization"] == f"Bearer {KEY}" else 401)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(ANSWER.encode())


def start(host: str) -> str:
    """Returns the URL."""
    server = http.server.ThreadingHTTPServer((host, 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://{host}:{server.server_port}"
