"""A cap changes nothing but what is spent: each command runs in two equal projects, without and with the cap."""

import os
import re
import shutil
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from commands import PATIENCE, billed, clawd, write
from provider import Provider

KEY = "sk-made-up-0123456789abcdef"
DEEPSEEK = "https://api.deepseek.com/v1"
BODY = '{"model": "gpt-5", "max_tokens": 100, "messages": []}'
SETTINGS = """
import dotenv, os
dotenv.load_dotenv(".env")
url = os.environ.get("OPENAI_BASE_URL", "https://api.openai.com/v1") + "/chat/completions"
headers = {"Authorization": "Bearer " + os.environ["OPENAI_API_KEY"]}
"""
FILES = {
    ".env": "",
    "sdk.py": f"{SETTINGS}import openai\nprint(openai.OpenAI().chat.completions.create(**{BODY}).model)",
    "proxied.py": f"{SETTINGS}import requests\nprint(requests.post(url, headers=headers, json={BODY}).status_code)",
    "direct.py": f"{SETTINGS}import urllib3\nprint(urllib3.request('POST', url, headers=headers, json={BODY}).status)",
    "test_call.py": "def test_call():\n    import proxied",
    "call.cjs": f"""
        const url = (process.env.OPENAI_BASE_URL ?? "https://api.openai.com/v1") + "/chat/completions";
        const headers = {{ authorization: "Bearer " + process.env.OPENAI_API_KEY }};
        fetch(url, {{ method: "POST", headers, body: `{BODY}` }}).then((answer) => console.log(answer.status));""",
    "package.json": '{"scripts": {"call": "node --env-file .env call.cjs"}}',
    "Makefile": "include .env\nexport\ncall:\n\tpython direct.py\n",
    "src/shop.py": "print('imported')",
}
UV = "uv run --offline --no-project --env-file .env"
COUNTED = {
    "dotenv": "python sdk.py",
    "make": "make",
    "npm": "npm run --silent call",
    "uv": f"{UV} python direct.py",
    "pytest": "pytest test_call.py -qq -s -p no:cacheprovider --disable-plugin-autoload",
    "node": "node --env-file .env call.cjs",
    "saved-key": "printenv OPENAI_API_KEY OPENAI_BASE_URL >saved; PYTHONPATH=src python proxied.py",
}
UNCOUNTED = {
    "own-search-path": "PYTHONPATH=src python direct.py",
    "own-node-options": "npm run --silent --node-options=--no-warnings call",
}
"""These clients ignore the proxy, and their commands remove the code that clawd loads into them."""


@dataclass
class Place:
    """Where a project keeps its key and its URL. The agent starts at the top, and then runs `before`."""

    host: str
    env: dict[str, str] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)
    before: str = "true"


OTHER_PROVIDER = f"OPENAI_API_KEY={KEY}\nOPENAI_BASE_URL={DEEPSEEK}\n"
PLACES = {
    "environment": Place("api.openai.com", env={"OPENAI_API_KEY": KEY}),
    "top": Place("api.openai.com", files={".env": f"OPENAI_API_KEY={KEY}\n"}),
    "subdirectory": Place("api.deepseek.com", files={"backend/.env": OTHER_PROVIDER}, before="cd backend"),
    "late": Place("api.deepseek.com", files={"template": OTHER_PROVIDER}, before="cp template .env"),
    "split": Place("gateway.test", {"OPENAI_API_KEY": KEY}, {".env": "OPENAI_BASE_URL=https://gateway.test/v1\n"}),
}


@dataclass
class Outcome:
    code: int
    output: str
    errors: list[str]
    files: dict[Path, bytes]
    calls: list[list[str]]  # the key and the host of each
    notices: str = field(compare=False)


