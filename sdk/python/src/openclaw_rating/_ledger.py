"""What nodes have yet to be told: tokens that were consumed without them, and calls whose answer is outstanding.

Consumption is kept as one amount for each bucket and session, so that any number of local decisions need one entry.
What is on its way to a node is kept as the very call that was made, with its idempotency key, until it was answered.
Safe for concurrent use; bounded.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import TYPE_CHECKING, Any

from . import _calls as calls
from ._models import Beside

if TYPE_CHECKING:
    from collections.abc import Callable

    from ._calls import Call
    from ._local import BucketKey

MAX_CHECKS = calls.MAX_KEYED_CHECKS
MAX_REQUESTS = 1_000_000
"""The most requests that one check may state."""
MILLISECOND = 1_000_000


@dataclass(frozen=True, slots=True)
class Period:
    """When the first and the last of some calls happened, by the client's clock, and how many they were."""

    first: int
    last: int
    calls: int = 0

    def join(self, other: Period) -> Period:
        """The period of the calls of both."""
        return Period(min(self.first, other.first), max(self.last, other.last), self.calls + other.calls)

    def age(self, now: int) -> str:
        """An item of the header Clawd-Usage-Age."""
        return f"{max(0, now - self.first) // MILLISECOND}-{max(0, now - self.last) // MILLISECOND}"


@dataclass(frozen=True, slots=True)
class Debt:
    """What some calls have consumed from one bucket, in one session or in none."""

    key: BucketKey
    session: str | None
    tokens: int
    period: Period

    def beside(self) -> Beside | None:
        """What a report of the debt states beside its tokens."""
        requests = min(self.period.calls, self.tokens, MAX_REQUESTS)
        return Beside.of(None, requests if requests > 1 else None, self.session)


@dataclass(eq=False, slots=True)
class Report:
    """A call to make until it is answered, and the amounts it carries, if it is one of consumption."""

    call: Call[Any]
    parts: list[tuple[BucketKey, int]] = field(default_factory=list)
    periods: list[Period] = field(default_factory=list)
    """One for each part, or one for a call without parts."""
    debts: list[Debt] = field(default_factory=list)
    """The source of the parts, if the ledger has made the call."""

    @classmethod
    def of_debts(cls, debts: list[Debt]) -> Report:
        """The batch that reports amounts."""
        call = calls.report((debt.key[0], debt.tokens, debt.key[1], debt.beside()) for debt in debts)
        return cls(call, [(debt.key, debt.tokens) for debt in debts], [debt.period for debt in debts], debts)

    def attempt(self, now: int) -> Call[Any]:
        """The call for an attempt that begins now. It tells a node how old the usage is, where a node reads that."""
        if self.call.path not in ("/v1/consume", "/v1/usage"):
            return self.call
        ages = ",".join(period.age(now) for period in self.periods)
        return replace(self.call, headers=(*self.call.headers, ("Clawd-Usage-Age", ages)))


