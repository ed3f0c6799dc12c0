"""Reading what a model says it used, from answers of whatever shape: mappings or objects, of several makers.

A node reads the provider's usage by itself. What this module reads is billed only for a call without a hold.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, fields, replace
from typing import Any

from ._labels import labels_of_call
from ._models import JSON, PricedCall, TokenUsage, UsageEvent
from ._turns import Turn

DECISIONS = "decisions"
"""The tier with a model's prices for decisions. The route selects it, and the answer does not name it."""
_SPECIAL_TIER = re.compile(r"(?!(default|standard|standard_only|on_demand|auto)$)[a-z0-9_-]{1,32}")
_QUANTITIES = tuple(one.name for one in fields(TokenUsage) if one.name != "service_tier")
_NO_SEARCH = ("open_page", "find_in_page", "find")  # OpenAI does not bill these actions of its search
_LARGEST_EXCERPTS = 48_000  # bytes; a node accepts a body of 64 KiB
_MODEL = re.compile(r"[ -~]{1,128}")


def usage_of(answer: Any) -> TokenUsage | None:
    """Return the usage in a model's response or stream event, or None if it has none.

    It reads the `usage` of OpenAI's chat completions, responses and embeddings, of Anthropic's
    messages, of their streams, and of compatible APIs. It also reads LangChain's `usage_metadata`.
    """
    for holder in _holders(answer):
        for name in ("usage", "usage_metadata"):
            found = member(holder, name)
            if found is not None and (usage := _read(found, holder)) is not None:
                return usage
    return None


def _holders(answer: Any) -> tuple[Any, ...]:
    """The places of an answer, or of an event, that can have the usage."""
    choices = member(answer, "choices")
    choice = choices[0] if isinstance(choices, list) and choices else None
    return answer, member(answer, "response"), member(answer, "message"), member(answer, "x_groq"), choice


def _read(usage: Any, holder: Any) -> TokenUsage | None:
    # Anthropic's totals leave out the steps in which it has compacted the conversation.
    steps = [step for one in listed(usage, "iterations") if (step := _counts(one)) is not None]
    found = merged(_counts(usage), summed(steps) if steps else None)
    if found is None:
        return None
    searches = number(member(usage, "server_tool_use"), "web_search_requests") or sum(
        member(item, "type") == "web_search_call" and member(member(item, "action"), "type") not in _NO_SEARCH
        for item in listed(holder, "output")
    )
    searches = number(member(member(holder, "tool_usage"), "web_search"), "num_requests") or searches
    tier = tier_of(usage) or tier_of(holder)
    if (metadata := member(holder, "response_metadata")) is not None:  # A message of LangChain keeps these facts apart.
        searches = _searches_of_message(holder, metadata)
        tier = tier_of(member(metadata, "usage")) or tier_of(metadata)
    return replace(found, searches=searches, service_tier=tier)


def _searches_of_message(message: Any, metadata: Any) -> int:
    stated = number(member(member(metadata, "usage"), "server_tool_use"), "web_search_requests")
    if stated is not None:
        return stated
    calls = [block for block in listed(message, "content_blocks") if member(block, "type") == "server_tool_call"]
    actions = [member(member(call, "args"), "type") for call in calls if member(call, "name") == "web_search"]
    return sum(action not in _NO_SEARCH for action in actions) or grounded_searches(
        member(metadata, "grounding_metadata")
    )


def grounded_searches(grounding: Any) -> int:
    """The searches that Gemini bills for the grounding of an answer: its queries that are distinct and not empty."""
    return len({query for query in listed(grounding, "web_search_queries") if query})


def tier_of(holder: Any) -> str:
    """The name of the prices that a request asks for, or that a usage states; empty for the ordinary ones."""
    tier = "fast" if member(holder, "speed") == "fast" else str(member(holder, "service_tier") or "")
    tier = tier if _SPECIAL_TIER.fullmatch(tier) else ""
    return f"{tier}-us".lstrip("-") if member(holder, "inference_geo") == "us" else tier


