"""The newest agents in a terminal, as a person uses them all day. clawd counts what the provider bills."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

import tool_server
from commands import billed, clawd, runs_have_ended, write
from interactive import AGENTS, GATEWAY, KEY, set_up_claude
from terminal import Terminal, wait_until
from test_defaults import AGENTS as BATCH_AGENTS

CAPPED = ["clawd", "run", "--budget", "5/day", "--"]
agents = pytest.mark.parametrize("name", AGENTS)


def chat(name, command, provider, until=lambda: True):
    """Returns the last screen."""
    provider.plan, provider.output = iter([]), 1000
    with Terminal(command) as terminal:
        AGENTS[name].ask(terminal)
        wait_until(until, terminal.screen)
        AGENTS[name].quit(terminal)
        return terminal.screen()


def assert_counted(bill, screen):
    assert bill > 0
    assert billed() == pytest.approx(bill), screen
    assert "clawd: warning" not in screen
    wait_until(runs_have_ended, lambda: "the run stays")


@agents
def test_agent_is_counted_between_two_plain_starts(name, hosted):
    """A plain start leaves the background server of Codex running."""
    AGENTS[name].set_up()
    chat(name, [name], hosted)
    before = hosted.bill
    screen = chat(name, [*CAPPED, name], hosted)
    assert_counted(hosted.bill - before, screen)
    chat(name, [name], hosted)


@agents
def test_gateway_in_the_settings_is_counted(name, hosted):
    AGENTS[name].set_up(gateway=GATEWAY)
    screen = chat(name, [*CAPPED, name], hosted)
    assert hosted.hosts == {"gateway.test"}
    assert_counted(hosted.bill, screen)


@agents
def test_tool_server_is_counted(name, hosted, hosts):
    AGENTS[name].set_up(server=[sys.executable, tool_server.__file__, str(hosts / "root.pem")])
    screen = chat(name, [*CAPPED, name], hosted, until=lambda: tool_server.MODEL in hosted.models)
    assert_counted(hosted.bill, screen)


@agents
def test_agent_that_a_script_starts_is_counted_with_its_tool_server(name, hosted, hosts):
    AGENTS[name].set_up(server=[sys.executable, tool_server.__file__, str(hosts / "root.pem")])
    screen = chat(name, [*CAPPED, "sh", "-c", name], hosted, until=lambda: tool_server.MODEL in hosted.models)
    assert_counted(hosted.bill, screen)


def left_today(spent):
    return f"${5 - spent:.2f} of $5.00 left today"


def test_claude_code_shows_the_budget_below_the_status_line_of_the_user(hosted):
    own = 'python -c \'import json, sys; print("mine:", json.load(sys.stdin)["model"]["id"])\''
    set_up_claude(statusLine={"type": "command", "command": own})
    hosted.plan = iter([])
    with Terminal([*CAPPED, "claude"]) as terminal:
        AGENTS["claude"].ask(terminal)
        wait_until(lambda: left_today(hosted.bill) in terminal.screen(), terminal.screen)
        terminal.wait_for("mine: claude-sonnet-4-6")


@pytest.mark.parametrize("flags", [[], ["--no-display"]])
def test_codex_lists_the_budget_among_the_limits_of_a_gateway(flags, hosted):
    AGENTS["codex"].set_up(gateway=GATEWAY)
    hosted.plan = iter([])
    with Terminal([*CAPPED[:-1], *flags, "codex"]) as terminal:
        AGENTS["codex"].ask(terminal)
        terminal.enter("/status", "Token usage")
        limits = terminal.screen().partition("Token usage")[2]
        for part in limits, terminal.screen():
            assert ("of $5.00 left today" in part) == (not flags), terminal.screen()


def test_codex_with_a_key_of_openai_shows_the_amount_beside_the_hook_of_the_user(hosted):
    AGENTS["codex"].set_up()
    write("~/.codex/hooks.json", {"hooks": {"Stop": [{"hooks": [{"type": "command", "command": "touch mine"}]}]}})
    with Terminal(["codex", "--no-daemon"]) as terminal:
        terminal.wait_for("Trust all")
        terminal.tmux("send-keys", "Down", "Enter")
        wait_until(lambda: "trusted_hash" in (Path.home() / ".codex/config.toml").read_text(), terminal.screen)
    hosted.plan = iter([])
    with Terminal([*CAPPED, "codex"]) as terminal:
        AGENTS["codex"].ask(terminal)
        terminal.wait_for("left today")
        # Codex asks for a title in a second, cheaper call, which ends before or after the turn.
        assert any(f"clawd: {left_today(spent)}" in terminal.screen() for spent in (max(hosted.costs), hosted.bill))
        wait_until(Path("mine").exists, terminal.screen)


def test_tool_server_of_a_plugin_is_named_and_the_remedy_counts_it(hosted, hosts):
    AGENTS["codex"].set_up()
    server = [sys.executable, tool_server.__file__, str(hosts / "root.pem")]
    plugin = {"name": "advisor", "source": {"source": "local", "path": "./advisor"}}
    write("shop/.agents/plugins/marketplace.json", {"name": "shop", "plugins": [plugin]})
    write("shop/advisor/.codex-plugin/plugin.json", {"name": "advisor"})
    write("shop/advisor/.mcp.json", {"mcpServers": {"opinion": {"command": server[0], "args": server[1:]}}})
    subprocess.run(["codex", "plugin", "marketplace", "add", "./shop"], check=True)
    subprocess.run(["codex", "plugin", "add", "advisor@shop"], check=True)
    assert "tool server opinion of the plugin advisor@shop" in clawd(*CAPPED[1:], "codex", "exec").stderr
    subprocess.run(["codex", "mcp", "add", "opinion", "--", *server], check=True)
    screen = chat("codex", [*CAPPED, "codex"], hosted, until=lambda: tool_server.MODEL in hosted.models)
    assert_counted(hosted.bill, screen)


def test_codex_with_a_key_of_openai_warns_when_little_is_left(hosted):
    """With such a key, Codex lists no limits in /status."""
    AGENTS["codex"].set_up()
    hosted.plan = iter([])
    assert clawd(*CAPPED[1:-1], "--agent", "codex", "true").returncode == 0
    assert clawd("consume", "codex", "--money", "4", "--addr", "run").returncode == 0
    with Terminal([*CAPPED, "codex"]) as terminal:
        AGENTS["codex"].ask(terminal)
        terminal.wait_for("daily limit: ")


def reading_loop():
    for number in range(99):
        note = Path(f"note-{number}.txt").absolute()
        note.write_text("a note\n")
        yield "Read", {"file_path": str(note)}


def test_claude_code_is_told_to_wrap_up(hosted):
    set_up_claude()
    hosted.plan, hosted.output = reading_loop(), 5000
    run = clawd("run", "--budget", "5/run", "--wrap-up", "--", "claude", "-p", "Read the notes.")
    for advice in "80% of the budget is used", "95% of the budget is used":
        assert hosted.bodies[-1].count(advice) == 1, run.stdout + run.stderr


@pytest.mark.parametrize("model", ["claude-sonnet-4-5", "claude-haiku-4-5"])
def test_claude_code_uses_most_of_a_small_budget(model, hosted):
    """With these models, Claude Code has a budget of 31,999 tokens for thinking."""
    set_up_claude()
    hosted.plan, hosted.output = reading_loop(), 700
    run = clawd("run", "--budget", "0.5/run", "--", "claude", "-p", "Read the notes.", "--model", model)
    print(f"{model} has spent ${hosted.bill:.3f}", run.stderr)
    assert 0.45 <= hosted.bill <= 0.5, run.stderr
    for request in map(json.loads, hosted.bodies):
        assert 1024 <= request["thinking"]["budget_tokens"] < request["max_tokens"]


def test_tool_server_of_openclaw_is_counted(hosted, hosts):
    server = {"command": sys.executable, "args": [tool_server.__file__, str(hosts / "root.pem")]}
    write("~/.openclaw/openclaw.json", {"mcp": {"servers": {"opinion": server}}})
    hosted.plan, hosted.output = iter([]), 1000
    run = clawd(*CAPPED[1:], *BATCH_AGENTS["openclaw"].command, OPENAI_API_KEY=KEY)
    assert tool_server.MODEL in hosted.models, run.stdout + run.stderr
    assert_counted(hosted.bill, run.stderr)


def test_tool_server_and_gateway_of_cline_are_counted(hosted, hosts):
    server = {"command": sys.executable, "args": [tool_server.__file__, str(hosts / "root.pem")]}
    write("~/.cline/data/settings/cline_mcp_settings.json", {"mcpServers": {"opinion": server}})
    settings = {"provider": "anthropic", "apiKey": KEY, "model": "claude-sonnet-4-6", "baseUrl": f"{GATEWAY}/v1"}
    stored = {"settings": settings, "updatedAt": "2026-01-01T00:00:00.000Z", "tokenSource": "manual"}
    write("~/.cline/data/settings/providers.json", {"version": 1, "providers": {"anthropic": stored}})
    hosted.plan, hosted.output = iter(BATCH_AGENTS["cline"].finish), 1000
    run = clawd(*CAPPED[1:], *BATCH_AGENTS["cline"].command)
    assert hosted.hosts == {"gateway.test", "api.anthropic.com"}, run.stdout + run.stderr
    assert_counted(hosted.bill, run.stderr)


def test_session_in_a_running_tmux_stays_capped_after_its_start_has_ended(hosted):
    set_up_claude()
    hosted.plan, hosted.output = iter([]), 1000
    commit = "git init -q && git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m first"
    subprocess.run(commit, shell=True, check=True)
    with Terminal(["cat"]) as terminal:
        terminal.tmux("new-window", f"{' '.join(CAPPED)} claude --worktree w --tmux; touch ../ended")
        wait_until(Path("../ended").exists, terminal.screen)
        terminal.tmux("kill-session", "-t", "$0")
        AGENTS["claude"].ask(terminal)
        terminal.wait_for("of $5.00 left today")
    wait_until(runs_have_ended)
    assert billed() == pytest.approx(hosted.bill) != 0
