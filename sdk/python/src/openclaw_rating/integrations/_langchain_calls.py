"""Watches the calls of LangChain's chat models, also those whose answers a later error keeps from the caller."""

# pyright: reportMissingImports=false

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.tracers.context import register_configure_hook


class ModelCalls(BaseCallbackHandler):
    """The calls of models during one block.

    Attributes:
        answers: the message of each call that has ended with an answer.
        unanswered: the calls that were cancelled or have timed out. The provider bills them nevertheless.
    """

    run_inline = True

    def __init__(self) -> None:
        self.answers: list[Any] = []
        self.unanswered = 0

    def on_chat_model_start(self, *_: Any, **__: Any) -> None:
        self.unanswered += 1

    def on_llm_end(self, response: Any, **_: Any) -> None:
        self.unanswered -= 1
        self.answers += [choices[0].message for choices in response.generations if choices]

    def on_llm_error(self, error: BaseException, **_: Any) -> None:
        # Each provider's client has its own class for a timeout.
        is_timeout = any("Timeout" in kind.__name__ for kind in type(error).__mro__)
        if isinstance(error, Exception) and not is_timeout:
            self.unanswered -= 1


_watcher: ContextVar[BaseCallbackHandler | None] = ContextVar("openclaw_model_calls", default=None)
register_configure_hook(_watcher, inheritable=True)


@contextmanager
def watched() -> Iterator[ModelCalls]:
    """Collect the calls of models that a block makes."""
    calls = ModelCalls()
    token = _watcher.set(calls)
    try:
        yield calls
    finally:
        _watcher.reset(token)
