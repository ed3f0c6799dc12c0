"""A service behind the pool api, for real servers. The path of a request is its customer.

A request notes its start in the file `started`, and runs while the file `blocked` exists.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, OpenClawClient, TokenBucket
from openclaw_rating.integrations import RateLimitMiddleware, WSGIRateLimitMiddleware
from waiting import PATIENT, eventually

threads = ThreadPoolExecutor(4)


def work(path: str) -> None:
    if path == "/fails":
        raise RuntimeError("the handler fails")
    with Path("started").open("a") as file:
        print(path, file=file)
    eventually(lambda: not Path("blocked").exists())


def wsgi_app(environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
    work(environ["PATH_INFO"])
    start_response("200 OK", [])
    return [b"done"]


async def asgi_app(scope: Any, _: Any, send: Any) -> None:
    await asyncio.get_running_loop().run_in_executor(threads, work, scope["path"])
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": b"done"})


url = Path("url").read_text()
blocking = TokenBucket(OpenClawClient(base_url=url, timeout=PATIENT))
awaiting = AsyncTokenBucket(AsyncOpenClawClient(base_url=url, timeout=PATIENT))

wsgi = WSGIRateLimitMiddleware(wsgi_app, blocking, lambda e: e["PATH_INFO"][1:], upstream="api", reserve=True)
asgi = RateLimitMiddleware(asgi_app, awaiting, lambda scope: scope["path"][1:], upstream="api", reserve=True)
asgi_blocking = RateLimitMiddleware(asgi_app, blocking, lambda scope: scope["path"][1:], upstream="api")