def _counts(usage: Any) -> TokenUsage | None:
    inputs = number(usage, "prompt_tokens", "input_tokens")
    outputs = number(usage, "completion_tokens", "output_tokens")
    total = number(usage, "total_tokens")
    if inputs is None and outputs is None and total is None:
        return None
    inputs, outputs = inputs or (0 if outputs else total or 0), outputs or 0  # embeddings may state only the total
    details_in = _first(usage, "prompt_tokens_details", "input_tokens_details", "input_token_details")
    details_out = _first(usage, "completion_tokens_details", "output_tokens_details", "output_token_details")
    cached = (
        number(details_in, "cached_tokens", *_in_any_tier("cache_read"))
        or number(usage, "prompt_cache_hit_tokens", "cached_tokens")
        or 0
    )
    written = number(details_in, "cache_write_tokens", *_in_any_tier("cache_creation")) or sum(
        number(details_in, f"ephemeral_{lifetime}_input_tokens") or 0 for lifetime in ("5m", "1h")
    )
    # Anthropic counts what came from the cache, or went there, beside the input and not in it.
    read = number(usage, "cache_read_input_tokens")
    created = number(usage, "cache_creation_input_tokens")
    if read is not None or created is not None:
        cached, written = cached or read or 0, written or created or 0
        if number(usage, "prompt_tokens") is None:
            inputs += cached + written
    lifetimes = member(usage, "cache_creation") or member(details_in, "cache_write_tokens_details") or details_in
    for_an_hour = number(lifetimes, "ephemeral_1h_input_tokens", "ttl_12h_tokens") or 0
    reasoning = number(details_out, "reasoning_tokens", "thinking_tokens", *_in_any_tier("reasoning")) or 0
    # Some providers count reasoning in the total, and not in the output.
    if total is not None:
        outputs = max(outputs, total - inputs)
    elif reasoning > outputs:
        outputs += reasoning
    # No part may exceed its whole: audio from a cache, for example, is stated twice and billed once.
    cached, written, audio_in, image_in = _parts(
        inputs, cached, written, number(details_in, "audio_tokens", "audio"), number(details_in, "image_tokens")
    )
    reasoning, audio_out, image_out = _parts(
        outputs, reasoning, number(details_out, "audio_tokens", "audio"), number(details_out, "image_tokens")
    )
    hour = min(for_an_hour, written)
    return TokenUsage(
        inputs, outputs, cached, written, reasoning, audio_in, audio_out, 0, "", hour, image_in, image_out
    )


def _in_any_tier(name: str) -> tuple[str, ...]:
    """LangChain puts OpenAI's service tier before the name of a class of tokens."""
    return name, f"flex_{name}", f"priority_{name}"


def _parts(whole: int, *parts: int | None) -> Iterator[int]:
    for part in parts:
        taken = min(part or 0, whole)
        whole -= taken
        yield taken


def merged(so_far: TokenUsage | None, news: TokenUsage | None) -> TokenUsage | None:
    """The usage of a stream from the usages of its events: each number is a total so far."""
    if so_far is None or news is None:
        return news or so_far
    largest: Any = {name: max(getattr(so_far, name), getattr(news, name)) for name in _QUANTITIES}
    if _restates_input(so_far, news):
        largest["input_tokens"] = news.input_tokens
    return TokenUsage(**largest, service_tier=news.service_tier or so_far.service_tier)


def _restates_input(earlier: TokenUsage, later: TokenUsage) -> bool:
    """Ollama begins a stream with an estimate of the input. A usage that omits the cache has only a part of it."""
    cached = later.cached_input_tokens + later.cache_write_tokens
    has_all = later.input_tokens > cached >= earlier.cached_input_tokens + earlier.cache_write_tokens
    return has_all and later.output_tokens > earlier.output_tokens


def summed(usages: Sequence[TokenUsage]) -> TokenUsage:
    """The usage of several calls together."""
    sums: Any = {name: sum(getattr(one, name) for one in usages) for name in _QUANTITIES}
    return TokenUsage(**sums, service_tier=usages[-1].service_tier if usages else "")


