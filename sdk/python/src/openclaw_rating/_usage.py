"""Reading what a model says it used, from answers of whatever shape: mappings or objects, of several makers."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from ._models import TokenUsage

_SPECIAL_TIER = re.compile(r"(?!(default|standard|auto)$)[a-z0-9_-]{1,32}")


def usage_of(answer: Any) -> TokenUsage | None:
    """The usage that an answer, or an event of a stream, carries; None when it carries none.

    Understands the `usage` of OpenAI's chat completions, responses and embeddings, of Anthropic's messages and of their
    streams (`message_start`, `message_delta`, `response.completed`), of what imitates them, and `usage_metadata` as
    LangChain has it.
    """
    for holder in (answer, member(answer, "response"), member(answer, "message")):
        for name in ("usage", "usage_metadata"):
            found = member(holder, name)
            if found is not None and (usage := _read(found, holder)) is not None:
                return usage
    return None


def _read(usage: Any, holder: Any) -> TokenUsage | None:
    inputs = number(usage, "prompt_tokens", "input_tokens")
    outputs = number(usage, "completion_tokens", "output_tokens")
    if inputs is None and outputs is None:
        return None
    inputs = inputs or 0
    details_in = _first(usage, "prompt_tokens_details", "input_tokens_details", "input_token_details")
    details_out = _first(usage, "completion_tokens_details", "output_tokens_details", "output_token_details")
    cached = number(details_in, "cached_tokens", "cache_read") or 0
    written = number(details_in, "cache_write_tokens", "cache_creation") or 0
    # Anthropic counts what came from the cache, or went there, beside the input and not in it.
    read = number(usage, "cache_read_input_tokens")
    created = number(usage, "cache_creation_input_tokens")
    if read is not None or created is not None:
        cached, written = cached or read or 0, written or created or 0
        if number(usage, "prompt_tokens") is None:
            inputs += cached + written
    reasoning = number(details_out, "reasoning_tokens", "reasoning") or 0
    outputs = outputs or 0
    # Audio from a cache is stated twice, and billed once.
    audio_in = max(0, min(number(details_in, "audio_tokens", "audio") or 0, inputs - cached - written))
    audio_out = max(0, min(number(details_out, "audio_tokens", "audio") or 0, outputs - reasoning))
    searches = number(member(usage, "server_tool_use"), "web_search_requests") or 0
    tier = str(member(usage, "service_tier") or member(holder, "service_tier") or "")
    tier = tier if _SPECIAL_TIER.fullmatch(tier) else ""
    return TokenUsage(inputs, outputs, cached, written, reasoning, audio_in, audio_out, searches, tier)


def merged(so_far: TokenUsage | None, news: TokenUsage | None) -> TokenUsage | None:
    """The usage of a stream from the usages of its events: each number is a total so far."""
    if so_far is None or news is None:
        return news or so_far
    return TokenUsage(
        max(so_far.input_tokens, news.input_tokens),
        max(so_far.output_tokens, news.output_tokens),
        max(so_far.cached_input_tokens, news.cached_input_tokens),
        max(so_far.cache_write_tokens, news.cache_write_tokens),
        max(so_far.reasoning_tokens, news.reasoning_tokens),
        max(so_far.audio_input_tokens, news.audio_input_tokens),
        max(so_far.audio_output_tokens, news.audio_output_tokens),
        max(so_far.searches, news.searches),
        news.service_tier or so_far.service_tier,
    )


def summed(usages: Sequence[TokenUsage]) -> TokenUsage:
    """The token classes of several calls together."""
    return TokenUsage(
        sum(one.input_tokens for one in usages),
        sum(one.output_tokens for one in usages),
        sum(one.cached_input_tokens for one in usages),
    )


def first_of(usage: TokenUsage, tokens: int) -> TokenUsage:
    """The classes of at most so many tokens of a usage, the expensive ones first: output, input, cached input."""
    output = max(0, min(usage.output_tokens, tokens))
    inputs = max(0, min(usage.input_tokens, tokens - output))
    return TokenUsage(inputs, output, max(0, inputs - (usage.input_tokens - usage.cached_input_tokens)))


class Progress:
    """What a call of a model has used so far: the usage that its answer states, and the text that came after that."""

    def __init__(self, prompt_tokens: int) -> None:
        """`prompt_tokens` stand for the prompt until the model says how many it has."""
        self._prompt_tokens = prompt_tokens
        self._bytes_since = 0
        self.usage: TokenUsage | None = None

    def saw(self, chunk: Any) -> TokenUsage | None:
        """Take in a chunk of a stream, or a whole answer; returns the usage that it states."""
        stated = usage_of(chunk)
        if stated is None:
            self._bytes_since += generated_bytes(chunk)
        else:
            self.usage = merged(self.usage, stated)
            self._bytes_since = 0
        return stated

    @property
    def began(self) -> bool:
        """Whether anything was stated or generated."""
        return self.usage is not None or self._bytes_since > 0

    @property
    def tokens(self) -> int:
        """Tokens of the prompt and of everything that was generated."""
        return self.classes().total

    def classes(self) -> TokenUsage:
        """These tokens as input, cached and output tokens."""
        stated = self.usage or TokenUsage()
        output = stated.output_tokens + tokens_in(self._bytes_since)
        return TokenUsage(stated.input_tokens or self._prompt_tokens, output, stated.cached_input_tokens)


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
    fields = _fields(part)
    thought = max((_added(value) for name, value in fields.items() if name in REASONING), default=0)
    return thought + sum(_added(value) for name, value in fields.items() if name not in NOT_GENERATED | REASONING)


def _fields(holder: Any) -> Mapping[str, Any]:
    if isinstance(holder, Mapping):
        return holder
    # Members that the class does not declare are kept aside by pydantic.
    return {**getattr(holder, "__dict__", {}), **(getattr(holder, "model_extra", None) or {})}


def tokens_in(size: int) -> int:
    """Tokens in so many bytes of text, four bytes to a token."""
    return -(-size // 4)


def estimate(prompt: Any, max_tokens: int | None, default_output: int = 512) -> int:
    """Tokens a call may cost, before it is made: four bytes to a token, and all it may answer with."""
    return max(1, tokens_in(text_bytes(prompt)) + (default_output if max_tokens is None else max_tokens))


ATTACHMENT = 4000
"""What an image or a sound counts in bytes of text: about a thousand tokens, however long its encoding is."""


def text_bytes(value: Any) -> int:
    """Bytes of all text in a prompt, a list of messages, or whatever else goes to a model."""
    if isinstance(value, str):
        return min(len(value), ATTACHMENT) if value.startswith("data:") else len(value.encode())
    if isinstance(value, Mapping):
        encoded = value.get("data") if value.get("type") == "base64" or "format" in value else None
        rest = sum(text_bytes(one) for name, one in value.items() if name != "data" or encoded is None)
        return rest + min(len(encoded) if isinstance(encoded, str) else 0, ATTACHMENT)
    if isinstance(value, (list, tuple)):
        return sum(text_bytes(one) for one in value)
    content = getattr(value, "content", None)
    return 0 if content is None or content is value else text_bytes(content)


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
        if isinstance(value, int) and not isinstance(value, bool):
            return value
    return None


def _first(holder: Any, *names: str) -> Any:
    return next((found for name in names if (found := member(holder, name)) is not None), None)
