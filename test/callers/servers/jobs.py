"""The service as a task of Celery. A Flask application queues the task, and waits for its result."""

from typing import Any

from celery import Celery
from flask import Flask, request
from openclaw_rating import OpenClawClient

client = OpenClawClient()
queue = Celery("jobs")
app = Flask(__name__)


@queue.task
def ask(agent: str, body: dict[str, Any]) -> str:
    return client.invoke_ai(agent=agent, **body)["text"]


@app.post("/openai/v1/chat/completions")
def complete() -> str:
    return ask.delay(request.headers["X-Clawd-Agent"], request.get_json()).get()
