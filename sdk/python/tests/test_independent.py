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


def test_a_replaced_limit_causes_one_warning(node: ClawdProcess, caplog: pytest.LogCaptureFixture) -> None:
    with OpenClawClient(base_url=node.url, timeout=PATIENT) as client:
        exports = TokenBucket(client, 10, interval_seconds="1h", name="export")
        for agent, warnings in (("other", 0), ("c1", 1), ("c2", 1)):
            assert exports.consume(agent)
            assert caplog.text.count('replaced the limit "export"') == warnings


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
