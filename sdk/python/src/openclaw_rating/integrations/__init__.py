"""Limits and metering for third-party clients and frameworks. This module imports none of those packages."""

from .asgi import RateLimitMiddleware
from .langchain import LangChainRateLimiter
from .litellm import litellm_callback
from .sdk import wrap_anthropic, wrap_openai
from .wsgi import WSGIRateLimitMiddleware

__all__ = [
    "LangChainRateLimiter",
    "RateLimitMiddleware",
    "WSGIRateLimitMiddleware",
    "litellm_callback",
    "wrap_anthropic",
    "wrap_openai",
]
