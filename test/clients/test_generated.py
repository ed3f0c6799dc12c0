"""Generates clients from the contract at the defaults of their generators, and calls a node with each."""

import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from openclaw_rating.testing import ClawdProcess

CONTRACT = Path(__file__).parents[2] / "api/openapi.yaml"
CALLERS = Path(__file__).parent / "testdata"
Command = list[str | Path]


def run(*command: str | Path) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-5000:] + done.stderr[-5000:]
    return done.stdout


def generate(language: str) -> None:
    run("java", "-jar", os.environ["GENERATOR_JAR"], "generate", "-g", language, "-i", CONTRACT)


def build_go() -> Command:
    generate("go")
    Path("caller").mkdir()
    shutil.copy(CALLERS / "caller.go", "caller")
    run("go", "build", "-mod=mod", "-o", "call", "./caller")
    return ["./call"]


def build_java() -> Command:
    generate("java")
    run("mvn", "-B", "-q", "compile", "dependency:copy-dependencies")
    return ["java", "-cp", "target/classes:target/dependency/*", CALLERS / "Caller.java"]


def build_python() -> Command:
    programs = Path(os.environ["GENERATOR_VENV"]) / "bin"
    run(programs / "openapi-python-client", "generate", "--path", CONTRACT)
    return [programs / "python", shutil.copy(CALLERS / "caller.py", "clawd-client")]


@pytest.mark.parametrize("build", [build_python, build_go, build_java])
def test_a_generated_client_works(build: Callable[[], Command], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    caller = build()
    with ClawdProcess() as node:
        said = run(*caller, node.url)
    assert said.splitlines() == ["remaining 100", "denied by default", "returned 30", "value hello"]
