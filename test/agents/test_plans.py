"""Claude Code and Codex with a subscription, which is a mock."""

import json
from pathlib import Path

import pytest

from commands import billed, clawd, denial_of
from interactive import AGENTS, log_in_to_chatgpt, log_in_to_claude
from subscription import Subscription
from terminal import Terminal
from test_defaults import AGENTS as BATCH_AGENTS
from test_defaults import note

LOGINS = {"claude": log_in_to_claude, "codex": log_in_to_chatgpt}
agents = pytest.mark.parametrize("name", LOGINS)


def test_claude_code_displays_the_usage_of_the_mock(hosted):
    script = 'import json, sys; print(*(w["used_percentage"] for w in json.load(sys.stdin)["rate_limits"].values()))'
    log_in_to_claude(statusLine={"type": "command", "command": f"echo used: $(python -c '{script}')"})
    hosted.plan, hosted.subscription = iter([]), Subscription(used=50, weekly=25)
    with Terminal(["claude"]) as terminal:
        AGENTS["claude"].ask(terminal)
        terminal.wait_for("used: 50 25")
        hosted.subscription.used = 100
        terminal.enter("Say more.", "used: 100 25")
        terminal.wait_for("extra usage", "usage credits")


@pytest.mark.parametrize("capped", [[], ["clawd", "run", "--plan", "100%", "--budget", "5/day"]])
def test_codex_displays_the_usage_of_the_mock(capped, hosted):
    log_in_to_chatgpt()
    hosted.plan, hosted.subscription = iter([]), Subscription(used=78, weekly=25, listed=40)
    with Terminal([*capped, "codex"]) as terminal:
        AGENTS["codex"].ask(terminal)
        terminal.wait_for("5h limit: 22% left")  # Only the headers of the call have this figure.
        terminal.enter("/status", "Session status")
        terminal.wait_for("75% left")
        status = terminal.screen().partition("Session status")[2]  # The hook prints the amount above it.
        assert ("$5.00 of $5.00 left today" in status) == bool(capped), terminal.screen()
    assert all("zstd" in headers for headers in hosted.headers) == (not capped)


def loop(name, provider, share, budget):
    """Runs an agent that reads notes until it is denied, and returns the run and its report."""
    LOGINS[name]()
    agent = BATCH_AGENTS[name]
    provider.plan, provider.output = (agent.read(note(number)) for number in range(40)), 8000
    run = clawd("run", "--plan", share, "--budget", budget, "--report", "report.json", "--", *agent.command)
    return run, json.loads(Path("report.json").read_text())


@agents
def test_covered_calls_cost_nothing_and_stop_at_the_share(name, hosted):
    hosted.subscription = Subscription(used=50, step=5)
    run, report = loop(name, hosted, "80%", "0/day")
    assert (hosted.subscription.used, hosted.bill, billed()) == (80, 0, 0), run.stdout + run.stderr
    assert report["plan"]["covered_calls"] == hosted.subscription.covered == 6
    reason, shown = denial_of(run)
    assert "window of the plan is at 80%" in reason
    assert reason[:40] in shown


@agents
def test_a_whole_plan_without_money_pays_nothing_extra(name, hosted):
    hosted.subscription = Subscription(used=85, step=5)
    run, _ = loop(name, hosted, "100%", "0/day")
    assert (hosted.subscription.used, hosted.bill) == (100, 0), run.stdout + run.stderr
    assert "the plan is used up" in denial_of(run)[0]


@agents
def test_paid_calls_stop_at_the_budget(name, hosted):
    """Codex marks no paid call, so clawd also counts the covered call that has filled the window."""
    hosted.subscription = Subscription(used=90, step=5)
    run, report = loop(name, hosted, "100%", "3/day")
    assert 2 <= hosted.bill <= billed() + 1e-6 <= 3 + 1e-6, run.stdout + run.stderr
    assert report["plan"]["covered_calls"] == {"claude": 2, "codex": 1}[name]
    assert name == "codex" or billed() == pytest.approx(hosted.bill)


@agents
def test_unknown_headers_cost_list_prices(name, hosted):
    hosted.subscription = Subscription(used=10, renamed=True)
    run, _ = loop(name, hosted, "100%", "2/day")
    assert 1.5 <= hosted.bill <= 2, run.stdout + run.stderr
    assert billed() == pytest.approx(hosted.bill)
    assert "showed no plan that clawd knows" in run.stderr
