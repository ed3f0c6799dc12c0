"""Tests the four laws of a budget with the README's commands and program: make budget-test.

1. A guess never causes a final denial.
2. Parallel calls exceed a budget only a little.
3. The sidecar counts what the provider charges, also if the program gives up.
4. No paid call runs outside all limits.

The README's program changes the HTTP libraries of its process, so these tests have a process of their own.
"""

import json
import random
import signal
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from contextvars import copy_context
from decimal import Decimal

import openai
import pytest

from commands import clawd
from conftest import serving
from guide import type_command
from readme import Cluster, run_program, wait_until
from scripted import MODEL, OUTPUT_PRICE, Order, ScriptedProvider

RUN_BUDGET, DAY_BUDGET = Decimal("0.50"), Decimal(5)
SHORT_ANSWER = 512

# The tokens of 896 real calls of a dozen providers, from the tests of pydantic/pydantic-ai, by their quantiles.
QUANTILES = 0, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9, 0.95, 0.98, 0.99, 1
INPUTS = 2, 14, 34, 57, 114, 228, 381, 558, 813, 1384, 4020, 10490, 17713, 115886
OUTPUTS = 1, 7, 10, 15, 22, 36, 52, 80, 128, 293, 532, 1610, 2030, 4474


def draw(rng, lengths):
    weights = [high - low for low, high in zip(QUANTILES, QUANTILES[1:], strict=False)]
    (at,) = rng.choices(range(len(weights)), weights)
    return round(lengths[at] * (lengths[at + 1] / lengths[at]) ** rng.random())


@pytest.fixture
def model(tls):
    yield from serving(ScriptedProvider(tls))


@pytest.fixture
def stack(model):
    with ExitStack() as stack:
        stack.callback(lambda: [gate.set() for gate in list(model.gates.values())])
        yield stack


class Product:
    """Makes calls with the client and the blocks of the README's program, and checks each final denial."""

    def __init__(self, model):
        program = run_program()
        self.model, self.ai, self.metered = model, program["ai"], program["metered"]
        self.denials = Counter()
        self.most_assumed = {}  # by run

    def call(self, order, ai=None, **options):
        """Returns whether the call has passed."""
        assumed = order.input_cost() + options.get("max_completion_tokens", 8192) * OUTPUT_PRICE
        self.most_assumed[order.run] = max(self.most_assumed.get(order.run, 0), assumed)
        messages = [{"role": "user", "content": order.prompt()}]
        try:
            answer = (ai or self.ai).chat.completions.create(model=MODEL, messages=messages, **options)
            if options.get("stream"):
                list(answer)
        except openai.APIStatusError as error:
            if error.status_code != 402:
                raise
            self.check_denial(order, error, min(SHORT_ANSWER, options.get("max_completion_tokens", SHORT_ANSWER)))
            return False
        return True

    def check_denial(self, order, error, outputs):
        cause = error.body["clawd"]["cause"]
        self.denials[cause] += 1
        payer, budget = {"run": (order.run, RUN_BUDGET), "budget": (order.user, DAY_BUDGET)}[cause]
        need = order.input_cost() + outputs * OUTPUT_PRICE
        assert self.model.bill(payer) + need > budget, f"{payer} has spent ${self.model.bill(payer)}: {error}"

    def at_once(self, orders, **options):
        with ThreadPoolExecutor(len(orders)) as pool:
            calls = [pool.submit(copy_context().run, self.call, order, **options) for order in orders]
        return [call.result() for call in calls]

    def check_bills(self):
        want = {user: bill for user, bill in self.model.bills.items() if user.startswith(("customer:", "job"))}
        got = {}

        def agree():
            got.clear()
            for item in json.loads(clawd("usage", "--group-by", "agent", "-o", "json").stdout)["items"]:
                got[item["agent"]] = Decimal(item["amount"])
            return got == want

        with suppress(AssertionError):
            wait_until("the statement equals the bill", agree)
        assert got == want


class Run:
    """The kinds of runs that a product has."""

    def __init__(self, product, number):
        self.product, self.rng, self.name = product, random.Random(number), f"run-{number}"
        is_heavy = self.rng.random() < 0.15  # A few users spend their day.
        self.user = f"customer:heavy-{number // 1000}" if is_heavy else f"customer:{number % 997}"
        self.options = self.rng.choice([{}, {}, {"max_completion_tokens": 64_000}, {"max_completion_tokens": 8000}])
        self.options |= {"stream": self.rng.random() < 0.3}

    def order(self, outputs=None, **more):
        outputs = outputs or draw(self.rng, OUTPUTS)
        return Order(self.user, self.name, draw(self.rng, INPUTS), outputs, **more)

    def call(self, outputs=None):
        return self.product.call(self.order(outputs), **self.options)

    def chat(self):
        all(self.call() for _ in range(self.rng.randint(1, 4)))

    def title_and_report(self):
        all(self.call(outputs) for outputs in (12, 3000))

    def loop(self):
        while self.call(self.rng.randint(3000, 8000)):
            pass

    def wide(self):
        longest = self.rng.choice([100, 8000])
        orders = [self.order(self.rng.randint(1, longest), seconds=0.05) for _ in range(self.rng.randint(5, 25))]
        self.product.at_once(orders, **self.options)

    def nested(self):
        """The parent's call stays open while its sub-agents call."""
        model = self.product.model
        with ThreadPoolExecutor(1) as pool:
            parent = pool.submit(copy_context().run, self.product.call, self.order(gate=self.name), **self.options)
            while not (model.await_calls(self.name, 1, 0.05) or parent.done()):
                pass
            try:
                all(self.call(outputs) for outputs in (2000, 30, 2000))
            finally:
                model.gate(self.name).set()
        parent.result()

    def timeout(self):
        hasty = self.product.ai.with_options(timeout=0.2, max_retries=0)
        with suppress(openai.APITimeoutError):
            self.product.call(self.order(3000, seconds=0.4), hasty, **self.options | {"stream": False})
        self.call()

    def run(self):
        kinds = {self.chat: 50, self.title_and_report: 25, self.loop: 6, self.wide: 5, self.nested: 8, self.timeout: 6}
        (kind,) = self.rng.choices(list(kinds), list(kinds.values()))
        with self.product.metered(agent=self.user, session=self.name):
            kind()


