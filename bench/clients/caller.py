"""Measures calls of the Python SDK and of `limits`, for bench/run/callers.go."""

import asyncio
import json
import os
import statistics
import sys
import time
from collections.abc import Awaitable, Callable

import limits
import limits.aio.storage
import limits.aio.strategies
from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, OpenClawClient, TokenBucket

REDIS = os.environ["REDIS_URL"]
LIMIT = limits.parse("1000000000/hour")
MOVING_LIMIT = limits.parse("1000000/10 seconds")

bucket = TokenBucket(OpenClawClient())
async_bucket = AsyncTokenBucket(AsyncOpenClawClient())
limiter = limits.strategies.FixedWindowRateLimiter(limits.storage.RedisStorage(REDIS))
moving_limiter = limits.strategies.MovingWindowRateLimiter(limits.storage.RedisStorage(REDIS))
async_storage = limits.aio.storage.RedisStorage("async+" + REDIS, implementation="redispy")
async_limiter = limits.aio.strategies.FixedWindowRateLimiter(async_storage)

BLOCKING: dict[str, Callable[[str], bool]] = {
    "consume": bucket.consume,
    "reserve": lambda agent: not bucket.reserve(agent, 100).settle(50).pending,
    "redis": lambda agent: limiter.hit(LIMIT, agent),
    "redis-moving": lambda agent: moving_limiter.hit(MOVING_LIMIT, agent),
}


async def reserve_and_settle(agent: str) -> bool:
    reservation = await async_bucket.reserve(agent, 100)
    return not (await reservation.settle(50)).pending


AWAITING: dict[str, Callable[[str], Awaitable[bool]]] = {
    "consume": async_bucket.consume,
    "reserve": reserve_and_settle,
    "redis": lambda agent: async_limiter.hit(LIMIT, agent),
}


async def measure(call: str, prefix: str, at_once: int, calls: int) -> dict[str, float]:
    latencies: list[float] = []

    async def make_calls(first: int) -> None:
        for number in range(first, calls, at_once):
            agent = f"{prefix}-{number % 100}"
            began = time.perf_counter()
            allowed = BLOCKING[call](agent) if at_once == 1 else await AWAITING[call](agent)
            latencies.append(time.perf_counter() - began)
            if not allowed:
                raise RuntimeError("a call was denied")

    before = time.process_time()
    await asyncio.gather(*map(make_calls, range(at_once)))
    return {"cpu": 1e6 * (time.process_time() - before) / calls, "latency": 1e6 * statistics.median(latencies)}


async def main() -> None:
    for line in sys.stdin:
        print(json.dumps(await measure(**json.loads(line))), flush=True)


asyncio.run(main())
