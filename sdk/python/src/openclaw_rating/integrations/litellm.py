"""A callback of the shape LiteLLM and its proxy take.

    litellm.callbacks = [litellm_callback(bucket, agent=lambda data: data["user"])]

In the proxy a call reserves an estimate before it is made, and is denied with 429 when that cannot be had; give an
`AsyncTokenBucket`. Where LiteLLM is used as a library, calls are charged when they end, into debt if need be, but not
denied; a `TokenBucket` does as well. To have them denied, ask the bucket before the call.
"""

from __future__ import annotations

import sys
import threading
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from .._calls import name_of
from .._errors import RateLimitError
from .._holds import charge
from .._models import PricedCall
from .._observe import log
from .._sync.bucket import TokenBucket
from .._usage import Progress, is_given_up, member, usage_of
from ._bodies import Body
from ._http import retry_after_seconds
from ._metering import Meter
from ._objects import ROUTES

if TYPE_CHECKING:
    from .._async.bucket import AsyncReservation, AsyncTokenBucket
    from .._metered_call import MeteredCall

__all__ = ["LiteLLMHooks", "litellm_callback"]

MAX_CALLS = 100_000
"""How many calls are remembered; the oldest are forgotten first, and settled with what is known."""
IDENTITIES = ("end_user_id", "user_id", "key_alias", "token")
"""What the proxy knows of its caller, the most specific first."""


@dataclass(frozen=True, slots=True)
class _Open:
    """A call that reserved tokens and did not end yet."""

    call: MeteredCall
    reservation: AsyncReservation


class LiteLLMHooks:
    """The hooks, for a class that already is a `CustomLogger`; see `litellm_callback`.

    Attributes:
        limits: what is limited by what. LiteLLM drops a callback whose public attributes equal those of another.
    """

    def __init__(
        self,
        bucket: TokenBucket | AsyncTokenBucket,
        agent: str | Callable[[Mapping[str, Any]], str],
        *,
        default_output: int = 512,
    ) -> None:
        super().__init__()
        self._bucket, self._agent = bucket, agent
        named = f"{agent.__module__}.{getattr(agent, '__qualname__', '')}" if callable(agent) else agent
        self.limits = f"{named} by {bucket.policy}"
        self._meter = Meter(bucket, self._name, default_output)
        # None: settled. LiteLLM reports one call several times.
        self._calls: OrderedDict[str, _Open | None] = OrderedDict()
        self._lock = threading.Lock()

    async def async_pre_call_hook(
        self, user_api_key_dict: Any, cache: Any, data: dict[str, Any], call_type: str
    ) -> dict[str, Any]:
        """Reserve an estimate, or deny the call."""
        if isinstance(self._bucket, TokenBucket):
            raise TypeError("the hook before a call awaits: give an AsyncTokenBucket")
        try:
            path = next((route for word, route in ROUTES.items() if word.removesuffix("s") in str(call_type)), "")
            call = self._meter.call(data, agent=self._name(data, user_api_key_dict), path=path)
            reservation = await self._bucket._reserve_call(call)
        except RateLimitError as exc:
            raise _for_proxy(exc) from exc
        self._keep(_id(data), _Open(call, reservation))
        return data

    async def async_post_call_success_hook(self, data: dict[str, Any], user_api_key_dict: Any, response: Any) -> Any:
        """Settle with what the answer says."""
        if usage_of(response) is not None:  # a stream has no usage yet: its end is logged
            await self._settle(data, response)
        return response

    async def async_post_call_streaming_iterator_hook(
        self, user_api_key_dict: Any, response: Any, request_data: dict[str, Any]
    ) -> AsyncIterator[Any]:
        """Pass on a stream. One that its reader leaves, or that breaks, is charged with what came until then."""
        opened = self._calls.get(_id(request_data))
        body = None if opened is None else Body(opened.call, "text/event-stream", hide_usage=False)
        try:
            async for chunk in response:
                if body is not None and isinstance(chunk, bytes):
                    body.feed(chunk)
                elif opened is not None:
                    opened.call.saw(chunk)
                yield chunk
        except BaseException:
            if opened is not None and self._take(request_data) is not None:
                opened.reservation.abandon(opened.call.so_far)
            raise

    async def async_post_call_failure_hook(
        self, request_data: dict[str, Any], original_exception: Exception, user_api_key_dict: Any, *_: Any, **__: Any
    ) -> None:
        """Give everything back, unless the call has timed out."""
        await self._fail(request_data, original_exception)

    async def async_log_success_event(self, kwargs: dict[str, Any], response_obj: Any, *_: Any, **__: Any) -> None:
        """Settle what is still open with the whole answer, a stream's included."""
        await self._settle(kwargs, response_obj)

    async def async_log_failure_event(self, kwargs: dict[str, Any], response_obj: Any, *_: Any, **__: Any) -> None:
        """Give back what is still open, unless the call has timed out."""
        await self._fail(kwargs, kwargs.get("exception"))

    def log_success_event(self, kwargs: dict[str, Any], response_obj: Any, *_: Any, **__: Any) -> None:
        """Charge a call for which nothing was reserved."""
        self._charge(kwargs, response_obj)

    def log_failure_event(self, kwargs: dict[str, Any], response_obj: Any, *_: Any, **__: Any) -> None:
        """Nothing: where nothing was reserved there is nothing to give back."""

    async def _settle(self, data: Mapping[str, Any], response: Any) -> None:
        opened = self._take(data)
        if opened is None:
            self._charge(data, response)
        elif _from_cache(data, response):
            await opened.reservation.cancel()
        else:
            await opened.reservation._settle_or_end(opened.call.cost(response))

    async def _fail(self, data: Mapping[str, Any], error: BaseException | None) -> None:
        """End the reservation. The call may still be made again, and is then charged when it ends."""
        if (opened := self._take(data)) is not None:
            with self._lock:
                self._calls.pop(_id(data), None)
            if is_given_up(error):
                await opened.reservation._settle_or_end(opened.call.progress.abandon())
            else:
                await opened.reservation.cancel()

    def _charge(self, data: Mapping[str, Any], response: Any) -> None:
        """Charge what was used, into debt if need be, unless that was done: it was used already."""
        usage = usage_of(response)
        if usage is None or not usage.total or not self._keep(_id(data), None) or _from_cache(data, response):
            return
        try:
            agent = self._name(data)
        except ValueError as exc:
            log.error(
                "a call of %s is not charged: %s", data.get("model"), exc
            )  # LiteLLM would only say that it failed
            return
        core = self._bucket.client._core
        progress = Progress(PricedCall({"model": data.get("model")}))
        progress.saw(response)
        charge(core, (agent, self._bucket.policy), usage.total, progress.event(agent))
        core.note_usage(agent, usage.total)

    def _name(self, data: Mapping[str, Any], caller: Any = None) -> str:
        """Whose tokens a call costs. Where its data does not say so, it is whom the proxy knows its caller as."""
        reason = "it returned nothing"
        if not callable(self._agent):
            return self._agent
        try:
            if agent := self._agent(data):
                return name_of(agent)
        except Exception as exc:  # noqa: BLE001 - what a caller leaves out must not be an error of the server
            reason = f"it raised {exc!r}"
        for name in IDENTITIES:
            if isinstance(known := member(caller, name), str) and known:
                return known
        raise UnknownAgentError(f"agent= does not say whose tokens the call costs: {reason}")

    def _keep(self, call_id: str, opened: _Open | None) -> bool:
        """Remember a call. False when it was known before."""
        with self._lock:
            if call_id in self._calls:
                return False
            self._calls[call_id] = opened
            forgotten = self._calls.popitem(last=False)[1] if len(self._calls) > MAX_CALLS else None
        if forgotten is not None:
            forgotten.reservation.abandon(forgotten.call.total)
        return True

    def _take(self, data: Mapping[str, Any]) -> _Open | None:
        """What a call has reserved. It is settled from now on."""
        with self._lock:
            opened = self._calls.get(_id(data))
            if opened is not None:
                self._calls[_id(data)] = None
            return opened


