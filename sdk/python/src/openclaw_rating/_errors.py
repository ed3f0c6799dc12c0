"""What can go wrong, as one tree of exceptions."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ._literal import duration_text

if TYPE_CHECKING:
    from collections.abc import Mapping

    import httpx2

    from ._models import Decision


class OpenClawError(Exception):
    """The base class of this package's errors. Invalid arguments raise `ValueError` or `TypeError` instead."""

    def __reduce__(self) -> tuple[Any, ...]:
        """What is pickled: everything but the response, whose request has the API key."""
        state = {name: None if name == "response" else value for name, value in vars(self).items()}
        return _restored, (type(self), self.args, state)


def _restored(kind: type[OpenClawError], args: tuple[Any, ...], state: dict[str, Any]) -> OpenClawError:
    error = kind.__new__(kind, *args)
    vars(error).update(state)
    return error


class ConfigurationError(OpenClawError):
    """A required setting is missing or invalid."""


class APIConnectionError(OpenClawError):
    """No node responded.

    Attributes:
        maybe_done: the request may have reached a node and taken effect.
    """

    def __init__(self, message: str, *, maybe_done: bool = False) -> None:
        super().__init__(message)
        self.maybe_done = maybe_done


class APITimeoutError(APIConnectionError):
    """No node responded in time."""


class APIStatusError(OpenClawError):
    """A node responded with an error status.

    Attributes:
        status_code: the HTTP status.
        problem: the RFC 9457 problem document, or `{}` if the response has none.
        request_id: the request's ID in the node's log.
        retry_after: the seconds to wait before a retry, if the node stated them.
        field: the invalid field of the request, if the node named it.
    """

    def __init__(
        self,
        message: str,
        *,
        status_code: int,
        problem: Mapping[str, Any] | None = None,
        request_id: str | None = None,
        retry_after: float | None = None,
        response: httpx2.Response | None = None,
    ) -> None:
        super().__init__(message)
        self.status_code = status_code
        self.problem: Mapping[str, Any] = problem or {}
        self.request_id = request_id
        self.retry_after = retry_after
        self.response = response

    @property
    def field(self) -> str | None:
        """Path into the body, or name of the parameter or header, that was wrong."""
        value = self.problem.get("field")
        return value if isinstance(value, str) else None

    @property
    def maybe_done(self) -> bool:
        """Whether a write may have taken effect despite the error."""
        return self.status_code in (502, 504) or self.problem.get("code") == "outcome_unknown"


class BadRequestError(APIStatusError):
    """400: the request is invalid. `field` names the invalid part."""


class AuthenticationError(APIStatusError):
    """401: no API key, or not a valid one."""


class PermissionDeniedError(APIStatusError):
    """403: the API key's role does not allow it, or an allow list lacks the model."""


class NotFoundError(APIStatusError):
    """404: the resource does not exist."""


class FeatureUnavailableError(NotFoundError):
    """404: the server lacks the route. It may be no node, or a proxy that does not pass the route on."""


class ConflictError(APIStatusError):
    """409: the request conflicts with the current state of the resource."""


class PreconditionFailedError(APIStatusError):
    """412: the condition `if_match` or `if_none_match` failed."""


class UnprocessableEntityError(APIStatusError):
    """422: the request is well-formed, but the node cannot accept its content."""


_OUTAGE_CAUSES = {
    "unavailable": "the rate limiter is unavailable",
    "fallback": "the rate limiter is unavailable, so a stricter limit applies",
}


def binding_unit(decision: Decision) -> str | None:
    """The unit of the limit that has denied a call, if the decision lists its limits."""
    units = {f"{one.get('policy')}/{one.get('name')}": one.get("unit") for one in decision.limits}
    return units.get(decision.binding)


