"""Warns when a stored policy has replaced a named limit of the program. Safe for concurrent use."""

from __future__ import annotations

from ._models import Decision, InlinePolicy
from ._observe import log

MAX_NAMES = 1000
"""After warnings about so many names, a client logs no more."""


class ReplacedLimits:
    """The names about which one client has warned."""

    def __init__(self) -> None:
        self._warned: dict[str, object] = {}

    def check(self, decision: Decision, policy: InlinePolicy | None, window: int) -> None:
        """Warn once if a node's decision is not about the limit. `window` is the stated seconds to fill, or 0."""
        if policy is None or not policy.name or decision.reason or not decision.limit:
            return
        if policy.name in self._warned or len(self._warned) >= MAX_NAMES:
            return
        own_window = policy.capacity * policy.interval_seconds / policy.refill_rate
        has_other_window = window > 0 and abs(window - own_window) > 1 + own_window / 100
        if not decision.limits and decision.limit == policy.capacity and not has_other_window:
            return
        mark = object()
        if self._warned.setdefault(policy.name, mark) is mark:
            log.warning(
                'a stored policy of %s has replaced the limit "%s": to apply both, make the limit independent',
                decision.agent,
                policy.name,
            )
