"""Token buckets, and the tokens they keep for calls whose cost is not known yet."""

from __future__ import annotations

import functools
import inspect
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable
from dataclasses import replace
from typing import TYPE_CHECKING, Literal, ParamSpec, TypeVar

from .. import _holds as holds
from .._ai import event
from .._bucket import StreamCost, amount, name_of
from .._calls import covering, held, whole
from .._literal import seconds
from .._models import Beside, Decision, Estimate, InlinePolicy, Settlement, TokenUsage, UsageEvent
from .._waiting import acquire, until_granted

if TYPE_CHECKING:
    from types import TracebackType

    from ..integrations._metering import MeteredCall
    from .client import AsyncOpenClawClient

P = ParamSpec("P")
R = TypeVar("R")
C = TypeVar("C")


class AsyncTokenBucket:
    """A limit for each key: `capacity` tokens at most, of which `refill_rate` come back in `interval_seconds`.

    The nodes keep one bucket for each key and these three numbers, whoever asks for it. Without numbers, the policies
    of the nodes say what the limit is. When no node can be reached, the client's `on_unavailable` decides.

    Args:
        client: the client to ask with.
        capacity: the largest burst, in tokens.
        refill_rate: tokens that come back in every interval.
        interval_seconds: the length of the interval, also as text such as `"1h"`.
    """

    def __init__(
        self,
        client: AsyncOpenClawClient,
        capacity: int | None = None,
        refill_rate: float | None = None,
        interval_seconds: float | str = 1.0,
    ) -> None:
        self.client = client
        self.policy: InlinePolicy | None = None
        if capacity is not None:
            interval = seconds("interval_seconds", interval_seconds)
            self.policy = InlinePolicy(capacity, capacity if refill_rate is None else refill_rate, interval)
        elif refill_rate is not None:
            raise ValueError("refill_rate needs a capacity")
        self._core = client._core
        self._run = client._driver.run

    async def consume(self, key: str, tokens: int = 1) -> bool:
        """Take tokens if they can be had now. True when they were taken."""
        return (await self._run(self._core.decide(key, whole(tokens), self.policy))).allowed

    async def try_consume(
        self,
        key: str,
        tokens: int = 1,
        *,
        money: str | None = None,
        requests: int | None = None,
        session: str | None = None,
        classes: TokenUsage | None = None,
    ) -> Decision:
        """Take tokens if they can be had now, and tell all about the answer. It is true when they were taken.

        Where an agent has several limits, a call passes all of them or takes nothing; `decision.limits` says what each
        has left, and `decision.binding` which one denied.

        Args:
            key: whose tokens.
            tokens: how many.
            money: what the call costs, as a decimal string such as `"0.0125"`, for limits of money.
            requests: how many calls it stands for, for limits of requests; one when None.
            session: which session of the agent it belongs to, for limits that count sessions.
            classes: input, cached and output tokens, for limits that distinguish them; `tokens` is at least their sum.
        """
        tokens, beside = covering(tokens, classes), Beside.of(money, requests, session, classes)
        return await self._run(self._core.decide(key, whole(tokens), self.policy, beside))

    async def acquire(
        self,
        key: str,
        tokens: int = 1,
        *,
        wait: bool | float | str = True,
        money: str | None = None,
        requests: int | None = None,
        session: str | None = None,
        classes: TokenUsage | None = None,
    ) -> Decision:
        """Take tokens, waiting for them if need be: in the queue of a node, in the order of arrival.

        Args:
            key: whose tokens.
            tokens: how many.
            wait: how many seconds to wait at most; True for as long as it takes, False for not at all.
            money: as for `try_consume`, and so are the following.
            requests: how many calls it stands for.
            session: which session of the agent it belongs to.
            classes: input, cached and output tokens, for limits that distinguish them; `tokens` is at least their sum.

        Raises:
            RateLimitError: they could not be had in that time.
        """
        tokens, beside = covering(tokens, classes), Beside.of(money, requests, session, classes)
        return await self._run(acquire(self._core, key, whole(tokens), self.policy, wait, beside))

    async def refund(self, key: str, tokens: int, *, classes: TokenUsage | None = None) -> int:
        """Give tokens back that were taken but not needed; returns how many it were in fact."""
        refunded = (await self.client.agents.refund(key, tokens, policy=self.policy, classes=classes)).refunded
        self._core.note_usage(key, -refunded)
        return refunded

    async def reserve(
        self,
        key: str,
        tokens: int = 0,
        *,
        estimate: Literal["auto"] | None = None,
        model: str | None = None,
        input_tokens: int = 0,
        max_tokens: int | None = None,
        ttl_seconds: int | None = None,
        wait: bool | float | str = False,
        money: str | None = None,
        requests: int | None = None,
        session: str | None = None,
        classes: TokenUsage | None = None,
    ) -> AsyncReservation:
        """Keep tokens, money or both for a call whose cost is not known yet.

        Use what is returned as a context manager: it is settled with the amount said last, with the whole estimate
        when none was said, and cancelled when the block raises.

        Args:
            key: whose tokens.
            tokens: how many the call may use; at least one, unless money is kept or they are estimated.
            estimate: `"auto"` has the node say how many, by what calls of the model used before.
            model: for an estimate, the model that is called.
            input_tokens: for an estimate, the tokens of the prompt; they are kept whole.
            max_tokens: for an estimate, the most that the answer can have: kept while too few calls are known.
            ttl_seconds: after how long nobody settles it any more; 300 when None.
            wait: as for `acquire`.
            money: what the call may cost, as a decimal string, for limits of money.
            requests: how many calls it stands for, for limits of requests; one when None.
            session: which session of the agent it belongs to, for limits that count sessions.
            classes: input, cached and output tokens, for limits that distinguish them; `tokens` is at least their sum.

        Raises:
            RateLimitError: so much cannot be had in time.
        """
        tokens, beside = covering(tokens, classes), Beside.of(money, requests, session, classes)
        auto = Estimate.of(estimate, tokens, model, input_tokens, max_tokens)
        least = tokens if auto is not None else held(tokens, money)
        attempt = functools.partial(holds.reserve, self._core, key, least, self.policy, ttl_seconds, beside, auto)
        flow = until_granted(self._core, wait, attempt)
        return AsyncReservation(self.client, await self._run(flow), model)

    async def _reserve_call(self, call: MeteredCall) -> AsyncReservation:
        """Keep what the call of an integration may cost; its settlement is billed."""
        flow = holds.reserve_call(self._core, call.agent, self.policy, call.priced, call.progress)
        return AsyncReservation(self.client, await self._run(flow))

    def limit(
        self,
        key: str | Callable[..., str],
        tokens: int | Callable[..., int] = 1,
        *,
        wait: bool | float | str = False,
    ) -> Callable[[Callable[P, Awaitable[R]]], Callable[P, Awaitable[R]]]:
        """A decorator: each call of the function takes tokens first.

        Args:
            key: whose tokens; or a function of the call's arguments, or a format of their names: `"agent:{agent_id}"`.
            tokens: how many; or a function of the call's arguments.
            wait: as for `acquire`.

        Raises:
            RateLimitError: instead of a call for which the tokens could not be had.
        """

        def decorate(function: Callable[P, Awaitable[R]]) -> Callable[P, Awaitable[R]]:
            signature = inspect.signature(function)

            @functools.wraps(function)
            async def limited(*args: P.args, **kwargs: P.kwargs) -> R:
                await self.acquire(name_of(key, signature, args, kwargs), amount(tokens, args, kwargs), wait=wait)
                return await function(*args, **kwargs)

            return limited

        return decorate

    async def stream(
        self,
        key: str,
        chunks: AsyncIterable[C],
        *,
        estimate: int,
        input_tokens: int | None = None,
        count: Callable[[C], int] | None = None,
        usage: Callable[[C], TokenUsage | None] | None = None,
        settle_every: int | None = None,
    ) -> AsyncIterator[C]:
        """Pass on what a model streams, metered: reserve, count, settle at the end.

        A stream that is left early or breaks off is settled with the prompt and with what had come until then. Where
        the model has not yet said how long the prompt is, `input_tokens` stand for it; without them, the estimate is
        charged.

        Args:
            key: whose tokens.
            chunks: the stream.
            estimate: tokens to reserve before the first chunk is asked for.
            input_tokens: tokens of the prompt, for a stream that ends before the model says what it used.
            count: tokens of one chunk; they add up. 1 for each chunk when neither this nor `usage` is given.
            usage: what a chunk says of the usage so far, such as `usage_of`; wins over the count when it says anything.
            settle_every: report to the nodes after each further batch of this many tokens.

        Raises:
            RateLimitError: the estimate cannot be had now.
        """
        cost = StreamCost(estimate, input_tokens, count, usage)
        reservation = await self.reserve(key, estimate)
        reservation.classify(cost.classes)
        try:
            async for chunk in chunks:
                cost.saw(chunk)
                if settle_every is not None and cost.certain - cost.told >= settle_every:
                    cost.told = cost.certain
                    await reservation.update(cost.told)
                yield chunk
            await reservation.settle(cost.total)
        except BaseException:
            reservation.abandon(cost.so_far)
            raise