class RateLimitError(APIStatusError, RuntimeError):
    """429: a limit denied the call.

    It is also a `RuntimeError`, so an existing handler that turns a `RuntimeError` into 429
    catches it.

    Attributes:
        decision: the decision, if a limit of an agent denied the call.
        violated_policies: the policies that denied.
    """

    def __init__(
        self,
        message: str,
        *,
        decision: Decision | None = None,
        status_code: int = 429,
        problem: Mapping[str, Any] | None = None,
        request_id: str | None = None,
        retry_after: float | None = None,
        response: httpx2.Response | None = None,
    ) -> None:
        super().__init__(
            message,
            status_code=status_code,
            problem=problem,
            request_id=request_id,
            retry_after=retry_after,
            response=response,
        )
        self.decision = decision

    @property
    def reason(self) -> str:
        """Why an operator stopped the agent; empty when a limit denied."""
        return "" if self.decision is None else self.decision.reason

    @property
    def violated_policies(self) -> tuple[str, ...]:
        """Names of the policies that denied."""
        if self.decision is not None and self.decision.violated_policies:
            return self.decision.violated_policies
        names = self.problem.get("violated-policies")
        return tuple(str(name) for name in names) if isinstance(names, list) else ()

    @classmethod
    def of(cls, decision: Decision) -> RateLimitError:
        """Create the error for a denied decision."""
        wait = "" if decision.retry_after is None else f"; try again in {duration_text(decision.retry_after)}"
        cause = ""
        if decision.rights_elsewhere:
            cause = f": the rest of its strict limit is on other nodes ({', '.join(decision.rights_elsewhere)})"
        elif decision.strict and decision.source != "node":
            cause = ": its limit is strict, and no node can be reached"
        elif decision.cause in _OUTAGE_CAUSES:
            cause = f": {_OUTAGE_CAUSES[decision.cause]}"
        elif decision.cause not in ("", "rate"):
            cause, wait = f": {decision.detail}", ""
        tokens = "1 token" if decision.tokens == 1 else f"{decision.tokens} tokens"
        denial = f"{decision.agent} may not take {tokens} now{cause}{wait}"
        if (unit := binding_unit(decision)) in ("concurrency", "requests", "money"):
            denial = f"{decision.agent} has reached its {unit} limit {decision.binding}{cause}{wait}"
        return cls(
            f"{decision.agent} is stopped: {decision.reason}" if decision.reason else denial,
            decision=decision,
            retry_after=decision.retry_after,
        )


class AboveLimitError(RateLimitError, BadRequestError):
    """400: the call needs more than a limit ever allows, so waiting does not help."""


class InternalServerError(APIStatusError):
    """5xx: the node has failed, or is temporarily unavailable (503)."""


class LockBusyError(OpenClawError):
    """Another holder has kept a lock for the whole wait."""


class LockLostError(OpenClawError):
    """Another holder may have the lock."""


class UpstreamError(OpenClawError):
    """The model's API returned no usable response.

    Attributes:
        status_code: its HTTP status, or None when there was no answer.
        body: the beginning of its response body.
    """

    def __init__(self, message: str, *, status_code: int | None = None, body: str = "") -> None:
        super().__init__(message)
        self.status_code = status_code
        self.body = body


_BY_STATUS: dict[int, type[APIStatusError]] = {
    400: BadRequestError,
    401: AuthenticationError,
    403: PermissionDeniedError,
    404: NotFoundError,
    409: ConflictError,
    412: PreconditionFailedError,
    422: UnprocessableEntityError,
    429: RateLimitError,
}


def class_of(status: int, problem: Mapping[str, Any] | None = None) -> type[APIStatusError]:
    """The class of errors for a status that is no success."""
    if status == 400 and problem and problem.get("code") == "above_limit":
        return AboveLimitError
    if status >= 500:
        return InternalServerError
    return _BY_STATUS.get(status, APIStatusError)


def is_postponed(error: OpenClawError) -> bool:
    """Whether a healthy node cannot answer this one request yet."""
    return isinstance(error, APIStatusError) and error.problem.get("code") == "postponed"
