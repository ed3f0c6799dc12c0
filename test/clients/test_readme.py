"""Runs the programs with which the README limits a service."""

import re
import time
from contextlib import ExitStack

from openclaw_rating import OpenClawClient
from openclaw_rating.testing import ClawdProcess
from test_login import ROOT, start_service
from test_recipes import OFFICE, OTHER, Project, get, node, project

__all__ = ["node", "project"]  # fixtures

SECTION = (ROOT / "README.md").read_text().split("\n## Add it to your service\n")[1].split("\n## ")[0]

PROGRAMS = {
    "js": """import express from "express";
const app = express();
%s
app.get("/", (_, response) => response.send("hello"));
app.listen(process.env.PORT, "127.0.0.1");
""",
    "python": """import os, fastapi, uvicorn
app = fastapi.FastAPI()
%s
app.get("/")(lambda: "hello")
uvicorn.run(app, port=int(os.environ["PORT"]))
""",
}


def test_each_address_gets_100_requests_a_minute(project: Project, node: ClawdProcess) -> None:
    (lines,) = re.findall(rf"(?ms)^```{project.language}\n(.*?)^```", SECTION)
    with ExitStack() as stack:
        port = start_service(stack, project.save("main", PROGRAMS[project.language] % lines), node)
        assert [get(port, "/", OFFICE)[0] for _ in range(100)] == [200] * 100
        refilled = time.monotonic() + 1.5  # A token bucket would admit two more requests by then.
        while time.monotonic() < refilled:
            assert get(port, "/", OFFICE)[0] == 429
        assert get(port, "/", OTHER)[0] == 200
    with OpenClawClient(base_url=node.url) as client:
        buckets = client.agents.get(f"http:{OFFICE}").raw["buckets"]
    assert [bucket["name"] for bucket in buckets if bucket["consumed"]] == ["forget-idle:100/60s http:"]
