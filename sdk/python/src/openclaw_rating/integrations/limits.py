"""A storage for the `limits` package, and so for Flask-Limiter and SlowAPI. Importing this module registers it.

    import openclaw_rating.integrations.limits

    Limiter(get_remote_address, app=app, storage_uri="clawd://127.0.0.1:8080", strategy="moving-window")

A limit of 5 per minute becomes a bucket that refills steadily: after 5 calls, the next one passes after 12 s.
"""

# pyright: reportMissingImports=false

from __future__ import annotations

import time
from typing import Any, NoReturn

from limits.aio.storage import MovingWindowSupport as AsyncMovingWindowSupport
from limits.aio.storage import Storage as AsyncStorage
from limits.storage import MovingWindowSupport, Storage

from .._async.bucket import AsyncTokenBucket
from .._async.client import AsyncOpenClawClient
from .._errors import ConfigurationError, OpenClawError
from .._models import Agent
from .._sync.bucket import TokenBucket
from .._sync.client import OpenClawClient

__all__ = ["AsyncClawdStorage", "ClawdStorage"]


def _address(uri: str | None) -> str | None:
    """The nodes that a storage URI names; None for those of the environment."""
    scheme, _, nodes = (uri or "").partition("://")
    secure = scheme.endswith("clawds")
    return ",".join(f"http{'s' * secure}://{node}" for node in nodes.strip("/").split(",") if node) or None


def _fixed_window() -> NoReturn:
    raise ConfigurationError('clawd has no fixed windows: use strategy="moving-window"')


def _window(agent: Agent, limit: int, expiry: int) -> tuple[float, int]:
    """Start of the window and calls in it, as the bucket of this limit shows them."""
    now = time.time()
    for bucket in agent.raw.get("buckets", ()):
        policy = bucket["policy"]
        if bucket["source"] == "inline" and (policy["capacity"], policy["interval_seconds"]) == (limit, expiry):
            used = min(limit, max(0, limit - int(bucket["level"])))
            # The bucket is full again, and so the window over, when what was used has returned.
            return now - expiry + used * expiry / limit, used
    return now, 0


class ClawdStorage(Storage, MovingWindowSupport):
    """Asks clawd for every call. Its options are those of `OpenClawClient`."""

    STORAGE_SCHEME = ["clawd", "clawds"]  # noqa: RUF012 - as the base class declares it

    def __init__(self, uri: str | None = None, wrap_exceptions: bool = False, **options: Any) -> None:
        super().__init__(uri, wrap_exceptions)
        self._client = OpenClawClient(base_url=_address(uri), **options)

    @property
    def base_exceptions(self) -> type[Exception]:
        return OpenClawError

    def acquire_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        return amount <= limit and TokenBucket(self._client, limit, limit, expiry).consume(key, amount)

    def get_moving_window(self, key: str, limit: int, expiry: int) -> tuple[float, int]:
        return _window(self._client.agents.get(key), limit, expiry)

    def close(self) -> None:
        """Report what was consumed during an outage, and close the connections. `limits` never does."""
        self._client.close()

    def clear(self, key: str) -> None:
        self._client.agents.reset(key)

    def check(self) -> bool:
        return not self._client.degraded

    def reset(self) -> None:
        """Other programs may share the nodes: limits are reset one by one."""

    def incr(self, key: str, expiry: int, amount: int = 1) -> int:
        _fixed_window()

    def get(self, key: str) -> int:
        _fixed_window()

    def get_expiry(self, key: str) -> float:
        _fixed_window()


class AsyncClawdStorage(AsyncStorage, AsyncMovingWindowSupport):
    """As `ClawdStorage`, for `limits.aio`."""

    STORAGE_SCHEME = ["async+clawd", "async+clawds"]  # noqa: RUF012 - as the base class declares it

    def __init__(self, uri: str | None = None, wrap_exceptions: bool = False, **options: Any) -> None:
        super().__init__(uri, wrap_exceptions)
        self._client = AsyncOpenClawClient(base_url=_address(uri), **options)

    @property
    def base_exceptions(self) -> type[Exception]:
        return OpenClawError

    async def acquire_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        return amount <= limit and await AsyncTokenBucket(self._client, limit, limit, expiry).consume(key, amount)

    async def get_moving_window(self, key: str, limit: int, expiry: int) -> tuple[float, int]:
        return _window(await self._client.agents.get(key), limit, expiry)

    async def close(self) -> None:
        """Report what was consumed during an outage, and close the connections. `limits` never does."""
        await self._client.close()

    async def clear(self, key: str) -> None:
        await self._client.agents.reset(key)

    async def check(self) -> bool:
        return not self._client.degraded

    async def reset(self) -> None:
        """Other programs may share the nodes: limits are reset one by one."""

    async def incr(self, key: str, expiry: int, amount: int = 1) -> int:
        _fixed_window()

    async def get(self, key: str) -> int:
        _fixed_window()

    async def get_expiry(self, key: str) -> float:
        _fixed_window()
