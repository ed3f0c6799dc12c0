"""A storage for the `limits` package, and so for Flask-Limiter and SlowAPI. Importing this module registers it.

    import openclaw_rating.integrations.limits

    Limiter(get_remote_address, app=app, storage_uri="clawd://127.0.0.1:8080", strategy="moving-window")

The strategy `moving-window` uses clawd's sliding window: a limit of 5 per minute admits 5 calls in any 60 s. With the
strategy `fixed-window`, the counts are in the key-value store, so neither policies nor `on_unavailable` apply.
"""

# pyright: reportMissingImports=false

from __future__ import annotations

import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from limits.aio.storage import MovingWindowSupport as AsyncMovingWindowSupport
from limits.aio.storage import Storage as AsyncStorage
from limits.storage import MovingWindowSupport, Storage

from .._async.bucket import AsyncTokenBucket
from .._async.client import AsyncOpenClawClient
from .._errors import NotFoundError, OpenClawError, PermissionDeniedError
from .._models import Agent, Entry, InlinePolicy
from .._names import fit_name, limit_name
from .._sync.bucket import TokenBucket
from .._sync.client import OpenClawClient

__all__ = ["AsyncClawdStorage", "ClawdStorage"]

_MAX_REQUESTS = 1_000_000  # A node returns at most so many requests in one refund.


def _address(uri: str | None) -> str | None:
    """The nodes that a storage URI names; None for those of the environment."""
    scheme, _, nodes = (uri or "").partition("://")
    secure = scheme.endswith("clawds")
    return ",".join(f"http{'s' * secure}://{node}" for node in nodes.strip("/").split(",") if node) or None


def _counter(key: str) -> str:
    """The key of a fixed window in the key-value store."""
    return f"hits/{fit_name(key)}"


def _end(counter: Entry | None) -> float:
    return counter.expires_at.timestamp() if counter and counter.expires_at else time.time()


def _window_name(limit: int, expiry: int, forget_idle: bool) -> str:
    """`limits` puts its prefix and the route into the key."""
    return limit_name(limit, limit, expiry, "", is_marked=not forget_idle)


def _own_buckets(agent: Agent, independent: bool) -> list[Mapping[str, Any]] | None:
    """The buckets of the limits in requests that are in force, or None if only a stored policy decides."""
    policy = agent.raw["policy"]
    is_stored = agent.raw["policy_source"] in ("exact", "match") and not policy.get("allow_inline")
    meets_policy = is_stored and not independent
    buckets = [
        bucket
        for bucket in agent.raw.get("buckets", ())
        if bucket["source"] == "inline" and bucket.get("beside", False) == meets_policy
    ]
    return None if meets_policy and (not buckets or policy.get("inline") == "policy") else buckets


def _refunds(agent: Agent, independent: bool) -> list[tuple[int, InlinePolicy | None]]:
    """The refunds that fill the buckets of a key. Only an administrator may reset a bucket."""
    buckets = _own_buckets(agent, independent)
    if buckets is None:
        return [(agent.limit - agent.level, None)] if agent.level < agent.limit else []
    refunds: dict[str | InlinePolicy, tuple[int, InlinePolicy | None]] = {}
    for bucket in buckets:
        if bucket["level"] < bucket["limit"]:
            terms, name = bucket["policy"], bucket.get("name", "")
            rate = terms.get("refill_rate", terms["capacity"])
            interval, algorithm = terms["interval_seconds"], terms.get("algorithm")
            policy = InlinePolicy(terms["capacity"], rate, interval, algorithm, name, independent and bool(name))
            lack = bucket["limit"] - bucket["level"]
            refunds.setdefault(name or policy, (lack, policy))  # Equal names share their count.
    return list(refunds.values())


def _window(agent: Agent, name: str, limit: int, expiry: int, independent: bool) -> tuple[float, int]:
    """The time of the oldest call in the window, and the number of calls in it."""
    now = time.time()
    buckets = _own_buckets(agent, independent)
    if buckets is None:
        return now - expiry + agent.raw["reset_ms"] / 1000, min(limit, max(0, limit - agent.raw["level"]))
    for bucket in buckets:
        used = min(limit, limit - int(bucket["level"]))
        if bucket.get("name") == name and bucket["limit"] == limit and used > 0:
            return now - expiry + bucket.get("next_token_ms", 0) / 1000, used
    return now, 0


