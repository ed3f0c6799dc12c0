"""What a web server says of a decision, the same under ASGI and WSGI."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Mapping
from decimal import Decimal
from http import HTTPStatus
from typing import Any
from urllib.parse import quote

from .._models import Decision

QUOTA_EXCEEDED = "https://iana.org/assignments/http-problem-types#quota-exceeded"

OUTAGE_DETAILS = {
    "unavailable": "The rate limiter is unavailable.",
    "fallback": "The rate limiter is unavailable, so a stricter limit applies.",
}

UNITS = {
    "tokens": "llm-tokens",
    "input_tokens": "llm-input-tokens",
    "cached_tokens": "llm-cached-tokens",
    "output_tokens": "llm-output-tokens",
    "money": "money-millionths",
    "concurrency": "holds",
}
"""The names that nodes use in headers. A limit without one counts requests."""


def retry_after_seconds(seconds: float) -> int:
    """The value of `Retry-After`: whole seconds, never too early."""
    return max(1, math.ceil(seconds))


def _amount(limit: Mapping[str, Any], member: str) -> int:
    """The fields have only whole numbers."""
    scale = 1_000_000 if limit["unit"] == "money" else 1
    return max(0, int(Decimal(limit[member]) * scale))


def _effective_window(limit: Mapping[str, Any]) -> float:
    """The parameter `t` in milliseconds, by the rule of the nodes, or 0.

    For a bucket, it is the time in which the remaining amount refills, so that a caller who spreads that amount over
    `t` keeps to the rate.
    """
    capacity, remaining = _amount(limit, "limit"), _amount(limit, "remaining")
    window: int = limit.get("window_ms", 0)
    reset: int = limit.get("reset_ms", 0)
    retry_after: int = limit.get("retry_after_ms", 0)
    if next_token := limit.get("next_token_ms"):
        return float(next_token)
    if not window or not capacity:
        return retry_after or reset
    if limit.get("fixed"):
        return reset or 1
    if remaining:
        return window * min(remaining, capacity) / capacity
    return retry_after or max(1, reset - window * (capacity - 1) / capacity)


def _seconds_of(decision: Decision, limits: list[Mapping[str, Any]]) -> int:
    """The parameter `t` of an agent's only enforced limit, or 0. Only a decision in an outage lacks the node's."""
    if stated := re.search(r";t=(\d+)$", decision.rate_field):
        return int(stated[1])
    if limits:
        return math.ceil(_effective_window(limits[0]) / 1000)
    return math.ceil(decision.next_token_after or decision.retry_after or decision.reset_after or 0)


def _items(limit: Mapping[str, Any]) -> tuple[str, str]:
    """The items of one limit in `RateLimit` and in `RateLimit-Policy`."""
    name = json.dumps(re.sub("[^ -~]+", lambda found: quote(found[0]), f"{limit['policy']}/{limit['name']}"))
    unit = limit["unit"]
    state = f"{name};r={_amount(limit, 'remaining')}"
    quota = f"{name};q={_amount(limit, 'limit')}"
    wait = _effective_window(limit)
    if wait and unit != "concurrency":
        state += f";t={math.ceil(wait / 1000)}"
    if window := limit.get("window_ms"):
        quota += f";w={math.ceil(window / 1000)}"
    if unit in UNITS:
        quota += f';clawd-unit="{UNITS[unit]}"'
    return state, quota


def rate_limit_headers(decision: Decision) -> list[tuple[str, str]]:
    """The fields `RateLimit` and `RateLimit-Policy`, with one item for each enforced limit."""
    limits = [one for one in decision.limits if not one.get("shadow")]
    if len(limits) > 1:
        states, quotas = zip(*map(_items, limits), strict=True)
        return [("RateLimit", ", ".join(states)), ("RateLimit-Policy", ", ".join(quotas))]
    if not decision.limit:
        return []
    seconds = _seconds_of(decision, limits)
    reset = f";t={seconds}" if seconds else ""
    return [
        ("RateLimit", f'"default";r={max(0, decision.remaining)}{reset}'),
        ("RateLimit-Policy", f'"default";q={decision.limit}'),
    ]


def denial(decision: Decision, on_unavailable: str) -> tuple[HTTPStatus, list[tuple[str, str]], bytes]:
    """The response to a denial. The body names no key: that is nobody's business but the server's."""
    is_unavailable = decision.cause == "unavailable"
    status = HTTPStatus(503 if is_unavailable and on_unavailable != "deny" else 429)
    problem: dict[str, object] = {
        "type": QUOTA_EXCEEDED,
        "title": "Quota exceeded",
        "status": status.value,
        "detail": "Too many requests.",
    }
    if detail := OUTAGE_DETAILS.get(decision.cause):
        problem |= {"type": "about:blank", "title": status.phrase, "detail": detail}
    headers = [("Content-Type", "application/problem+json"), ("Cache-Control", "no-store")]
    wait = (decision.retry_after or 1) if is_unavailable else decision.retry_after
    if wait is not None:
        problem["retry_after_ms"] = math.ceil(wait * 1000)
        headers.append(("Retry-After", str(retry_after_seconds(wait))))
    if decision.violated_policies:
        problem["violated-policies"] = list(decision.violated_policies)
    body = json.dumps(problem).encode()
    headers.append(("Content-Length", str(len(body))))
    return status, headers, body


class BodyLength:
    """Tells with which chunk a client sees a response as complete, if its length is known."""

    def __init__(self) -> None:
        self._left = math.inf

    def begin(self, method: str, status: int, headers: list[tuple[str, str]]) -> None:
        """Read the head of the response."""
        for name, value in headers:
            if name.lower() == "content-length" and value.isdecimal():
                self._left = int(value)
        if method == "HEAD" or status in (204, 304):
            self._left = 0

    def ends_with(self, chunk: bytes) -> bool:
        """Count a chunk."""
        self._left -= len(chunk)
        return self._left <= 0
