"""What a request for a model can use at most. The sidecar has the same rules and the same test vectors."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from . import _facts as facts
from ._models import JSON, PricedCall
from ._recording import recording_length
from ._usage import ATTACHMENT, DECISIONS, listed, member, model_name, number, tier_of, tokens_in

MAXIMA = ("max_tokens", "max_completion_tokens", "max_output_tokens")

# A token covers at least one byte of text. These bounds are for the tokens that a provider adds to a request.
TEMPLATE, TOOLS, DEFINED_TOOL = 256, 1024, 8192
IMAGE, GENERATED_IMAGE = 16_384, 32_768
MOST_CHOICES, MOST_TOKENS = 1_000_000, 1 << 31
AMPLE_OUTPUT = 16_384
"""The estimate for a response in the background without a maximum. No wrapper sees its usage."""
ASSUMED_SECONDS = 10
LARGEST_RECORDING = 32 << 20

# For each route of text: the members with its prompt, and those with its maximum.
CHAT = ("messages",), ("max_tokens", "max_completion_tokens", "n_predict")
COMPLETIONS = ("prompt", "suffix"), ("max_tokens", "n_predict")
RESPONSES = ("input", "instructions"), ("max_output_tokens",)
MESSAGES = ("messages", "system"), ("max_tokens",)
ANY = ("messages", "system", "input", "instructions", "prompt"), MAXIMA
Route = tuple[tuple[str, ...], tuple[str, ...]]

STORED = ("previous_response_id", "conversation", "container", "thread", "resumption")
"""Members with which the provider adds input that it has stored."""
UNBOUNDED = ("plugins", "search_parameters", "models", "data_sources", "mcp_servers", "fallbacks", "multi_agent")
KNOWN = frozenset(
    {*ANY[0], *MAXIMA, *STORED, *UNBOUNDED, "model", "requests", "n", "best_of", "tools", "functions", "max_tool_calls"}
    | {"response_format", "text", "modalities", "web_search_options", "service_tier", "speed", "inference_geo"}
    | {"cache_control", "prompt_cache_options", "context_management"}
)
"""What counts of the arguments of a framework, which also have its own objects."""
MEDIA = re.compile(r"(image|audio|video|document|file)_url|input_audio|file|file_id|(file|inline)_data")
IMAGE_PART = re.compile(r"image|image_url|input_image|image_generation_call|computer_screenshot")
TEXT_PART = re.compile(
    r"|message|refusal|reasoning|(redacted_)?thinking|compaction|tool_reference|input_json"
    r"|.*(text|_call|_output|_result|_error|tool_use)"
)
DEFINED = re.compile(
    r"(local_)?shell|apply_patch|computer(_use_preview)?|tool_search"
    r"|(bash|text_editor|computer|computer_toolset|browser_toolset|memory|wait)_20\d+"
)
SHOWN_TOOLS = ("code_interpreter", "file_search", "image_generation")
"""Tools with a fee whose use an answer shows."""
MODEL_IN_PATH = re.compile(r"/(?:deployments|engines|models(?=/[^/]+:))/([^/:]+)[/:]")
VIDEO = re.compile(r"/videos(/(generations|edits|extensions|[^/]+/remix))?")


def priced(request: Mapping[str, Any], path: str, provider: str, default_output: int) -> PricedCall:
    """Describe a request. `path` is its route without a version, or empty for the arguments of a framework."""
    files = [file for _, file in listed(request, "extra_files")]
    members = {
        name: value
        for name, value in request.items()
        if value is not None and not name.startswith("extra_") and (path or name in KNOWN)
    }
    reader = _Reader(json.loads(json.dumps(members, default=_as_json, skipkeys=True)), files, provider)
    call: JSON = reader.read(path) | {"provider": model_name(provider), "free": provider == "free"}
    call["default_output_tokens"] = default_output
    most = (
        0 if call.get("no_output") else (call.get("max_output_tokens") or default_output) * (call.get("choices") or 1)
    )
    output = reader.usual_output or most
    bound = {name: value for name, value in call.items() if value}
    return PricedCall(
        bound,
        max(1, call["input_tokens"] + output),
        reader.units,
        reader.output_class,
        exact_units=reader.exact_units,
        hides_output=bool(reader.usual_output) or (call.get("requests", 0) > 1 and not reader.reruns),
        hidden_tool=reader.hidden_tool,
        routable=bool(path and _text_route(path)) and not path.endswith("/compact"),
    )


def _as_json(value: Any) -> Any:
    if type(value).__name__ in ("NotGiven", "Omit"):  # what the clients pass for an argument that was left out
        return None
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, bytes):
        return "." * len(value)
    if hasattr(value, "model_dump") and not isinstance(value, type):
        return value.model_dump(exclude_none=True)
    if isinstance(value, Iterator):  # reading it would use it up, so it counts as a part of unknown size
        return {"type": "iterator"}
    return list(value) if isinstance(value, Sequence) else str(value)


def _upload(file: Any) -> tuple[int, bytes]:
    """The size of an upload, and its content unless that is too large. The size is 0 if it is unknown."""
    content = file[1] if isinstance(file, tuple) else file
    if isinstance(content, (bytes, str)):
        return len(content), content if isinstance(content, bytes) else b""
    try:
        at, size = content.tell(), content.seek(0, os.SEEK_END)
        content.seek(0)
        data = content.read() if size <= LARGEST_RECORDING else b""
        content.seek(at)
    except (AttributeError, OSError, ValueError):
        return 0, b""
    return int(size), data if isinstance(data, bytes) else b""


def _size(value: Any) -> int:
    return len(json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode(errors="replace"))


class _Reader:
    """Reads one request.

    Attributes:
        units: what is billed beside tokens, if the answer does not state it.
        usual_output: the estimate for an answer whose maximum is far too high.
        output_class: the class of all output, if the answer does not state it.
    """

    def __init__(self, body: JSON, files: list[Any], provider: str) -> None:
        self.body, self.files, self.provider = body, files, provider
        self.exact_units = self.hidden_tool = False
        self.call: JSON = {}
        self.units: JSON = {}
        self.usual_output, self.output_class = 0, ""
        self.text = 0  # bytes of the prompt, for the estimate
        self.attached = 0  # bytes of the body that are not text
        self.added = 0  # tokens that the provider may add
        self.images = 0
        self.reruns = 0  # how often the provider may run the model again, on a prompt that has grown

    def read(self, path: str) -> JSON:
        body, call = self.body, self.call
        in_path = MODEL_IN_PATH.search(path)
        call["model"] = model_name(in_path[1] if in_path else body.get("model"))
        if path == "/messages/batches" or (not path and "requests" in body):
            self.batch()
        elif route := _text_route(path):
            self.generation(body, route)
        elif path.endswith(("/embeddings", "/moderations")):
            call["no_output"] = True
            self.content(body.get("input"))
        elif path == "/decisions":
            self.decision()
        elif VIDEO.fullmatch(path):
            self.video(4 if path == "/videos" else 0)
        elif re.search(r"/images/\w+$|/audio/(speech|transcriptions|translations)$", path):
            self.media(path)
        else:
            call["route"] = "unknown"
            if "/deployments/" in path:  # Anthropic's are no models
                call["model"] = model_name(body.get("model"))
            self.has_fee(f"clawd does not know the route {path[:200]}: reserve its cost with bucket.reserve()")
            self.content([value for name, value in body.items() if name != "model"])
            parameters = body.get("parameters")
            self.limits(body | parameters if isinstance(parameters, dict) else body, MAXIMA)
        if self.reruns:
            call.update(stored_input=True, requests=min(call.get("requests", 1) + self.reruns, MOST_CHOICES))
        if self.images and not call.get("no_output"):
            call["image_tokens"] = True
        images = self.images * next((tokens for fact, tokens in facts.IMAGE_TOKENS if self.has(fact)), IMAGE)
        call["input_tokens"] = tokens_in(self.text)
        call["max_input_tokens"] = max(_size(body) - self.attached + self.added + images, call["input_tokens"])
        return call

    def has(self, fact: re.Pattern[str]) -> bool:
        """Whether a fact applies to the provider and the model of the call."""
        return bool(fact.search(f"{self.provider}\t{self.call['model']}".lower()))

    def has_fee(self, why: str) -> None:
        """Record a cost beside the tokens, which a node estimates under unknown_cost=assume."""
        self.call.update(unmetered=why, tool_fees=True)

    def reach(self, model: Any) -> None:
        """Record a further model that the provider may run: its name, or a fallback or a tool that has it."""
        name = model_name(member(model, "model") or member(member(model, "parameters"), "model") or model)
        self.call["reaches"] = " ".join(dict.fromkeys(f"{self.call.get('reaches', '')} {name}".split()))

    def count(self, holder: Any, name: str) -> int:
        """A number of answers or units, which a form has as text; 0 if it is absent."""
        value = member(holder, name)
        if value is not None and number(holder, name) is None and not (name == "seconds" and str(value).isdecimal()):
            self.call["unbounded"] = f"{name} is not a whole number: correct it"
            return 0
        return min(int(value or 0), MOST_CHOICES)

    def limits(self, body: JSON, names: tuple[str, ...]) -> None:
        # Servers differ in which maximum they prefer, and some read one that is not positive as no limit.
        maxima = [number(body, name) or 0 for name in names if body.get(name) is not None]
        covers = all(maxima) and not self.has(facts.MAXIMUM_EXCLUDES_REASONING)
        if "max_tokens" in names and body.get("max_tokens") is None and self.has(facts.ONLY_MAX_TOKENS):
            covers = False
        self.call["max_output_tokens"] = min(max(maxima, default=0), MOST_TOKENS) if covers else 0
        self.call["choices"] = max(self.count(body, "n"), self.count(body, "best_of"))

    def generation(self, body: JSON, route: Route) -> None:
        call = self.call
        self.added += TEMPLATE
        self.content([body.get(name) for name in route[0]])
        self.plain({name: body[name] for name in ("cache_control", "functions") if name in body})
        self.limits(body, route[1])
        self.added += TOOLS * sum(bool(body.get(name)) for name in ("tools", "functions"))
        self.tools(body)
        for model in (*listed(body, "models"), *listed(body, "fallbacks")):
            self.reach(model)
        if route is not MESSAGES:
            call["cache_write"] = True  # the provider may cache any prompt
        if member(body.get("prompt_cache_options"), "ttl") not in (None, "30m"):
            call["long_cache_write"] = True
        call["service_tier"] = "auto" if body.get("service_tier") == "auto" and route is not MESSAGES else tier_of(body)
        for kind in listed(body, "modalities"):
            if kind != "text":
                call["audio" if kind == "audio" else "image_tokens"] = True
        if body.get("web_search_options") is not None:
            call["searches"] = self.units["searches"] = 1
        if any(body.get(name) for name in STORED):
            call["stored_input"] = True
        for name in (*UNBOUNDED, "prompt") if route is RESPONSES else UNBOUNDED:
            if body.get(name):
                call["unbounded"] = f"with {name}, the provider can add input or run other models: remove that member"
        if self.has(facts.ADDS_INPUT):
            call["unbounded"] = "this model has the provider run tools, which add input: use another model"
        if member(body.get("reasoning"), "mode") == "pro":
            call["unbounded"] = "in the reasoning mode pro, the provider runs the model several times: use another mode"
        if route is RESPONSES and body.get("background"):
            self.usual_output = call["max_output_tokens"] or AMPLE_OUTPUT
        self.reruns += bool(body.get("compaction")) or "compact" in str(body.get("context_management"))
        if self.reruns and route in (MESSAGES, ANY):
            call["choices"] = min(self.reruns + 1, MOST_CHOICES)  # the maximum applies to each run
        asks_for_nothing = route is MESSAGES and body is self.body and body.get("max_tokens") == 0
        if asks_for_nothing and self.has(facts.ZERO_FILLS_CACHE):
            call["no_output"] = not self.reruns
        if route is COMPLETIONS:
            prompts = sum(not isinstance(one, int) for one in listed(body, "prompt"))
            call["choices"] = min(max(call["choices"], 1) * max(prompts, 1), MOST_CHOICES)

    def tools(self, body: JSON) -> None:
        call, shared = self.call, 0
        for tool in listed(body, "tools"):
            kind = str(member(tool, "type") or "")[:64]
            dated = re.search(r"_20\d{6}$", kind)  # one of Anthropic's
            self.plain({**tool, "type": None} if dated else tool)
            if kind in ("", "function", "custom", "namespace"):
                continue
            if DEFINED.fullmatch(kind) and member(member(tool, "environment"), "type") in (None, "local"):
                self.added += DEFINED_TOOL
            elif kind.startswith(("web_search", "web_fetch", "mcp", "tool_search_tool")):
                limit = "max_uses" if dated else "max_tool_calls"
                uses = self.count(tool if dated else body, limit)
                if not uses:
                    call["unbounded"] = f"the provider can run the tool {kind} any number of times: set {limit}"
                if kind.startswith("web_search"):
                    call["searches"] = uses + (call.get("searches", 0) if dated else 0)
                self.reruns += uses if dated else 0
                shared = shared if dated else uses
            elif "advisor" in kind:
                self.reach(tool)
                self.reruns += self.count(tool, "max_uses")
                call["unbounded"] = "the maximum of the request does not apply to its advisor: remove that tool"
            else:
                self.has_fee(f"the answer does not state the fee of the tool {kind}: remove the tool")
                self.hidden_tool = self.hidden_tool or kind not in SHOWN_TOOLS
        self.reruns += shared

    def batch(self) -> None:
        call, maxima, models = self.call, [], []
        for request in listed(self.body, "requests"):
            params = member(request, "params") or {}
            self.plain(member(request, "custom_id"))
            self.generation(params, MESSAGES)
            maxima.append(call["max_output_tokens"])
            models.append(model_name(params.get("model")))
        if len(set(models)) > 1 or self.reruns or "unbounded" in call or "tool_fees" in call:
            call["tool_fees"] = False
            call["unmetered"] = "the answer of a batch states no usage: use one model, and no tools of the provider"
        calls = min(max(len(maxima), 1), MOST_CHOICES)
        call.update(model=models[-1] if models else "", choices=calls, requests=calls)
        call["max_output_tokens"] = -(-sum(maxima) // calls) if all(maxima) else 0
        call["service_tier"] = "batch-us" if call.get("service_tier", "").endswith("us") else "batch"

    def decision(self) -> None:
        """Questions about an input, for which a provider bills only that input."""
        questions = self.body.get("questions")
        questions = list(questions.values()) if isinstance(questions, dict) else listed(self.body, "questions")
        self.added += TEMPLATE * len(questions)
        self.content([self.body.get("input"), *(member(one, "instructions") for one in questions)])
        self.plain([{**one, "instructions": None} for one in questions if isinstance(one, dict)])
        self.call.update(no_output=True, cache_write=True, image_tokens=self.images > 0, service_tier=DECISIONS)

    def video(self, usual: int) -> None:
        """`usual` is the length if the request states none, or 0 if that is unknown."""
        body, call = self.body, self.call
        self.plain(body.get("prompt"))
        seconds = max(self.count(body, "seconds"), self.count(body, "duration")) or usual
        if not seconds:
            call["unbounded"] = "the length of the video is unknown: state it"
        self.exact_units = seconds > 0
        self.units["seconds"] = seconds or ASSUMED_SECONDS
        call.update(self.units, model=call["model"] or "sora-2", no_output=True)

    def media(self, path: str) -> None:
        """Some models are priced by tokens, and the others by images, characters or seconds."""
        body, call = self.body, self.call
        self.plain([body.get(name) for name in ("prompt", "instructions", "input")])
        by_tokens = self.has(facts.MEDIA_BY_TOKENS)
        if "/images/" in path:
            call["model"] = call["model"] or "dall-e-2"
            unit, most = "images", self.count(body, "n") or 1
            usual = most
            self.images += len(self.files) + len(listed(body, "images")) + bool(body.get("mask"))
            if by_tokens:
                call.update(choices=most, max_output_tokens=GENERATED_IMAGE, image_tokens=True)
                self.usual_output, self.output_class = 4160 * most, "image_output_tokens"
        elif path.endswith("/speech"):
            unit, most = "characters", len(str(body.get("input", "")))
            usual = most
            if by_tokens:
                call.update(audio=True, max_output_tokens=8 * most + TEMPLATE)
                self.usual_output, self.output_class = 2 * most, "audio_output_tokens"
        else:
            unit = "seconds"
            most, usual = self.recording()
            if by_tokens:  # a second has at most 40 tokens of audio and 20 of text
                self.exact_units = False
                call.update(audio=True, max_output_tokens=20 * most + TEMPLATE)
                self.added, self.usual_output = 40 * most + TEMPLATE, 20 * usual
        if not by_tokens:
            call.update({"no_output": True, unit: most})
            self.units[unit] = usual

    def recording(self) -> tuple[int, int]:
        """The most and the probable seconds of a recording. A second has at least 500 bytes, and usually 16,000."""
        uploads = [_upload(file) for file in self.files]
        size = sum(size for size, _ in uploads)
        if not size:
            self.call["unbounded"] = "the length of the recording is unknown: pass a file or its bytes"
        length, counted = recording_length(uploads[0][1]) if len(uploads) == 1 else (0, False)
        self.exact_units = length > 0
        usual = length or size // 16_000 + 1
        self.text += 4 * usual  # so that a limit of tokens counts the call
        return length + 1 if counted else max(size // 500 + 1, length), usual

    def plain(self, value: Any) -> None:
        """Read a value that the model gets as text, whatever its members are called."""
        if isinstance(value, str):
            self.text += len(value.encode(errors="replace"))
        elif isinstance(value, list):
            for one in value:
                self.plain(one)
        elif isinstance(value, dict):
            for name, one in value.items():
                if name != "cache_control":
                    self.plain(one)
                    continue
                self.call["cache_write"] = True
                if member(one, "ttl") not in (None, "5m"):
                    self.call["long_cache_write"] = True

    def content(self, value: Any) -> None:
        """Read messages and their parts. Only a part can be an attachment: text that looks like one counts in full."""
        if isinstance(value, list):
            for one in value:
                self.content(one)
        elif isinstance(value, dict):
            self.part(value)
        else:
            self.plain(value)

    def part(self, part: JSON) -> None:
        kind, source = str(part.get("type") or ""), part.get("source")
        payloads = []
        for name, value in part.items():
            if name in ("content", "output"):
                self.content(value)
            elif name == "source" and isinstance(value, dict):
                self.content(value.get("content"))
                payloads += [one for key, one in value.items() if key not in ("type", "content")]
            elif MEDIA.fullmatch(name) or name in ("result", "source", "data"):
                payloads.append(value)
            else:
                self.plain({name: value})
        before = self.text
        self.plain(payloads)
        if "audio" in kind or part.get("audio"):
            self.call["audio"] = True
        # The provider looks up an item that is little more than its ID.
        lacks = (
            "encrypted_content" not in part if kind == "reasoning" else not (kind or {"content", "output"} & set(part))
        )
        stored = ("id" in part and lacks) or part.get("audio") or any(map(MEDIA.fullmatch, part))
        is_text = member(source, "type") in ("text", "content") if kind == "document" else TEXT_PART.fullmatch(kind)
        if IMAGE_PART.fullmatch(kind):
            self.images += 1
        elif is_text and not stored:
            return
        else:  # the size of a file does not bound its tokens, because it may be compressed or stored elsewhere
            self.call["stored_input"] = True
        self.attached += sum(map(_size, payloads))
        self.text = min(self.text, before + ATTACHMENT)


def _text_route(path: str) -> Route | None:
    if path.endswith("/completions") and path != "/agents/completions":
        return CHAT if path.endswith("/chat/completions") else COMPLETIONS
    if path.endswith(("/responses", "/responses/compact")):
        return RESPONSES
    if path == "/messages" or path.lower().endswith("rawpredict"):
        return MESSAGES
    return None if path else ANY
