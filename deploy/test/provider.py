"""A provider of models that accepts only the company's key: provider.py CERTIFICATE KEY."""

import http.server
import json
import ssl
import sys

KEY = "sk-company"
ANSWER = json.dumps({"model": "gpt-5", "choices": [], "usage": {"prompt_tokens": 8, "completion_tokens": 99}})
# The arguments of curl for a call that it answers.
REQUEST = """--json '{"model": "gpt-5", "max_tokens": 100, "messages": []}'"""


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(200 if self.headers["Authorization"] == f"Bearer {KEY}" else 401)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(ANSWER)))
        self.end_headers()
        self.wfile.write(ANSWER.encode())


if __name__ == "__main__":
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*sys.argv[1:])
    server = http.server.ThreadingHTTPServer(("", 443), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.serve_forever()
