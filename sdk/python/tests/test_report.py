"""Reports to a pool."""

import json

import httpx2
import pytest

from openclaw_rating import AsyncOpenClawClient, BadRequestError, NotFoundError, OpenClawClient
from openclaw_rating.testing import ClawdProcess
from waiting import PATIENT


def test_a_node_accepts_a_report(clawd: ClawdProcess) -> None:
    sent: list[httpx2.Request] = []
    with (
        httpx2.Client(event_hooks={"request": [sent.append]}, timeout=PATIENT) as http,
        OpenClawClient(base_url=clawd.url, timeout=PATIENT, http_client=http) as client,
    ):
        http.put(f"{clawd.url}/v1/pools/reported", json={"capacity_per_second": 10}).raise_for_status()
        counts = {"requests": 9, "errors": 3, "rate_limited": 2, "latency_ms_sum": 450, "window_seconds": 1}
        client.pools.report("reported", **counts)
        assert json.loads(sent[-1].content) == {"reports": [{"pool": "reported", **counts}]}
        with pytest.raises(BadRequestError, match="errors"):
            client.pools.report("reported", requests=1, errors=2)


async def test_a_report_needs_its_pool(clawd: ClawdProcess) -> None:
    async with AsyncOpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
        with pytest.raises(NotFoundError, match="misspelt"):
            await client.pools.report("misspelt", requests=1)
