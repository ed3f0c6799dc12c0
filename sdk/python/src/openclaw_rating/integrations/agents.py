"""Deprecated adapters for agent frameworks. Use `use_sidecar` and `metered` instead.

A framework's hooks show only some of its model calls, so each adapter logs once which calls it cannot see. Each
function here imports its framework when it is called.
"""

# pyright: reportMissingImports=false

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import cache
from typing import TYPE_CHECKING, Any

from .._bound import MAXIMA
from .._errors import RateLimitError
from .._models import TokenUsage
from .._observe import log
from .._usage import grounded_searches, listed, member, model_name, number, usage_of
from ._claude import Payment, QueryUsage, Step
from ._metering import Meter, MeteredCall

if TYPE_CHECKING:
    from .._async.bucket import AsyncReservation, AsyncTokenBucket
    from .._sync.bucket import Reservation, TokenBucket

__all__ = ["claude_query", "crewai_limit", "google_adk_plugin", "langchain_middleware"]


@cache
def _warn_once(adapter: str, unseen: str) -> None:
    """Python hides a `DeprecationWarning` by default, but whoever relies on the budget has to read this."""
    log.warning(
        "%s is deprecated, because it cannot limit %s. Replace it with use_sidecar() and metered(), as in the guide "
        '"Give an agent a budget". Do not use both, or each call is billed twice.',
        adapter,
        unseen,
    )


def langchain_middleware(
    agent: str,
    *,
    bucket: TokenBucket | None = None,
    async_bucket: AsyncTokenBucket | None = None,
    default_output: int = 512,
) -> Any:
    """Deprecated: middleware for `create_agent` of LangChain and LangGraph. A denied call raises a `RateLimitError`.

    Args:
        agent: whose tokens.
        bucket: for `invoke` and `stream`.
        async_bucket: for `ainvoke` and `astream`.
        default_output: tokens that an answer is expected to have at most.
    """
    from langchain.agents.middleware import AgentMiddleware
    from langchain_core.messages import convert_to_openai_messages
    from langchain_core.utils.function_calling import convert_to_openai_tool

    from ._langchain_calls import watched

    _warn_once("langchain_middleware", "or bill the calls of sub-agents and summaries, or those that tools make")

    def described(limited: TokenBucket | AsyncTokenBucket, request: Any) -> MeteredCall:
        # A mapping is a tool as the provider defines it, such as its web search.
        tools = [tool if isinstance(tool, Mapping) else convert_to_openai_tool(tool) for tool in request.tools]
        messages = convert_to_openai_messages([one for one in (request.system_message, *request.messages) if one])
        arguments = {**_settings_of(request.model), **request.model_settings, "messages": messages, "tools": tools}
        return Meter(limited, agent, default_output).call(arguments, host=_host_of(request.model))

    @contextmanager
    def billing(
        limited: TokenBucket | AsyncTokenBucket, call: MeteredCall, hold: Reservation | AsyncReservation
    ) -> Iterator[None]:
        """Record what the models have used in a block, even if the block raises, for example after invalid output."""
        with watched() as calls:
            try:
                yield
            finally:
                for answer in calls.answers[:1]:
                    call.saw({"model": answer.response_metadata.get("model_name")})
                    call.progress.state(usage_of(answer) or TokenUsage())
                hold.use(call.cost(None) if calls.answers or calls.unanswered > 0 else 0)
                for answer in calls.answers[1:]:  # An inner middleware has repeated the call.
                    model = model_name(answer.response_metadata.get("model_name")) or call.priced.call.get("model")
                    if model and (usage := usage_of(answer)):
                        limited.bill(agent, usage, model=model, tag=call.progress.tag)

    class Budget(AgentMiddleware):  # type: ignore[type-arg, misc, unused-ignore]
        def wrap_model_call(self, request: Any, handler: Callable[[Any], Any]) -> Any:
            if bucket is None:
                raise TypeError("a blocking call needs a bucket, not only an async_bucket")
            call = described(bucket, request)
            with bucket._reserve_call(call) as hold, billing(bucket, call, hold):
                return handler(request)

        async def awrap_model_call(self, request: Any, handler: Callable[[Any], Any]) -> Any:
            if async_bucket is None:
                raise TypeError("an awaiting call needs an async_bucket")
            call = described(async_bucket, request)
            async with await async_bucket._reserve_call(call) as hold:
                with billing(async_bucket, call, hold):
                    return await handler(request)

    return Budget()


