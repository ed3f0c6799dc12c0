"""The children of an agent do under `clawd run` what they do without it, and their calls to providers are counted."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from commands import PROGRAM, billed, clawd, runs_have_ended, write
from terminal import wait_until

KEY = "sk-the-key-of-the-provider"
URL = "https://api.openai.com/v1/chat/completions"
CALL = '{"model": "gpt-5", "max_tokens": 100, "messages": []}'
CURL = f"curl -sSf {URL} -H 'Content-Type: application/json' -d '{CALL}'"


def under_an_agent(script, **env):
    """Runs a script as the child of a program that has the name of a known agent."""
    write("claude", '#!/bin/sh\nexec sh -ec "$SCRIPT"')
    Path("claude").chmod(0o755)
    run = clawd("run", "--budget", "1/day", "--", "./claude", SCRIPT=script, OPENAI_API_KEY=KEY, **env)
    assert run.returncode == 0, run.stdout + run.stderr
    return run


MOCKS = {
    "nock": """
        import nock from "nock";
        const mock = (url) => nock(url.origin).post(url.pathname).reply(200, { id: "mocked" });""",
    "msw": """
        import { http, HttpResponse } from "msw";
        import { setupServer } from "msw/node";
        const mock = (url) => setupServer(http.post(url.href, () => HttpResponse.json({ id: "mocked" }))).listen();""",
}
CLIENTS = {
    "fetch": "const post = (url, body) => fetch(url, { method: 'POST', body }).then((answer) => answer.json());",
    "axios": """
        import axios from "axios";
        const post = (url, body) => axios.post(url, JSON.parse(body)).then((answer) => answer.data);""",
}


@pytest.fixture
def packages():
    Path("node_modules").symlink_to(Path(shutil.which("msw")).parents[1])


@pytest.mark.usefixtures("packages")
@pytest.mark.parametrize("client", CLIENTS)
@pytest.mark.parametrize("library", MOCKS)
def test_node_mocks_one_url_and_calls_another(library, client, hosted):
    script = f"""{MOCKS[library]} {CLIENTS[client]}
        import {{ execSync, exec }} from "node:child_process";
        mock(new URL("{URL}"));
        const base = process.env.OPENAI_BASE_URL ?? "https://api.openai.com/v1";
        console.log((await post(base + "/chat/completions", "{{}}")).id);
        await post("https://openrouter.ai/api/v1/chat/completions", `{CALL}`);
        execSync(process.env.CURL);
        exec(process.env.CURL);"""
    write("test.mjs", script)
    assert under_an_agent("node test.mjs", CURL=CURL).stdout.startswith("mocked\n")
    assert len(hosted.headers) == 3
    assert billed() == pytest.approx(hosted.bill)


def test_node_keeps_its_options_and_is_counted(hosted):
    call = f'fetch("{URL}", {{ method: "POST", body: `{CALL}` }}).then(() => console.log(process.title))'
    write("call.cjs", call)
    assert under_an_agent("node call.cjs", NODE_OPTIONS="--title=mine").stdout == "mine\n"
    assert billed() == pytest.approx(hosted.bill) != 0


def test_python_replays_a_recording_and_calls_a_model(hosted):
    script = """
import openai, vcr
with vcr.use_cassette("cassette.yaml"):
    print(openai.OpenAI().chat.completions.create(model="gpt-5", max_tokens=100, messages=[]).model)"""
    write("test.py", script)
    subprocess.run(["python", "test.py"], env=os.environ | {"OPENAI_API_KEY": KEY}, check=True)
    hosted.bill = 0
    assert under_an_agent(f"python test.py; {' '.join(PROGRAM)} openai 1 1").stdout == "gpt-5\n"
    assert len(hosted.headers) == 2
    assert billed() == pytest.approx(hosted.bill)


def test_mock_of_requests_sees_the_usual_arguments():
    script = f"""
import requests
class Mock(requests.adapters.HTTPAdapter):
    def send(self, request, verify, **_):
        print(verify)
        return self.build_response(request, requests.urllib3.HTTPResponse())
session = requests.Session()
session.mount("https://", Mock())
for session.verify, url in (True, "{URL}"), (False, "{URL}"), ("own.pem", "https://files.test"):
    session.get(url)"""
    write("test.py", script)
    assert under_an_agent("python test.py").stdout.split() == ["True", "False", "own.pem"]


@pytest.mark.parametrize("python", ["python", "python -I", "PYTHONPATH=src python"])
def test_calls_of_requests_are_counted(python, hosted):
    script = f"""
import certifi, requests
for verify in True, certifi.where():
    session = requests.Session()
    session.verify = verify
    session.post("{URL}", json={CALL}).raise_for_status()"""
    write("call.py", script)
    under_an_agent(f"{python} call.py")
    assert len(hosted.headers) == 2
    assert billed() == pytest.approx(hosted.bill)


AIOHTTP = """
async def call():
    async with aiohttp.ClientSession(raise_for_status=True) as session, session.post(url, json=body) as answer:
        await answer.read()
"""
WITHOUT_PROXY = {
    "aiohttp": f"import aiohttp, asyncio{AIOHTTP}asyncio.run(call())",
    "uvloop": f"import aiohttp, uvloop{AIOHTTP}uvloop.run(call())",
    "urllib3": "import urllib3; assert urllib3.request('POST', url, json=body).status == 200",
    "httpx": "import httpx; httpx.post(url, json=body, trust_env=False).raise_for_status()",
    "anyio": "import asyncio, httpx; asyncio.run(httpx.AsyncClient(trust_env=False).post(url, json=body))",
}


@pytest.mark.parametrize("client", WITHOUT_PROXY)
def test_python_client_that_ignores_proxies_is_counted(client, hosted):
    write("call.py", f"url, body = '{URL}', {CALL}\n{WITHOUT_PROXY[client]}")
    under_an_agent("python call.py")
    assert billed() == pytest.approx(hosted.bill) != 0


def test_python_keeps_its_search_path_and_its_customisation():
    write("own/sitecustomize.py", "print('customised')")
    show = "python -c 'import sys, sitecustomize; print(sys.path, sitecustomize)'"
    assert under_an_agent(show, PYTHONPATH="own").stdout.strip() == subprocess.getoutput(f"PYTHONPATH=own {show}")


@pytest.mark.usefixtures("hosted")
def test_proxy_without_its_password_serves_only_its_own_user():
    fetch = f"curl -sk -o /dev/null -w '%{{http_connect}} ' --proxy \"http://${{HTTPS_PROXY#*@}}\" {URL}"
    stranger = "setpriv --reuid 65534 --regid 65534 --clear-groups"
    assert under_an_agent(f"{fetch}; {stranger} env -i {fetch} || true").stdout == "200 407 "


def test_tmux_server_that_outlives_its_run_stays_capped(hosted):
    tmux = ["tmux", "-S", "socket"]
    run = clawd("run", "--budget", "1/day", "--", *tmux, "-f", "/dev/null", "new-session", "-d")
    assert "processes in the background" in run.stderr
    assert "a server outside of this run" in clawd("run", "--", *tmux, "list-sessions").stderr
    subprocess.run([*tmux, "new-window", f"{CURL}; touch done"], check=True)
    wait_until(Path("done").exists)
    subprocess.run([*tmux, "kill-server"], check=True)
    wait_until(runs_have_ended)
    assert billed() == pytest.approx(hosted.bill) != 0
