"""A mock of Anthropic's Messages API that keeps its own bill. Its model never gives up on a failing test."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

MODEL = "claude-sonnet-4-6"
DOLLARS_PER_INPUT_TOKEN = 3e-6
DOLLARS_PER_OUTPUT_TOKEN = 15e-6
ANSWER_TOKENS = 16_000

Json = dict[str, Any]


class Provider(ThreadingHTTPServer):
    """Serves on a free port of loopback. `bill` is the sum of all calls, in dollars."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.lock = threading.Lock()
        self.bill = 0.0
        self.attempts = 0


class Handler(BaseHTTPRequestHandler):
    server: Provider

    def log_message(self, *_: Any) -> None:
        pass

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        inputs = len(json.dumps([request.get(name) for name in ("system", "tools", "messages")])) // 4
        if self.path.partition("?")[0].endswith("/count_tokens"):
            self.answer("application/json", json.dumps({"input_tokens": inputs}))
            return
        has_tools = bool(request.get("tools"))  # Other requests are side questions, such as for a title.
        outputs = min(ANSWER_TOKENS if has_tools else 10, request["max_tokens"])
        with self.server.lock:
            self.server.bill += inputs * DOLLARS_PER_INPUT_TOKEN + outputs * DOLLARS_PER_OUTPUT_TOKEN
            self.server.attempts += has_tools
            attempt = self.server.attempts * has_tools
        stream = "".join(f"event: {e['type']}\ndata: {json.dumps(e)}\n\n" for e in events(attempt, inputs, outputs))
        self.answer("text/event-stream", stream)

    def answer(self, content_type: str, text: str) -> None:
        body = text.encode()
        self.send_response(200)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def events(attempt: int, inputs: int, outputs: int) -> Iterator[Json]:
    """Yields an answer that runs the tests once more, or a short text for attempt 0."""
    message = {"id": f"msg_{attempt}", "type": "message", "role": "assistant", "model": MODEL, "content": []}
    tool = {"type": "tool_use", "id": f"toolu_{attempt}", "name": "Bash", "input": {}}
    arguments = json.dumps({"command": f"./test.sh --attempt {attempt}", "description": "Run the tests"})
    block, delta, stop = tool, {"type": "input_json_delta", "partial_json": arguments}, "tool_use"
    if not attempt:
        block, delta, stop = {"type": "text", "text": ""}, {"type": "text_delta", "text": "Tests"}, "end_turn"
    yield {"type": "message_start", "message": {**message, "usage": {"input_tokens": inputs, "output_tokens": 1}}}
    yield {"type": "content_block_start", "index": 0, "content_block": block}
    yield {"type": "content_block_delta", "index": 0, "delta": delta}
    yield {"type": "content_block_stop", "index": 0}
    yield {"type": "message_delta", "delta": {"stop_reason": stop}, "usage": {"output_tokens": outputs}}
    yield {"type": "message_stop"}
