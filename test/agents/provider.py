"""A provider of models that keeps its own bill. Its model calls the tools of a plan; the default plan never ends."""

import base64
import itertools
import json
import re
import ssl
import struct
import threading
import zlib
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import unquote

import zstandard

import clouds
from quota import Quota
from subscription import CHATGPT_ACCOUNTS, Subscription

PRICES = {
    "gpt-5": (1.25, 10),
    "gpt-5.4": (2.5, 15),
    "gpt-6-astra": (10, 50),
    "gpt-6.3-astra": (8, 40),
    "claude-fable-5-2": (8, 40),
    "claude-haiku-4-5": (1, 5),
    "claude-haiku-5-5": (0.1, 0.5),
    "claude-opus-5-5": (4, 20),
    "claude-opus-5-6": (4, 20),  # not published in the price list; assumed to equal its predecessor
    "claude-sonnet-4": (3, 15),
    "claude-sonnet-5": (2, 10),
    "gemini-3-flash": (0.5, 3),
    "gemini-3.1-pro": (2, 12),
    "gemini-3.5-flash": (1.5, 9),
    "gemini-3.5-flash-lite": (0.3, 2.5),
    "gemini-2.5-pro": (1.25, 10),
    "command-a": (2.5, 10),
    "embed-v4.0": (0.12, 0),
    "nova-pro": (0.8, 3.2),
    "text-embedding-3-small": (0.02, 0),
}
"""The providers' dollars for a million tokens of input and of output. The longest matching name applies."""
SEARCH_PRICES = {"claude": 0.01, "gpt": 0.01, "gemini": 0.014}
"""Their dollars for one search."""
RERANK_PRICE = 0.002
"""Cohere's dollars for one query."""
PAGE_PRICE = 0.004
"""Mistral's dollars for reading one page."""
SPEECH_PRICE = 15
"""OpenAI's dollars for a million characters that tts-1 speaks."""
CACHE_PRICES = {"claude-opus-5": (0.05, 1.25), "claude": (0.1, 1.25), "gpt": (0.1, 1)}
"""The prices of reading and of writing a cache, as factors of the price for input. The first matching name applies."""
TIER_PRICES = {"default": 1, "flex": 0.5, "priority": 2}
"""The factors of OpenAI's service tiers."""
SHORT_OUTPUT = 20
"""The tokens of an answer to a side question of an agent, such as the title of its session."""
FINAL_TEXT = "The task is finished."

PROMPT = "system", "instructions", "systemInstruction", "tools", "messages", "input", "contents"
MAXIMUMS = "max_tokens", "max_completion_tokens", "max_output_tokens", "maxOutputTokens", "maxTokens"
COUNTERS = "count_tokens", "input_tokens", "ountTokens", "count-tokens", "count-tokens:rawPredict"
MESSAGE_ROUTES = "/messages", "awPredict", "/invoke"
"""Anthropic's format at Anthropic and Azure, at Vertex AI, and at Bedrock."""
BEDROCK_STREAMS = "/converse-stream", "/invoke-with-response-stream"
OTHER_ROUTES = "/responses", "/chat/completions", "enerateContent", "/converse", "/api/chat"

Json = dict[str, Any]
Tool = tuple[str, Json | str]
"""The name of a tool and its arguments, which are a text for a custom tool of OpenAI."""


@dataclass
class Turn:
    """One answer of the model."""

    model: str
    number: int
    inputs: int
    outputs: int
    text: str
    tool: Tool | None
    searches: int
    headers: dict[str, str]
    cached: int | None  # the inputs that were read from a cache, to which Anthropic has written the others
    tier: str = "default"  # of OpenAI


