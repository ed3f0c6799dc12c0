"""Drives a command in a pseudo-terminal, and reads its screen. tmux is the terminal."""

import shlex
import subprocess
import time
import uuid
from collections.abc import Callable

PATIENCE = 120
ENDED = "The command has ended"


def wait_until(condition: Callable[[], object], explain: Callable[[], str] = str) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline, explain()
        time.sleep(0.2)


class Terminal:
    """The command gets the environment and the directory of the test."""

    def __init__(self, command: list[str], columns: int = 160, rows: int = 50) -> None:
        self.name = uuid.uuid4().hex[:8]
        script = f"unset TMUX; {shlex.join(command)}; echo {ENDED}; exec cat"
        self.tmux("new-session", "-d", "-x", str(columns), "-y", str(rows), "sh", "-c", script)

    def __enter__(self) -> "Terminal":
        return self

    def __exit__(self, *_: object) -> None:
        self.tmux("kill-server")

    def tmux(self, *args: str) -> str:
        command = ["tmux", "-u", "-L", self.name, "-f", "/dev/null", *args]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout

    def screen(self) -> str:
        return self.tmux("capture-pane", "-p", "-J", "-S", "-100")

    def wait_for(self, *texts: str) -> None:
        """Waits until the screen shows one of the texts."""
        wait_until(lambda: any(text in self.screen() for text in (*texts, ENDED)), self.screen)
        assert any(text in self.screen() for text in texts), self.screen()

    def enter(self, line: str, answer: str) -> None:
        """Types a line, and waits for the answer. An agent ignores Enter while it starts, and after fast keys."""
        self.tmux("send-keys", "-l", line)
        self.wait_for(line)

        def is_answered() -> bool:
            self.tmux("send-keys", "Enter")
            for _ in range(15):
                if answer in self.screen():
                    return True
                time.sleep(0.2)
            return False

        time.sleep(0.5)
        wait_until(is_answered, self.screen)
