"""The buckets that decide when no node can: exact integer arithmetic, time passed in, bounded in number.

A level is counted in units so small that one nanosecond refills a whole number of them. Nothing is ever rounded, so
how often a bucket is looked at does not change what it holds.
"""

from __future__ import annotations

import threading
from collections import OrderedDict, deque
from dataclasses import dataclass
from fractions import Fraction
from functools import lru_cache
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from ._models import InlinePolicy, TokenUsage

SECOND = 1_000_000_000
"""One second in the nanoseconds that all instants here are counted in."""

BucketKey = tuple[str, "InlinePolicy | None"]
_MILLISECOND = SECOND // 1000
_NEVER = -1
_LIMITS_PER_KEY = 8
_WINDOW_PARTS = 32
"""The calls within one such part of a sliding window return together, which bounds the memory of a bucket."""


class LocalBucket:
    """A token bucket. It starts full. Not safe for concurrent use: its owner holds a lock."""

    __slots__ = ("_at", "_cap", "_level", "_rate", "_token")

    def __init__(self, capacity: Fraction, refill_per_second: Fraction, now: int) -> None:
        per_nano = refill_per_second / SECOND
        # The least number of units to a token for which rate per nanosecond and capacity are whole.
        self._token = per_nano.denominator * capacity.denominator
        self._rate = int(per_nano * self._token)
        self._cap = int(capacity * self._token)
        self._level = self._cap
        self._at = now

    def _advance(self, now: int) -> None:
        # A clock that stepped back stands still until it is where it was.
        if now > self._at:
            self._level = min(self._cap, self._level + (now - self._at) * self._rate)
            self._at = now

    def take(self, tokens: int, now: int) -> bool:
        """Take tokens if they are there; a denial takes nothing."""
        self._advance(now)
        cost = tokens * self._token
        if cost > self._level:
            return False
        self._level -= cost
        return True

    def give(self, tokens: int, now: int) -> None:
        """Give tokens back; what does not fit is lost."""
        self._advance(now)
        self._level = min(self._cap, self._level + tokens * self._token)

    def lower_to(self, tokens: Fraction, now: int) -> None:
        """Lower the level to at most `tokens`. A negative number is a debt."""
        self._advance(now)
        self._level = min(self._level, int(tokens * self._token))

    def remaining(self, now: int) -> int:
        """Whole tokens that are there."""
        self._advance(now)
        return max(0, self._level // self._token)

    def wait_for(self, tokens: int, now: int) -> int | None:
        """Nanoseconds until the bucket has the tokens; None if it never will."""
        self._advance(now)
        cost = tokens * self._token
        if cost > self._cap:
            return None
        missing = max(0, cost - self._level)
        if not self._rate:
            return None if missing else 0
        return -(-missing // self._rate)

    @property
    def used_at(self) -> int:
        """When the bucket was last read or changed."""
        return self._at

    @property
    def capacity(self) -> int:
        """Whole tokens the bucket can hold."""
        return self._cap // self._token


class LocalWindow(LocalBucket):
    """A sliding window: tokens return one window after they were taken, and never earlier.

    A settlement does not say when its tokens were taken, so returning them could free the tokens of a later call.
    """

    __slots__ = ("_full_at", "_returns", "_window")

    def __init__(self, capacity: Fraction, window: int, full_at: int, now: int) -> None:
        super().__init__(capacity, Fraction(0), now)
        self._window = window
        self._full_at = full_at
        self._returns: deque[tuple[int, int]] = deque()  # when the missing units return, the earliest first

    def _advance(self, now: int) -> None:
        super()._advance(now)
        while self._returns and self._returns[0][0] <= now:
            self._level += self._returns.popleft()[1]

    def _lend(self, units: int, until: int) -> None:
        if units <= 0:
            return
        self._level -= units
        part = max(1, self._window // _WINDOW_PARTS)
        if self._returns and self._returns[-1][0] // part >= until // part:
            last, earlier = self._returns.pop()
            self._returns.append((max(last, until), earlier + units))
        else:
            self._returns.append((until, units))

    def take(self, tokens: int, now: int) -> bool:
        """Take tokens if they are there; a denial takes nothing."""
        if self.wait_for(tokens, now) != 0:
            return False
        self.give(-tokens, now)
        return True

    def give(self, tokens: int, now: int) -> None:
        """Take a negative number of tokens, into debt if necessary. A positive number has no effect."""
        self._advance(now)
        self._lend(-tokens * self._token, now + self._window)

    def lower_to(self, tokens: Fraction, now: int) -> None:
        """Lower the level until the node's window is full: a node does not say when each of its tokens returns."""
        self._lend(self._level - int(tokens * self._token), self._full_at)
        self._advance(now)

    def wait_for(self, tokens: int, now: int) -> int | None:
        """Nanoseconds until the bucket has the tokens; None if it never will."""
        self._advance(now)
        missing = tokens * self._token - self._level
        if missing <= 0:
            return 0
        for until, units in self._returns:
            missing -= units
            if missing <= 0:
                return until - now
        return None


class Seen(NamedTuple):
    """What a node last said of one limit, and when.

    Attributes:
        name: tells the limits of an agent apart; empty for an agent with a single bucket.
        shared: the limit is for a group of agents.
        reset: the nanoseconds after which a fixed limit first refills at once, or a sliding window is full.
        window: the nanoseconds between the later refills of a fixed limit; 0 for any other limit.
        sliding: the length of a sliding window in nanoseconds; 0 for any other limit.
    """

    remaining: int
    limit: int
    refill_per_second: Fraction
    at: int
    unit: str = "tokens"
    name: str = ""
    shared: bool = False
    reset: int = 0
    window: int = 0
    sliding: int = 0

    @classmethod
    def of_window(cls, remaining: int, limit: int, seconds: float, at: int, reset_after: float = 0) -> Seen:
        """Describe an agent's only limit as a sliding window.

        That also serves for a fixed window, whose beginning this process may not know: calls that fit into every
        window fit into the fixed ones, too.
        """
        reset, length = round(reset_after * SECOND), round(seconds * SECOND)
        return cls(remaining, limit, Fraction(0), at, name="window", reset=reset, sliding=length)

    def next_reset(self, after: int) -> int:
        """When a fixed limit first refills after an instant."""
        first = self.at + self.reset
        return first if after < first else first + ((after - first) // self.window + 1) * self.window

    def level(self, now: int) -> Fraction:
        """What would be there if nobody had taken anything since."""
        if (self.window or self.sliding) and now >= self.at + self.reset:
            return Fraction(self.limit)
        return min(Fraction(self.limit), self.remaining + self.refill_per_second * max(0, now - self.at) / SECOND)


class Listed(NamedTuple):
    """The limits of a decision as the node wrote them. They are read only in an outage."""

    limits: Sequence[Mapping[str, Any]]
    at: int

    def read(self) -> list[Seen]:
        """The limits of which this process grants a share."""
        return [self._seen(one) for one in self.limits if one["unit"] != "money" and _is_enforced(one)]

    def has_money(self) -> bool:
        """Whether a limit of money can deny a call."""
        return any(one["unit"] == "money" and _is_enforced(one) for one in self.limits)

    def _seen(self, state: Mapping[str, Any]) -> Seen:
        limit = int(state["limit"])
        remaining = int(state["remaining"])
        reset = state["reset_ms"] * _MILLISECOND
        window = state.get("window_ms", 0) * _MILLISECOND
        name = f"{state['policy']}/{state['name']}"
        unit = "model_requests" if state["unit"] == "requests" and state.get("models") else state["unit"]
        seen = Seen(remaining, limit, Fraction(0), self.at, unit, name, state["scope"] == "group")
        if state.get("fixed"):
            return seen._replace(reset=reset, window=window)
        if state.get("next_token_ms"):
            return seen._replace(reset=reset, sliding=window)
        if window:
            return seen._replace(refill_per_second=Fraction(limit * SECOND, window))
        return seen


def _is_enforced(limit: Mapping[str, Any]) -> bool:
    return not limit.get("shadow") and not limit.get("flagged")


class Need(NamedTuple):
    """What a call takes beside its tokens. It `is_paid` if it may cost money, as most reservations do."""

    requests: int = 1
    slots: int = 0
    is_paid: bool = False
    classes: TokenUsage | None = None
    model_requests: int = 0  # Only nodes match models, so a call of any model counts.

    def of(self, unit: str, tokens: int) -> int:
        """The amount for a limit. Tokens of no known class count in each class."""
        other = {"requests": self.requests, "model_requests": self.model_requests, "concurrency": self.slots}
        if unit == "tokens" or unit in other or self.classes is None:
            return other.get(unit, tokens)
        return max(0, tokens - (self.classes.input_tokens if unit == "output_tokens" else self.classes.output_tokens))


ONE_REQUEST = Need()
NOTHING = Need(requests=0)


@dataclass(frozen=True, slots=True)
class Verdict:
    """The answer of a local bucket; `wait` is in nanoseconds, None when no wait helps."""

    allowed: bool
    limit: int
    remaining: int
    wait: int | None
    needs_node: bool = False


class LocalBuckets:
    """The buckets of one client, each a stricter copy of one on the nodes. Safe for concurrent use.

    Of what a node has and refills a local bucket has `share`, since other callers may be cut off as well. It never
    begins with more than its share of what the node last said was left. An agent without a known limit gets
    `unknown_calls_per_minute` in whole, because the program has stated that limit for this process.

    A limit of money has no share, because each process would spend its own share of the same budget.
    """

    def __init__(self, share: Fraction, max_keys: int, unknown_calls_per_minute: int = 0) -> None:
        self.share = share
        calls = unknown_calls_per_minute
        self._unknown = Seen(calls, calls, Fraction(calls, 60), _NEVER, "requests", "unknown") if calls else None
        self._max_keys = max_keys
        self._lock = threading.RLock()
        self._buckets: OrderedDict[tuple[BucketKey | None, str], tuple[LocalBucket, int]] = OrderedDict()
        self._seen: OrderedDict[BucketKey, Seen | Listed] = OrderedDict()
        self._strict: OrderedDict[tuple[str, bool], None] = OrderedDict()
        # An agent stays here after later decisions, which omit the limits of other models and of sessions.
        self._under_money: OrderedDict[str, None] = OrderedDict()

    def note_mode(self, agent: str, *, in_session: bool, strict: bool) -> None:
        """Remember whether a call met a strict limit. Only a call in a session meets the limits of sessions."""
        if not strict and not self._strict:
            return
        with self._lock:
            self._strict.pop((agent, in_session), None)
            if strict:
                self._strict[agent, in_session] = None
            if len(self._strict) > self._max_keys:
                self._strict.popitem(last=False)

    def is_strict(self, agent: str) -> bool:
        """Whether a node said that the agent has a strict limit."""
        return (agent, False) in self._strict or (agent, True) in self._strict

    def observe(self, key: BucketKey, seen: Seen | Listed) -> None:
        """Remember what a node said. The agent that has been idle for longest makes room."""
        with self._lock:
            self._seen[key] = seen
            self._seen.move_to_end(key)
            if len(self._seen) > self._max_keys:
                self._seen.popitem(last=False)
            if key[0] in self._under_money:
                self._under_money.move_to_end(key[0])
            elif isinstance(seen, Listed) and seen.has_money():
                self._under_money[key[0]] = None
                if len(self._under_money) > self._max_keys:
                    self._under_money.popitem(last=False)

    def needs_node(self, key: BucketKey, need: Need) -> bool:
        """Whether a call is paid under a limit of money, or has no known limit."""
        agent, policy = key
        if need.is_paid and agent in self._under_money:
            return True
        return policy is None and self._unknown is None and key not in self._seen

    def take(self, key: BucketKey, tokens: int, now: int, need: Need = ONE_REQUEST) -> Verdict:
        """Decide without a node: all limits allow the call, or none is charged."""
        with self._lock:
            if self.needs_node(key, need):
                return Verdict(allowed=False, limit=0, remaining=0, wait=None, needs_node=True)
            shares = self._shares(key, now)
            waits = [(_wait(seen, bucket, need.of(seen.unit, tokens), now), seen, bucket) for seen, bucket in shares]
            if not waits:
                return Verdict(allowed=True, limit=0, remaining=0, wait=0)
            wait, _, bucket = max(waits, key=lambda one: (one[0] is None, one[0] or 0, one[1].unit == "tokens"))
            if wait == 0:
                self.settle(key, (0, NOTHING), (tokens, need), now)
            return Verdict(wait == 0, bucket.capacity, bucket.remaining(now), wait)

    def give(self, key: BucketKey, tokens: int, now: int, need: Need = NOTHING) -> None:
        """Give back what was taken here."""
        self.settle(key, (tokens, need), (0, NOTHING), now)

    def settle(self, key: BucketKey, taken: tuple[int, Need], used: tuple[int, Need], now: int) -> None:
        """Replace amounts that were taken here by the used ones, into debt if necessary."""
        with self._lock:
            for seen, bucket in self._shares(key, now):
                before, after = (need.of(seen.unit, tokens) for tokens, need in (taken, used))
                bucket.give(before - after, now)

    def set_share(self, share: Fraction) -> None:
        """Take another share from now on; what nodes last said bounds what the new buckets begin with."""
        with self._lock:
            if share != self.share:
                self.share = share
                self._buckets.clear()

    def _shares(self, key: BucketKey, now: int) -> list[tuple[Seen, LocalBucket]]:
        """The bucket of each known limit."""
        seen = self._seen.get(key)
        if isinstance(seen, Listed):
            return [(one, self._bucket(key, one, now, self.share)) for one in seen.read()]
        policy = key[1]
        if policy is not None and policy.is_window:
            seen = seen or Seen.of_window(policy.capacity, policy.capacity, policy.interval_seconds, _NEVER)
        elif policy is not None and not (seen and seen.sliding):
            # A policy on the nodes may have won over the one in the request.
            seen = seen or Seen(policy.capacity, policy.capacity, per_second(policy), _NEVER)
            seen = seen._replace(limit=min(seen.limit, policy.capacity), refill_per_second=per_second(policy))
        if seen is not None:
            return [(seen, self._bucket(key, seen, now, self.share))]
        return [] if self._unknown is None else [(self._unknown, self._bucket(key, self._unknown, now, Fraction(1)))]

    def _bucket(self, key: BucketKey, seen: Seen, now: int, share: Fraction) -> LocalBucket:
        name = None if seen.shared else key, seen.name
        bucket, synced = self._buckets.pop(name, (None, _NEVER))
        if bucket is None or _is_outdated(bucket, seen, now):
            capacity = max(Fraction(min(1, seen.limit)), seen.limit * share)
            if seen.sliding:
                bucket = LocalWindow(capacity, seen.sliding, seen.at + seen.reset, now)
            else:
                bucket = LocalBucket(capacity, seen.refill_per_second * share, now)
            synced = _NEVER
        # The calls that had slots at the last decision have probably ended.
        if seen.at > synced and seen.unit != "concurrency":
            is_unused = seen.name and seen.level(now) == seen.limit
            bucket.lower_to(seen.level(now) * (1 if is_unused else share), now)
        self._buckets[name] = bucket, max(synced, seen.at)
        while len(self._buckets) > self._max_keys * (_LIMITS_PER_KEY if seen.name else 1):
            self._buckets.popitem(last=False)
        return bucket

    def after_fork(self) -> None:
        """Begin anew in a child process: a lock may have been held by a thread that is not here."""
        self._lock = threading.RLock()


def _is_outdated(bucket: LocalBucket, seen: Seen, now: int) -> bool:
    """Whether a fixed limit has refilled, or a node has listed the limit since the last outage."""
    if seen.window and now >= seen.next_reset(bucket.used_at):
        return True
    return not seen.limit or (bool(seen.name) and seen.at > bucket.used_at)


def _wait(seen: Seen, bucket: LocalBucket, amount: int, now: int) -> int | None:
    """Nanoseconds until a limit allows an amount; None if that is unknown, or never happens."""
    if amount > bucket.capacity:
        return None
    wait = bucket.wait_for(amount, now)
    return seen.next_reset(now) - now if wait is None and seen.window else wait


@lru_cache(maxsize=1024)
def per_second(policy: InlinePolicy) -> Fraction:
    """Refill per second of a policy, as a node computes it: from the decimal numbers in the request."""
    sent = policy.body()
    return Fraction(str(sent["refill_rate"])) / Fraction(str(sent["interval_seconds"]))
