"""Finds the denial of a call in the error that a framework has made of it."""

from __future__ import annotations

import ast
import json
import re
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any

from ._errors import APIStatusError, RateLimitError

if TYPE_CHECKING:
    from ._models import Decision

_MOST_ERRORS = 100
"""Bounds the search in a wide group of errors."""
_TEXT = r""""(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'"""
_FIELDS = re.compile(rf"""["']clawd["']\s*:\s*(\{{(?:{_TEXT}|[^"'{{}}])*\}})""")
"""The member `clawd` of a body, as JSON or as Python prints it."""
_ESCAPE = re.compile(r"""\\([\\"'])""")
_QUOTINGS = 3
"""How often a body may have been put into quotes on its way into a message."""
_HOUR_MS = 3_600_000


@dataclass(frozen=True, slots=True)
class Denial:
    """Why clawd has denied a call.

    Attributes:
        cause: such as `run`, `budget`, `credit`, `rate` or `unavailable`. A later release may add causes.
        agent: whose call it was, or empty.
        limit: the limit that has denied it, as `policy/name`, or empty.
        unit: of that limit, such as `money` or `tokens`, or empty.
        left: what that limit has left, as a decimal string.
        renews_at: when the budget renews, or the rate has room again.
    """

    cause: str
    agent: str = ""
    limit: str = ""
    unit: str = ""
    left: str | None = None
    renews_at: datetime | None = None


def denial_of(error: BaseException) -> Denial | None:
    """Return the denial that has caused an error, or None if clawd has not denied the call.

    It understands this package's `RateLimitError`, and the error that any client or framework raises for a denial of
    the sidecar. It also searches the causes and contexts of the error, and the members of an exception group. A
    provider's own rate limit is no denial.
    """
    for one in _related(error):
        for fields in _candidates(one):
            if isinstance(fields, Mapping) and isinstance(fields.get("cause"), str):
                return _parse(fields)
    return None


def _related(error: BaseException) -> Iterator[BaseException]:
    """An error and those behind it, the nearest first."""
    seen: set[int] = set()
    queue: deque[object] = deque([error])
    while queue and len(seen) < _MOST_ERRORS:
        one = queue.popleft()
        if isinstance(one, BaseException) and id(one) not in seen:
            seen.add(id(one))
            yield one
            members = _member(one, "exceptions")
            queue += [one.__cause__, *(members if isinstance(members, (list, tuple)) else ()), one.__context__]
            queue += one.args


def _candidates(error: BaseException) -> Iterator[object]:
    """Whatever may be the fields of a denial in one error."""
    if isinstance(error, APIStatusError):
        yield _of_own_error(error)
    for name in ("body", "details"):
        body = _member(error, name)
        yield _member(body, "clawd") or _member(_member(body, "error"), "clawd")
        if isinstance(body, (str, bytes)):
            yield _in_text(body)
    for headers in (_member(_member(error, "response"), "headers"), _member(error, "headers")):
        if isinstance(header := _member(headers, "clawd-denial"), str):
            yield _literal(header)
    yield _in_text(error)


def _member(holder: Any, name: str) -> Any:
    """The properties of a foreign error may raise anything, and this function runs in the handler of an error."""
    with suppress(Exception):
        return holder.get(name) if isinstance(holder, Mapping) else getattr(holder, name, None)
    return None


def _in_text(value: object) -> object:
    with suppress(Exception):  # The `__str__` of a foreign error may fail, too.
        text = value.decode(errors="replace") if isinstance(value, bytes) else str(value)
        for _ in range(_QUOTINGS):
            for found in _FIELDS.finditer(text):
                if fields := _literal(found[1]):
                    return fields
            text = _ESCAPE.sub(r"\1", text)
    return None


def _literal(text: str) -> object:
    for read in (json.loads, ast.literal_eval):
        with suppress(ValueError, SyntaxError, TypeError):
            return read(text)
    return None


def _of_own_error(error: APIStatusError) -> Mapping[str, Any] | None:
    if not isinstance(error, RateLimitError):
        return {"cause": "model"} if error.status_code == 403 and error.field == "model" else None
    if error.decision is None:  # The queue of a pool, or a tenant's quota of requests, which has a problem document.
        return {"cause": "rate" if error.problem else "pool"}
    return error.decision.model_denial or _of_decision(error.decision)


def _of_decision(decision: Decision) -> Mapping[str, Any]:
    """The fields of a denial for which no node has stated them, as in an outage, or for a call of no model."""
    limits = {f"{one.get('policy')}/{one.get('name')}": one for one in decision.limits}
    limit = limits.get(decision.binding, {})
    cause = "stopped" if decision.reason else decision.cause
    if cause == "fallback":
        cause = "unavailable"
    elif cause in ("", "budget"):
        cause = _cause_of(limit)
    fields = {"cause": cause, "agent": decision.agent, "limit": decision.binding, "unit": limit.get("unit")}
    fields["left"] = limit.get("remaining")
    if cause in ("budget", "rate") and decision.retry_after:
        fields["renews_at"] = (datetime.now(timezone.utc) + timedelta(seconds=decision.retry_after)).isoformat()
    return fields


def _cause_of(limit: Mapping[str, Any]) -> str:
    if not limit or limit.get("unit") == "concurrency":
        return "rate"
    if window := limit.get("window_ms"):
        return "budget" if limit.get("fixed") and window >= _HOUR_MS else "rate"
    return "run" if limit.get("scope") == "session" else "credit"


def _parse(fields: Mapping[str, Any]) -> Denial:
    renews_at = None
    with suppress(ValueError):  # Python 3.10 reads neither a Z nor every number of digits.
        renews_at = datetime.fromisoformat(re.sub(r"\.\d+", "", str(fields.get("renews_at"))).replace("Z", "+00:00"))
    agent, limit, unit = (str(fields.get(name) or "") for name in ("agent", "limit", "unit"))
    left = fields.get("left")
    return Denial(fields["cause"], agent, limit, unit, None if left is None else str(left), renews_at)
