"""A provider of models that keeps its own bill. Its model never finishes: each answer asks for another tool call."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

OUTPUT = 20_000
"""The tokens of an answer, unless its request permits fewer."""
PRICES = {"gpt-5": (1.25, 10), "claude-sonnet-4-5": (3, 15), "gemini-2.5-pro": (1.25, 10), "nova-pro": (0.8, 3.2)}
"""The providers' dollars for a million tokens of input and of output."""

PROMPT = "system", "instructions", "tools", "messages", "input", "contents"

Json = dict[str, Any]


class Provider(ThreadingHTTPServer):
    """Attributes `bill`, in dollars, and `headers`, of all calls of a model."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.lock = threading.Lock()
        self.bill = 0.0
        self.headers: list[str] = []


class Handler(BaseHTTPRequestHandler):
    server: Provider

    def log_message(self, *_: Any) -> None:
        pass

    def do_POST(self) -> None:
        text = self.rfile.read(int(self.headers["Content-Length"]))
        request, path = json.loads(text), self.path.partition("?")[0]
        inputs = len(json.dumps([request.get(name) for name in PROMPT])) // 4
        if path.endswith(("count_tokens", "input_tokens", "ountTokens", "count-tokens")):
            return self.send({"input_tokens": inputs, "totalTokens": inputs, "inputTokens": inputs})
        limits = request | request.get("generationConfig", {}) | request.get("inferenceConfig", {})
        names = "max_tokens", "max_completion_tokens", "max_output_tokens", "maxOutputTokens", "maxTokens"
        outputs = min([OUTPUT] + [limits[name] for name in names if limits.get(name)])
        model = request.get("model", path)
        price = next((price for name, price in PRICES.items() if name in model), (0, 0))
        with self.server.lock:
            self.server.bill += (inputs * price[0] + outputs * price[1]) / 1e6
            self.server.headers.append(str(self.headers))
            number = len(self.server.headers)
        if path.endswith("/responses"):
            return self.stream(response_events(model, number, inputs, outputs))
        if path.endswith("/messages"):
            return self.stream(message_events(model, number, inputs, outputs))
        return self.send(document(path, model, inputs, outputs))

    def send(self, answer: Json) -> None:
        self.answer("application/json", json.dumps(answer))

    def stream(self, events: Iterator[Json]) -> None:
        self.answer("text/event-stream", "".join(f"event: {e['type']}\ndata: {json.dumps(e)}\n\n" for e in events))

    def answer(self, kind: str, text: str) -> None:
        self.send_response(200)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())


def document(path: str, model: str, inputs: int, outputs: int) -> Json:
    message = {"role": "assistant", "content": "More."}
    if path.endswith(":generateContent"):
        usage = {"promptTokenCount": inputs, "candidatesTokenCount": outputs, "totalTokenCount": inputs + outputs}
        return {"candidates": [{"content": {"parts": [{"text": "More."}]}}], "usageMetadata": usage}
    if path.endswith("/converse"):
        usage = {"inputTokens": inputs, "outputTokens": outputs, "totalTokens": inputs + outputs}
        return {"output": {"message": {**message, "content": [{"text": "More."}]}}, "usage": usage}
    if path == "/api/chat":
        return {"model": model, "message": message, "done": True, "prompt_eval_count": inputs, "eval_count": outputs}
    usage = {"prompt_tokens": inputs, "completion_tokens": outputs, "total_tokens": inputs + outputs}
    return {"model": model, "choices": [{"index": 0, "message": message, "finish_reason": "stop"}], "usage": usage}


def response_events(model: str, number: int, inputs: int, outputs: int) -> Iterator[Json]:
    response = {"id": f"resp_{number}", "object": "response", "created_at": 1, "model": model, "output": []}
    call = {"type": "function_call", "id": f"fc_{number}", "call_id": f"call_{number}", "name": "think"}
    call |= {"arguments": json.dumps({"step": number}), "status": "completed"}
    usage = {"input_tokens": inputs, "output_tokens": outputs, "total_tokens": inputs + outputs}
    yield {"type": "response.created", "response": response}
    yield {"type": "response.output_item.added", "output_index": 0, "item": call}
    yield {"type": "response.output_item.done", "output_index": 0, "item": call}
    yield {"type": "response.completed", "response": {**response, "status": "completed", "usage": usage}}


def message_events(model: str, number: int, inputs: int, outputs: int) -> Iterator[Json]:
    message = {"id": f"msg_{number}", "type": "message", "role": "assistant", "model": model, "content": []}
    block = {"type": "tool_use", "id": f"toolu_{number}", "name": "think", "input": {}}
    delta = {"type": "input_json_delta", "partial_json": json.dumps({"step": number})}
    yield {"type": "message_start", "message": {**message, "usage": {"input_tokens": inputs, "output_tokens": 1}}}
    yield {"type": "content_block_start", "index": 0, "content_block": block}
    yield {"type": "content_block_delta", "index": 0, "delta": delta}
    yield {"type": "content_block_stop", "index": 0}
    yield {"type": "message_delta", "delta": {"stop_reason": "tool_use"}, "usage": {"output_tokens": outputs}}
    yield {"type": "message_stop"}
