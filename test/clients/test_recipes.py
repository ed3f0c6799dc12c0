"""Runs each program and each command of the page of recipes."""

import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from http.client import HTTPConnection
from pathlib import Path

import pytest
from openclaw_rating import OpenClawClient
from openclaw_rating.testing import ClawdProcess
from test_login import ROOT, start_service

SECTIONS = dict(re.findall(r"(?ms)^## (.*?)\n(.*?)(?=^## |\Z)", (ROOT / "docs/guide/recipes.md").read_text()))
EXTENSIONS = {"js": "mjs", "python": "py"}
INTERPRETERS = {"js": "node", "python": sys.executable}
OFFICE, SCRAPER, OTHER = "127.0.0.2", "127.0.0.3", "127.0.0.4"

# Each worker prints when each of its calls began to wait, and when it passed.
WORKERS = {
    "js": """
const calls = [];
for (let call = 0; call < 15; call++) calls.push([Date.now() / 1000, await throttled(() => Date.now() / 1000)]);
console.log(JSON.stringify(calls));
""",
    "python": "\nimport json, time\nprint(json.dumps([[time.time(), throttled(time.time)] for _ in range(15)]))\n",
}


def blocks(heading: str, language: str) -> list[str]:
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```", SECTIONS[heading])


class Project:
    """A directory with the page's application in one language."""

    def __init__(self, language: str, directory: Path) -> None:
        self.language = language
        self.directory = directory
        self.save("app", self.block("Give each route its own limit"))

    def block(self, heading: str) -> str:
        (only,) = blocks(heading, self.language)
        return only

    def save(self, name: str, text: str) -> list[str]:
        """Return the command that runs the file."""
        path = self.directory / f"{name}.{EXTENSIONS[self.language]}"
        path.write_text(text)
        return [INTERPRETERS[self.language], str(path)]

    def serve(self, stack: ExitStack, node: ClawdProcess, mode: str) -> int:
        program = self.block("Fail open or closed").replace('"allow"', f'"{mode}"')
        return start_service(stack, self.save("main", program), node)


@pytest.fixture(params=EXTENSIONS)
def project(request: pytest.FixtureRequest) -> Iterator[Project]:
    packages = ROOT / "sdk/typescript/.build"  # Below the SDK, a program finds the SDK and Express.
    packages.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=packages if request.param == "js" else None) as directory:
        yield Project(request.param, Path(directory))


@pytest.fixture
def node() -> Iterator[ClawdProcess]:
    with ClawdProcess() as process:
        yield process


def get(port: int, path: str, address: str = OTHER) -> tuple[int, str]:
    connection = HTTPConnection("127.0.0.1", port, source_address=(address, 0))
    connection.request("GET", path)
    response = connection.getresponse()
    body = response.read().decode()
    connection.close()
    assert ("Retry-After" in response.headers) == (response.status == 429)
    return response.status, body


def exports_of_five(port: int, address: str = OTHER) -> int:
    return [get(port, "/export", address)[0] for _ in range(5)].count(200)


def clawd(node: ClawdProcess, commands: str) -> str:
    commands = commands.replace("192.0.2.7", OFFICE).replace("203.0.113.9", SCRAPER)
    lines = [[ROOT / "bin/clawd", *shlex.split(line)[1:], "--addr", node.url] for line in commands.splitlines()]
    return "".join(subprocess.check_output(line, text=True) for line in lines)


def test_each_route_has_its_own_limit(project: Project, node: ClawdProcess) -> None:
    with ExitStack() as stack:
        port = project.serve(stack, node, "raise")
        assert [get(port, "/search", OFFICE)[0] for _ in range(20)] == [200] * 20
        assert [get(port, "/search", OFFICE)[0] for _ in range(20)] == [429] * 20
        assert [exports_of_five(port, OFFICE), exports_of_five(port, OTHER)] == [3, 3]
    explanation = clawd(node, "clawd explain http:192.0.2.7")
    for name in {"js": ["20/60s http:", "3/3600s http:"], "python": ["search", "export"]}[project.language]:
        assert f"forget-idle:{name}" in explanation


def test_a_plan_applies_beside_both_limits(project: Project, node: ClawdProcess) -> None:
    with ExitStack() as stack:
        port = project.serve(stack, node, "raise")
        clawd(node, *blocks("Add a plan", "sh"))
        assert exports_of_five(port, OFFICE) == 3
        assert [get(port, "/search", OFFICE)[0] for _ in range(30)].count(200) == 20
    with OpenClawClient(base_url=node.url) as client:
        assert client.agents.get(f"http:{OFFICE}").level == 10_000 - 3 - 20


def test_a_caller_is_exempted_and_another_is_blocked(project: Project, node: ClawdProcess) -> None:
    exempt, block, undo = blocks("Exempt or block a caller", "sh")
    with ExitStack() as stack:
        port = project.serve(stack, node, "raise")
        clawd(node, exempt + block)
        assert [exports_of_five(port, address) for address in (OFFICE, SCRAPER, OTHER)] == [5, 0, 3]
        assert {get(port, "/search", OFFICE)[0] for _ in range(1100)} == {200}  # more than the shadow limit
        assert get(port, "/search", SCRAPER)[0] == 429
        clawd(node, undo)
        assert [exports_of_five(port, address) for address in (OFFICE, SCRAPER)] == [3, 3]
        assert 429 in [get(port, "/search", OFFICE)[0] for _ in range(40)]


@pytest.mark.parametrize(("mode", "passes"), [("allow", 5), ("deny", 0), ("local", 1)])
def test_a_service_fails_open_or_closed(project: Project, node: ClawdProcess, mode: str, passes: int) -> None:
    node.kill()
    with ExitStack() as stack:
        port = project.serve(stack, node, mode)
        assert exports_of_five(port) == passes
        assert ("limiter is unavailable" in get(port, "/export")[1]) == (mode != "allow")


def test_workers_stay_under_the_limit_of_a_provider(project: Project, node: ClawdProcess) -> None:
    program = project.block("Stay under a provider's limit from many workers") + WORKERS[project.language]
    command = project.save("worker", program)
    env = {**os.environ, "CLAWD_ADDR": node.url}
    workers = [subprocess.Popen(command, env=env, stdout=subprocess.PIPE) for _ in range(3)]
    calls = [call for worker in workers for call in json.loads(worker.communicate(timeout=120)[0])]
    assert len(calls) == 45
    for start, _ in calls:
        # The node has decided each of these calls within one second, whatever the delays. JavaScript rounds its times.
        assert sum(start <= asked and passed < start + 0.998 for asked, passed in calls) <= 10


def test_the_tests_of_an_application_pass(project: Project, node: ClawdProcess) -> None:
    program = project.block("Keep tests from influencing each other")
    if project.language == "js":
        project.save("app.test", program)
        command, summary = ["node", "--test", "--test-reporter=tap"], "# pass 2"
    else:
        project.save("test_app", program)
        command, summary = [sys.executable, "-m", "pytest", "-q"], "2 passed"
    env = {**os.environ, "CLAWD_ADDR": node.url}
    done = subprocess.run(command, cwd=project.directory, env=env, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stdout
    assert summary in done.stdout
