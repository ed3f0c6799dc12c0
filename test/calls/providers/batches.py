"""One run sends a batch with Anthropic's SDK, and later runs read its results."""

import json
import subprocess
import sys

from stage import CLAWD, PATIENCE, Handler, Providers, Run

BATCH = {"id": "msgbatch_01Ab", "type": "message_batch", "processing_status": "in_progress"}
ENDED = {
    "processing_status": "ended",
    "results_url": "https://api.anthropic.com/v1/messages/batches/msgbatch_01Ab/results",
}
USAGE = {"input_tokens": 1000, "output_tokens": 1000, "service_tier": "batch"}
RESULT = {"type": "succeeded", "message": {"model": "claude-haiku-4-5-20251001", "content": [], "usage": USAGE}}
COST = 0.012
CLIENT = "import anthropic\nbatches = anthropic.Anthropic(api_key='made-up').messages.batches\n"
SEND = """params = {"model": "claude-haiku-4-5", "max_tokens": 64000, "messages": [{"role": "user", "content": "Hi"}]}
batches.create(requests=[{"custom_id": str(i), "params": params} for i in range(4)])"""
READ = "assert len(list(batches.results('msgbatch_01Ab'))) == 4"


class Batches(Handler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = json.dumps(BATCH)
        if self.path.endswith("/results"):
            body = "".join(json.dumps({"custom_id": str(i), "result": RESULT}) + "\n" for i in range(4))
        head = f"HTTP/1.1 200 -\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
        self.wfile.write((head + body).encode())

    do_GET = do_POST


def cost_after(program: str, *flags: str) -> float:
    run = Run(providers, "batches", "--budget", "1.50/month", *flags)
    subprocess.run([sys.executable, "-c", CLIENT + program], env=run.environment, check=True, timeout=PATIENCE)
    print(run.end(), end="")
    return float(
        json.loads(subprocess.check_output([CLAWD, "usage", "batches", "--addr", "run", "-o", "json"]))["total"]
    )


providers = Providers({"api.anthropic.com"})
providers.RequestHandlerClass = Batches
estimate = cost_after(SEND)
assert estimate > 50 * COST
BATCH |= ENDED
assert cost_after(READ, "--base-urls", "real") == COST
assert cost_after(READ) == COST
BATCH |= {"id": "msgbatch_02", "processing_status": "in_progress"}
assert cost_after(SEND) > estimate, "the budget has room for a second batch only after the correction"