def _host_of(model: Any) -> str:
    """The server that a model of OpenAI's or Anthropic's client calls. A node finds its prices and its pool by it."""
    client = member(model, "root_client") or member(model, "_client")
    return str(member(member(client, "base_url"), "host") or "")


def _settings_of(model: Any) -> dict[str, Any]:
    """The members of a request that the model object of a framework determines."""
    name = member(model, "model_name") or member(model, "model") or member(model, "model_id")
    return {"model": name, **{setting: member(model, setting) for setting in (*MAXIMA, "n", "service_tier")}}


def crewai_limit(
    bucket: TokenBucket, agent: Callable[[str], str] = "crewai:{}".format, default_output: int = 512
) -> Callable[[], None]:
    """Deprecated: limit the model calls of CrewAI in this process. A denied call raises CrewAI's `HookAborted`.

    Args:
        bucket: for the tokens.
        agent: whose tokens a call costs, from the role of CrewAI's agent.
        default_output: tokens that an answer is expected to have at most.

    Returns:
        A function that ends the limit.
    """
    from crewai.events import LLMCallCompletedEvent, LLMCallFailedEvent, crewai_event_bus
    from crewai.hooks import register_before_llm_call_hook, unregister_before_llm_call_hook
    from crewai.hooks.dispatch import HookAborted

    _warn_once("crewai_limit", "or bill embeddings, or the calls that tools make with a provider's own client")

    # CrewAI does not say which call an event belongs to: those of one agent are settled in their order.
    open_calls: defaultdict[str, deque[tuple[MeteredCall, Reservation]]] = defaultdict(deque)

    def before(context: Any) -> None:
        role = str(getattr(context.agent, "role", "") or "")
        tools = [member(tool, "description") for tool in listed(context.agent, "tools")]
        request = {**_settings_of(context.llm), "messages": context.messages, "tools": tools}
        call = Meter(bucket, agent(role), default_output).call(request)
        try:
            hold = bucket._reserve_call(call)
        except RateLimitError as denied:
            raise HookAborted(str(denied), source="openclaw_rating") from denied
        open_calls[role].append((call, hold))

    def settle(event: Any, used: Callable[[MeteredCall], int]) -> None:
        calls = open_calls.get(event.agent_role or "")
        if calls:
            call, hold = calls.popleft()
            hold.abandon(used(call))

    def completed(_: Any, event: Any) -> None:
        settle(event, lambda call: call.cost({"usage": member(event, "usage")}))

    def failed(_: Any, event: Any) -> None:
        settle(event, lambda _: 0)

    handlers = {LLMCallCompletedEvent: completed, LLMCallFailedEvent: failed}
    register_before_llm_call_hook(before)
    for kind, handler in handlers.items():
        crewai_event_bus.register_handler(kind, handler)

    def end() -> None:
        unregister_before_llm_call_hook(before)
        for kind, handler in handlers.items():
            crewai_event_bus.off(kind, handler)

    return end