def perform(agent: str, command: str, place: Place, provider: Provider) -> Outcome:
    project = Path("shop").absolute()
    shutil.rmtree(project, ignore_errors=True)
    backend = {f"backend/{name}": text for name, text in FILES.items()}
    for name, text in (FILES | backend | place.files).items():
        write(str(project / name), text)
    provider.headers.clear()
    provider.bill = 0
    env = os.environ | place.env | {"SCRIPT": f"{place.before}; {command}"}
    run = subprocess.run([agent], cwd=project, env=env, capture_output=True, text=True, timeout=PATIENCE)
    lines = run.stderr.splitlines()
    return Outcome(
        run.returncode,
        run.stdout,
        [line for line in lines if not line.startswith("clawd: ")],
        {path: path.read_bytes() for path in project.rglob("*") if path.is_file()},
        [sorted(re.findall(r"(?im)^(?:host|authorization): (.*)$", headers)) for headers in provider.headers],
        "\n".join(line for line in lines if line.startswith("clawd: ")),
    )


def compare(command: str, place: Place, provider: Provider, *flags: str) -> tuple[Outcome, Outcome, str]:
    """Returns the outcomes without and with the cap, and what `clawd cap` has printed."""
    agent = Path.home() / "bin/claude"
    write(str(agent), '#!/bin/sh\nexec sh -c "$SCRIPT"')
    agent.chmod(0o755)
    os.environ["PATH"] = f"{agent.parent}:{os.environ['PATH']}"
    os.environ["REQUESTS_CA_BUNDLE"] = os.environ["SSL_CERT_FILE"]
    control = perform(str(agent), command, place, provider)
    assert control.code == 0, control.errors
    capping = clawd("cap", "claude", "--budget", "5/day", *flags)
    assert capping.returncode == 0, capping.stderr
    shim = Path.home() / ".local/state/clawd/run-shims/clawd-shim-claude/claude"
    return control, perform(str(shim), command, place, provider), capping.stdout


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("name", COUNTED | UNCOUNTED)
def test_call_is_the_same_and_is_counted_or_announced(name: str, place: str, hosted: Provider) -> None:
    control, capped, listing = compare((COUNTED | UNCOUNTED)[name], PLACES[place], hosted)
    assert control.calls == [[f"Bearer {KEY}", PLACES[place].host]]
    assert capped == control
    if name in COUNTED:
        assert billed() == pytest.approx(hosted.bill) != 0
    elif place == "late":  # No start can know this key.
        assert "can miss a client that ignores HTTPS_PROXY" in listing
    else:
        assert "OPENAI_API_KEY, with which a client that ignores HTTPS_PROXY may spend" in capped.notices


IMPORT = "python -c 'import shop'"
DEFAULTS = {
    "make": ("make", {"Makefile": f"export PYTHONPATH ?= src\ntest:\n\t{IMPORT}\n"}),
    "uv": (f"{UV} {IMPORT}", {".env": "PYTHONPATH=src\n"}),
    "script": ("sh test.sh", {"test.sh": f"PYTHONPATH=${{PYTHONPATH:-src}} {IMPORT}"}),
    "node": ("node --env-file .env -p process.title", {".env": "NODE_OPTIONS=--title=shop\n"}),
}


@pytest.mark.parametrize("name", ["make", "uv", "script"])
def test_project_without_a_key_keeps_its_search_path(name: str, hosted: Provider) -> None:
    command, files = DEFAULTS[name]
    control, capped, _ = compare(command, Place("", files=files), hosted)
    assert capped == control


@pytest.mark.parametrize("name", DEFAULTS)
def test_hidden_default_is_named_with_the_option_that_restores_it(name: str, hosted: Provider) -> None:
    command, files = DEFAULTS[name]
    place = Place("", {"OPENAI_API_KEY": KEY}, files)
    _, capped, _ = compare(command, place, hosted)
    assert re.search(f"{next(iter(files))} does not apply.*--no-preload", capped.notices)
    control, capped, _ = compare(command, place, hosted, "--no-preload")
    assert capped == control


def test_permissions_of_node_work_without_the_preload(hosted: Provider) -> None:
    flag = "--permission" if "  --permission" in subprocess.getoutput("node --help") else "--experimental-permission"
    control, capped, _ = compare(f"node --no-warnings {flag} -p 1", Place(""), hosted, "--no-preload")
    assert capped == control