class ClawdStorage(Storage, MovingWindowSupport):
    """Asks clawd for every call. It takes `forget_idle` like the middleware, and the options of `OpenClawClient`.

    With `independent`, the policy of a key neither counts nor replaces a moving window. It never meets a fixed window.
    """

    STORAGE_SCHEME = ["clawd", "clawds"]  # noqa: RUF012 - as the base class declares it

    def __init__(
        self,
        uri: str | None = None,
        wrap_exceptions: bool = False,
        *,
        forget_idle: bool = False,
        independent: bool = False,
        **options: Any,
    ) -> None:
        super().__init__(uri, wrap_exceptions)
        self._forget_idle = forget_idle
        self._independent = independent
        self._client = OpenClawClient(base_url=_address(uri), **options)

    @property
    def base_exceptions(self) -> type[Exception]:
        return OpenClawError

    def acquire_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        if amount > limit:
            return False
        name = _window_name(limit, expiry, self._forget_idle)
        window = TokenBucket(
            self._client, limit, limit, expiry, algorithm="sliding-window", name=name, independent=self._independent
        )
        return window.consume(self._name(key), amount)

    def get_moving_window(self, key: str, limit: int, expiry: int) -> tuple[float, int]:
        name = _window_name(limit, expiry, self._forget_idle)
        return _window(self._client.agents.get(self._name(key)), name, limit, expiry, self._independent)

    def close(self) -> None:
        """Report what was consumed during an outage, and close the connections. `limits` never does."""
        self._client.close()

    def clear(self, key: str) -> None:
        for tokens, policy in _refunds(self._client.agents.get(self._name(key)), self._independent):
            self._refund(self._name(key), tokens, policy)
        with suppress(NotFoundError, PermissionDeniedError):  # Only a fixed window has a counter.
            self._client.kv.delete(_counter(key))

    def check(self) -> bool:
        return not self._client.degraded

    def reset(self) -> None:
        """Other programs may share the nodes: limits are reset one by one."""

    def incr(self, key: str, expiry: int, amount: int = 1) -> int:
        return self._client.kv.increment(_counter(key), amount, ttl_seconds=expiry)

    def get(self, key: str) -> int:
        entry = self._read(key)
        return (entry.counter or 0) if entry else 0

    def get_expiry(self, key: str) -> float:
        return _end(self._read(key))

    def _name(self, key: str) -> str:
        return fit_name(key, self._forget_idle)

    def _refund(self, agent: str, tokens: int, policy: InlinePolicy | None) -> None:
        self._client.agents.refund(agent, tokens, policy=policy, requests=min(tokens, _MAX_REQUESTS))

    def _read(self, key: str) -> Entry | None:
        with suppress(NotFoundError):
            return self._client.kv.get(_counter(key))
        return None


class AsyncClawdStorage(AsyncStorage, AsyncMovingWindowSupport):
    """As `ClawdStorage`, for `limits.aio`."""

    STORAGE_SCHEME = ["async+clawd", "async+clawds"]  # noqa: RUF012 - as the base class declares it

    def __init__(
        self,
        uri: str | None = None,
        wrap_exceptions: bool = False,
        *,
        forget_idle: bool = False,
        independent: bool = False,
        **options: Any,
    ) -> None:
        super().__init__(uri, wrap_exceptions)
        self._forget_idle = forget_idle
        self._independent = independent
        self._client = AsyncOpenClawClient(base_url=_address(uri), **options)

    @property
    def base_exceptions(self) -> type[Exception]:
        return OpenClawError

    async def acquire_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        if amount > limit:
            return False
        name = _window_name(limit, expiry, self._forget_idle)
        window = AsyncTokenBucket(
            self._client, limit, limit, expiry, algorithm="sliding-window", name=name, independent=self._independent
        )
        return await window.consume(self._name(key), amount)

    async def get_moving_window(self, key: str, limit: int, expiry: int) -> tuple[float, int]:
        name = _window_name(limit, expiry, self._forget_idle)
        return _window(await self._client.agents.get(self._name(key)), name, limit, expiry, self._independent)

    async def close(self) -> None:
        """Report what was consumed during an outage, and close the connections. `limits` never does."""
        await self._client.close()

    async def clear(self, key: str) -> None:
        for tokens, policy in _refunds(await self._client.agents.get(self._name(key)), self._independent):
            await self._refund(self._name(key), tokens, policy)
        with suppress(NotFoundError, PermissionDeniedError):  # Only a fixed window has a counter.
            await self._client.kv.delete(_counter(key))

    async def check(self) -> bool:
        return not self._client.degraded

    async def reset(self) -> None:
        """Other programs may share the nodes: limits are reset one by one."""

    async def incr(self, key: str, expiry: int, amount: int = 1) -> int:
        return await self._client.kv.increment(_counter(key), amount, ttl_seconds=expiry)

    async def get(self, key: str) -> int:
        entry = await self._read(key)
        return (entry.counter or 0) if entry else 0

    async def get_expiry(self, key: str) -> float:
        return _end(await self._read(key))

    def _name(self, key: str) -> str:
        return fit_name(key, self._forget_idle)

    async def _refund(self, agent: str, tokens: int, policy: InlinePolicy | None) -> None:
        await self._client.agents.refund(agent, tokens, policy=policy, requests=min(tokens, _MAX_REQUESTS))

    async def _read(self, key: str) -> Entry | None:
        with suppress(NotFoundError):
            return await self._client.kv.get(_counter(key))
        return None
