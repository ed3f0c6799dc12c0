"""Recognises the APIs of the providers that the sidecar knows. A test compares this table with the sidecar's."""

from __future__ import annotations

import re

_APIS = {
    "openai": r"([\w-]+\.)?api\.openai\.com/(?!v1/traces/)",
    "anthropic": r"(api\.anthropic\.com|aws-external-anthropic\.[\w-]+\.api\.aws|claude\.([\w.-]+\.)?googleapis\.com)/",
    "gemini": r"generativelanguage\.([\w.-]+\.)?googleapis\.com/",
    "bedrock": r"(bedrock-runtime(-fips)?\.[\w-]+\.amazonaws\.com|bedrock-mantle\.[\w-]+\.api\.aws)/"
    r"|bedrock\.[\w-]+\.amazonaws\.com/model-invocation-job",
    "openrouter": r"([\w-]+\.)?openrouter\.ai/api/",
    "xai": r"([\w-]+\.)?api\.x\.ai/",
    "mistral": r"(api|codestral)\.([\w-]+\.)?mistral\.ai/",
    "groq": r"api\.groq\.com/",
    "deepseek": r"api\.deepseek\.com/",
    "together": r"api\.together\.(ai|xyz)/",
    "azure": r"[\w-]+\.(openai|cognitiveservices)\.azure\.com/(openai|anthropic|models)/",
    "azure_ai": r"[\w.-]+\.(services\.ai\.azure\.com/(.*/)?(openai|anthropic|models)/|models\.ai\.azure\.com/)",
    "vertex_ai": r"([\w-]+-)?aiplatform\.([\w.-]+\.)?googleapis\.com/"
    r".*(/publishers/|/endpoints/openapi/|[gG]enerateContent|/interactions|/cachedContents|/batchPredictionJobs)",
    "baseten": r"inference\.baseten\.co/",
    "cerebras": r"api\.cerebras\.ai/",
    "cloudflare": r"api\.cloudflare\.com/.*/ai/(run|v1/)",
    "cohere": r"api\.cohere\.(com|ai)/",
    "dashscope": r"(([\w-]+\.)?dashscope(-[\w-]+)?|[\w.-]+\.maas)\.aliyuncs\.com/",
    "databricks": r"[\w.-]+\.((cloud|gcp)\.databricks\.com|azuredatabricks\.net)/(serving-endpoints|ai-gateway)/",
    "deepinfra": r"api\.deepinfra\.com/",
    "fireworks_ai": r"api\.fireworks\.ai/inference/",
    "minimax": r"api\.minimax\.io/",
    "moonshot": r"api\.moonshot\.(ai|cn)/",
    "nebius": r"api\.(tokenfactory\.([\w-]+\.)?nebius\.com|studio\.nebius\.(com|ai))/",
    "novita": r"api\.novita\.ai/",
    "perplexity": r"api\.perplexity\.ai/",
    "sambanova": r"api\.sambanova\.ai/",
    "vercel_ai_gateway": r"ai-gateway\.vercel\.sh/",
    "voyage": r"(api\.voyageai\.com|ai\.mongodb\.com)/",
    "zai": r"api\.z\.ai/",
}
"""How the host and the path of a model call begin, by the name of the upstream.

The patterns leave out what a program needs from the same companies without a model: web pages that an agent reads,
OpenAI's traces, and the other services of a cloud.
"""


def upstream_of(host: str, path: str) -> str | None:
    """The name of the provider whose API has an address, or None."""
    address = host.lower().removesuffix(".") + path
    return next((name for name, pattern in _APIS.items() if re.match(pattern, address)), None)


def serves_models(host: str) -> bool:
    """Whether a host has a provider's API. It is for clients that do not show the path of a call."""
    paths_at_clouds = "/openai/", "/v1/publishers/"
    return any(upstream_of(host, path) for path in paths_at_clouds)
