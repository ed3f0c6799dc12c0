"""What all tests share: the binary that was built, a node of it, and the doubles."""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import httpx2
import pytest
from hypothesis import HealthCheck
from hypothesis import settings as hypothesis_settings

from openclaw_rating import OpenClawClient, TokenBucket
from openclaw_rating.testing import ClawdProcess, FakeUpstream
from waiting import PATIENT, eventually

# How long an example takes says something of the machine, not of the code.
UNHURRIED = hypothesis_settings(deadline=None, suppress_health_check=[HealthCheck.too_slow])
# Every run draws the same examples, so that a failure is caused by the change.
# `make sdk-python FORM=search` draws new ones.
hypothesis_settings.register_profile("fixed", UNHURRIED, derandomize=True, database=None)
hypothesis_settings.register_profile("random", UNHURRIED, derandomize=False, max_examples=2000)
hypothesis_settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "fixed"))

# The clients of models consist of millions of objects, which the default has the collector visit again and again.
gc.set_threshold(100_000)

pytest_plugins = ["openclaw_rating.testing.plugin"]

ROOT = Path(__file__).resolve().parents[3]
os.environ.setdefault("OPENCLAW_CLAWD_BIN", str(ROOT / "bin" / "clawd"))


@pytest.fixture(autouse=True)
def _own_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    """No test depends on what whoever runs it has set."""
    for name in list(os.environ):
        if name == "OPENCLAW_CLAWD_BIN":
            continue
        if name.startswith(("CLAWD_", "OPENCLAW_", "OPENAI_", "ANTHROPIC_")) or name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)


_keys = iter(range(1_000_000))


@pytest.fixture
def key() -> str:
    """A key that no other test uses."""
    return f"agent:{next(_keys)}-{os.getpid()}:tokens"


@pytest.fixture
def client(clawd: ClawdProcess) -> Iterator[OpenClawClient]:
    with OpenClawClient(base_url=clawd.url, timeout=PATIENT) as client:
        yield client


def _tolerates_a_failure(node: ClawdProcess) -> bool:
    return bool(httpx2.get(f"{node.url}/v1/cluster", timeout=PATIENT).json().get("tolerated_failures") == 1)


@pytest.fixture
def three_nodes() -> Iterator[list[ClawdProcess]]:
    """A cluster that one test may damage. Each node knows that the others count for a majority."""
    with ExitStack() as stack:
        first = stack.enter_context(ClawdProcess(flags=["--name=a"]))
        others = [ClawdProcess(join=[first.gossip_addr], flags=[f"--name={name}"]) for name in "bc"]
        nodes = [first, *map(stack.enter_context, others)]
        for node in nodes:
            eventually(partial(_tolerates_a_failure, node))
        yield nodes


@pytest.fixture
def bucket(client: OpenClawClient) -> TokenBucket:
    return TokenBucket(client=client, capacity=100, refill_rate=100, interval_seconds=3600)


@pytest.fixture
def upstream() -> Iterator[FakeUpstream]:
    with FakeUpstream() as double:
        yield double
