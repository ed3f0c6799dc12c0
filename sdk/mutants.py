#!/usr/bin/env python3
"""Plants known bugs in the SDKs, one at a time: the tests of the last column must pass without the bug and fail with it.

    sdk/mutants.py [PART OF A NAME]

Needs bin/clawd, sdk/python/.venv (scripts/venv.sh) and sdk/typescript/node_modules (scripts/install.sh): see `make sdk-mutants`.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

SDK = Path(__file__).resolve().parent
MESSAGES = "python/src/openclaw_rating/_messages.py"
FALLBACK = "python/src/openclaw_rating/_fallback.py"
BODIES = "python/src/openclaw_rating/integrations/_bodies.py"
HTTP, CLIENT, FETCH = (f"typescript/src/{name}.ts" for name in ("http", "client", "fetch"))
BUGS = [
    # what is wrong, the file, the text that occurs in it once, what replaces it, tests
    ("a denial is retried", HTTP, "(status === 429 && body?.allowed === false)", "false", "client"),
    (
        "a denial is retried",
        MESSAGES,
        """(status != 429 or b'"allowed"' in response.content)""",
        "status != 429",
        "decide",
    ),
    ("clients of models retry a denial", FETCH, '"x-should-retry": "false", ', "", "fetch"),
    (
        "an abandoned stream is not settled",
        FETCH,
        "cancel(reason) {\n        meter.settle();",
        "cancel(reason) {",
        "fetch",
    ),
    (
        "an abandoned stream costs nothing",
        BODIES,
        "if self.complete else self.call.so_far",
        "if self.complete else 0",
        "clients",
    ),
    ("an outage admits everything", CLIENT, "if (!verdict.allowed) {", "if (!verdict) {", "outage"),
    ("an outage admits everything", FALLBACK, "if not verdict.allowed:", "if not verdict:", "decide"),
    (
        "consumption of an outage is not reported",
        CLIENT,
        "if (!note()) {",
        "if (!note) {",
        "outage",
    ),
    (
        "consumption of an outage is not reported",
        FALLBACK,
        "not self._ledger.owe(key, tokens, calls=1, session=session)",
        "False",
        "decide",
    ),
    ("an outage grants a strict limit", CLIENT, "if (decision.strict) insert", "if (!decision) insert", "vectors"),
    ("an outage grants a strict limit", FALLBACK, "if self._is_strict(key)", "if not agent", "limits"),
    ("a repeated call counts twice", HTTP, "if (call.key) headers", "if (!call) headers", "outage"),
    (
        "a repeated call counts twice",
        MESSAGES,
        "if call.key is not None:\n            headers",
        "if not call:\n            headers",
        "decide",
    ),
    (
        "a lease grants more than it holds",
        "typescript/src/edge.ts",
        "if (tokens > this.left) return false;",
        "if (!this.leases.length) return false;",
        "edge",
    ),
]


def passes(sdk: Path, file: str, tests: str) -> bool:
    """Run tests of the SDK that has the file."""
    if file.startswith("python"):
        command = [".venv/bin/pytest", "-x", "-p", "no:cacheprovider", f"tests/test_{tests}.py"]
    else:
        subprocess.run(["node_modules/.bin/tsc", "--noCheck"], cwd=sdk / "typescript", check=True)
        command = ["node", "--test", "--test-force-exit", "--test-timeout=60000", f".build/test/{tests}.test.js"]
    return subprocess.run(command, cwd=sdk / Path(file).parts[0], stdout=subprocess.DEVNULL).returncode == 0


def main() -> int:
    os.environ.setdefault("OPENCLAW_CLAWD_BIN", str(SDK.parent / "bin/clawd"))
    missed = 0
    with tempfile.TemporaryDirectory() as work:
        sdk = Path(work, "sdk")
        ignored = shutil.ignore_patterns("node_modules", ".venv*", ".build", "dist", ".*_cache", "__pycache__")
        shutil.copytree(SDK, sdk, ignore=ignored)
        for tools in ("python/.venv", "typescript/node_modules"):
            (sdk / tools).symlink_to(SDK / tools)
        bugs = [bug for bug in BUGS if " ".join(sys.argv[1:]) in bug[0]]
        for file, tests in sorted({(Path(bug[1]).parts[0], bug[4]) for bug in bugs}):
            if not passes(sdk, file, tests):
                sys.exit(f"the tests {tests} of {file} fail without a bug")
        for name, file, old, new, tests in bugs:
            text = (sdk / file).read_text("utf-8")
            if text.count(old) != 1:
                sys.exit(f"{name}: {file} must contain this once: {old}")
            (sdk / file).write_text(text.replace(old, new), "utf-8")
            caught = not passes(sdk, file, tests)
            (sdk / file).write_text(text, "utf-8")
            missed += not caught
            print(f"{'caught' if caught else 'MISSED'}  {file}: {name}", flush=True)
    print(f"{len(bugs) - missed} passed, {missed} failed")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
