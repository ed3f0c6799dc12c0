"""The service as a Starlette application, whose handler settles the middleware's reservation."""

from openai import AsyncOpenAI
from openclaw_rating import AsyncOpenClawClient, AsyncTokenBucket, usage_of
from openclaw_rating.integrations import RateLimitMiddleware
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

bucket = AsyncTokenBucket(AsyncOpenClawClient())
model = AsyncOpenAI()


async def complete(request: Request) -> Response:
    answer = await model.chat.completions.create(**await request.json())
    if usage := usage_of(answer):
        bucket.bill(request.headers["X-Clawd-Agent"], usage, model=answer.model)
    return Response(answer.to_json())


routes = Starlette(routes=[Route("/openai/v1/chat/completions", complete, methods=["POST"])])
app = RateLimitMiddleware(routes, bucket, key=lambda scope: Request(scope).headers["X-Clawd-Agent"], reserve=True)