def pause(cluster, number):
    cluster.nodes[number].send_signal(signal.SIGSTOP)
    threading.Event().wait(6)  # longer than a timeout of the sidecar, and than its wait for a node that restarts
    cluster.nodes[number].send_signal(signal.SIGCONT)


FAULTS = {
    "one node": (1, []),
    "one node that restarts": (1, [lambda cluster: cluster.restart(0, signal.SIGTERM)] * 2),
    "three nodes": (
        3,
        [
            lambda cluster: pause(cluster, 0),
            lambda cluster: cluster.restart(1, signal.SIGTERM),
            lambda cluster: cluster.restart(2, signal.SIGKILL),
            lambda cluster: cluster.restart(0, signal.SIGKILL),
        ],
    ),
}


@pytest.mark.parametrize("scene", FAULTS)
def test_mixed_runs_are_denied_only_by_what_they_have_spent(model, stack, scene, pytestconfig):
    size, faults = FAULTS[scene]
    cluster, product, runs = Cluster(stack, size), Product(model), pytestconfig.getoption("runs")

    with ThreadPoolExecutor(12) as pool:
        endings = [pool.submit(Run(product, number).run) for number in range(runs)]
        for number, fault in enumerate(faults, 1):
            endings[number * runs // (len(faults) + 2)].exception()
            fault(cluster)
    for ending in endings:
        ending.result()

    product.check_bills()
    assert product.denials["run"] > 0
    excess = {run: model.bill(run) - RUN_BUDGET for run in product.most_assumed}
    processes = size + (size == 1 and bool(faults))  # A node that has restarted knows only the holds of open calls.
    for run, assumed in product.most_assumed.items():
        assert excess[run] <= processes * max(RUN_BUDGET / 4, 4 * assumed), run
    calls = model.calls.total()
    print(
        f"\n{scene}: {runs} runs, {calls} calls, denials {dict(product.denials)}, most excess ${max(excess.values())}"
    )


def test_titles_and_reports_lock_nobody_out(model, stack):
    Cluster(stack, 1)
    product = Product(model)
    for number in range(30):
        user, run = f"customer:{number}", f"run-{number}"
        with product.metered(agent=user, session=run):
            assert all(product.call(Order(user, run, 20, outputs)) for outputs in (12, 3000))


def test_fifty_parallel_calls_spend_at_most_twice_the_budget_of_their_run(model, stack):
    Cluster(stack, 1)
    product = Product(model)
    for run, outputs in ("new", 8000), ("cheap", 20), ("after-short-answers", 8000):
        with product.metered(agent="customer:bob", session=run):
            orders = [Order("customer:bob", run, 0, outputs, seconds=0.3)] * 50
            passed = product.at_once(orders, max_completion_tokens=8000)
        assert all(passed) if run == "cheap" else RUN_BUDGET * 9 / 10 < model.bill(run) <= 2 * RUN_BUDGET
        print(f"\n{run}: {sum(passed)} of 50 calls have spent ${model.bill(run)}")
    product.check_bills()


def test_an_ample_budget_has_a_thousand_calls_open_at_once(model, stack):
    Cluster(stack, 1)
    type_command("clawd policy set jobs --match 'job*' --limit money=1000,window=day")
    product = Product(model)
    with product.metered(agent="job"), ThreadPoolExecutor(1) as pool:
        orders = [Order("job", "batch", 0, 8000, gate="all")] * 1000
        passed = pool.submit(copy_context().run, product.at_once, orders, max_completion_tokens=8000)
        are_open = model.await_calls("batch", 1000, 120)
        model.gate("all").set()
    assert are_open
    assert all(passed.result())
    product.check_bills()


def test_a_program_that_always_times_out_ends_at_its_budget(model, stack):
    Cluster(stack, 1)
    product = Product(model)
    hasty, deadline, has_passed = product.ai.with_options(timeout=0.2, max_retries=0), time.monotonic() + 60, True
    with product.metered(agent="customer:bob", session="run"):
        while has_passed and time.monotonic() < deadline:
            with suppress(openai.APITimeoutError):
                has_passed = product.call(Order("customer:bob", "run", 0, 8000, seconds=1), hasty)
    assert product.denials == {"run": 1}
    assert model.bill("run") <= 2 * RUN_BUDGET
    product.check_bills()


def test_no_call_without_a_budget_reaches_the_provider(model, stack):
    Cluster(stack, 1)
    product = Product(model)
    for labels in {}, {"agent": "client:bob", "session": "run"}:
        with product.metered(**labels), pytest.raises(openai.APIStatusError, match="no policy covers") as denied:
            product.ai.chat.completions.create(model=MODEL, messages=[{"role": "user", "content": "Hello"}])
        assert denied.value.body["clawd"]["cause"] == "uncovered"
    assert model.calls.total() == 1  # of the README's program
