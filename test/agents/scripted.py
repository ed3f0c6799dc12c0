"""OpenAI's chat completions, with answers of the length that each prompt asks for, and with a bill of its own."""

import json
import ssl
import threading
from collections import Counter
from dataclasses import asdict, dataclass
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

MODEL = "gpt-5.4"
INPUT_PRICE, OUTPUT_PRICE = Decimal("2.5") / 1_000_000, Decimal(15) / 1_000_000
"""OpenAI's dollars for a token of that model."""


@dataclass(frozen=True)
class Order:
    """What a prompt asks of the model."""

    user: str
    run: str
    inputs: int
    outputs: int
    seconds: float = 0
    gate: str = ""  # The answer waits until the test opens this gate.

    def prompt(self) -> str:
        return json.dumps(asdict(self)).ljust(4 * self.inputs)

    def input_cost(self) -> Decimal:
        return tokens_of(self.prompt()) * INPUT_PRICE


def tokens_of(prompt: str) -> int:
    """Four bytes make a token, and a message has a frame of eight."""
    return len(prompt) // 4 + 8


class ScriptedProvider(ThreadingHTTPServer):
    """It bills a call when the call arrives, and finishes the answer even if its caller has left."""

    request_queue_size = 2048

    def __init__(self, tls: ssl.SSLContext) -> None:
        super().__init__(("198.18.0.2", 443), Handler)
        self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.changed = threading.Condition()
        self.bills: dict[str, Decimal] = {}  # of each user and of each run
        self.calls: Counter[str] = Counter()  # of each run
        self.gates: dict[str, threading.Event] = {}

    def handle_error(self, *_: Any) -> None:
        """Callers close their connections at any time."""

    def bill(self, payer: str) -> Decimal:
        return self.bills.get(payer, Decimal(0))

    def gate(self, name: str) -> threading.Event:
        return self.gates.setdefault(name, threading.Event())

    def await_calls(self, run: str, count: int, seconds: float) -> bool:
        with self.changed:
            return self.changed.wait_for(lambda: self.calls[run] >= count, seconds)

    def generate(self, request: dict[str, Any]) -> dict[str, int]:
        """Returns the usage when the answer is complete."""
        prompt = request["messages"][0]["content"]
        order = Order(**json.loads(prompt)) if prompt.startswith("{") else Order("customer:ada", "", 0, 9)
        inputs, outputs = tokens_of(prompt), min(order.outputs, request.get("max_completion_tokens", order.outputs))
        with self.changed:
            for payer in order.user, order.run:
                self.bills[payer] = self.bill(payer) + inputs * INPUT_PRICE + outputs * OUTPUT_PRICE
            self.calls[order.run] += 1
            self.changed.notify_all()
        self.gate(order.gate).wait(None if order.gate else order.seconds)
        return {"prompt_tokens": inputs, "completion_tokens": outputs, "total_tokens": inputs + outputs}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: ScriptedProvider

    def log_message(self, *_: Any) -> None:
        pass

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        usage = self.server.generate(request)
        head = {"id": "chatcmpl-1", "created": 1, "model": MODEL}
        choice, message = {"index": 0, "finish_reason": "stop"}, {"role": "assistant", "content": "Done."}
        if request.get("stream"):
            chunks: list[dict[str, Any]] = [{"choices": [choice | {"delta": message}]}]
            if request.get("stream_options", {}).get("include_usage"):
                chunks.append({"choices": [], "usage": usage})
            events = [json.dumps(head | {"object": "chat.completion.chunk"} | chunk) for chunk in chunks]
            kind, body = "text/event-stream", "".join(f"data: {event}\n\n" for event in [*events, "[DONE]"])
        else:
            whole = {"object": "chat.completion", "choices": [choice | {"message": message}], "usage": usage}
            kind, body = "application/json", json.dumps(head | whole)
        self.wfile.write(
            f"HTTP/1.1 200 OK\r\nContent-Type: {kind}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
        )
