"""`usage_of` reads what LangChain's messages state about caches, tiers and searches."""

from __future__ import annotations

from typing import Any

import pytest
from langchain_core.messages import AIMessage

from openclaw_rating import TokenUsage, usage_of


def search(action: str) -> dict[str, Any]:
    return {"type": "web_search_call", "id": "ws", "status": "completed", "action": {"type": action}}


@pytest.mark.parametrize(
    ("details", "metadata", "content", "expected"),
    [
        (
            {"flex_cache_read": 600, "flex": 400},
            {"service_tier": "flex"},
            "",
            {"cached_input_tokens": 600, "service_tier": "flex"},
        ),
        (
            {"cache_creation": 0, "ephemeral_5m_input_tokens": 300, "ephemeral_1h_input_tokens": 200},
            {"usage": {"service_tier": "standard", "server_tool_use": {"web_search_requests": 2}}},
            "",
            {"cache_write_tokens": 500, "cache_write_1h_tokens": 200, "searches": 2},
        ),
        ({}, {"model_provider": "openai"}, [search("search"), search("open_page")], {"searches": 1}),
        ({}, {"grounding_metadata": {"web_search_queries": ["a", "b", "a", ""]}}, "", {"searches": 2}),
    ],
)
def test_usage_of_a_message(details: Any, metadata: dict[str, Any], content: Any, expected: dict[str, Any]) -> None:
    usage: Any = {"input_tokens": 1000, "output_tokens": 10, "total_tokens": 1010, "input_token_details": details}
    message = AIMessage(content, usage_metadata=usage, response_metadata=metadata)
    assert usage_of(message) == TokenUsage(1000, 10, **expected)
