"""Sends the model calls of this process through the sidecar, each with the labels of its block.

The sidecar must not take a key or a prompt to another server than the program has chosen. A request therefore states
the address that it would have had, and the sidecar refuses it unless an upstream has that address. If a variable had
the address, its new value keeps it after the upstream's name, as in `/openai@URL/v1`. Child processes thus inherit it.
The sidecar has no upstream of such a name, so it also refuses a client that does not send the address.
"""

from __future__ import annotations

import os
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from typing import NamedTuple
from urllib.parse import quote, unquote, urlsplit

import httpx2

from ._calls import segment
from ._errors import ConfigurationError
from ._grpc import guard_grpc
from ._hosts import upstream_of
from ._imports import when_imported
from ._interception import Detour, intercept
from ._labels import labels_of_call
from ._litellm_native import BINDINGS, guard_litellm


class _Provider(NamedTuple):
    """The variables of a provider's clients.

    Attributes:
        version: what those clients expect at the end of a base URL.
        base_urls: the variable that the provider's client reads, and the one that LangChain prefers to it.
        headers: the variable with further headers, between which `separator` stands.
    """

    name: str
    version: str
    base_urls: tuple[str, ...]
    headers: str
    separator: str = "\n"


_PROVIDERS = (
    _Provider("openai", "/v1", ("OPENAI_BASE_URL", "OPENAI_API_BASE"), "OPENAI_CUSTOM_HEADERS"),
    _Provider("anthropic", "", ("ANTHROPIC_BASE_URL", "ANTHROPIC_API_URL"), "ANTHROPIC_CUSTOM_HEADERS"),
    _Provider("gemini", "", ("GOOGLE_GEMINI_BASE_URL",), "GEMINI_CLI_CUSTOM_HEADERS", ","),
)
_UPSTREAM_HEADER = "X-Clawd-Upstream"
_BUDGET_HEADER = "X-Clawd-Budget"
_REPLACED = re.compile(r"(?P<before>(?:/(?:agent|session|tag)/[^/]+)*/\w+)(?:@|%40)(?P<url>[^/?]+)(?P<after>.*)")
"""A path below the sidecar's URL that has a replaced base URL."""

_lock = threading.Lock()
_is_intercepting = False
_sidecars: list[str] = []
"""The URL of each call of `use_sidecar`. A client keeps the URL that was the last one when it was created."""
_replaced: dict[str, str] = {}
"""The base URL that the program had chosen with each variable, or ""."""
_stand_in: str | None = None
"""The URL of the sidecar of a test, which gets the calls for all other sidecars."""


def use_sidecar(url: str) -> None:
    """Send the calls for all providers that clawd knows through the sidecar, with the labels of the `metered` block.

    Call it once, before your program creates a model or a provider's client. It makes `httpx`, `httpx2`, `aiohttp` and
    `urllib3` send each request for a provider's API to the sidecar. It also replaces the variables from which the
    clients of OpenAI, Anthropic and Gemini take their base URLs. The sidecar refuses a call unless one of its upstreams
    has the address that the call would have had.

    A model call fails with an error that names the cause if its client sends it with gRPC, or with native code of
    LiteLLM that cannot use those libraries.

    Args:
        url: the address of the sidecar, such as `http://127.0.0.1:8088`.

    Raises:
        ConfigurationError: the URL is invalid.
    """
    global _is_intercepting
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.query or parts.fragment:
        raise ConfigurationError(f"the sidecar's URL must look like http://127.0.0.1:8088, not {url!r}")
    root = str(httpx2.URL(url)).rstrip("/")  # as the libraries write it: without a default port, in lower case
    with _lock:
        if not _is_intercepting:
            intercept(_route)
            when_imported("grpc", lambda grpc: guard_grpc(grpc, _is_active))
            when_imported(BINDINGS, lambda bindings: guard_litellm(bindings, _is_active, _loses_labels))
            _is_intercepting = True
        _sidecars.append(root)
        for provider in _PROVIDERS:
            chosen = {name: _chosen_in(os.environ.get(name, "")) for name in provider.base_urls}
            # A client that has found only one of the two variables now finds both.
            _replaced.update({name: own or max(chosen.values()) for name, own in chosen.items()})
            os.environ.update(_base_urls(provider, root) | _custom_headers(provider, {}))