class AsyncReservation:
    """Tokens that are kept until they are settled or cancelled. A context manager.

    Attributes:
        agent: whose tokens.
        tokens: how many are kept.
        decision: the answer that granted them.
        id: what the nodes call it, or None where they do not know holds.
    """

    def __init__(self, client: AsyncOpenClawClient, held: holds.Held, model: str | None = None) -> None:
        self._core = client._core
        self._run = client._driver.run
        self._held = held
        self._amount: int | None = None
        self._money: str | None = None
        self._usage: TokenUsage | None = None
        self._model = model
        self._tag = ""

    @property
    def agent(self) -> str:
        return self._held.key[0]

    @property
    def tokens(self) -> int:
        return self._held.tokens

    @property
    def decision(self) -> Decision:
        return self._held.decision

    @property
    def id(self) -> str | None:
        return self._held.id

    @property
    def settlement(self) -> Settlement | None:
        """The outcome, once there is one."""
        return self._held.settlement

    def use(
        self,
        tokens: int | None = None,
        *,
        money: str | None = None,
        usage: TokenUsage | None = None,
        model: str | None = None,
        tag: str = "",
    ) -> None:
        """Say what the call cost, to be settled when the block ends; as for `settle`."""
        self._amount = usage.total if tokens is None and usage is not None else tokens
        self._money = money
        self._usage = usage
        self._model = model or self._model
        self._tag = tag
        if usage is not None:
            self.classify(usage)

    def classify(self, classes: TokenUsage | Callable[[], TokenUsage | None] | None) -> None:
        """Say which of the used tokens are input, cached and output tokens, without billing them.

        A function is called whenever the reservation is settled.
        """
        self._held.classes = classes if callable(classes) else lambda: classes

    def add(self, tokens: int) -> None:
        """Count further tokens as used. They are settled when the block ends."""
        self._amount = (self._amount or 0) + tokens

    async def update(self, tokens: int, *, money: str | None = None) -> Settlement:
        """Settle in parts: report the totals of the tokens and the money that were used until now."""
        self._amount = tokens
        self._money = money
        return await self._run(holds.settle(self._core, self._held, tokens, final=False, money=money))

    async def settle(
        self,
        tokens: int | None = None,
        *,
        money: str | None = None,
        usage: TokenUsage | None = None,
        model: str | None = None,
        tag: str = "",
    ) -> Settlement:
        """Settle with what the call cost in the end, in all; the amount said last, else the estimate, when None.

        Less than was kept goes back, more is charged. The same amount again is the same answer.

        Args:
            tokens: how many were used; those of `usage` when None.
            money: what was spent, as a decimal string; the price of `usage` when None, and without one what was kept.
            usage: what the model says it used, such as `usage_of` tells: it is billed with the settlement, once.
            model: the model that was called; needed with `usage`, unless the reservation was estimated for one.
            tag: with `usage`, a name by which statements can group it.
        """
        if usage is not None:
            self.use(tokens, money=money, usage=usage, model=model, tag=tag)
        if tokens is None:
            tokens = self.tokens if self._amount is None else self._amount
        money = self._money if money is None else money
        return await self._run(holds.settle(self._core, self._held, tokens, money=money, usage=self._event()))

    def _event(self) -> UsageEvent | None:
        if self._usage is None:
            return None
        if self._model is None:
            raise ValueError("usage needs the model that was called")
        session = self._held.beside.session if self._held.beside else None
        return replace(event(self.agent, self._model, self._usage), session=session, tag=self._tag)

    async def cancel(self) -> None:
        """Give everything back. Does nothing once settled."""
        await self._run(holds.cancel(self._core, self._held))

    def abandon(self, tokens: int = 0) -> None:
        """Settle in the background, with what was used until now; for where nothing can be waited for."""
        holds.abandon(self._core, self._held, tokens)

    async def __aenter__(self) -> AsyncReservation:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._held.settlement is not None:
            return
        if error is None:
            await self.settle()
        elif self._amount:
            self.abandon(self._amount)
        elif isinstance(error, Exception):
            await self.cancel()
        else:
            self.abandon()
