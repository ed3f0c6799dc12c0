"""Delivers the settlements and the consumption that wait in the ledger. Safe for concurrent use."""

from __future__ import annotations

from typing import Any

from . import _calls as calls
from ._endpoints import Endpoint
from ._errors import (
    APIConnectionError,
    APIStatusError,
    BadRequestError,
    is_postponed,
)
from ._flow import Flow
from ._ledger import Ledger, Report
from ._local import SECOND, BucketKey
from ._models import BatchDecision, Decision
from ._nodes import Nodes
from ._observe import log

LONGEST_DEBT_PAUSE = 5 * SECOND
PAY_ROUNDS = 20


class Reports:
    """The queue of what one client has yet to tell the nodes."""

    def __init__(self, nodes: Nodes, ledger: Ledger) -> None:
        self._nodes = nodes
        self._ledger = ledger

    def owe(self, key: BucketKey, tokens: int) -> None:
        """Note consumption that a node has yet to be told of, whatever its bucket has left."""
        if self._ledger.owe(key, tokens):
            self._nodes.wake()
        else:
            self._ledger.dropped += tokens
            log.error("no room to note %d tokens of %s: they are not reported", tokens, key[0])

    def add(self, call: calls.Call[Any], parts: list[tuple[BucketKey, int]] | None = None) -> None:
        """Have a call made in the background, again and again until it is answered.

        `parts` is what it consumes: owed still if it is denied.
        """
        if self._ledger.add(call, parts):
            self._nodes.wake()
        elif call.is_bill:
            self._give_up(call, "too many reports wait for a node")
        else:
            log.error("no room to keep %s %s: it is not reported", call.method, call.path)

    def _give_up(self, bill: calls.Call[Any], cause: object) -> None:
        self._ledger.count_lost(1)
        log.error("a call is not billed: %s\n%s", cause, bill.text())

    def pay_first(self, key: BucketKey, tokens: int) -> Flow[Decision | None]:
        """What a bucket owes comes before what it is asked for. A denial, or None when nothing stands in the way."""
        for _ in range(PAY_ROUNDS):
            if not self._ledger.owed(key) or not self._nodes.endpoints.usable():
                return None  # nothing to pay, or nobody to pay to
            wait = self._ledger.not_before(key) - self._nodes.now()
            if wait > 0:
                return Decision(False, key[0], tokens, 0, 0, wait / SECOND, None, "local")
            report = self._ledger.carve_one(key)
            if report is None:
                return None
            try:
                if not (yield from self._deliver(report, None)):
                    return None
            except APIConnectionError:
                return None
        return None

    def _deliver(self, report: Report, endpoint: Endpoint | None) -> Flow[bool]:
        """Make a call of the ledger. False when the answer was: not now. Without an answer the call is kept, too."""
        call = report.attempt(self._nodes.now())
        try:
            if endpoint is None:
                result = yield from self._nodes.execute(call, at_once=True, max_retries=0)
            else:
                result = yield from self._nodes.execute_at(call, endpoint)
        except APIConnectionError as exc:
            # To count twice is on the safe side of a limit; to give back twice is not.
            if exc.maybe_done and _is_refund(report.call):
                self._ledger.closed(report)
            else:
                self._ledger.put_back(report)
            raise
        except APIStatusError as exc:
            if exc.status_code >= 500 or exc.status_code == 429:
                self._ledger.put_back(report, last=is_postponed(exc))
                self._ledger.rest_until(self._nodes.now() + SECOND)
                return False
            self._refused(report, exc)
            self._ledger.closed(report)
            return True
        except BaseException:
            self._ledger.put_back(report)
            raise
        self._delivered(report, result)
        self._ledger.closed(report)
        return True

    def _delivered(self, report: Report, result: Any) -> None:
        decisions = result.results if isinstance(result, BatchDecision) else (result,)
        now = self._nodes.now()
        for (key, tokens), period, decision in zip(report.parts, report.periods, decisions, strict=False):
            if not isinstance(decision, Decision) or decision.allowed:
                continue
            pause = 0 if decision.remaining else min(int((decision.retry_after or 1) * SECOND), LONGEST_DEBT_PAUSE)
            self._ledger.denied(key, tokens, period, now + pause, ask=decision.remaining)

    def _refused(self, report: Report, exc: APIStatusError) -> None:
        """A report that no repetition helps: try its parts, then halves, then let it go."""
        if report.call.is_bill:
            self._give_up(report.call, exc)
            if report.call.after_refusal is not None:
                self.add(report.call.after_refusal())
        elif len(report.parts) > 1:  # A node refuses a whole batch for one invalid or forbidden check.
            for part, period in zip(report.parts, report.periods, strict=True):
                self._ledger.put_back(Report.of_debts([part], [period]), last=True)
        elif _may_pass_with_less(exc) and report.parts and report.parts[0][1] > 1:
            key, tokens = report.parts[0]
            self._ledger.denied(key, tokens, report.periods[0], self._nodes.now(), ask=tokens // 2)
        else:
            lost = sum(tokens for _, tokens in report.parts)
            self._ledger.dropped += lost
            log.error("a report was refused and is dropped (%d tokens): %s", lost, exc)

    def send_due(self, endpoint: Endpoint | None) -> Flow[None]:
        """Report what is due, as far as the nodes take it."""
        for _ in range(PAY_ROUNDS):
            while (report := self._ledger.next_call(self._nodes.now())) is not None:
                if not (yield from self._deliver(report, endpoint)):
                    return
            batch = self._ledger.carve(self._nodes.now())
            if batch is None or not (yield from self._deliver(batch, endpoint)):
                return


def _may_pass_with_less(refusal: APIStatusError) -> bool:
    """Whether a node may accept fewer tokens. No amount helps if the agent's name is invalid."""
    return isinstance(refusal, BadRequestError) and not (refusal.field or "").endswith("agent")


def _is_refund(call: calls.Call[Any]) -> bool:
    return call.path.endswith("/refund")
