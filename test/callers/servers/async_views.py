"""The service as an asynchronous view of Flask, which runs each request in a new event loop."""

from flask import Flask, request
from openclaw_rating import AsyncOpenClawClient, Completion

client = AsyncOpenClawClient()
app = Flask(__name__)


@app.post("/openai/v1/chat/completions")
async def complete() -> Completion:
    return await client.invoke_ai(agent=request.headers["X-Clawd-Agent"], **request.get_json())
