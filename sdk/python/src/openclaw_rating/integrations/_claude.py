"""What a query of the Claude Agent SDK has used, and how its agent pays for that while the query runs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, fields
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from .._calls import report
from .._errors import RateLimitError, binding_unit
from .._labels import current_labels
from .._models import Beside, TokenUsage
from .._usage import member, merged, number, summed, usage_of

if TYPE_CHECKING:
    from .._async.bucket import AsyncReservation, AsyncTokenBucket


@dataclass(frozen=True)
class Step:
    """Usage that is not billed yet. `continues` says that the query will call a model again."""

    model: str
    usage: TokenUsage
    continues: bool = False


class QueryUsage:
    """Reads the messages of one query, and reports each token once.

    An assistant's message states only the usage with which its answer began, which lacks the output. The events of the
    stream state the rest, but sub-agents have no such events. Their output appears only in the totals of the result.
    """

    def __init__(self) -> None:
        self._streaming: dict[str | None, Step] = {}  # by the tool call that has started a sub-agent
        self._message_ids: set[str | None] = set()
        self._reported: list[Step] = []

    def of_event(self, stream_event: Mapping[str, Any], parent: str | None) -> Iterator[Step]:
        """Yield the step that an event of a stream ends."""
        usage = usage_of(stream_event)
        if stream_event["type"] == "message_start":
            if broken := self._streaming.get(parent):
                yield self._report(broken)
            self._message_ids.add(stream_event["message"]["id"])
            self._streaming[parent] = Step(stream_event["message"]["model"], usage or TokenUsage())
        elif stream_event["type"] == "message_delta" and (begun := self._streaming.pop(parent, None)):
            continues = member(stream_event.get("delta"), "stop_reason") in ("tool_use", "pause_turn")
            yield self._report(Step(begun.model, merged(begun.usage, usage) or begun.usage, continues))

    def of_message(self, message: Any) -> Iterator[Step]:
        """Yield the step of an assistant's message, unless a stream or an earlier part of the message has it."""
        if message.message_id not in self._message_ids and (usage := usage_of(message)):
            self._message_ids.add(message.message_id)
            continues = message.parent_tool_use_id is not None or message.stop_reason == "tool_use"
            yield self._report(Step(message.model, usage, continues))

    def of_totals(self, totals: Mapping[str, Mapping[str, Any]]) -> Iterator[Step]:
        """Yield what each model has used beyond the reported steps."""
        for name, total in totals.items():
            steps = [step for step in self._reported if _entry_of(step.model, totals) == name]
            model = steps[0].model if steps else total.get("canonicalModel", name)
            yield self._report(Step(model, _beyond(_read_total(total), summed([step.usage for step in steps]))))

    def unfinished(self) -> Iterator[Step]:
        """Yield the steps whose streams have not ended."""
        while self._streaming:
            yield self._report(self._streaming.popitem()[1])

    def _report(self, step: Step) -> Step:
        self._reported.append(step)
        return step


def _entry_of(model: str, totals: Mapping[str, Mapping[str, Any]]) -> str:
    """The totals have the name in the request, which can differ from the answer's by a date or a host's prefix."""

    def likeness(name: str) -> tuple[bool, bool, int]:
        canonical = totals[name].get("canonicalModel", name)
        is_related = model in name or canonical in model
        return name == model, is_related, _read_total(totals[name]).total

    return max(totals, key=likeness)


def _read_total(total: Mapping[str, Any]) -> TokenUsage:
    def count(name: str) -> int:
        return number(total, name) or 0

    cached, written = count("cacheReadInputTokens"), count("cacheCreationInputTokens")
    return TokenUsage(
        input_tokens=count("inputTokens") + cached + written,
        output_tokens=count("outputTokens"),
        cached_input_tokens=cached,
        cache_write_tokens=written,
        cache_write_1h_tokens=count("cacheCreationEphemeral1hInputTokens"),
        searches=count("webSearchRequests"),
    )


def _beyond(total: TokenUsage, reported: TokenUsage) -> TokenUsage:
    names = (one.name for one in fields(TokenUsage) if one.name != "service_tier")
    rest: Any = {name: max(0, getattr(total, name) - getattr(reported, name)) for name in names}
    return TokenUsage(**rest, service_tier=reported.service_tier)


class Payment:
    """Pays for a query. Each step settles one reservation, and a step that the query continues opens the next one.

    Attributes:
        denial: why the query has to end. The steps that it still makes are billed without a reservation.
    """

    def __init__(self, bucket: AsyncTokenBucket, hold: AsyncReservation) -> None:
        self._bucket = bucket
        self._hold: AsyncReservation | None = hold
        self._agent, self._unused_estimate = hold.agent, hold.tokens
        self._labels = current_labels()
        self._counted_money = Decimal(0)
        self._lacks_price = False
        self.denial: RateLimitError | None = None

    async def pay(self, step: Step) -> None:
        """Bill a step. If the query continues, the limits must cover one more such step."""
        if not (step.usage.total or step.usage.searches):
            return
        self._unused_estimate -= step.usage.total
        price = await self._bill(step)
        if self.denial or not step.continues:
            return
        tokens = max(step.usage.total, self._unused_estimate, 1)
        try:
            self._hold = await self._bucket.reserve(
                self._agent, tokens, money=price, requests=0, session=self._labels.session
            )
        except RateLimitError as denied:
            # Another query may have taken the slot that this one has just freed.
            if denied.decision is None or binding_unit(denied.decision) != "concurrency":
                self.denial = denied

    async def stop_after_denial(self, *_: Any) -> dict[str, Any]:
        """A hook of the SDK. If the query were only closed, its process would go on calling models for seconds."""
        return {"continue_": False, "stopReason": str(self.denial)} if self.denial else {}

    async def _bill(self, step: Step) -> str | None:
        """Return the price of the step, if a node has stated one."""
        hold, self._hold = self._hold, None
        tag = self._labels.tag or ""
        if hold is None:
            self._bucket.bill(self._agent, step.usage, model=step.model, tag=tag)
            return None
        settlement = await hold.settle(usage=step.usage, model=step.model, tag=tag)
        price = settlement.charge.total if settlement.charge else ""
        if settlement.money is not None:
            self._counted_money += Decimal(settlement.money)
            self._lacks_price = self._lacks_price or not price
        return price or None

    def add_unpriced(self, stated_cost: float) -> None:
        """If a limit of money has missed a step whose model has no price, count the cost that the SDK has stated."""
        missing = Decimal(f"{stated_cost:.9f}") - self._counted_money
        if not self._lacks_price or missing <= 0:
            return
        self._counted_money += missing
        policy, beside = self._bucket.policy, Beside.of(f"{missing:f}", 0, self._labels.session)
        # A node takes no money without a token.
        self._bucket.client._core.reports.add(report([(self._agent, 1, policy, beside)]), [((self._agent, policy), 1)])

    def release(self) -> None:
        """Return the reservation of a step that has not taken place."""
        hold, self._hold = self._hold, None
        if hold is not None:
            hold.abandon()