class Ledger:
    """The debts of one client.

    What `next_call`, `carve` and `carve_one` take out is *under way*: it still counts until it is `put_back` or
    `closed`, so nobody mistakes a report that is being made for one that was made.
    """

    def __init__(self, max_keys: int, now: Callable[[], int] = time.monotonic_ns) -> None:
        self._now = now
        self._max_keys = max_keys
        # Reentrant, as all locks of a client are: the garbage collector settles streams that were dropped, and may run
        # in a thread that holds the lock.
        self._lock = threading.RLock()
        self._owed: dict[tuple[BucketKey, str | None], Debt] = {}
        self._sessions = 0  # the number of those debts that have a session
        self._calls: deque[Report] = deque()
        self._under_way: set[Report] = set()
        self._rest_until = 0
        self._lost_bills = 0
        self.dropped = 0  # tokens that no node takes

    def __bool__(self) -> bool:
        return bool(self._owed or self._calls or self._under_way)

    @property
    def under_way(self) -> bool:
        """Whether somebody is making a report now."""
        return bool(self._under_way)

    @property
    def bills(self) -> list[Call[Any]]:
        """The settlements and usage events that no node has answered."""
        with self._lock:
            return [report.call for report in (*self._calls, *self._under_way) if report.call.is_bill]

    @property
    def unbilled(self) -> int:
        """The number of bills that wait for a node, or that are lost."""
        return len(self.bills) + self._lost_bills

    def count_lost(self, bills: int) -> None:
        """Count bills that this client does not repeat. A negative number takes them back."""
        with self._lock:
            self._lost_bills += bills

    @property
    def is_full(self) -> bool:
        """Whether only the bills of calls that were already granted have room."""
        return len(self._calls) >= self._max_keys

    def owe(self, key: BucketKey, tokens: int, calls: int = 0, session: str | None = None) -> bool:
        """Note consumption that no node knows of. False when there is no room for another bucket.

        Sessions have room of their own. If it is full, the consumption counts only for the bucket, so that many short
        sessions do not deny an agent's calls.
        """
        with self._lock:
            if (key, session) not in self._owed and self._sessions >= self._max_keys:
                session = None
            now = self._now()
            period = Period(now, now, calls)
            if earlier := self._owed.get((key, session)):
                tokens, period = tokens + earlier.tokens, period.join(earlier.period)
            elif session is not None:
                self._sessions += 1
            elif len(self._owed) - self._sessions >= self._max_keys:
                return False
            self._owed[key, session] = Debt(key, session, tokens, period)
            return True

    def forgive(self, key: BucketKey, tokens: int) -> int:
        """Take back what was noted; returns how much of it was still here."""
        with self._lock:
            owed = self.owed(key)
            if owed > tokens:
                self._owed[key, None] = replace(self._owed[key, None], tokens=owed - tokens)
            else:
                self._owed.pop((key, None), None)
            return min(owed, tokens)

    def owed(self, key: BucketKey) -> int:
        """Tokens of this bucket, outside of sessions, that no node knows of."""
        debt = self._owed.get((key, None))
        return debt.tokens if debt else 0

    @property
    def total(self) -> int:
        """Tokens of all buckets that no node is known to know of."""
        with self._lock:
            told = sum(tokens for report in (*self._calls, *self._under_way) for _, tokens in report.parts)
            return sum(debt.tokens for debt in self._owed.values()) + told

    def add(self, call: Call[Any], parts: list[tuple[BucketKey, int]] | None = None) -> bool:
        """Keep a call until it is answered. False when there is no room for it."""
        with self._lock:
            if len(self._calls) >= self._max_keys * (2 if call.is_bill else 1):
                return False
            now = self._now()
            self._calls.append(Report(call, parts or [], [Period(now, now)]))
            return True

    def next_call(self, now: int) -> Report | None:
        """Take out the oldest call that waits for an answer."""
        with self._lock:
            if not self._calls or self._rest_until > now:
                return None
            report = self._calls.popleft()
            self._under_way.add(report)
            return report

    def put_back(self, report: Report, *, last: bool = False) -> None:
        """The call is still unanswered. As the `last` one, it blocks no other call."""
        with self._lock:
            self._under_way.discard(report)
            self._calls.insert(len(self._calls) if last else 0, report)

    def closed(self, report: Report) -> None:
        """The call was answered, or is given up."""
        with self._lock:
            self._under_way.discard(report)

    def rest_until(self, instant: int) -> None:
        """The nodes take no reports for now."""
        self._rest_until = instant

    def carve(self, now: int) -> Report | None:
        """Take out amounts for one batch."""
        with self._lock:
            if self._rest_until > now:
                return None
            debts = list(islice(self._owed.values(), MAX_CHECKS))
            return self._take_out(debts) if debts else None

    def carve_one(self, key: BucketKey) -> Report | None:
        """Take out what one bucket owes outside of sessions."""
        with self._lock:
            debt = self._owed.get((key, None))
            return self._take_out([debt]) if debt else None

    def _take_out(self, debts: list[Debt]) -> Report:
        report = Report.of_debts([self._owed.pop((debt.key, debt.session)) for debt in debts])
        self._sessions -= sum(debt.session is not None for debt in debts)
        self._under_way.add(report)
        return report

    def next_due(self) -> int | None:
        """When there is something to report; None when there is nothing."""
        return self._rest_until if self._calls or self._owed else None

    def after_fork(self) -> None:
        """Begin anew in a child process: the parent reports what it consumed."""
        self._lock = threading.RLock()
        self._owed.clear()
        self._sessions = 0
        self._calls.clear()
        self._under_way.clear()
        self._lost_bills = 0
