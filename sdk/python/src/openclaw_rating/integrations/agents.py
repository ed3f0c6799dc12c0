"""Budgets for agent frameworks: each call of a model holds its tokens and its price, and is billed what it used.

Each function here imports its framework when it is called.
"""

# pyright: reportMissingImports=false

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import AsyncIterator, Callable
from typing import TYPE_CHECKING, Any

from .._ai import event
from .._bound import MAXIMA
from .._calls import bill
from .._errors import RateLimitError
from .._models import TokenUsage, UsageEvent
from .._usage import first_of, listed, member, number, summed, usage_of
from ._metering import Meter, MeteredCall

if TYPE_CHECKING:
    from .._async.bucket import AsyncReservation, AsyncTokenBucket
    from .._sync.bucket import Reservation, TokenBucket

__all__ = ["claude_query", "crewai_limit", "google_adk_plugin", "langchain_middleware"]


def langchain_middleware(
    agent: str,
    *,
    bucket: TokenBucket | None = None,
    async_bucket: AsyncTokenBucket | None = None,
    default_output: int = 512,
) -> Any:
    """Middleware for `create_agent` of LangChain and LangGraph. A denied call raises a `RateLimitError`.

    Args:
        agent: whose tokens.
        bucket: for `invoke` and `stream`.
        async_bucket: for `ainvoke` and `astream`.
        default_output: tokens that an answer is expected to have at most.
    """
    from langchain.agents.middleware import AgentMiddleware
    from langchain_core.messages import convert_to_openai_messages
    from langchain_core.utils.function_calling import convert_to_openai_tool

    def described(request: Any) -> dict[str, Any]:
        tools = [convert_to_openai_tool(tool) for tool in request.tools]
        messages = convert_to_openai_messages([one for one in (request.system_message, *request.messages) if one])
        return {**_settings_of(request.model), **request.model_settings, "messages": messages, "tools": tools}

    def cost(call: MeteredCall, response: Any) -> int:
        for message in response.result:
            call.saw({"model": message.response_metadata.get("model_name")})
        if usages := [usage for message in response.result if (usage := usage_of(message)) is not None]:
            call.progress.state(summed(usages))
        return call.cost(None)

    class Budget(AgentMiddleware):  # type: ignore[type-arg, misc, unused-ignore]
        def wrap_model_call(self, request: Any, handler: Callable[[Any], Any]) -> Any:
            if bucket is None:
                raise TypeError("a blocking call needs a bucket, not only an async_bucket")
            call = Meter(bucket, agent, default_output).call(described(request))
            with bucket._reserve_call(call) as hold:
                response = handler(request)
                hold.use(cost(call, response))
                return response

        async def awrap_model_call(self, request: Any, handler: Callable[[Any], Any]) -> Any:
            if async_bucket is None:
                raise TypeError("an awaiting call needs an async_bucket")
            call = Meter(async_bucket, agent, default_output).call(described(request))
            async with await async_bucket._reserve_call(call) as hold:
                response = await handler(request)
                hold.use(cost(call, response))
                return response

    return Budget()


def _settings_of(model: Any) -> dict[str, Any]:
    """The members of a request that the model object of a framework determines."""
    name = member(model, "model_name") or member(model, "model") or member(model, "model_id")
    return {"model": name, **{setting: member(model, setting) for setting in (*MAXIMA, "n", "service_tier")}}


def crewai_limit(
    bucket: TokenBucket, agent: Callable[[str], str] = "crewai:{}".format, default_output: int = 512
) -> Callable[[], None]:
    """Limit all model calls of CrewAI in this process. A denied call raises CrewAI's `HookAborted`.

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
    """A plugin for an `App` of Google's ADK. A denied call answers with the reason, and no model is called.

    Args:
        bucket: for the tokens.
        agent: whose tokens a call costs, from the name of ADK's agent.
        default_output: tokens that an answer is expected to have at most.
    """
    from google.adk.models import LlmResponse
    from google.adk.plugins.base_plugin import BasePlugin
    from google.genai import types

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
            try:
                hold = await bucket._reserve_call(call)
            except RateLimitError as denied:
                text = types.Part(text=str(denied))
                return LlmResponse(content=types.Content(role="model", parts=[text]), error_code="RESOURCE_EXHAUSTED")
            open_calls[key(callback_context)] = call, hold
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
                    call.progress.state(TokenUsage(prompt, total - prompt, cached, reasoning_tokens=thoughts))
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
    """`query` of the Claude Agent SDK within a budget. Its messages pass through.

    The SDK reports the usage of each step. The query ends when the budget does not suffice for what it has used.

    Args:
        bucket: for the tokens.
        agent: whose tokens.
        estimate: tokens that the query may use; more are taken while it runs.
        money: what it may cost, as a decimal string, for limits of money.
        query: the arguments of `claude_agent_sdk.query`.

    Raises:
        RateLimitError: the budget is used up.
    """
    from claude_agent_sdk import AssistantMessage, ResultMessage
    from claude_agent_sdk import query as run

    hold = await bucket.reserve(agent, estimate, money=money)
    steps: dict[str, int] = {}
    bills: dict[str, UsageEvent] = {}
    beyond = 0
    messages = run(**query)
    try:
        async for message in messages:
            if isinstance(message, ResultMessage):
                total = usage_of(message)
                cost = message.total_cost_usd
                used = sum(steps.values()) if total is None else total.total
                spent = None if cost is None else f"{cost:.9f}"
                hold.classify(total and first_of(total, used - beyond))
                await hold._settle_or_end(max(0, used - beyond), money=spent)
            elif isinstance(message, AssistantMessage) and (usage := usage_of(message)) is not None:
                step = message.message_id or str(len(steps))
                steps[step], bills[step] = usage.total, event(agent, message.model, usage)
                missing = sum(steps.values()) - hold.tokens - beyond
                if missing > 0:
                    await bucket.acquire(agent, missing, wait=False)
                    beyond += missing
            yield message
    finally:
        hold.abandon(min(sum(steps.values()), hold.tokens))
        for usage_event in bills.values():
            bucket.client._core.reports.add(bill(usage_event))
        await messages.aclose()  # type: ignore[attr-defined]
