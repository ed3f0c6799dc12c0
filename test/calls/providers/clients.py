"""Sends a greeting with each SDK, configured only by the environment. It prints the errors."""

from collections.abc import Callable

import anthropic
import groq
import openai
import together
import xai_sdk
from google import genai
from mistralai.client import Mistral

KEY = "made-up"
CHAT = {"max_tokens": 100, "messages": [{"role": "user", "content": "Say hello."}]}
google, mistral = genai.Client(api_key=KEY), Mistral(api_key=KEY)
GREETINGS: list[Callable[[], object]] = [
    lambda: openai.OpenAI(api_key=KEY).chat.completions.create(model="gpt-4o", **CHAT),
    lambda: anthropic.Anthropic(api_key=KEY).messages.create(model="claude-haiku-4-5", **CHAT),
    lambda: google.models.generate_content(model="gemini-2.5-flash", contents="Say hello."),
    lambda: mistral.chat.complete(model="mistral-small-latest", **CHAT),
    lambda: groq.Groq(api_key=KEY).chat.completions.create(model="openai/gpt-oss-120b", **CHAT),
    lambda: together.Together(api_key=KEY).chat.completions.create(model="openai/gpt-oss-120b", **CHAT),
    lambda: together.Together(api_key=KEY).videos.create(model="openai/sora-2", prompt="A fox."),
    lambda: xai_sdk.Client(api_key=KEY, timeout=5).image.sample(model="grok-imagine-image", prompt="A fox."),
]

for greet in GREETINGS:
    try:
        greet()
    except Exception as error:  # The answer has only a usage, which some SDKs reject. What has arrived counts.
        print(repr(error)[:300])
