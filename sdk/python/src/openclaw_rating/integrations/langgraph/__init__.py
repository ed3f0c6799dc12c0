"""A checkpointer and a store for LangGraph. They need the extra `langgraph`."""

from ._saver import ClawdSaver
from ._store import ClawdStore

__all__ = ["ClawdSaver", "ClawdStore"]
