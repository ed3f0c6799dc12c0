"""The store of either client, for code that blocks."""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar, cast

from .._async.client import AsyncOpenClawClient
from .._errors import ConfigurationError

if TYPE_CHECKING:
    from .._sync.client import OpenClawClient
    from .._sync.resources import KV

T = TypeVar("T")

# These threads wait for the event loop, which needs its default executor to resolve names.
_threads = ThreadPoolExecutor(32, "clawd-state")


def _running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


class _OnLoop:
    """Runs the coroutines of an asynchronous store on its event loop, for callers in other threads."""

    def __init__(self, client: AsyncOpenClawClient) -> None:
        self._kv = client.kv
        self.loop = _running_loop()

    def __getattr__(self, name: str) -> Callable[..., Any]:
        return partial(self._call, name)

    def _call(self, name: str, /, *args: object, **options: object) -> Any:
        loop = self.loop
        if loop and loop.is_running() and loop is not _running_loop():
            result = asyncio.run_coroutine_threadsafe(getattr(self._kv, name)(*args, **options), loop)
            while loop.is_running():
                if wait([result], timeout=1).done or result.cancelled():
                    return result.result()
        raise ConfigurationError("an AsyncOpenClawClient cannot block: use the coroutines, or pass an OpenClawClient")


class Blocking:
    """Has the store as `kv`, whose methods block."""

    def __init__(self, client: OpenClawClient | AsyncOpenClawClient) -> None:
        self._on_loop = _OnLoop(client) if isinstance(client, AsyncOpenClawClient) else None
        self.kv = cast("KV", self._on_loop or client.kv)

    async def in_thread(self, work: Callable[[], T]) -> T:
        """Run work that uses `kv`."""
        if self._on_loop is None:
            return await asyncio.to_thread(work)
        loop = asyncio.get_running_loop()
        self._on_loop.loop = loop
        return await loop.run_in_executor(_threads, contextvars.copy_context().run, work)
