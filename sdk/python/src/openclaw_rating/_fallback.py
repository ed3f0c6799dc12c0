"""Decides while no node answers, from what the nodes said last. Safe for concurrent use."""

from __future__ import annotations

import math
import re
from dataclasses import replace
from fractions import Fraction
from functools import lru_cache
from typing import Any

from . import _calls as calls
from ._ledger import Ledger
from ._local import ONE_REQUEST, SECOND, BucketKey, Listed, LocalBuckets, Need, Seen, per_second
from ._models import Beside, Decision, InlinePolicy, Source
from ._nodes import Nodes
from ._settings import DEFAULT_SHARE

_QUOTA = re.compile(r";q=(\d+);w=(\d+)")


class Fallback:
    """What one client remembers for an outage, and grants during it."""

    def __init__(self, nodes: Nodes, ledger: Ledger) -> None:
        self._nodes = nodes
        self._ledger = ledger
        settings = nodes.settings
        share = settings.local_share or DEFAULT_SHARE
        self.local = LocalBuckets(share, settings.max_local_keys, settings.unknown_calls_per_minute)
        self._stopped: dict[str, str] = {}  # agents, with the reason that the nodes last gave

    def remember(self, decision: Decision, key: BucketKey, beside: Beside | None) -> Decision:
        """Remember a node's decision for an outage. A stop and a strict limit last until a node says otherwise."""
        agent = key[0]
        if decision.reason and len(self._stopped) < self._nodes.settings.max_local_keys:
            self._stopped[agent] = decision.reason
        elif not decision.reason and self._stopped:
            self._stopped.pop(agent, None)
        tells_mode = decision.strict or decision.allowed  # a denial need not list the limits
        if tells_mode and not _is_independent(key):
            self.local.note_mode(agent, in_session=bool(beside and beside.session), strict=decision.strict)
        return decision

    def note_level(self, decision: Decision, key: BucketKey, quota: str) -> None:
        """Remember for an outage what a bucket has left. `quota` is the field RateLimit-Policy of the answer."""
        if decision.limits and "unit" in decision.limits[0]:
            self.local.observe(key, Listed(decision.limits, self._nodes.now()))
            return
        if '"holds"' in quota:  # The number of open holds says nothing about tokens.
            return
        policy = key[1]
        is_window = decision.next_token_after is not None or (policy is not None and policy.is_window)
        if is_window and (length := _window_of(quota, policy)):
            reset_after = decision.reset_after or 0
            now = self._nodes.now()
            self.local.observe(key, Seen.of_window(decision.remaining, decision.limit, length, now, reset_after))
            return
        rate = _rate_of(quota) if key[1] is None else per_second(key[1])
        if rate is not None:
            self.local.observe(key, Seen(decision.remaining, decision.limit, rate, self._nodes.now()))

    def needs_node(self, key: BucketKey, need: Need) -> bool:
        """Whether only a node can decide about a call, so that it waits for one that restarts."""
        mode = self._nodes.settings.on_unavailable
        if mode not in ("local", "allow") or key[0] in self._stopped:
            return False
        return self._is_strict(key) or (mode == "local" and self.local.needs_node(key, need))

    def _is_strict(self, key: BucketKey) -> bool:
        return self.local.is_strict(key[0]) and not _is_independent(key)

    def decide(
        self,
        key: BucketKey,
        tokens: int,
        call: calls.Call[Any] | None = None,
        *,
        told_later: bool = False,
        need: Need = ONE_REQUEST,
        session: str | None = None,
    ) -> Decision:
        """Decide without a node. `call` reports the decision if the ledger cannot add it to the sum of its session.

        With `told_later`, the caller reports the tokens when it knows their number.
        """
        agent, mode = key[0], self._nodes.settings.on_unavailable
        if reason := self._stopped.get(agent):
            return replace(self._denial(agent, tokens, "local"), reason=reason, cause="")
        if self._is_strict(key):
            return replace(self._denial(agent, tokens, "local"), strict=True)
        if mode == "deny":
            return self._denial(agent, tokens, "deny")
        if need.slots and self._ledger.is_full:  # The bill of the reservation would have no room.
            return self._denial(agent, tokens, "local" if mode == "local" else "allow")
        now = self._nodes.now()
        limit = remaining = 0
        if mode == "local":
            verdict = self.local.take(key, tokens, now, need)
            limit, remaining = verdict.limit, verdict.remaining
            if not verdict.allowed:
                wait = None if verdict.wait is None else verdict.wait / SECOND
                denial = self._denial(agent, tokens, "local", limit, remaining, wait)
                return denial if verdict.needs_node else replace(denial, cause="fallback")
        kept = told_later or (call is not None and self._ledger.add(call, [(key, tokens)]))
        # What cannot be reported later is not granted.
        if not kept and not self._ledger.owe(key, tokens, calls=1, session=session):
            self.local.give(key, tokens, now, need)
            return self._denial(agent, tokens, "local" if mode == "local" else "allow")
        self._nodes.wake()
        return Decision(True, agent, tokens, limit, remaining, 0.0, None, "local" if mode == "local" else "allow")

    def _denial(
        self, agent: str, tokens: int, source: Source, limit: int = 0, remaining: int = 0, wait: float | None = None
    ) -> Decision:
        if wait is None and (probe := self._nodes.endpoints.next_probe()) is not None:
            wait = max(0.0, (probe - self._nodes.now()) / SECOND)
        return Decision(False, agent, tokens, limit, remaining, wait, None, source, cause="unavailable")


def _is_independent(key: BucketKey) -> bool:
    """Whether the calls of a bucket meet no policy of its agent, and so no strict limit."""
    return key[1] is not None and key[1].independent


def need_of(beside: Beside | None, slots: int = 0) -> Need:
    """What a call takes from the limits beside its tokens, while no node answers."""
    is_reservation = slots > 0  # Its settlement may cost money.
    if beside is None:
        return Need(slots=slots, is_paid=is_reservation)
    is_paid = is_reservation or Fraction(beside.money or 0) > 0
    return Need(1 if beside.requests is None else beside.requests, slots, is_paid, beside.classes)


@lru_cache(maxsize=1024)
def _window_of(quota: str, policy: InlinePolicy | None) -> float:
    """The seconds of a window, or 0. A node rounds them up. If they differ by more, a stored policy has decided."""
    found = _QUOTA.search(quota)
    stated = int(found[2]) if found else 0
    if policy is not None and stated in (0, math.ceil(policy.interval_seconds)):
        return policy.interval_seconds
    return stated


@lru_cache(maxsize=1024)
def _rate_of(quota: str) -> Fraction | None:
    """The refill per second in a field RateLimit-Policy."""
    found = _QUOTA.search(quota)
    return Fraction(int(found[1]), max(1, int(found[2]))) if found else None
