"""Keeps LiteLLM's native code from sending model calls past the sidecar.

That code has its own HTTP client, which `_interception` cannot extend. For Anthropic's messages, it can send with
LiteLLM's client for Python instead. Any other native call is declined: LiteLLM then uses its Python code if it has
any, and otherwise raises an error with our reason.
"""

from __future__ import annotations

import functools
import importlib
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

from ._hosts import serves_models

BINDINGS = "litellm.rust_bridge.bindings"
"""The module through which LiteLLM loads each native function."""
_SENDING = ("completion", "embedding", "messages", "ocr", "responses", "transcription")
"""The native functions that call a provider. Each has an awaiting twin, whose name begins with "a"."""


def guard_litellm(bindings: Any, is_active: Callable[[], bool], loses_labels: Callable[[str], bool]) -> None:
    """Extend the module `BINDINGS`. `loses_labels` judges a base URL to which a call goes without further headers."""
    load = bindings.NativeBinding.load

    @functools.cache
    def switch_transport() -> bool:
        """Send messages through Python. The result is false if this version of LiteLLM cannot do so."""
        try:
            transport: Any = importlib.import_module("litellm.rust_bridge.host.http_transport")
            chooses_python = transport.sends_through_python
        except (ImportError, AttributeError):
            return False
        transport.sends_through_python = lambda *args, **options: is_active() or chooses_python(*args, **options)
        return True

    def may_send(call: Any) -> bool:
        arguments: dict[str, Any] = getattr(call, "resolved", {})
        base_url = str(arguments.get("api_base") or "")
        return bool(base_url) and not serves_models(urlsplit(base_url).hostname or "") and not loses_labels(base_url)

    @functools.wraps(load)
    def load_guarded(binding: Any) -> Any:
        native, name = load(binding), binding._attribute.removeprefix("a")
        if native is None or name not in _SENDING or not is_active() or (name == "messages" and switch_transport()):
            return native

        def send_guarded(call: Any, *args: Any, **options: Any) -> Any:
            if not may_send(call):
                raise importlib.import_module("litellm.rust_bridge._rust").RustBridgeDeclined(
                    "LiteLLM sends this call with native code, which use_sidecar cannot see: use the provider's own "
                    "client, or pass an api_base at the sidecar with the labels, as in SIDECAR/agent/NAME/mistral/v1"
                )
            return native(call, *args, **options)

        return send_guarded

    bindings.NativeBinding.load = load_guarded
