"""Calling a model through an OpenAI-compatible interface, metered: keep, call, settle by what it says it used."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import TYPE_CHECKING, Any, Protocol
from urllib.parse import urlsplit

import httpx2

from . import _calls as calls
from . import _holds as holds
from ._bound import priced
from ._errors import ConfigurationError, UpstreamError
from ._events import Event, EventReader
from ._feedback import status_of
from ._flow import Close, Flow, Send
from ._held import Held
from ._local import SECOND
from ._models import Completion, InlinePolicy, PricedCall, TokenUsage, UsageEvent
from ._observe import ModelCall
from ._settings import shown
from ._usage import Progress, is_given_up, member, usage_of

if TYPE_CHECKING:
    from ._core import Core

Message = Mapping[str, Any]


class Bucket(Protocol):
    """A `TokenBucket` or an `AsyncTokenBucket`."""

    @property
    def policy(self) -> InlinePolicy | None:
        """Its limit, or None for the stored policies."""


@dataclass(frozen=True, slots=True)
class Ask:
    """One call of a model: what to ask, and whose tokens it costs."""

    model: str
    messages: tuple[Message, ...]
    agent: str | None
    policy: InlinePolicy | None
    tokens: int
    max_tokens: int | None
    priced: PricedCall
    estimated: bool
    timeout: httpx2.Timeout | None
    extra: Mapping[str, Any]


def ask(
    core: Core,
    *,
    model: str,
    prompt: str | None,
    messages: Sequence[Message] | None,
    agent: str | None,
    policy: InlinePolicy | None,
    estimate_tokens: int | None,
    max_tokens: int | None,
    timeout: float | None,
    extra: Mapping[str, Any],
) -> Ask:
    """Check what was given, and fill in the rest."""
    if (prompt is None) == (messages is None):
        raise ValueError("give either prompt or messages")
    said = tuple(messages) if messages is not None else ({"role": "user", "content": prompt},)
    request = {"model": model, "messages": said, "max_tokens": max_tokens, **extra}
    call = priced(request, "/chat/completions", urlsplit(core.settings.ai_url or "").hostname or "", 512)
    return Ask(
        model,
        said,
        agent or core.settings.agent,
        policy,
        calls.whole(estimate_tokens) if estimate_tokens is not None else call.most,
        max_tokens,
        call,
        estimate_tokens is not None,
        None if timeout is None else httpx2.Timeout(timeout, connect=min(timeout, 5.0)),
        extra,
    )


def _request(core: Core, call: Ask, *, stream: bool) -> httpx2.Request:
    settings = core.settings
    if settings.ai_url is None:
        raise ConfigurationError(
            "no model interface is configured: give ai_base_url, or set OPENCLAW_AI_URL or OPENAI_BASE_URL"
        )
    body: dict[str, Any] = {"model": call.model, "messages": [dict(one) for one in call.messages]}
    if call.max_tokens is not None:
        body["max_tokens"] = call.max_tokens
    if stream:
        body["stream"] = True
        body["stream_options"] = {"include_usage": True}
    body.update(call.extra)
    headers = {"Content-Type": "application/json"}
    if settings.ai_key:
        headers["Authorization"] = f"Bearer {settings.ai_key}"
    return httpx2.Request(
        "POST",
        f"{settings.ai_url}/chat/completions",
        headers=headers,
        content=calls.encode(body),
        extensions={"timeout": (call.timeout or settings.ai_timeout).as_dict()},
    )


def invoke(core: Core, call: Ask) -> Flow[Completion]:
    """Ask a model and wait for the whole answer."""
    request = _request(core, call, stream=False)
    meter = yield from _reserve(core, call, request, stream=False)
    held = meter.held
    try:
        response = yield from _send(meter.routed(request, stream=False), meter, stream=False)
        completion = _completion(response)
    except BaseException as exc:
        yield from meter.failed(exc)
        raise
    meter.saw(completion["raw"])
    meter.ended()
    if held is not None:
        settled = yield from holds.settle_or_end(core, held, meter.cost)
        completion["charged"] = settled.charged
    return completion


def open_stream(core: Core, call: Ask) -> Flow[tuple[httpx2.Response, Meter]]:
    """Ask a model; the answer is read by the caller, and each line of it goes to the meter."""
    request = _request(core, call, stream=True)
    meter = yield from _reserve(core, call, request, stream=True)
    try:
        response = yield from _send(meter.routed(request, stream=True), meter, stream=True)
    except BaseException as exc:
        yield from meter.failed(exc)
        raise
    meter.answers()
    return response, meter


def _reserve(core: Core, call: Ask, request: httpx2.Request, *, stream: bool) -> Flow[Meter]:
    progress = Progress(call.priced, streams=stream)
    progress.timeout = request.extensions.get("timeout", {}).get("read")
    held = None
    if call.agent is not None and call.estimated:  # the caller has said how many tokens to keep
        held = yield from holds.reserve(core, call.agent, call.tokens, call.policy)
        held.call, held.classes = progress, progress.classes
    elif call.agent is not None:
        held = yield from holds.reserve_call(core, call.agent, call.policy, call.priced, progress)
    return Meter(core, call, held, progress)


def _send(request: httpx2.Request, meter: Meter, *, stream: bool) -> Flow[httpx2.Response]:
    try:
        response: httpx2.Response = yield Send(request, stream)
    except httpx2.TransportError as exc:
        raise UpstreamError(f"{shown(request.url)}: {exc or type(exc).__name__}") from exc
    meter.note_response(response)
    if response.status_code >= 300:
        if stream:
            yield Close(response)
        body = "" if stream else response.text[:1000]
        raise UpstreamError(
            f"{shown(request.url)}: {response.status_code} {body[:200]}".rstrip(),
            status_code=response.status_code,
            body=body,
        )
    return response


def _completion(response: httpx2.Response) -> Completion:
    try:
        raw = json.loads(response.content)
        choice = raw["choices"][0]
        return Completion(
            text=_text(choice.get("message") or {}),
            model=str(raw.get("model", "")),
            finish_reason=choice.get("finish_reason"),
            usage=usage_of(raw),
            charged=None,
            raw=raw,
        )
    except (ValueError, LookupError, TypeError, AttributeError) as exc:
        raise UpstreamError(
            f"{shown(response.url)}: the answer cannot be read: {exc!r}",
            status_code=response.status_code,
            body=response.text[:1000],
        ) from exc


def _text(message: Any) -> str:
    """The text of a message, whose content may be a string or a list of parts."""
    content = member(message, "content")
    if isinstance(content, list):
        return "".join(str(member(part, "text") or "") for part in content)
    return content or ""


class Meter:
    """Adds up what a call of a model costs, and tells those who want to know when it ends."""

    def __init__(self, core: Core, call: Ask, held: Held | None, progress: Progress) -> None:
        self._core = core
        self._call = call
        self._started = core.now()
        self._progress = progress
        self._answered = False
        self._events = EventReader()
        self._status: int | None = None
        self._done = False
        self.held = held
        self.model: str | None = None
        self.finish_reason: str | None = None

    @property
    def usage(self) -> TokenUsage | None:
        """What the model said it used."""
        return self._progress.usage

    @property
    def cost(self) -> int:
        """Tokens to settle with: what the model says, else what can be counted, else the estimate."""
        if self._call.estimated and not self._answered and self.usage is None:
            return self._call.tokens
        return self._progress.tokens

    def routed(self, request: httpx2.Request, *, stream: bool) -> httpx2.Request:
        """The request with the prices that its hold covers, if a router needs them."""
        call = self._call
        members = self._progress.routing(call.extra)
        return (
            _request(self._core, replace(call, extra={**call.extra, **members}), stream=stream) if members else request
        )

    def answers(self) -> None:
        """The model accepted the call, and reads the prompt: from now on that is charged, however little comes."""
        self._answered = True

    def saw(self, answer: Any) -> str:
        """Take in an answer or a chunk of one; returns the new text of a chunk."""
        self._progress.saw(answer)
        self.model = member(answer, "model") or self.model
        text = ""
        for choice in member(answer, "choices") or ():
            self.finish_reason = member(choice, "finish_reason") or self.finish_reason
            text += _text(member(choice, "delta"))
        return text

    def read(self, chunk: bytes) -> Iterator[str]:
        """Take in the next bytes of a stream of server-sent events, and yield the new texts."""
        return filter(None, map(self._text_of, self._events.read(chunk)))

    def read_rest(self) -> str:
        """Take in what has followed the last empty line of a stream that has ended, and return its text."""
        return self._text_of(self._events.rest())

    def _text_of(self, event: Event) -> str:
        data = (event.data or b"").strip()
        if data in (b"", b"[DONE]"):
            return ""
        try:
            chunk = json.loads(data)
        except ValueError as exc:
            raise UpstreamError(f"the stream cannot be read: {data[:200].decode(errors='replace')}") from exc
        if error := member(chunk, "error"):
            raise UpstreamError(f"the stream broke off: {error}")
        return self.saw(chunk)

    def note_response(self, response: httpx2.Response) -> None:
        """Note the status of a response. If the call is in a pool, report the status and the quota at once."""
        self._status = status_of(response)
        if self._progress.turn is not None:
            self._progress.turn.answered(response)

    def ended(self, error: BaseException | None = None) -> None:
        """The call is over. Says so once."""
        if self._done:
            return
        self._done = True
        self._progress.complete = self.finish_reason is not None or not self._answered
        core, call = self._core, self._call
        core.note_model_call(
            ModelCall(
                call.model,
                call.agent,
                (core.now() - self._started) / SECOND,
                self.usage,
                self.model,
                self.finish_reason,
                None if error is None else type(error).__name__,
            ),
            pooled=self._progress.turn is not None,
            status=self._status,
        )

    def failed(self, error: BaseException) -> Flow[None]:
        """The call has no answer. A provider charges for a request that only its caller has given up."""
        self.ended(error)
        if self.held is None:
            return
        if is_given_up(error):
            holds.abandon(self._core, self.held, self._progress.abandon())
        else:
            yield from holds.cancel(self._core, self.held)

    def broken_off(self, error: BaseException | None = None) -> None:
        """The caller went away: settle what came so far, without waiting for anything."""
        self.ended(error)
        if self.held is not None:
            holds.abandon(self._core, self.held, self.cost if self._answered else 0)


def event(agent: str, model: str, usage: TokenUsage) -> UsageEvent:
    """The usage event of a call."""
    return UsageEvent(agent, model, **asdict(usage))
