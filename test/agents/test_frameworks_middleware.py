"""The middleware for the AI SDK meters calls without the sidecar. It must bill what the providers bill."""

import pytest

from guide import billed, run_program, type_command
from provider import Provider

PROVIDER_KEYS = dict.fromkeys(("OPENAI_API_KEY", "ANTHROPIC_API_KEY", "GOOGLE_API_KEY"), "made-up")
AI_SDK_PROGRAM = """
import { writeFileSync } from "node:fs";
import { anthropic } from "@ai-sdk/anthropic";
import { google } from "@ai-sdk/google";
import { openai } from "@ai-sdk/openai";
import { generateText, streamText, wrapLanguageModel } from "ai";
import { OpenClawClient, TokenBucket } from "openclaw-rating-sdk";
import { rateLimitMiddleware } from "openclaw-rating-sdk/ai";

const client = new OpenClawClient();
const middleware = rateLimitMiddleware(new TokenBucket(client), { agent: "ada" });
const searches = [
  [openai("gpt-5.4"), openai.tools.webSearch()],
  [anthropic("claude-sonnet-4-6"), anthropic.tools.webSearch_20250305({ maxUses: 2 })],
  [google("gemini-3.5-flash"), google.tools.googleSearch({})],
];
for (const [model, search] of searches) {
  const call = { model: wrapLanguageModel({ model, middleware }), tools: { search }, prompt: "Hello" };
  await generateText(call);
  await streamText(call).text;
}
await client.close();
writeFileSync("result.json", "null");
"""


def test_the_middleware_of_the_ai_sdk_bills_searches(providers: Provider) -> None:
    providers.output = 100
    type_command("clawd policy set ada --limit money=5,window=day")

    run_program("ai-sdk", AI_SDK_PROGRAM, GOOGLE_GENERATIVE_AI_API_KEY="made-up", **PROVIDER_KEYS)

    assert providers.searches == 6
    assert billed("ada", providers.bill) == pytest.approx(providers.bill)