class Progress:
    """What a call of a model has used so far: the usage that its answer states, and the text that came after that.

    Attributes:
        model: as the answer names it.
        failed: the answer reports an error.
        complete: the model has generated the whole answer.
        streams: the answer arrives in parts.
        turn: of a call in a pool.
        timeout: of the call's client, which also bounds the wait for the turn.
    """

    def __init__(self, request: PricedCall, *, streams: bool = False) -> None:
        labels = labels_of_call()
        self.session = labels.session
        self.tag = labels.tag or ""
        self._request = request
        self.streams = streams
        self.timeout: object = None
        self.turn: Turn | None = None
        # These count if the answer states no usage.
        self._input = max(1, request.call.get("input_tokens", 0))
        self._output = max(0, request.most - self._input)
        self._likely_output = min(self._output, request.call.get("default_output_tokens", self._output))
        self._bounded = self._is_abandoned = False
        self._bytes_since = self._seconds = self._answer_bytes = 0
        self._excerpts: list[JSON] = []  # of the first and of the last chunk with usage
        self._most_prices: JSON = {}
        self._unknown_route = request.call.get("route") == "unknown"
        self._billed_model = model_name(request.call.get("model"))
        self.usage: TokenUsage | None = None
        self.model = ""
        self.failed = self.complete = False

    def held(self, call: JSON) -> None:
        """Take in how a node has priced the call."""
        self._bounded = bool(call.get("bounded") or call.get("allowance"))
        if not self._bounded and "output_tokens" in call:
            self._likely_output = call["output_tokens"]
        if call.get("model") == "unknown-route":
            self._billed_model = call["model"]
        if self._request.routable and call.get("max_input_price"):
            self._most_prices = {"prompt": call["max_input_price"], "completion": call.get("max_output_price", 0)}

    def routing(self, request: Mapping[str, Any]) -> JSON:
        """The members to replace in a request, so that a router chooses no host with higher prices than are held."""
        if not self._most_prices:
            return {}
        preferences = dict(_fields(request.get("provider")))
        prices = dict(_fields(preferences.get("max_price")))
        for name, most in self._most_prices.items():
            if not _is_at_most(prices.get(name), float(most)):
                prices[name] = float(most)
        return {"provider": {**preferences, "max_price": prices}}

    def saw(self, chunk: Any) -> TokenUsage | None:
        """Take in a chunk of a stream, or a whole answer; returns the usage that it states."""
        for holder in (chunk, member(chunk, "response"), member(chunk, "message")):
            self.model = self.model or model_name(member(holder, "model"))
            self.failed = self.failed or bool(member(holder, "error")) or member(holder, "type") == "error"
        for holder in _holders(chunk):
            if member(holder, "usage") or member(holder, "usage_info"):
                self._excerpts[1:] = [_excerpt(holder)]
        if isinstance(seconds := member(member(chunk, "usage"), "seconds") or member(chunk, "duration"), (int, float)):
            self._seconds = math.ceil(seconds)
        self._bytes_since += generated_bytes(chunk)
        if self.turn is not None and self._bytes_since:
            self.turn.generating()
        if (stated := usage_of(chunk)) is not None:
            self.state(stated)
        return stated

    def state(self, usage: TokenUsage) -> None:
        """Take in the usage so far. Some servers repeat the same numbers, such as zeros, in each chunk."""
        if usage.output_tokens > (self.usage.output_tokens if self.usage else 0):
            self._bytes_since = 0
        if usage.total:
            self.usage = merged(self.usage, usage)

    def finish(self, answer: Any = None) -> int:
        """The model has ended, with this whole answer unless it was streamed; returns the tokens of the call."""
        self.saw(None if isinstance(answer, str) else answer)  # a transcript says nothing of its usage
        if self.usage is None and answer is not None and not _is_unread(answer):
            self._answer_bytes = len(_as_json(answer).encode(errors="replace"))
        self.complete = True
        return self.tokens

    def abandon(self) -> int:
        """The program has given up before any answer; returns the tokens that the provider probably charges."""
        self._is_abandoned = True
        return self.tokens

    @property
    def tokens(self) -> int:
        """Tokens of the prompt and of everything that was generated."""
        return self.classes().total

    def classes(self) -> TokenUsage:
        """These tokens with their classes."""
        stated, unstated = self.usage, tokens_in(self._bytes_since)
        if self.failed:
            if stated is None and not unstated:
                return TokenUsage()
        elif self._is_abandoned and not self.streams:  # A provider ends a stream, but finishes any other answer.
            unstated = self._likely_output
        elif stated is None and self.complete and not unstated:
            unstated = self._unstated_output()
        elif stated is None and self.complete and self._request.call.get("max_output_tokens"):
            unstated = min(unstated, self._output)
        stated = stated or TokenUsage(service_tier=tier_of(self._request.call))
        if self._request.call.get("service_tier") == DECISIONS:
            stated = replace(stated, service_tier=stated.service_tier or DECISIONS)
        inputs = stated.input_tokens or self._input
        return replace(stated, input_tokens=inputs, output_tokens=stated.output_tokens + unstated)

    def _unstated_output(self) -> int:
        """The best estimate for a whole answer without usage. A bound is never a bill."""
        call = self._request.call
        if self._unknown_route and not call.get("max_output_tokens"):
            return 0  # only a maximum shows that such a call is a chat
        if not self._answer_bytes or self._request.hides_output or not self._output:
            return self._output  # the answer does not show the output
        shown = tokens_in(self._answer_bytes)
        return shown if self._bounded and not call.get("max_output_tokens") else min(shown, self._output)

    def event(self, agent: str) -> UsageEvent | None:
        """The bill of the call; None if nothing names its model."""
        request, usage = self._request, asdict(self.classes())
        if request.output_class and not usage[request.output_class]:
            usage[request.output_class] = usage["output_tokens"] - usage["reasoning_tokens"]
        for name, usual in request.units.items():
            usage[name] = usage.get(name) or (name == "seconds" and self._seconds) or usual
        model = self._billed_model or self.model
        return UsageEvent(agent, model, session=self.session, tag=self.tag, **usage) if model else None

    def names(self) -> JSON:
        """The members of a settlement with which a node finds the price."""
        call = self._request.call
        names: JSON = {"provider": call.get("provider"), "free": call.get("free"), "answer_model": self.model}
        request = self._request
        counted = self._seconds or request.exact_units or request.units.keys() & {"images", "characters"}
        cut_off = not self.complete and self._bytes_since > 0
        names["estimated"] = not (self.usage or counted) or cut_off
        has_fee = request.hidden_tool or (self._unknown_route and not self.usage)
        names["tools"] = {"other": 1} if has_fee else None
        if len(excerpts := _as_json(self._excerpts)) < _LARGEST_EXCERPTS:
            names["provider_usage"] = json.loads(excerpts)
            names["partial_usage"] = cut_off or (self.usage is not None and self._bytes_since > 0)
        return {name: value for name, value in names.items() if value}