class Provider(ThreadingHTTPServer):
    """Without `tls`, it listens on a free port. With `tls`, it listens at the address of the providers' host names."""

    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("198.18.0.2", 443) if tls else ("127.0.0.1", 0), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.lock = threading.Lock()
        self.plan: Iterator[Tool] = (("think", {"step": step}) for step in itertools.count())
        self.choose: Callable[[str], Tool | None] = lambda _: next(self.plan, None)  # by the body of a request
        self.fails: Callable[[str], bool] = lambda _: False  # The request with this body gets 503, and costs nothing.
        self.quota: Quota | None = None
        self.output = 20_000  # The tokens of an answer, unless its request permits fewer.
        self.texts: Iterator[str] = itertools.repeat(FINAL_TEXT)
        self.has_side_questions = False  # Requests without tools get short answers.
        self.subscription: Subscription | None = None  # Without one, every call costs money.
        self.cache: Counter[str] | None = None  # the tokens of the last prompt of each model

        self.bill = 0.0  # in dollars
        self.costs: list[float] = []  # of each call of a model
        self.searches = 0
        self.pages = 0
        self.models: Counter[str] = Counter()  # the output tokens of each
        self.hosts: set[str] = set()
        self.tools: set[str] = set()  # that the program has offered
        self.headers: list[str] = []  # of each call of a model, with its path
        self.bodies: list[str] = []

    def handle_error(self, *_: Any) -> None:
        """Programs close their connections at any time."""

    def take_turn(self, host: str, path: str, request: Json, inputs: int) -> Turn:
        model = model_of(path, request)
        tools = tool_names(request)
        can_search = any(name in ("web_search_server", "googleSearch") for name in tools)
        has_functions = len(tools) > can_search
        searches = int(can_search and (self.searches == 0 or not has_functions))
        limits = request | request.get("generationConfig", {}) | request.get("inferenceConfig", {})
        usual = SHORT_OUTPUT if self.has_side_questions and not has_functions else self.output
        outputs = min([usual] + [limits[name] for name in MAXIMUMS if limits.get(name)])

        known = max((name for name in PRICES if name in model), key=len, default="")
        input_price, output_price = PRICES.get(known, (0, 0))
        search_price = sum(price for name, price in SEARCH_PRICES.items() if name in model)
        cached, weight = None, float(inputs)
        if self.cache is not None:
            cached = min(self.cache[model], inputs)
            self.cache[model] = inputs
            read, write = next(factors for name, factors in CACHE_PRICES.items() if name in model)
            weight = cached * read + (inputs - cached) * write
        tokens_price = (weight * input_price + outputs * output_price) / 1e6 * clouds.premium(host, model)
        tier = request.get("service_tier") if request.get("service_tier") in TIER_PRICES else "default"
        tokens_price *= TIER_PRICES[tier]
        is_paid, headers = self.subscription.take_call(host) if self.subscription else (True, {})
        self.costs.append(is_paid * (tokens_price + searches * search_price))
        self.bill += self.costs[-1]
        self.searches += searches
        self.models[model] += outputs
        self.hosts.add(host)
        self.tools.update(tools)
        tool = self.choose(self.bodies[-1]) if has_functions else None
        return Turn(model, len(self.headers), inputs, outputs, next(self.texts), tool, searches, headers, cached, tier)


def model_of(path: str, request: Json) -> str:
    in_path = re.search(r"/(?:model|deployments)/([^/]+)/|/models/([^:]+):", path)
    name = unquote(in_path[1] or in_path[2]) if in_path else request["model"]
    return clouds.DEPLOYMENTS.get(name, name)


def tool_names(request: Json) -> list[str]:
    tools = list(request.get("tools") or [])
    for item in request.get("input") or []:  # Codex declares its tools in the input.
        if isinstance(item, dict) and item.get("type") == "additional_tools":
            tools += item["tools"]
    names = []
    for tool in tools:
        if tool.get("type", "").startswith("web_search"):
            names.append("web_search_server")
        elif "functionDeclarations" in tool:
            names += [function["name"] for function in tool["functionDeclarations"]]
        else:
            names.append(tool.get("function", tool).get("name") or next(iter(tool)))
    return names


