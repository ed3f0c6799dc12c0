"""A reservation costs nothing without its call, and lasts as long as its call."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import suppress

import httpx2
import pytest

from openclaw_rating import (
    APIConnectionError,
    AsyncOpenClawClient,
    AsyncTokenBucket,
    OpenClawClient,
    TokenBucket,
)
from openclaw_rating.testing import ClawdProcess
from script import Clock
from waiting import PATIENT, eventually, eventually_async


def is_first_attempt(request: httpx2.Request) -> bool:
    return request.url.path.endswith("/reservations") and "clawd-replay-only" not in request.headers


def is_returned(client: OpenClawClient, key: str) -> bool:
    return bool(client.agents.get(key).raw["refunded"] == 900)


@pytest.fixture
def credit(client: OpenClawClient, key: str) -> None:
    client.policies.put(key, limits=[{"name": "credit", "capacity": 1000, "prepaid": True}], on_expiry="cancel")


@pytest.fixture
def deaf(clawd: ClawdProcess) -> Iterator[OpenClawClient]:
    """A client whose reservations reach the node, and never get their answer."""
    with httpx2.HTTPTransport() as direct:

        def lose(request: httpx2.Request) -> httpx2.Response:
            response: httpx2.Response = direct.handle_request(request)
            response.read()
            if is_first_attempt(request):
                raise httpx2.ReadTimeout("the answer is lost")
            return response

        with (
            httpx2.Client(transport=httpx2.MockTransport(lose)) as http,
            OpenClawClient(base_url=clawd.url, http_client=http, on_unavailable="raise", max_retries=0) as client,
        ):
            yield client


@pytest.mark.usefixtures("credit")
def test_a_reservation_whose_answer_is_lost_ends(deaf: OpenClawClient, client: OpenClawClient, key: str) -> None:
    with pytest.raises(APIConnectionError):
        TokenBucket(deaf).reserve(key, 900)
    eventually(lambda: is_returned(client, key))


@pytest.mark.usefixtures("credit")
def test_the_reservation_of_a_cancelled_task_ends(clawd: ClawdProcess, client: OpenClawClient, key: str) -> None:
    async def run() -> None:
        has_arrived = asyncio.Event()
        async with httpx2.AsyncHTTPTransport() as direct:

            async def hang(request: httpx2.Request) -> httpx2.Response:
                response: httpx2.Response = await direct.handle_async_request(request)
                await response.aread()
                if is_first_attempt(request):
                    has_arrived.set()
                    await asyncio.Event().wait()
                return response

            async with (
                httpx2.AsyncClient(transport=httpx2.MockTransport(hang)) as http,
                AsyncOpenClawClient(base_url=clawd.url, http_client=http, timeout=PATIENT) as own,
            ):

                async def reserve() -> None:
                    await AsyncTokenBucket(own).reserve(key, 900)

                async def has_ended() -> bool:
                    return is_returned(client, key)

                task = asyncio.create_task(reserve())
                await has_arrived.wait()
                task.cancel()
                with suppress(asyncio.CancelledError):
                    await task
                await eventually_async(has_ended)

    asyncio.run(run())


@pytest.mark.usefixtures("credit")
def test_a_reservation_that_cancels_on_expiry_is_renewed(clawd: ClawdProcess, key: str) -> None:
    clock = Clock()
    with (
        OpenClawClient(base_url=clawd.url, timeout=PATIENT, clock=clock) as own,
        TokenBucket(own).reserve(key, 900) as hold,
    ):

        def expiry() -> str:
            return str(httpx2.get(f"{clawd.url}/v1/reservations/{hold.id}", timeout=PATIENT).json()["expires_at"])

        first = expiry()
        clock.advance(61)
        eventually(lambda: expiry() != first)
