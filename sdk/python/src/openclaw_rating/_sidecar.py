"""Sends the model calls of this process through the sidecar, each with the labels of its block.

Frameworks create their HTTP clients where no argument reaches, for example for a model that is named by a string.
This module therefore extends the HTTP libraries themselves. It changes only the requests for a sidecar.
"""

from __future__ import annotations

import functools
import importlib
import importlib.util
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from typing import Any
from urllib.parse import urlsplit

import httpx2

from ._calls import segment
from ._errors import ConfigurationError
from ._labels import current_labels

_BASE_URLS = {
    "OPENAI_BASE_URL": "/openai/v1",
    "OPENAI_API_BASE": "/openai/v1",
    "ANTHROPIC_BASE_URL": "/anthropic",
    "ANTHROPIC_API_URL": "/anthropic",
    "GOOGLE_GEMINI_BASE_URL": "/gemini",
}
"""The variables that the providers' clients read, and those that LangChain prefers to them, with their paths."""

_lock = threading.Lock()
_sidecars: list[str] = []
"""The URL of each call of `use_sidecar`. A client keeps the URL that was the last one when it was created."""


def use_sidecar(url: str) -> None:
    """Send the calls of OpenAI, Anthropic and Gemini through the sidecar, with the labels of the `metered` block.

    Call it once, before your program creates a model or a provider's client. It sets the environment variables from
    which those clients take their base URLs. It also makes `httpx`, `httpx2` and `aiohttp` add the labels to each
    request for the sidecar. For any other provider, give its client a base URL such as `f"{url}/groq"`.

    Args:
        url: the address of the sidecar, such as `http://127.0.0.1:8088`.

    Raises:
        ConfigurationError: the URL is invalid.
    """
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.query or parts.fragment:
        raise ConfigurationError(f"the sidecar's URL must look like http://127.0.0.1:8088, not {url!r}")
    root = str(httpx2.URL(url)).rstrip("/")  # as the libraries write it: without a default port, in lower case
    with _lock:
        if not _sidecars:
            _extend_libraries()
        _sidecars.append(root)
        os.environ.update(_variables(root))


def sidecar_env() -> dict[str, str]:
    """Return the environment variables with which a child process makes its model calls for the current block.

    A child process has no access to the block, so its base URLs contain the labels. Call the function inside the
    block, as in `ClaudeAgentOptions(env=sidecar_env())`.

    Raises:
        ConfigurationError: the program has not called `use_sidecar`.
    """
    if not _sidecars:
        raise ConfigurationError("the address of the sidecar is unknown: call use_sidecar(url) before sidecar_env()")
    labels = "".join(f"/{name}/{segment(value)}" for name, value in _stated_labels().items())
    return _variables(_sidecars[-1] + labels)


def is_sidecar(url: object) -> bool:
    """Whether a URL belongs to a sidecar that the program has passed to `use_sidecar`."""
    return any(str(url).startswith(root + "/") for root in _sidecars)


def _variables(root: str) -> dict[str, str]:
    return {name: root + path for name, path in _BASE_URLS.items()}


def _stated_labels() -> dict[str, str]:
    return {name: value for name, value in asdict(current_labels()).items() if value}


def _missing_headers(request: Any) -> dict[str, str]:
    """The labels to add to a request. A header that the program has set itself takes precedence."""
    if not is_sidecar(request.url):
        return {}
    headers = {f"X-Clawd-{name.title()}": value for name, value in _stated_labels().items()}
    return {name: value for name, value in headers.items() if name not in request.headers}


def _extend_libraries() -> None:
    for name, extend in (("httpx", _extend_httpx), ("httpx2", _extend_httpx), ("aiohttp", _extend_aiohttp)):
        if importlib.util.find_spec(name):
            extend(importlib.import_module(name))


def _extend_httpx(httpx: Any) -> None:
    """Extend the step that sends one request, so that a redirect to another server gets no labels."""
    send, send_async = httpx.Client._send_single_request, httpx.AsyncClient._send_single_request

    @contextmanager
    def labelled(request: Any) -> Iterator[None]:
        own = request.headers
        if missing := _missing_headers(request):
            # A name can have any character, but the library may have chosen ASCII for the existing headers.
            added = [(name.encode(), value.encode()) for name, value in missing.items()]
            request.headers = httpx.Headers([*own.raw, *added])
        try:
            yield
        finally:
            request.headers = own

    @functools.wraps(send)
    def send_labelled(client: Any, request: Any, *args: Any, **kwargs: Any) -> Any:
        with labelled(request):
            return send(client, request, *args, **kwargs)

    @functools.wraps(send_async)
    async def send_labelled_async(client: Any, request: Any, *args: Any, **kwargs: Any) -> Any:
        with labelled(request):
            return await send_async(client, request, *args, **kwargs)

    httpx.Client._send_single_request = send_labelled
    httpx.AsyncClient._send_single_request = send_labelled_async


def _extend_aiohttp(aiohttp: Any) -> None:
    """Gemini's client prefers this library for awaited calls. It creates a request for each step of a redirect."""
    create = aiohttp.ClientRequest.__init__

    @functools.wraps(create)
    def create_labelled(request: Any, *args: Any, **kwargs: Any) -> None:
        create(request, *args, **kwargs)
        request.headers.update(_missing_headers(request))

    aiohttp.ClientRequest.__init__ = create_labelled
