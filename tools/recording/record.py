"""Records Claude Code under `clawd run` until its budget is spent, and draws the terminal: record.py PICTURE.svg.

run.sh calls this script in a network namespace that has only loopback. The picture has the text of the
screen, without colours and empty lines. The pace of the animation is not that of the run.
"""

import html
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

from provider import MODEL, Provider

BUDGET = 1
COMMAND = f'clawd run --budget {BUDGET}/day -- claude "Make the tests pass"'
KEY = "sk-ant-api03-made-up-" + "0123456789" * 8
PATIENCE = 120

COLUMNS = 104
CHARACTER_WIDTH = 8.45
LINE_HEIGHT = 20
MARGIN = 16
SECONDS_PER_LINE = 0.3


def prepare(provider: Provider, home: Path) -> dict[str, str]:
    """Writes a project whose test always fails, and the files of Claude Code. Returns the environment."""
    project = home / "project"
    project.mkdir()
    test = project / "test.sh"
    test.write_text("#!/bin/sh\necho 'FAIL: 1 of 48 tests'\nexit 1\n")
    test.chmod(0o755)
    state = {
        "hasCompletedOnboarding": True,
        "customApiKeyResponses": {"approved": [KEY[-20:]]},
        "projects": {str(project): {"hasTrustDialogAccepted": True}},
    }
    settings = {"model": MODEL, "permissions": {"allow": ["Bash(./test.sh:*)"], "defaultMode": "default"}}
    (home / ".claude").mkdir()
    (home / ".claude.json").write_text(json.dumps(state))
    (home / ".claude/settings.json").write_text(json.dumps(settings))
    variables = {"HOME": str(home), "ANTHROPIC_API_KEY": KEY, "ANTHROPIC_BASE_URL": provider.url, "LANG": "C.UTF-8"}
    return {"PATH": os.environ["PATH"], **variables}


def run_agent(provider: Provider, home: Path) -> list[str]:
    """Runs COMMAND in tmux. Returns the screen after the denial, and then the first closing line of clawd."""
    environment = prepare(provider, home)

    def tmux(*arguments: str) -> str:
        command = ["tmux", "-u", "-S", str(home / "tmux"), "-f", "/dev/null", *arguments]
        return subprocess.check_output(command, cwd=home / "project", env=environment, text=True)

    def screen_when(is_complete: Callable[[str], bool]) -> list[str]:
        deadline = time.monotonic() + PATIENCE
        while not is_complete(screen := tmux("capture-pane", "-p")):
            if "esc to decline" in screen:  # Claude Code offers another mode of permissions.
                tmux("send-keys", "Escape")
                time.sleep(2)
            if time.monotonic() > deadline:
                sys.exit(f"recording: the screen stays incomplete:\n{screen}")
            time.sleep(0.2)
        return [line.rstrip() for line in screen.splitlines() if line.strip()]

    tmux("new-session", "-d", "-x", str(COLUMNS), "-y", "50", f"{COMMAND}; exec cat")
    try:
        session = screen_when(lambda text: "top-up" in text and f"${BUDGET - provider.bill:.2f} of" in text)
        tmux("send-keys", "-l", "/exit")
        screen_when(lambda text: "/exit" in text)
        tmux("send-keys", "Enter")
        closing = screen_when(lambda text: "clawd: claude spent" in text)
    finally:
        tmux("kill-server")
    prompt = next(number for number, line in enumerate(session) if "Make the tests pass" in line)
    status = next(number for number, line in enumerate(session) if "left today" in line)
    return session[prompt : status + 1] + [line for line in closing if line.startswith("clawd: claude spent")]


def check(lines: list[str], bill: float) -> None:
    """Exits unless the agent has reached its cap, and clawd has reported the amount that the provider billed."""
    if not 0.9 * BUDGET <= bill <= BUDGET:
        sys.exit(f"recording: the provider billed ${bill:.4f} under a budget of ${BUDGET}")
    reported = re.search(r"claude spent \$([0-9.]+) ", "\n".join(lines))
    if not reported or abs(float(reported[1]) - bill) > 0.01:
        sys.exit(f"recording: clawd did not report the provider's bill of ${bill:.4f}")


def colour(line: str) -> str:
    if line.startswith("clawd:") or "left today" in line:
        return "#7ee787"
    if "API Error" in line:
        return "#ffa198"
    return "#9da7b3"


def draw(lines: list[str]) -> str:
    """Returns an SVG in which the lines appear one after the other. Without animations, it shows all of them."""
    rows = [("$ " + COMMAND, "#f0f6fc")]
    rows += [(line, colour(line)) for line in lines]
    width = round(COLUMNS * CHARACTER_WIDTH) + 2 * MARGIN
    height = len(rows) * LINE_HEIGHT + 2 * MARGIN
    svg = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}">',
        "<title>Claude Code under clawd run, until its budget is spent</title>",
        "<style>",
        "text { font: 14px ui-monospace, Menlo, Consolas, monospace; white-space: pre; animation: appear 1ms backwards }",
        "@keyframes appear { from { opacity: 0 } }",
        "@media (prefers-reduced-motion) { text { animation: none } }",
        "</style>",
        f'<rect width="{width}" height="{height}" rx="8" fill="#0d1117"/>',
    ]
    for number, (row, fill) in enumerate(rows):
        position = f'x="{MARGIN}" y="{MARGIN + 14 + number * LINE_HEIGHT}"'
        delay = f"animation-delay: {number * SECONDS_PER_LINE:.2f}s"
        svg.append(f'<text {position} fill="{fill}" style="{delay}">{html.escape(row, quote=False)}</text>')
    return "\n".join([*svg, "</svg>\n"])


def main() -> None:
    picture = Path(sys.argv[1])
    with Provider() as provider, tempfile.TemporaryDirectory() as home:
        threading.Thread(target=provider.serve_forever, daemon=True).start()
        lines = run_agent(provider, Path(home))
        provider.shutdown()
    print("\n".join(lines))
    check(lines, provider.bill)
    picture.write_text(draw(lines))
    print(f"recording: wrote {picture}; the provider billed ${provider.bill:.4f}")


if __name__ == "__main__":
    main()
