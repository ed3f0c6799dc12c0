"""Named limits beside a stored policy, with a real node."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from openclaw_rating import BadRequestError, OpenClawClient, TokenBucket
from openclaw_rating.integrations.limits import ClawdStorage
from openclaw_rating.testing import ClawdProcess
from waiting import PATIENT, eventually


@pytest.fixture
def node() -> Iterator[ClawdProcess]:
    with ClawdProcess() as node:
        with OpenClawClient(base_url=node.url, timeout=PATIENT) as admin:
            admin.policies.put("plan", match="c*", capacity=10, refill_rate=1, interval_seconds=600, mode="strict")
        yield node


def test_a_limit_applies_beside_a_plan_also_in_an_outage(node: ClawdProcess) -> None:
    with OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        assert client.policies.put("paid", capacity=100, refill_rate=1, interval_seconds=600).inline == "both"
        exports = TokenBucket(client, 9, interval_seconds="30d")
        assert exports.try_consume("paid").remaining == 8
        assert TokenBucket(client).try_consume("paid").remaining == 98
        node.stop()
        assert sum(exports.consume("paid") for _ in range(20)) == 4


def test_a_plan_can_replace_a_limit(node: ClawdProcess) -> None:
    with OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        plan = client.policies.put("paid", capacity=5, refill_rate=1, interval_seconds=600, inline="policy")
        assert plan.inline == "policy"
        exports = TokenBucket(client, 3, interval_seconds="30d")
        assert sum(exports.consume("paid") for _ in range(20)) == 5


def test_an_independent_limit_applies_beside_a_plan(node: ClawdProcess, caplog: pytest.LogCaptureFixture) -> None:
    with OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        plan = TokenBucket(client)
        exports = TokenBucket(client, 3, interval_seconds="1h", name="export", independent=True)
        assert plan.consume("c")
        assert sum(exports.consume("c") for _ in range(12)) == 3
        assert exports.refund("c", 2) == 2
        assert client.agents.get("c").level == 9
        with pytest.raises(BadRequestError, match="a call of its own"):
            exports.reserve("c", 1)
        assert "replaced" not in caplog.text

        # The plan is strict, so only the independent limit grants calls in an outage.
        searches = TokenBucket(client, 100, interval_seconds="30d", name="search", independent=True)
        assert searches.consume("c")
        node.stop()
        assert searches.consume("c", 10)
        assert plan.try_consume("c").strict
        node.start()
        eventually(lambda: not client.degraded and client.unreported == 0)
        assert searches.try_consume("c").remaining == 88


def test_a_window_of_limits_can_be_independent(node: ClawdProcess) -> None:
    storage = ClawdStorage(node.url.replace("http", "clawd"), independent=True, timeout=PATIENT)
    assert sum(storage.acquire_entry("c", 3, 3600) for _ in range(5)) == 3
    assert storage.get_moving_window("c", 3, 3600)[1] == 3
    storage.clear("c")
    assert storage.get_moving_window("c", 3, 3600)[1] == 0
    storage.close()