def sidecar_env() -> dict[str, str]:
    """Return the environment variables with which a child process makes its model calls for the current block.

    A child process has no access to the block, so its base URLs contain the labels. Call the function inside the
    block, as in `ClaudeAgentOptions(env=sidecar_env())`. The block's budget and a replaced base URL travel in
    `OPENAI_CUSTOM_HEADERS`, `ANTHROPIC_CUSTOM_HEADERS` and `GEMINI_CLI_CUSTOM_HEADERS`.

    Raises:
        ConfigurationError: the program has not called `use_sidecar`.
    """
    if not _sidecars:
        raise ConfigurationError("the address of the sidecar is unknown: call use_sidecar(url) before sidecar_env()")
    labels = _stated_labels()
    budget = labels.pop("budget", None)
    root = (_stand_in or _sidecars[-1]) + "".join(f"/{name}/{segment(value)}" for name, value in labels.items())
    variables: dict[str, str] = {}
    for provider in _PROVIDERS:
        headers = {_BUDGET_HEADER: budget} if budget else {}
        replaced, *others = {_replaced[name] for name in provider.base_urls}
        if replaced and not others:  # Otherwise, nobody knows which of the variables the child's client reads.
            headers[_UPSTREAM_HEADER] = replaced
        variables |= _base_urls(provider, root) | _custom_headers(provider, headers)
    return variables


@contextmanager
def standing_in(url: str) -> Iterator[None]:
    """Send all model calls to the sidecar of a test, whatever sidecar and whatever base URL the program has chosen.

    The caller restores the environment.
    """
    global _stand_in
    replaced = dict(_replaced)
    for provider in _PROVIDERS:
        os.environ.update(dict.fromkeys(provider.base_urls, ""))
    use_sidecar(url)
    _stand_in = url
    try:
        yield
    finally:
        _stand_in = None
        _sidecars.remove(url)
        _replaced.update(replaced)


def reaches_sidecar(url: object) -> bool:
    """Whether the requests below a base URL go to a sidecar that the program has passed to `use_sidecar`."""
    return _destination(str(url)) is not None


def _base_urls(provider: _Provider, root: str) -> dict[str, str]:
    suffixes = {name: _replaced[name] and "@" + quote(_replaced[name], safe="") for name in provider.base_urls}
    return {name: f"{root}/{provider.name}{suffix}{provider.version}" for name, suffix in suffixes.items()}


def _custom_headers(provider: _Provider, headers: dict[str, str]) -> dict[str, str]:
    """The variable with the program's own headers and with these, which replace those of a parent process."""
    inherited = os.environ.get(provider.headers, "").split(provider.separator)
    own = [line for line in inherited if line and not line.startswith((_UPSTREAM_HEADER, _BUDGET_HEADER))]
    lines = own + [f"{name}: {value}" for name, value in headers.items()]
    return {provider.headers: provider.separator.join(lines)} if lines or provider.headers in os.environ else {}


def _chosen_in(value: str) -> str:
    """The base URL that the program has chosen with a variable, or "". A value at a sidecar is no choice itself."""
    for root in _sidecars:
        prefix, url = (text.replace("//localhost", "//127.0.0.1", 1) for text in (root, value))
        if f"{url}/".startswith(f"{prefix}/"):
            found = _REPLACED.fullmatch(url.removeprefix(prefix))
            return unquote(found["url"]) if found else ""
    return re.sub(r"(?<=//)[^/]*@|[?#].*", "", value.strip())  # A password or a query may be a secret.


def _stated_labels() -> dict[str, str]:
    return {name: value for name, value in asdict(labels_of_call()).items() if value}


def _is_active() -> bool:
    """False after a test's sidecar has ended, if the program has no sidecar of its own."""
    return bool(_sidecars)


def _loses_labels(base_url: str) -> bool:
    """Whether a base URL leads to the sidecar, and names no agent although the block does."""
    destination = _destination(base_url + "/")
    return destination is not None and "/agent/" not in destination.path and "agent" in _stated_labels()


def _route(url: str) -> Detour | None:
    destination = _destination(url)
    if destination is None:
        return None
    headers = {f"X-Clawd-{name.title()}": value for name, value in _stated_labels().items()}
    if destination.replaced and not _stand_in:
        headers[_UPSTREAM_HEADER] = destination.replaced
    return Detour((_stand_in or destination.sidecar) + destination.path, headers)


class _Destination(NamedTuple):
    sidecar: str
    path: str
    replaced: str = ""


def _destination(url: str) -> _Destination | None:
    """The place of a request at a sidecar, or None if the request is no model call."""
    for root in _sidecars:
        if not url.startswith(root + "/"):
            continue
        path = url.removeprefix(root)
        if found := _REPLACED.fullmatch(path):
            return _Destination(root, found["before"] + found["after"], unquote(found["url"]))
        return _Destination(root, path)
    if not _sidecars or not url.startswith(("http://", "https://")):
        return None
    parts = urlsplit(url)
    upstream = upstream_of(parts.hostname or "", parts.path or "/")
    if upstream is None:
        return None
    origin = f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"
    query = f"?{parts.query}" if parts.query else ""
    return _Destination(_sidecars[-1], f"/{upstream}{parts.path}{query}", origin)
