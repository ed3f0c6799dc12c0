"""A service with the Python SDK at its defaults: worker.py PORT NODES MODEL."""

import json
import signal
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from openclaw_rating import OpenClawClient, RateLimitError

port, nodes, model = sys.argv[1:]
client = OpenClawClient(base_url=nodes, ai_base_url=model + "/v1")


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            client.invoke_ai(agent=self.headers["X-Clawd-Agent"], **body)
        except RateLimitError:
            self.send_response_only(429)
        else:
            self.send_response_only(200)
        self.end_headers()


with client, ThreadingHTTPServer(("127.0.0.1", int(port)), Handler) as server:
    server.daemon_threads = False  # The end of the block then waits for the open calls.
    signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
    server.serve_forever()
