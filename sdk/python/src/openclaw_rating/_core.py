"""Joins the parts of a client: it asks the nodes or the fallback, and plans the work in the background.

It does no I/O, and is safe for concurrent use.
"""

from __future__ import annotations

import os
import threading
import weakref
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import replace
from fractions import Fraction
from secrets import token_hex
from typing import TYPE_CHECKING, Any

from . import _calls as calls
from ._endpoints import Endpoint
from ._errors import (
    AboveLimitError,
    APIConnectionError,
    APIStatusError,
    InternalServerError,
    OpenClawError,
)
from ._fallback import Fallback, need_of
from ._feedback import Feedback
from ._flow import Answer, Flow, Pause
from ._labels import beside_in_block
from ._leases import Leases
from ._ledger import Ledger
from ._local import SECOND, BucketKey
from ._models import Beside, Decision, InlinePolicy, Source
from ._nodes import Nodes
from ._observe import ModelCall, Observers, log
from ._orphans import Orphans
from ._reports import Reports
from ._settings import DEFAULT_SHARE, Settings
from ._turns import Pools

if TYPE_CHECKING:
    from collections.abc import Callable


REFRESH_SHARE = 300 * SECOND
FEEDBACK_PAUSE = 60 * SECOND
"""How long no feedback is sent after a node has refused it, as for a key without the right."""
FLUSH_STEP = 0.005
FLUSH_WAIT = 5.0
"""The most seconds to wait for a request that runs in the background."""
MAX_WAITING = 64
"""Calls of one client that wait on nodes. Each occupies a connection, and other calls need connections, too."""

consumed_last: ContextVar[str | None] = ContextVar("openclaw_consumed_last", default=None)
"""The agent that a bucket granted tokens to last in this context: whose calls of models feedback is about."""

_UNAVAILABLE = (APIConnectionError, InternalServerError)
_cores: weakref.WeakSet[Core] = weakref.WeakSet()


