"""The service as a Flask application, with the middleware and a wrapped client of OpenAI."""

from flask import Flask, request
from openai import OpenAI
from openclaw_rating import OpenClawClient, TokenBucket
from openclaw_rating.integrations import WSGIRateLimitMiddleware, wrap_openai

bucket = TokenBucket(OpenClawClient())
model = OpenAI()
routes = Flask(__name__)
app = WSGIRateLimitMiddleware(routes, bucket, key=lambda environ: environ["HTTP_X_CLAWD_AGENT"], reserve=True)


@routes.post("/openai/v1/chat/completions")
def complete() -> str:
    metered = wrap_openai(model, bucket, request.headers["X-Clawd-Agent"])
    return metered.chat.completions.create(**request.get_json()).to_json()