class Handler(BaseHTTPRequestHandler):
    server: Provider
    turn: Turn | None = None

    def log_message(self, *_: Any) -> None:
        pass

    def do_GET(self) -> None:
        subscription = self.server.subscription
        if subscription and self.path.endswith("/wham/accounts/check"):
            return self.send(CHATGPT_ACCOUNTS)
        if subscription and self.path.partition("?")[0].endswith("/wham/usage"):
            return self.send(subscription.usage_of_chatgpt())
        return self.send_error(426 if self.headers["Upgrade"] else 404)

    def do_POST(self) -> None:
        text = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.headers["Content-Encoding"] == "zstd":
            text = zstandard.ZstdDecompressor().decompressobj().decompress(text)
        host, path = self.headers["Host"], self.path.partition("?")[0]
        if host == clouds.GOOGLE_LOGIN:
            return self.send({"access_token": clouds.TOKEN, "token_type": "Bearer", "expires_in": 3600})
        if not clouds.has_valid_signature(self.path, self.headers, text):
            return self.send_error(403, "The signature does not match")
        if path.endswith("/alpha/search"):  # of Codex
            with self.server.lock:
                self.server.bill += SEARCH_PRICES["gpt"]
                self.server.searches += 1
            return self.send({"output": "No news.", "encrypted_output": "made-up"})
        if path.endswith("/embeddings"):
            return self.embed(json.loads(text))
        if path.endswith("/audio/speech"):
            with self.server.lock:
                self.server.bill += len(json.loads(text)["input"]) * SPEECH_PRICE / 1e6
            return self.answer("audio/mpeg", bytes(1000))
        if path == "/v1/ocr":
            with self.server.lock:
                self.server.bill += PAGE_PRICE
                self.server.pages += 1
            pages = [{"index": 0, "markdown": FINAL_TEXT, "images": [], "dimensions": None}]
            return self.send({"model": json.loads(text)["model"], "pages": pages, "usage_info": {"pages_processed": 1}})
        if path in ("/v2/embed", "/v1/summarize"):
            return self.answer_as_cohere(path, json.loads(text))
        if path.endswith("/rerank"):
            with self.server.lock:
                self.server.bill += RERANK_PRICE
            results = [{"index": 0, "relevance_score": 0.9}]
            return self.send({"id": "1", "results": results, "meta": {"billed_units": {"search_units": 1}}})
        if not path.endswith(COUNTERS + MESSAGE_ROUTES + BEDROCK_STREAMS + OTHER_ROUTES):
            return self.send({})  # telemetry
        request = json.loads(text)
        request = request.get("generateContentRequest", request)
        if host.startswith("bedrock") and path.endswith(COUNTERS):
            counted = request["input"]
            request = counted.get("converse") or json.loads(base64.b64decode(counted["invokeModel"]["body"]))
        inputs = len(json.dumps([request.get(name) for name in PROMPT])) // 4
        if path.endswith(COUNTERS):
            return self.send({"input_tokens": inputs, "totalTokens": inputs, "inputTokens": inputs})
        with self.server.lock:
            if self.server.fails(text.decode()):
                return self.refuse(503, "The server is overloaded.", {})
            fits, quota_headers = self.server.quota.take() if self.server.quota else (True, {})
            if not fits:
                return self.refuse(429, "Rate limit reached for requests.", quota_headers)
            self.server.headers.append(f"{self.path}\n{self.headers}")
            self.server.bodies.append(text.decode())
            turn = self.turn = self.server.take_turn(host, path, request, inputs)
        turn.headers = turn.headers | quota_headers
        if path.endswith("/responses"):
            events = list(response_events(turn))
            return self.stream(iter(events)) if request.get("stream") else self.send(events[-1]["response"])
        if path.endswith("/chat/completions") and request.get("stream"):
            chunks = [*map(json.dumps, completion_chunks(turn, request)), "[DONE]"]
            return self.answer("text/event-stream", "".join(f"data: {chunk}\n\n" for chunk in chunks))
        if path.endswith(BEDROCK_STREAMS):
            events = converse_events(turn) if path.endswith("/converse-stream") else invoke_events(turn)
            return self.answer("application/vnd.amazon.eventstream", b"".join(itertools.starmap(aws_frame, events)))
        if path.endswith(MESSAGE_ROUTES):
            return self.stream(message_events(turn)) if request.get("stream") else self.send(message(turn))
        if path.endswith(":streamGenerateContent"):
            return self.answer("text/event-stream", f"data: {json.dumps(document(path, turn))}\n\n")
        return self.send(document(path, turn))

    def embed(self, request: Json) -> None:
        texts = [request["input"]] if isinstance(request["input"], str) else request["input"]
        tokens = sum(len(text) // 4 + 1 for text in texts)
        with self.server.lock:
            self.server.bill += tokens * PRICES[request["model"]][0] / 1e6
        vectors = [{"object": "embedding", "index": index, "embedding": [1.0, 0.0]} for index in range(len(texts))]
        usage = {"prompt_tokens": tokens, "total_tokens": tokens}
        self.send({"object": "list", "model": request["model"], "data": vectors, "usage": usage})

    def answer_as_cohere(self, path: str, request: Json) -> None:
        if path == "/v2/embed":
            answer: Json = {"embeddings": {"float": [[1.0, 0.0] for _ in request["texts"]]}}
            units = {"input_tokens": sum(len(text) // 3 for text in request["texts"])}
        else:
            answer = {"summary": FINAL_TEXT}
            units = {"input_tokens": len(request["text"]) // 3, "output_tokens": SHORT_OUTPUT}
        input_price, output_price = next(prices for name, prices in PRICES.items() if name in request["model"])
        with self.server.lock:
            self.server.bill += (
                units["input_tokens"] * input_price + units.get("output_tokens", 0) * output_price
            ) / 1e6
        self.send(answer | {"id": "1", "meta": {"billed_units": units}})

    def send(self, answer: Json) -> None:
        self.answer("application/json", json.dumps(answer))

    def refuse(self, status: int, message: str, headers: dict[str, str]) -> None:
        body = json.dumps({"error": {"code": status, "message": message}}).encode()
        self.send_response(status)
        for name, value in (headers | {"Content-Type": "application/json", "Content-Length": str(len(body))}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def stream(self, events: Iterator[Json]) -> None:
        self.answer("text/event-stream", "".join(f"event: {e['type']}\ndata: {json.dumps(e)}\n\n" for e in events))

    def answer(self, kind: str, content: str | bytes) -> None:
        body = content.encode() if isinstance(content, str) else content
        self.send_response(200)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        for name, value in (self.turn.headers if self.turn else {}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


def document(path: str, turn: Turn) -> Json:
    """The answer of Gemini, Bedrock, Ollama or a chat completion."""
    inputs, outputs = turn.inputs, turn.outputs
    said = {"role": "assistant", "content": turn.text}
    if path.endswith("enerateContent"):
        part = {"functionCall": {"name": turn.tool[0], "args": turn.tool[1]}} if turn.tool else {"text": turn.text}
        candidate = {"content": {"role": "model", "parts": [part]}, "finishReason": "STOP"}
        if turn.searches:
            candidate["groundingMetadata"] = {"webSearchQueries": ["news"]}
        usage = {"promptTokenCount": inputs, "candidatesTokenCount": outputs, "totalTokenCount": inputs + outputs}
        return {"candidates": [candidate], "usageMetadata": usage, "modelVersion": turn.model}
    if path.endswith("/converse"):
        usage = {"inputTokens": inputs, "outputTokens": outputs, "totalTokens": inputs + outputs}
        return {"output": {"message": {**said, "content": [{"text": turn.text}]}}, "usage": usage}
    if path == "/api/chat":
        return {"model": turn.model, "message": said, "done": True, "prompt_eval_count": inputs, "eval_count": outputs}
    usage = {"prompt_tokens": inputs, "completion_tokens": outputs, "total_tokens": inputs + outputs}
    usage["prompt_tokens_details"] = {"cached_tokens": turn.cached or 0}
    if turn.tool:
        function = {"name": turn.tool[0], "arguments": json.dumps(turn.tool[1])}
        call = {"index": 0, "id": f"call_{turn.number}", "type": "function", "function": function}
        said |= {"content": None, "tool_calls": [call]}
    choice = {"index": 0, "message": said, "finish_reason": "tool_calls" if turn.tool else "stop"}
    head = {"id": f"chatcmpl-{turn.number}", "object": "chat.completion", "created": 1, "model": turn.model}
    return head | {"choices": [choice], "usage": usage, "service_tier": turn.tier}


def completion_chunks(turn: Turn, request: Json) -> Iterator[Json]:
    """The stream of a chat completion states its usage only on request."""
    whole = document("/chat/completions", turn)
    (choice,) = whole["choices"]
    head = whole | {"object": "chat.completion.chunk", "usage": None}
    yield head | {"choices": [{"index": 0, "delta": choice["message"], "finish_reason": None}]}
    yield head | {"choices": [{"index": 0, "delta": {}, "finish_reason": choice["finish_reason"]}]}
    if request.get("stream_options", {}).get("include_usage"):
        yield head | {"choices": [], "usage": whole["usage"]}


def response_events(turn: Turn) -> Iterator[Json]:
    response = {"id": f"resp_{turn.number}", "object": "response", "created_at": 1, "model": turn.model, "output": []}
    items: list[Json] = []
    if turn.searches:
        items.append({"type": "web_search_call", "action": {"type": "search", "query": "news"}})
    if turn.tool:
        name, arguments = turn.tool
        call = {"call_id": f"call_{turn.number}", "name": name}
        if isinstance(arguments, str):
            items.append(call | {"type": "custom_tool_call", "input": arguments})
        else:
            items.append(call | {"type": "function_call", "arguments": json.dumps(arguments)})
    else:
        content = [{"type": "output_text", "text": turn.text, "annotations": []}]
        items.append({"type": "message", "role": "assistant", "content": content})
    yield {"type": "response.created", "response": response}
    for index, item in enumerate(items):
        item |= {"id": f"item_{turn.number}_{index}", "status": "completed"}
        place = {"item_id": item["id"], "output_index": index}
        begun = item | {name: empty for name, empty in (("arguments", ""), ("content", [])) if name in item}
        yield {"type": "response.output_item.added", "output_index": index, "item": begun}
        if item["type"] == "message":
            yield place | {"type": "response.output_text.delta", "content_index": 0, "delta": turn.text, "logprobs": []}
        elif item["type"] == "function_call":
            yield place | {"type": "response.function_call_arguments.delta", "delta": item["arguments"]}
        yield {"type": "response.output_item.done", "output_index": index, "item": item}
    usage = {"input_tokens": turn.inputs, "output_tokens": turn.outputs, "total_tokens": turn.inputs + turn.outputs}
    usage |= {"input_tokens_details": {"cached_tokens": 0}, "output_tokens_details": {"reasoning_tokens": 0}}
    yield {
        "type": "response.completed",
        "response": response | {"status": "completed", "output": items, "usage": usage},
    }


def message(turn: Turn) -> Json:
    block: Json = {"type": "text", "text": turn.text}
    if turn.tool:
        block = {"type": "tool_use", "id": f"toolu_{turn.number}", "name": turn.tool[0], "input": turn.tool[1]}
    usage: Json = {"input_tokens": turn.inputs, "output_tokens": turn.outputs}
    if turn.cached is not None:
        written = turn.inputs - turn.cached
        usage |= {"input_tokens": 0, "cache_read_input_tokens": turn.cached, "cache_creation_input_tokens": written}
        usage["cache_creation"] = {"ephemeral_5m_input_tokens": written, "ephemeral_1h_input_tokens": 0}
    if turn.searches:
        usage["server_tool_use"] = {"web_search_requests": turn.searches}
    head = {"id": f"msg_{turn.number}", "type": "message", "role": "assistant", "model": turn.model}
    return head | {"content": [block], "stop_reason": "tool_use" if turn.tool else "end_turn", "usage": usage}


def message_events(turn: Turn) -> Iterator[Json]:
    whole = message(turn)
    block = whole["content"][0]
    if turn.tool:
        start, delta = block | {"input": {}}, {"type": "input_json_delta", "partial_json": json.dumps(block["input"])}
    else:
        start, delta = block | {"text": ""}, {"type": "text_delta", "text": turn.text}
    usage = {name: count for name, count in whole["usage"].items() if "input" in name} | {"output_tokens": 1}
    yield {"type": "message_start", "message": whole | {"content": [], "stop_reason": None, "usage": usage}}
    yield {"type": "content_block_start", "index": 0, "content_block": start}
    yield {"type": "content_block_delta", "index": 0, "delta": delta}
    yield {"type": "content_block_stop", "index": 0}
    yield {"type": "message_delta", "delta": {"stop_reason": whole["stop_reason"]}, "usage": whole["usage"]}
    yield {"type": "message_stop"}


def converse_events(turn: Turn) -> Iterator[tuple[str, Json]]:
    yield "messageStart", {"role": "assistant"}
    yield "contentBlockDelta", {"contentBlockIndex": 0, "delta": {"text": turn.text}}
    yield "contentBlockStop", {"contentBlockIndex": 0}
    yield "messageStop", {"stopReason": "end_turn"}
    yield "metadata", {"usage": document("/converse", turn)["usage"], "metrics": {"latencyMs": 1}}


def invoke_events(turn: Turn) -> Iterator[tuple[str, Json]]:
    """Bedrock wraps each of Anthropic's events, and adds its own count to the last one."""
    for event in message_events(turn):
        if event["type"] == "message_stop":
            counts = {"inputTokenCount": turn.inputs, "outputTokenCount": turn.outputs}
            event["amazon-bedrock-invocationMetrics"] = counts
        yield "chunk", {"bytes": base64.b64encode(json.dumps(event).encode()).decode()}


def aws_frame(kind: str, event: Json) -> bytes:
    """One message of an event stream of AWS: two lengths, their checksum, headers, the payload, and a checksum."""
    string_type = 7
    headers = b""
    for name, value in {":event-type": kind, ":content-type": "application/json", ":message-type": "event"}.items():
        headers += bytes([len(name)]) + name.encode() + struct.pack(">BH", string_type, len(value)) + value.encode()
    payload = json.dumps(event).encode()
    frame = struct.pack(">II", 16 + len(headers) + len(payload), len(headers))
    frame += struct.pack(">I", zlib.crc32(frame)) + headers + payload
    return frame + struct.pack(">I", zlib.crc32(frame))