def google_adk_plugin(
    bucket: AsyncTokenBucket, agent: Callable[[str], str] = "adk:{}".format, default_output: int = 512
) -> Any:
    """Deprecated: a plugin for an `App` of Google's ADK.

    A denied call ends the run. ADK raises a `RuntimeError` with the reason, whose `__cause__` is the `RateLimitError`.

    Args:
        bucket: for the tokens.
        agent: whose tokens a call costs, from the name of ADK's agent.
        default_output: tokens that an answer is expected to have at most.
    """
    from google.adk.plugins.base_plugin import BasePlugin

    _warn_once("google_adk_plugin", "or bill the calls that compact a conversation, or those that tools make")

    open_calls: dict[tuple[str, str], tuple[MeteredCall, AsyncReservation]] = {}

    def key(context: Any) -> tuple[str, str]:
        return context.invocation_id, context.agent_name

    class Budget(BasePlugin):
        async def before_model_callback(self, *, callback_context: Any, llm_request: Any) -> Any:
            config = llm_request.config
            request = {
                "model": llm_request.model,
                "messages": [part for content in llm_request.contents for part in content.parts or ()],
                "system": member(config, "system_instruction"),
                "tools": member(config, "tools"),
                "max_tokens": member(config, "max_output_tokens"),
                "n": member(config, "candidate_count"),
            }
            call = Meter(bucket, agent(callback_context.agent_name), default_output).call(request)
            # A denial must be raised. ADK would take an answer for the model's, and go on with its loop.
            open_calls[key(callback_context)] = call, await bucket._reserve_call(call)
            return None

        async def after_model_callback(self, *, callback_context: Any, llm_response: Any) -> Any:
            if llm_response.partial:
                return None
            if (opened := open_calls.pop(key(callback_context), None)) is not None:
                call, hold = opened
                usage = llm_response.usage_metadata
                if total := number(usage, "total_token_count"):
                    prompt = (usage.prompt_token_count or 0) + (usage.tool_use_prompt_token_count or 0)
                    prompt = prompt or min(total, call.priced.call.get("input_tokens", 1))
                    cached, thoughts = usage.cached_content_token_count or 0, usage.thoughts_token_count or 0
                    counts = TokenUsage(prompt, total - prompt, cached, reasoning_tokens=thoughts)
                    call.progress.state(replace(counts, searches=grounded_searches(llm_response.grounding_metadata)))
                await hold._settle_or_end(call.cost(None))
            return None

        async def on_model_error_callback(self, *, callback_context: Any, llm_request: Any, error: Exception) -> Any:
            if (opened := open_calls.pop(key(callback_context), None)) is not None:
                opened[1].abandon()
            return None

    return Budget(name="clawd_budget")


async def claude_query(
    bucket: AsyncTokenBucket, agent: str, *, estimate: int, money: str | None = None, **query: Any
) -> AsyncIterator[Any]:
    """Deprecated: `query` of the Claude Agent SDK within a budget. Its messages pass through.

    Each step is billed when it has ended. The query ends when a limit of tokens or money does not suffice for one more
    such step. The SDK does not wait for that decision, so a further step may take place. It is billed, too.

    Args:
        bucket: for the tokens.
        agent: whose tokens.
        estimate: tokens that the query may use; more are taken while it runs.
        money: what its first step may cost, as a decimal string, for limits of money.
        query: the arguments of `claude_agent_sdk.query`.

    Raises:
        RateLimitError: the budget is used up.
    """
    from claude_agent_sdk import AssistantMessage, ClaudeAgentOptions, HookMatcher, ResultMessage, StreamEvent
    from claude_agent_sdk import query as run

    _warn_once(
        "claude_query",
        "a call before it is made, and cannot bill the output of sub-agents in a query that you close early or resume",
    )
    options = query.pop("options", None) or ClaudeAgentOptions()
    # The totals of a resumed conversation include its earlier queries.
    has_own_totals = not (options.resume or options.continue_conversation)
    usage = QueryUsage()
    payment = Payment(bucket, await bucket.reserve(agent, estimate, money=money))
    hooks = dict(options.hooks or {})
    for moment in ("PreToolUse", "PostToolUse"):
        hooks[moment] = [*hooks.get(moment, ()), HookMatcher(hooks=[payment.stop_after_denial])]
    messages = run(**query, options=replace(options, include_partial_messages=True, hooks=hooks))
    try:
        async for message in messages:
            steps: Iterable[Step] = ()
            if isinstance(message, StreamEvent):
                steps = usage.of_event(message.event, message.parent_tool_use_id)
            elif isinstance(message, AssistantMessage):
                steps = usage.of_message(message)
            elif isinstance(message, ResultMessage) and has_own_totals:
                steps = [*usage.unfinished(), *usage.of_totals(message.model_usage or {})]
            for step in steps:
                await payment.pay(step)
            if isinstance(message, ResultMessage):
                payment.release()
                if has_own_totals and message.total_cost_usd:
                    payment.add_unpriced(message.total_cost_usd)
                if payment.denial:
                    break
            is_wanted = options.include_partial_messages or not isinstance(message, StreamEvent)
            if is_wanted and not payment.denial:
                yield message
        if payment.denial:
            raise payment.denial
    finally:
        try:
            await messages.aclose()  # type: ignore[attr-defined]
        finally:
            for step in usage.unfinished():
                await payment.pay(step)
            payment.release()