class UnknownAgentError(ValueError):
    """Nothing says whose tokens a call costs. The proxy answers with the status."""

    status_code = 400


def _for_proxy(denied: RateLimitError) -> RateLimitError:
    """A denial as the proxy passes it on with the time to come back: it does that for errors of FastAPI only."""
    base = getattr(sys.modules.get("fastapi"), "HTTPException", None)
    if base is None:
        return denied
    wait = denied.retry_after
    error: Any = _denial_of(base)(str(denied), decision=denied.decision, retry_after=wait)
    error.detail = str(denied)
    error.headers = None if wait is None else {"Retry-After": str(retry_after_seconds(wait))}
    return error  # type: ignore[no-any-return]


@lru_cache(maxsize=1)
def _denial_of(base: Any) -> type:
    return type("RateLimitError", (RateLimitError, base), {"__str__": Exception.__str__})


def _from_cache(data: Mapping[str, Any], response: Any) -> bool:
    """Whether LiteLLM answered from its cache, so that no model was called."""
    return data.get("cache_hit") is True or member(member(response, "_hidden_params"), "cache_hit") is True


def _id(data: Mapping[str, Any]) -> str:
    return str(data.get("litellm_call_id") or id(data))


def litellm_callback(
    bucket: TokenBucket | AsyncTokenBucket,
    agent: str | Callable[[Mapping[str, Any]], str],
    *,
    default_output: int = 512,
) -> LiteLLMHooks:
    """A callback for `litellm.callbacks`.

    Args:
        bucket: the bucket to take tokens from.
        agent: the agent's name, or a function of the call's data. Default: the proxy's name for
            its caller.
        default_output: the output tokens to reserve for a call that sets no maximum.
    """
    # LiteLLM checks the class of its callbacks. Where it is in use, ours becomes one; it is not imported.
    base = getattr(sys.modules.get("litellm.integrations.custom_logger"), "CustomLogger", None)
    kind: type[LiteLLMHooks] = LiteLLMHooks if base is None else type("OpenClawCallback", (LiteLLMHooks, base), {})
    return kind(bucket, agent, default_output=default_output)
