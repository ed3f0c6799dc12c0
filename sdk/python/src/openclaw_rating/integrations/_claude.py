"""What a query of the Claude Agent SDK has used, and how its agent pays for that while the query runs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, fields, replace
from decimal import Decimal
from secrets import token_hex
from typing import TYPE_CHECKING, Any

from .._ai import event
from .._calls import bill
from .._errors import OpenClawError
from .._labels import current_labels
from .._models import TokenUsage
from .._usage import first_of, member, merged, number, summed, usage_of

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
    """Pays for a query until its result. One reservation stays open, and usage beyond it is taken after each step."""

    def __init__(self, bucket: AsyncTokenBucket, hold: AsyncReservation, money: str | None) -> None:
        self._bucket, self._hold = bucket, hold
        self._labels = current_labels()
        self._held_money = Decimal(money or 0)
        self._used = TokenUsage()
        self._spent = Decimal(0)
        self._lacks_price = False
        self._taken_tokens = 0
        self._taken_money = Decimal(0)

    @property
    def is_settled(self) -> bool:
        return self._hold.settlement is not None

    async def pay(self, step: Step) -> None:
        """Bill a step. If the query continues, raise `RateLimitError` unless the limits cover all that it has used."""
        if not (step.usage.total or step.usage.searches):
            return
        if self.is_settled:  # A sub-agent in the background can outlive the result.
            self._bucket.bill(self._hold.agent, step.usage, model=step.model, tag=self._labels.tag or "")
            return
        self._used = summed([self._used, step.usage])
        price = await self._record(step)
        self._spent += Decimal(price or 0)
        self._lacks_price = self._lacks_price or not price
        if step.continues:
            await self._take_excess()

    async def _record(self, step: Step) -> str:
        """Return the node's price of a step, or an empty text if that is unknown."""
        usage = event(self._hold.agent, step.model, step.usage)
        usage = replace(usage, event_id=token_hex(16), session=self._labels.session, tag=self._labels.tag or "")
        client = self._bucket.client
        try:
            if not client.degraded:
                return (await client.usage.record(usage)).total
        except OpenClawError:
            pass  # The background repeats the event, and logs a refusal.
        except BaseException:
            client._core.reports.add(bill(usage))
            raise
        client._core.reports.add(bill(usage))
        return ""

    async def _take_excess(self) -> None:
        tokens = self._used.total - self._hold.tokens - self._taken_tokens
        money = max(Decimal(0), self._spent - self._held_money - self._taken_money)
        if tokens <= 0 and not money:
            return
        tokens = max(tokens, 1)  # A node takes no money without a token.
        await self._bucket.acquire(
            self._hold.agent, tokens, wait=False, money=f"{money:f}" if money else None, session=self._labels.session
        )
        self._taken_tokens += tokens
        self._taken_money += money

    async def settle(self, stated_cost: float | None = None) -> None:
        """End the reservation. The cost that the SDK has stated counts only if the node could not price a step."""
        if self.is_settled:
            return
        spent = self._spent
        if self._lacks_price:
            spent = max(spent, self._held_money if stated_cost is None else Decimal(f"{stated_cost:.9f}"))
        tokens = max(0, self._used.total - self._taken_tokens)
        self._hold.classify(first_of(self._used, tokens))
        await self._hold._settle_or_end(tokens, money=f"{spent - self._taken_money:f}")
