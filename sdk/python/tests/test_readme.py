"""The README's examples run as they are written, one after the other."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import prometheus_client
import pytest

from openclaw_rating.testing import ClawdProcess, FakeUpstream

README = Path(__file__).parents[1] / "README.md"


def test_the_examples_run(
    clawd: ClawdProcess, upstream: FakeUpstream, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("CLAWD_ADDR", clawd.url)
    monkeypatch.setenv("OPENAI_BASE_URL", upstream.url)
    monkeypatch.setenv("OPENAI_API_KEY", "sk")
    monkeypatch.setattr(prometheus_client.registry, "REGISTRY", prometheus_client.CollectorRegistry())
    text = README.read_text()
    names: dict[str, Any] = {}
    examples = list(re.finditer(r"^```python\n(.*?)^```$", text, re.DOTALL | re.MULTILINE))
    assert len(examples) > 8
    for example in examples:
        line = text[: example.start()].count("\n") + 1
        exec(compile("\n" * line + example[1], README, "exec"), names)
    names["client"].close()
    names["plain"].close()
    said = capsys.readouterr().out
    assert said.startswith("allowed\n")
    assert said.count("Hello there, general.") == 2
