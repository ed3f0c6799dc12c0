"""Delivers the settlements and the consumption that wait in the ledger. Safe for concurrent use."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from . import _calls as calls
from ._endpoints import Endpoint
from ._errors import APIConnectionError, APIStatusError, is_postponed
from ._flow import Flow
from ._ledger import Ledger, Report
from ._local import SECOND, BucketKey
from ._models import BatchDecision, Decision
from ._nodes import Nodes
from ._observe import log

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

    def pay_first(self, key: BucketKey) -> Flow[None]:
        """Report what a bucket owes, before it is asked for more."""
        if self._nodes.endpoints.usable() and (report := self._ledger.carve_one(key)) is not None:
            with suppress(APIConnectionError):
                yield from self._deliver(report, None)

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
        """A node never denies a batch of reports. It can deny a repeated call whose first attempt it has not seen."""
        if isinstance(result, Decision) and not result.allowed:
            for key, tokens in report.parts:
                self.owe(key, tokens)
        elif isinstance(result, BatchDecision) and not all(one.allowed for one in result.results):
            log.error("a node has denied a report of past calls: let your proxy pass the header Clawd-Usage-Age")

    def _refused(self, report: Report, exc: APIStatusError) -> None:
        """A report that no repetition helps: try its parts, and then let it go."""
        if report.call.is_bill:
            self._give_up(report.call, exc)
            if report.call.after_refusal is not None:
                self.add(report.call.after_refusal())
        elif len(report.debts) > 1:  # A node refuses a whole batch for one invalid or forbidden check.
            for debt in report.debts:
                self._ledger.put_back(Report.of_debts([debt]), last=True)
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


def _is_refund(call: calls.Call[Any]) -> bool:
    return call.path.endswith("/refund")
