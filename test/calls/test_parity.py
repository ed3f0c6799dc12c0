"""A call is refused and billed alike through the sidecar and through both SDKs."""

import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import product

import pytest

from generate import LIMITS, generated, greeting
from world import WAYS, Scene, compact, wait_for

BATCH = 2000


def outcome(scene, call, way):
    """What has reached the provider, or None after a refusal, and the lines of the bill."""
    statement = scene.node.statement(f"{call['agent']}-{way}")
    bill = {name: value for name, value in statement.items() if name not in ("agent", "from", "to")}
    return scene.arrived.get((way, call["number"])), bill


def differs(scene, call):
    first, *others = (outcome(scene, call, way) for way in WAYS)
    return any(other != first for other in others)


def count_differences(scene, calls):
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda way: scene.send(way, calls), WAYS))
    different = list(calls)

    def settled():
        different[:] = [call for call in different if differs(scene, call)]
        return not different

    wait_for(settled)
    for call in different[:20]:
        print(re.sub(r"(.{1,16}?)\1{8,}", r"\1…", compact(call)))
        print(*(f"  {way}: {outcome(scene, call, way)}" for way in WAYS), sep="\n")
    print(f"up to call {calls[-1]['number']}: {len(different)} of {len(calls)} differ", flush=True)
    return len(different)


def test_generated_calls_have_equal_refusals_and_bills(request):
    calls = generated(request.config.getoption("calls"), request.config.getoption("seed"))
    with ExitStack() as stack:
        scene = Scene(stack, calls)
        for name, limit in LIMITS.items():
            scene.node.limit(name, **limit)
        tokens = {"match": "unlimited-*", "capacity": 10**9, "refill_rate": 1, "interval_seconds": 1}
        assert scene.node.ask("PUT", "/v1/policies/unlimited", tokens)[0] == 201
        # Otherwise, an agent without a limit would have a price only after another agent has called its model.
        subprocess.run([os.environ["CLAWD"], "price", "include", "--addr", scene.node.address], check=True)
        batches = (calls[first : first + BATCH] for first in range(0, len(calls), BATCH))
        assert sum(count_differences(scene, batch) for batch in batches) == 0

        passed = [call for call in calls if ("sidecar", call["number"]) in scene.arrived]
        billed = [call for call in passed if scene.node.total(call["agent"] + "-sidecar") != "0"]
        print(f"{len(calls)} calls: {len(calls) - len(passed)} refused, {len(billed)} billed, none differs")
        assert len(calls) / 2 < len(billed) < len(passed) < len(calls) * 0.9


BILLED_TOKENS = {"billed_units": {"input_tokens": 2000, "output_tokens": 500}}
COHERE = [
    (
        "/chat",
        {"model": "command-a-03-2025", "messages": [{"role": "user", "content": "Hi"}]},
        {"usage": BILLED_TOKENS},
    ),
    ("/summarize", {"model": "command", "text": "The moon."}, {"meta": BILLED_TOKENS}),
    ("/embed", {"model": "embed-v4.0", "texts": ["The moon."]}, {"meta": {"billed_units": {"input_tokens": 3}}}),
    ("/classify", {"inputs": ["Buy now"]}, {"meta": {"billed_units": {"classifications": 1}}}),
    ("/rerank", {"model": "rerank-v3.5", "query": "tides"}, {"meta": {"billed_units": {"search_units": 1}}}),
]


@pytest.mark.parametrize("way", ["python", "typescript"])
def test_the_sdks_refuse_a_call_of_cohere_or_bill_an_estimate(way):
    """Only the sidecar reads Cohere's interface."""
    calls = [
        greeting(number, f"{limit}-{number}", "")
        | {"provider": "cohere", "path": path, "body": body, "answer": compact(answer)}
        for number, (limit, (path, body, answer)) in enumerate(product(["eventual", "assume", "allow"], COHERE))
    ]
    with ExitStack() as stack:
        scene = Scene(stack, calls)
        for name, limit in LIMITS.items():
            scene.node.limit(name, **limit)
        scene.send(way)
        admitted = calls[len(COHERE) :]
        assert sorted(scene.arrived) == [(way, call["number"]) for call in admitted]
        # A limit that allows any unknown cost assumes no price for a call without a model, as at the sidecar.
        for call in (call for call in admitted if "model" in call["body"] or call["agent"].startswith("assume")):
            assert wait_for(lambda call=call: scene.node.total(f"{call['agent']}-{way}") != "0"), call


@pytest.mark.parametrize("way", ["python", "typescript"])
def test_the_sdks_of_the_last_release_keep_a_cap(way):
    """Each call costs $0.02605, of which the SDK knows only the $0.00105 for tokens."""
    with ExitStack() as stack:
        scene = Scene(stack, [greeting(number, "cap", "gpt-4o-search-preview") for number in range(30)])
        scene.node.limit("cap", "0.10", mode="strict")
        scene.send(way, sdks="released", workers=1)
        assert len(scene.arrived) == 3
        assert wait_for(lambda: scene.node.total(f"cap-{way}") == "0.07815")