def is_given_up(error: BaseException | None) -> bool:
    """Whether an error is a timeout or a cancellation of a request that may have been sent, whatever its library."""
    if error is not None and not isinstance(error, Exception):
        return True
    names: set[str] = set()
    for _ in range(8):
        names.update(kind.__name__ for kind in type(error).__mro__)
        error = getattr(error, "__cause__", None)
    return names.isdisjoint(_NOT_SENT) and any("Timeout" in name for name in names)


_NOT_SENT = frozenset({"ConnectTimeout", "ConnectionTimeoutError", "PoolTimeout", "WriteTimeout"})


def _excerpt(answer: Any) -> JSON:
    """The members of an answer from which a node reads the bill. They have nothing that the model has generated."""
    kept = {name: member(answer, name) for name in ("usage", "usage_info", "tool_usage", "service_tier", "duration")}
    kept["output"] = [
        {"type": member(item, "type"), "action": {"type": member(member(item, "action"), "type")}}
        for item in listed(answer, "output")
    ]
    return {name: value for name, value in kept.items() if value}


def _is_at_most(price: Any, most: float) -> bool:
    try:
        return 0 <= float(price) <= most
    except (TypeError, ValueError):
        return False


def _is_unread(answer: Any) -> bool:
    """Whether an answer is a stream, or opens one. Its size then says nothing about the output."""
    return any(hasattr(answer, name) for name in ("__enter__", "__aenter__", "__next__", "__anext__"))


