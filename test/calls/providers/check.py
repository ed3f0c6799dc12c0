"""Prints what `clawd run` does with each host and each writing route of the providers' SDKs, and fails on a gap."""

import json
import re
import socket
import subprocess
import sys
from collections import Counter
from importlib.metadata import version
from pathlib import Path

from offered import SDK, SDKS, Route, read
from stage import PATIENCE, Providers, Run

HERE = Path(__file__).parent
OUTCOMES = {
    "billed": "billed, also under --exact",
    "assumed": "billed under an assumption, and refused under --exact",
    "uncapped": "needs a budget that is not spent, and is reported as not capped",
    "free": "passes under a budget of zero",
    "refused": "refused with the whole budget left",
}
REMEDY = re.compile(r"[:;,] (call|make|name|pass|remove|send|set|use) ")
MODELS = {
    "embed|:predict$": "text-embedding-005",
    "images/": "grok-imagine-image",
    "speech": "tts-1",
    "audio/trans": "whisper-1",
    "videos|LongRunning": "veo-3.1-lite-generate-001",
    "ocr$": "mistral-ocr-latest",
    "": "claude-haiku-4-5",
}
"""A model with a price, by the kind of route. The check is about routes, so all providers get the same ones."""
GREETED = [
    "https://api.openai.com/v1/chat/completions",
    "https://api.anthropic.com/v1/messages",
    "https://generativelanguage.googleapis.com/v1/models/gemini-2.5-flash:generateContent",
    "https://api.mistral.ai/v1/chat/completions",
    "https://api.groq.com/openai/v1/chat/completions",
    "https://api.together.xyz/v1/chat/completions",
    "https://api.together.xyz/v2/videos",
]
"""What must arrive of clients.py."""
REVIEWED = [
    re.compile(pattern)
    for line in (HERE / "reviewed.txt").read_text(encoding="utf-8").splitlines()
    if (pattern := line.partition("#")[0].strip())
]


def is_reviewed(name: str) -> bool:
    return any(pattern.fullmatch(name) for pattern in REVIEWED)


def request_for(base: str, route: Route) -> tuple[str, str, str, bytes]:
    """Returns the method, the URL, the content type and the body of a small call."""
    model = next(model for kind, model in MODELS.items() if re.search(kind, route.path, re.IGNORECASE))
    url = base + route.path.format(id="id1", model=model)
    if "audio/trans" in url:
        part = "--b\r\nContent-Disposition: form-data; name="
        form = f'{part}"model"\r\n\r\n{model}\r\n{part}"file"; filename="a"\r\n\r\nsound\r\n--b--\r\n'
        return route.method, url, "multipart/form-data; boundary=b", form.encode()
    call = {"model": model, "max_tokens": 100, "input": "Say hello."}
    body: object = {"name": "a"}
    if url.endswith("/messages/batches"):
        body = {"requests": [{"params": call}]}
    elif route.takes_model or url.endswith(("/responses", "/interactions")):
        body = call
    return route.method, url, "application/json", json.dumps(body).encode()


class Check:
    def __init__(self) -> None:
        self.offered = {sdk: read(sdk) for sdk in SDKS}
        hosts = {host for hosts, _ in self.offered.values() for host in hosts}
        self.providers = Providers(hosts | {url.split("/")[2] for url in GREETED})
        self.faults: list[str] = []
        self.spent = Run(self.providers, "spent", "--budget", "0/day")
        self.exact = Run(self.providers, "exact", "--budget", "1000/day", "--exact")
        self.grpc_refusal = self.clients()

    def clients(self) -> str:
        """Runs the SDKs themselves with the base URLs of a run. Returns what the run says about xAI's gRPC."""
        run = Run(self.providers, "clients", "--budget", "1000/day")
        command = [sys.executable, str(HERE / "clients.py")]
        done = subprocess.run(command, env=run.environment, capture_output=True, text=True, timeout=5 * PATIENCE)
        closing = run.end()
        if self.providers.seen != GREETED or f" {len(GREETED)} calls" not in closing:
            self.faults.append(f"the SDKs have reached {self.providers.seen}\n{done.stdout}{done.stderr}{closing}")
        return next((line for line in closing.splitlines() if "https://api.x.ai/v1" in line and "gRPC" in line), "")

    def hosts(self, sdk: SDK) -> int:
        """Returns the number of capped hosts."""
        capped = 0
        for host in self.offered[sdk][0]:
            if is_reviewed(f"host {host}"):
                outcome = "no API"
            elif self.spent.send(*request_for(f"https://{host}", Route("/v1/not-known-yet", "POST", True))):
                outcome = "capped"
                capped += 1
            else:
                outcome = "ESCAPES"
                self.faults.append(f"{host} passes a budget of zero: add it to internal/llm/providers/table.go")
            print(f"{sdk.provider:10} {outcome:9} host {host}")
        return capped

    def routes(self, sdk: SDK) -> Counter[str]:
        routes = self.offered[sdk][1]
        if len(routes) < sdk.least_routes:
            self.faults.append(f"offered.py finds only {len(routes)} routes in {sdk.distribution}: adapt it")
        ample = Run(self.providers, sdk.provider, "--budget", "1000/day")
        refusals = [
            self.grpc_refusal if route.method == "GRPC" else ample.send(*request_for(sdk.base, route), tag=str(number))
            for number, route in enumerate(routes)
        ]
        ample.end()
        billed = ample.billed_tags()
        outcomes: Counter[str] = Counter()
        for number, (route, refusal) in enumerate(zip(routes, refusals, strict=True)):
            name = f"{sdk.provider} {route.path.replace('{id}', 'ID').replace('{model}', 'MODEL')}"
            outcome = "refused" if refusal is not None else self.admitted(sdk, route, str(number) in billed)
            if refusal is not None and not REMEDY.search(refusal):
                self.faults.append(f"{name} is refused without a remedy: {refusal}")
            if outcome == "free" and not is_reviewed(name):
                self.faults.append(f"{name} is free: meter it, or add it to reviewed.txt with the reason")
            if outcome == "uncapped" and not self.is_reported(sdk, route):
                self.faults.append(f"{name} is neither billed nor reported")
            print(f"{sdk.provider:10} {outcome:9} {route.method} {route.path}  {refusal or ''}".rstrip())
            outcomes[outcome] += 1
        return outcomes

    def is_reported(self, sdk: SDK, route: Route) -> bool:
        run = Run(self.providers, "alone", "--budget", "1/day")
        run.send(*request_for(sdk.base, route))
        return "not capped" in run.end()

    def admitted(self, sdk: SDK, route: Route, is_billed: bool) -> str:
        request = request_for(sdk.base, route)
        if not self.spent.send(*request):
            return "free"
        if not is_billed:
            return "uncapped"
        return "assumed" if self.exact.send(*request) else "billed"


def main() -> None:
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run this check with make calls-test FORM=search"
    check = Check()
    table = [f"{'SDK':22}" + "".join(f"{name:>9}" for name in ("hosts", *OUTCOMES))]
    for sdk in SDKS:
        hosts, outcomes = check.hosts(sdk), check.routes(sdk)
        title = f"{sdk.distribution} {version(sdk.distribution)}"
        table.append(f"{title:22}{hosts:9}" + "".join(f"{outcomes[name]:9}" for name in OUTCOMES))
    check.spent.end()
    check.exact.end()
    print("", *table, "", *(f"{name}: {meaning}" for name, meaning in OUTCOMES.items()), sep="\n", flush=True)
    if check.faults:
        sys.exit("\n".join(["", *check.faults]))


if __name__ == "__main__":
    main()