class Core:
    """The state of one client."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.now = settings.clock
        self.observers = Observers()
        self.nodes = Nodes(settings, self.observers)
        self.endpoints = self.nodes.endpoints
        self.ledger = Ledger(settings.max_local_keys, self.now)
        self.reports = Reports(self.nodes, self.ledger)
        self.fallback = Fallback(self.nodes, self.ledger)
        self.leases = Leases(self.nodes)
        self.orphans = Orphans(self.nodes)
        self.pools = Pools(self.nodes)
        self.feedback = Feedback()
        self._no_feedback_until = 0
        self.waiting_places = threading.Semaphore(MAX_WAITING)
        self.forked: Callable[[], None] = lambda: None
        self._share_due = 0 if settings.local_share is None else None
        _cores.add(self)

    # --- decisions ----------------------------------------------------------------------------------------------------

    def decide(
        self,
        agent: str,
        tokens: int,
        policy: InlinePolicy | None,
        beside: Beside | None = None,
        *,
        reserves: bool = False,
        wait_ms: int = 0,
        may_move: bool = False,
    ) -> Flow[Decision]:
        """Ask for tokens. In an outage the answer comes from here, as `on_unavailable` says.

        Tokens that a call `reserves` are not used yet. A call that `may_move` to another node while it waits has a key.
        """
        agent = calls.agent_of(agent)
        key = agent, policy
        beside = beside_in_block(agent, policy, beside)
        started = self.now()
        keyed = self.settings.exactly_once or may_move
        parse = lambda response: self._decision(response, key, beside)  # noqa: E731
        call = calls.consume(agent, tokens, policy, parse, keyed=keyed, beside=beside)
        if self.ledger:
            yield from self.reports.pay_first(key)
        decision = yield from self._ask(call, key, tokens, wait_ms, beside, int(reserves))
        self.note_decision(decision, started)
        if decision.allowed and not reserves:
            self.note_usage(agent, tokens, decision.source)
        return decision

    def note_usage(self, agent: str, tokens: int, source: Source = "node") -> None:
        """Tell those who watch what was used, or given back."""
        if tokens and self.observers:
            self.observers.usage(agent, tokens, source)

    def note_decision(self, decision: Decision, started: int) -> None:
        """Tell those who watch."""
        if decision.allowed:
            consumed_last.set(decision.agent)
        if self.observers:
            self.observers.decision(decision, (self.now() - started) / SECOND)

    def _ask(
        self, call: calls.Call[Decision], key: BucketKey, tokens: int, wait_ms: int, beside: Beside | None, slots: int
    ) -> Flow[Decision]:
        """Ask, or decide here. A call with other amounts than tokens gets a report of its own."""
        asked = replace(call, wait_ms=wait_ms) if wait_ms else call  # a report of the call does not wait
        falls_back = self.settings.on_unavailable != "raise"
        was_lost = False

        def again() -> calls.Call[Decision]:
            """All later attempts share a key, so the call counts at most once more."""
            nonlocal was_lost
            was_lost = True
            call.key = call.key or token_hex(16)
            return replace(asked, key=call.key, repeatable=True)

        try:
            decision = yield from self.nodes.execute(
                asked,
                at_once=falls_back,
                again=again if falls_back else None,
                needs_node=lambda: self.fallback.needs_node(key, need_of(beside, slots)),
            )
        except AboveLimitError as exc:
            never_allowed(exc, key[0], tokens)
            raise
        except _UNAVAILABLE:
            if not falls_back:
                raise
            report: calls.Call[Any] | None = call if was_lost else None
            session = beside.session if beside else None
            # The refund of a reservation would reach a node before the sum of its session.
            joins_sum = beside is None or (beside == Beside(session=session) and not slots)
            if not joins_sum and not was_lost:
                report = calls.report([(key[0], tokens, key[1], beside)])
            return self.fallback.decide(key, tokens, report, need=need_of(beside, slots), session=session)
        due = self._share_due
        if due is not None and self.now() >= due:
            self.nodes.wake()
        return decision

    def _decision(self, response: Answer, key: BucketKey, beside: Beside | None) -> Decision:
        decision = Decision.parse(calls.decode(response), response.headers.get("ratelimit", ""))
        self.fallback.remember(decision, key, beside)
        self.fallback.note_level(decision, key, response.headers.get("ratelimit-policy", ""))
        return decision

    # --- in the background --------------------------------------------------------------------------------------------

    def background(self) -> Flow[float | None]:
        """One round: probe what is out of use, report what is owed. Seconds until the next one is due, or None."""
        for endpoint in self.endpoints.due(self.now()):
            yield from self._probe(endpoint)
        if self.endpoints.usable():
            due = self.ledger.next_due()
            if due is not None and due <= self.now():
                with suppress(APIConnectionError):
                    yield from self.reports.send_due(None)
            yield from self.orphans.search()
            due = self.feedback.due()
            if due is not None and due <= self.now():
                yield from self.report_feedback()
            if self._share_due is not None and self._share_due <= self.now():
                yield from self._learn_share()
        return self._next_round()

    def _next_round(self) -> float | None:
        now = self.now()
        times = [self.endpoints.next_probe()]
        if self.endpoints.usable():
            times += [self.ledger.next_due(), self.feedback.due(), self.orphans.next_due()]
        due = min((one for one in times if one is not None), default=None)
        return None if due is None else max(0.005, (due - now) / SECOND)

    def _probe(self, endpoint: Endpoint) -> Flow[None]:
        if not (yield from self.nodes.is_ready(endpoint)):
            return
        # What was consumed meanwhile is told before the node is asked for more.
        with suppress(APIConnectionError):
            yield from self.reports.send_due(endpoint)
            self.nodes.note_healthy(endpoint)

    def report_feedback(self) -> Flow[None]:
        """Send the outcomes gathered so far. They are worth nothing later, so a failure drops them."""
        reports = self.feedback.take(self.now())
        if not reports or self.now() < self._no_feedback_until:
            return
        try:
            yield from self.nodes.execute(calls.feedback(reports), at_once=True, max_retries=0)
        except OpenClawError as exc:
            if isinstance(exc, APIStatusError) and exc.status_code < 500:
                self._no_feedback_until = self.now() + FEEDBACK_PAUSE
            log.debug("feedback was not taken: %s", exc)

    def _learn_share(self) -> Flow[None]:
        self._share_due = self.now() + REFRESH_SHARE
        try:
            cluster = yield from self.nodes.execute(calls.get_cluster(), at_once=True, max_retries=0)
        except OpenClawError as exc:
            log.debug("the number of nodes is not known: %s", exc)
            return
        nodes = sum(one.state in ("ready", "joining", "failed") for one in cluster.members)
        self.fallback.local.set_share(min(DEFAULT_SHARE, Fraction(1, max(1, nodes))))

    def flush(self, wait: float = FLUSH_WAIT) -> Flow[bool]:
        """Report everything that is owed, as far as a node can be reached. True when nothing is left."""
        if self.endpoints.usable():
            with suppress(APIConnectionError):
                yield from self.reports.send_due(None)
            yield from self.report_feedback()
        # What the background is at just now is waited for: it ends with an answer or a timeout.
        for _ in range(int(wait / FLUSH_STEP)):
            if not self.ledger.under_way:
                break
            yield Pause(FLUSH_STEP)
        return not self.ledger

    def note_model_call(self, call: ModelCall, *, pooled: bool = False, status: int | None = None) -> None:
        """Feedback and observers for a call of a model that ended. A pool learns from the call's turn instead."""
        agent = call.agent or consumed_last.get()
        wanted = agent is not None and not pooled and self.now() >= self._no_feedback_until
        if wanted and self.feedback.note(agent or "", error=call.error is not None, now=self.now(), status=status):
            self.nodes.wake()
        if self.observers:
            self.observers.model_call(call)

    def after_fork(self) -> None:
        """Begin anew in a child process: no thread, no connection, no debt of the parent's."""
        self.endpoints.after_fork()
        self.fallback.local.after_fork()
        self.ledger.after_fork()
        self.leases.after_fork()
        self.orphans.after_fork()
        self.feedback.after_fork()
        self.nodes.session.after_fork()
        self.waiting_places = threading.Semaphore(MAX_WAITING)
        self.forked()


def never_allowed(error: AboveLimitError, agent: str, tokens: int) -> None:
    """Give the error the decision that every denial has."""
    detail = str(error.problem.get("detail", ""))
    error.decision = Decision(False, agent, tokens, 0, 0, None, cause="too_large", detail=detail)


def _after_fork() -> None:
    for core in list(_cores):
        core.after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