def _as_json(value: Any) -> str:
    """An answer, or a part of one, about as its provider has sent it."""

    def members(holder: Any) -> JSON:
        return {name: one for name, one in _fields(holder).items() if one is not None and not name.startswith("_")}

    try:
        return json.dumps(value, separators=(",", ":"), ensure_ascii=False, allow_nan=False, default=members)
    except (TypeError, ValueError, RecursionError):
        return "null"


def model_name(name: Any) -> str:
    """The name of a model if a node accepts it; otherwise empty."""
    return name if isinstance(name, str) and _MODEL.fullmatch(name) else ""


NOT_GENERATED = frozenset({"role", "id", "type", "object", "signature", "data", "encrypted_content", "finish_reason"})
REASONING = frozenset({"reasoning", "reasoning_content", "reasoning_details", "thinking"})
"""One text under several names: some interfaces send it under more than one of them."""


def generated_bytes(chunk: Any) -> int:
    """Bytes of what a chunk of a stream adds to the answer: text, reasoning, names and arguments of tools.

    Understands the chunks of OpenAI's chat completions, completions and responses, of Anthropic's messages, of what
    imitates them, of LangChain's models, and plain text.
    """
    if isinstance(chunk, str):
        return len(chunk.encode())
    kind = member(chunk, "type")
    delta = member(chunk, "delta")
    if isinstance(delta, str):  # an event of a response; sound comes as base64, and its transcript beside it
        return 0 if str(kind).endswith("audio.delta") else len(delta.encode())
    if delta is not None:
        return _added(delta)
    if (choices := member(chunk, "choices")) is not None:
        return sum(_added(member(one, "delta")) + text_bytes(member(one, "text") or "") for one in choices)
    if kind == "content_block_start":
        return _added(member(chunk, "content_block"))
    if member(chunk, "tool_call_chunks") is not None:  # LangChain's
        return _added(member(chunk, "content")) + _added(member(chunk, "tool_call_chunks"))
    return 0


def _added(part: Any) -> int:
    if isinstance(part, str):
        return len(part.encode())
    if isinstance(part, (list, tuple)):
        return sum(map(_added, part))
    members = _fields(part)
    thought = max((_added(value) for name, value in members.items() if name in REASONING), default=0)
    return thought + sum(_added(value) for name, value in members.items() if name not in NOT_GENERATED | REASONING)


def _fields(holder: Any) -> Mapping[str, Any]:
    if isinstance(holder, Mapping):
        return holder
    # Members that the class does not declare are kept aside by pydantic.
    return {**getattr(holder, "__dict__", {}), **(getattr(holder, "model_extra", None) or {})}


def tokens_in(size: int) -> int:
    """Tokens in a number of bytes of text, four bytes to a token."""
    return -(-size // 4)


ATTACHMENT = 4000
"""What an image or a sound counts in bytes of text: about a thousand tokens, however long its encoding is."""


def text_bytes(value: Any) -> int:
    """Bytes of all text in a value."""
    if isinstance(value, str):
        return len(value.encode())
    return sum(map(text_bytes, value if isinstance(value, (list, tuple)) else _fields(value).values()))


def member(holder: Any, name: str) -> Any:
    """A member of a mapping or an attribute of an object; None when there is none."""
    if holder is None:
        return None
    if isinstance(holder, Mapping):
        return holder.get(name)
    return getattr(holder, name, None)


def number(holder: Any, *names: str) -> int | None:
    """The first of these members that is a whole number."""
    for name in names:
        value = member(holder, name)
        if isinstance(value, int) and not isinstance(value, bool) and value >= 0:
            return value
    return None


def listed(holder: Any, name: str) -> Sequence[Any]:
    """A member that is a list; empty when there is none."""
    value = member(holder, name)
    return value if isinstance(value, (list, tuple)) else ()


def _first(holder: Any, *names: str) -> Any:
    return next((found for name in names if (found := member(holder, name)) is not None), None)
