"""A settlement is billed whole, or somebody learns that it was not."""

from __future__ import annotations

import json
from collections.abc import Iterator

import httpx2
import openai
import pytest

from openclaw_rating import BadRequestError, OpenClawClient, TokenBucket, TokenUsage
from openclaw_rating.integrations import wrap_openai
from openclaw_rating.testing import ClawdProcess
from waiting import PATIENT, eventually

# The cache writes must be a part of the input, so a node refuses this usage.
INVALID = TokenUsage(input_tokens=100, output_tokens=10, cache_write_tokens=100_000)


@pytest.fixture
def one_slot(client: OpenClawClient, key: str) -> TokenBucket:
    client.policies.put(key, limits=[{"name": "parallel", "unit": "concurrency", "capacity": 1}])
    return TokenBucket(client)


def assert_ended_without_a_bill(bucket: TokenBucket, key: str) -> None:
    eventually(lambda: bucket.client.agents.get(key).raw["limits"][0]["remaining"] == 1)
    assert not bucket.client.usage.get(key).items
    assert bucket.client.unbilled == 1


def test_a_refused_settlement_raises_and_can_be_corrected(one_slot: TokenBucket, key: str) -> None:
    hold = one_slot.reserve(key, 1000)
    for _ in range(2):
        with pytest.raises(BadRequestError, match="cache_write"):
            hold.settle(usage=INVALID, model="m")
    assert one_slot.client.unbilled == 1
    hold.settle(usage=TokenUsage(input_tokens=50, output_tokens=10), model="m")
    assert one_slot.client.unbilled == 0
    assert len(one_slot.client.usage.get(key).items) == 1


def test_a_block_raises_the_refusal_and_ends_its_reservation(one_slot: TokenBucket, key: str) -> None:
    with pytest.raises(BadRequestError), one_slot.reserve(key, 1000) as hold:
        hold.use(usage=INVALID, model="m")
    assert_ended_without_a_bill(one_slot, key)


def test_a_refusal_in_the_background_is_logged(
    one_slot: TokenBucket, key: str, caplog: pytest.LogCaptureFixture
) -> None:
    hold = one_slot.reserve(key, 1000)
    hold.use(usage=INVALID, model="m")
    hold.abandon(INVALID.total)
    assert_ended_without_a_bill(one_slot, key)
    assert '"cache_write_tokens":100000' in caplog.text


def test_a_refused_event_counts_as_unbilled(one_slot: TokenBucket, key: str) -> None:
    one_slot.bill(key, INVALID, model="m")
    eventually(one_slot.client.flush)
    assert_ended_without_a_bill(one_slot, key)


@pytest.fixture
def refusing(clawd: ClawdProcess) -> Iterator[OpenClawClient]:
    """A client whose node refuses each settlement that has a tag."""
    with httpx2.HTTPTransport() as direct:

        def node(request: httpx2.Request) -> httpx2.Response:
            if "tag" in json.loads(request.content or b"{}").get("usage", ()):
                return httpx2.Response(400, json={"detail": "usage.tag is refused"})
            response: httpx2.Response = direct.handle_request(request)
            return response

        with (
            httpx2.Client(transport=httpx2.MockTransport(node)) as http,
            OpenClawClient(base_url=clawd.url, timeout=PATIENT, http_client=http) as client,
        ):
            yield client


@pytest.mark.usefixtures("one_slot")
def test_a_wrapper_returns_the_answer_and_logs_the_refusal(
    refusing: OpenClawClient, key: str, caplog: pytest.LogCaptureFixture
) -> None:
    said = {"id": "answer", "usage": {"prompt_tokens": 5, "completion_tokens": 7}}
    bucket = TokenBucket(refusing)
    with httpx2.Client(transport=httpx2.MockTransport(lambda _: httpx2.Response(200, json=said))) as model:
        plain = openai.OpenAI(api_key="k", base_url="http://model", http_client=model)
        ai = wrap_openai(plain, bucket, agent=key, tag="chat")
        assert ai.chat.completions.create(model="m", messages=[]).id == "answer"
    assert_ended_without_a_bill(bucket, key)
    assert "usage.tag is refused" in caplog.text
