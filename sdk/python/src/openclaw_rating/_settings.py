"""What a client was told, by arguments first and by the environment second."""

from __future__ import annotations

import codecs
import os
import re
import ssl
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, fields
from fractions import Fraction
from functools import partial
from pathlib import Path
from typing import Any, Literal

import httpx2

from ._errors import ConfigurationError
from ._literal import number, seconds

KVSession = Literal["fallback", "strict", "off"]
OnUnavailable = Literal["local", "deny", "allow", "raise"]
LocalShare = float | Literal["auto"]

DEFAULT_URL = "http://127.0.0.1:8080"
DEFAULT_TIMEOUT = httpx2.Timeout(2.0, connect=1.0)
DEFAULT_AI_TIMEOUT = httpx2.Timeout(120.0, connect=5.0)
DEFAULT_SHARE = Fraction(1, 2)
WRAPPING = " \t\r\n\v\f\0\ufeff"


@dataclass(frozen=True, slots=True, repr=False)
class Settings:
    """The settings of one client; see `OpenClawClient` for what they mean."""

    urls: tuple[str, ...]
    api_key: str | None = None
    timeout: httpx2.Timeout = field(default_factory=lambda: DEFAULT_TIMEOUT)
    max_retries: int = 2
    on_unavailable: OnUnavailable = "local"
    local_share: Fraction | None = DEFAULT_SHARE  # None: one part for each known node
    max_local_keys: int = 10_000
    exactly_once: bool = False
    agent: str | None = None
    ai_url: str | None = None
    ai_key: str | None = None
    ai_timeout: httpx2.Timeout = field(default_factory=lambda: DEFAULT_AI_TIMEOUT)
    tls: ssl.SSLContext | None = None  # None: the system's authorities, and no certificate of our own
    clock: Callable[[], int] = time.monotonic_ns
    kv_session: KVSession = "fallback"
    close_wait: float = 30.0
    unknown_calls_per_minute: int = 0
    tls_files: tuple[str | None, str | None, str | None] = None, None, None

    def current_tls(self) -> ssl.SSLContext | None:
        """The context for TLS. It is made anew if gevent has replaced its class, because it would block."""
        is_outdated = self.tls is not None and type(self.tls) is not ssl.SSLContext
        return _tls(*self.tls_files) if is_outdated else self.tls

    def __reduce__(self) -> tuple[Any, ...]:
        """What is pickled: everything but secrets, and what belongs to this process."""
        state = {one.name: getattr(self, one.name) for one in fields(self)}
        state.update(api_key=None, ai_key=None, tls=None, clock=time.monotonic_ns, urls=tuple(map(shown, self.urls)))
        state["ai_url"] = self.ai_url and shown(self.ai_url)
        return partial(Settings, **state), ()

    def __repr__(self) -> str:
        return f"Settings({', '.join(map(shown, self.urls))}, on_unavailable={self.on_unavailable!r})"

    def __setstate__(self, state: dict[str, object]) -> None:
        for name, value in state.items():
            object.__setattr__(self, name, value)


def settings(
    api_key: str | None,
    base_url: str | Sequence[str] | None,
    timeout: float | httpx2.Timeout | None,
    max_retries: int,
    on_unavailable: OnUnavailable,
    local_share: LocalShare,
    max_local_keys: int,
    exactly_once: bool,
    agent: str | None,
    ai_base_url: str | None,
    ai_api_key: str | None,
    ai_timeout: float | httpx2.Timeout | None,
    ca_file: str | None,
    client_cert_file: str | None,
    client_key_file: str | None,
    clock: Callable[[], int] | None,
    kv_session: KVSession = "fallback",
    close_wait: float = 30.0,
    unknown_calls_per_minute: int = 0,
) -> Settings:
    """Check what was given, and fill in the rest."""
    max_retries = number("max_retries", max_retries, whole=True)
    max_local_keys = number("max_local_keys", max_local_keys, whole=True)
    if not isinstance(exactly_once, bool):
        raise TypeError(f"exactly_once must be True or False, not {exactly_once!r}")
    if max_retries < 0:
        raise ValueError(f"max_retries must not be negative, not {max_retries}")
    if on_unavailable not in ("local", "deny", "allow", "raise"):
        raise ValueError(f"on_unavailable must be local, deny, allow or raise, not {on_unavailable!r}")
    if kv_session not in ("fallback", "strict", "off"):
        raise ValueError(f"kv_session must be fallback, strict or off, not {kv_session!r}")
    close_wait = float(seconds("close_wait", close_wait))
    if not close_wait >= 0:
        raise ValueError(f"close_wait must not be negative, not {close_wait}")
    if max_local_keys < 1:
        raise ValueError(f"max_local_keys must be at least 1, not {max_local_keys}")
    unknown_calls_per_minute = number("unknown_calls_per_minute", unknown_calls_per_minute, whole=True)
    if unknown_calls_per_minute < 0:
        raise ValueError(f"unknown_calls_per_minute must not be negative, not {unknown_calls_per_minute}")
    ai_url, ai_key = _upstream(ai_base_url, ai_api_key)
    urls = _urls(base_url)
    if not base_url and _addresses("CLAWD_ADDR"):
        # The files that the commands use belong to CLAWD_ADDR.
        ca_file = ca_file or _env("OPENCLAW_CA_FILE") or _env("CLAWD_CA_FILE")
        if not client_cert_file and not _env("OPENCLAW_CLIENT_CERT_FILE") and _env("CLAWD_CLIENT_CERT_FILE"):
            client_cert_file = _env("CLAWD_CLIENT_CERT_FILE")
            client_key_file = client_key_file or _env("CLAWD_CLIENT_KEY_FILE")
    return Settings(
        urls=urls,
        api_key=secret("api_key", api_key) or _key_of_environment(),
        timeout=_timeout("timeout", timeout, DEFAULT_TIMEOUT),
        max_retries=max_retries,
        on_unavailable=on_unavailable,
        local_share=_share(local_share),
        max_local_keys=max_local_keys,
        exactly_once=exactly_once,
        agent=agent or _env("OPENCLAW_AGENT"),
        ai_url=ai_url,
        ai_key=secret("ai_api_key", ai_key),
        ai_timeout=_timeout("ai_timeout", ai_timeout, DEFAULT_AI_TIMEOUT),
        tls=_tls(ca_file, client_cert_file, client_key_file),
        clock=clock or time.monotonic_ns,
        kv_session=kv_session,
        close_wait=close_wait,
        unknown_calls_per_minute=unknown_calls_per_minute,
        tls_files=(ca_file, client_cert_file, client_key_file),
    )


def _env(name: str) -> str | None:
    """A setting from the environment, where files leave quotes around it."""
    return plain(os.environ.get(name, "")) or None


def plain(text: str) -> str:
    """Text without what files and shells leave around it: spaces, line ends, a byte-order mark, quotes."""
    text = text.strip(WRAPPING)
    if len(text) > 1 and text[0] == text[-1] and text[0] in "\"'":
        text = text[1:-1].strip(WRAPPING)
    return text


def secret(name: str, given: str | None) -> str | None:
    """A key as it can be sent; None when there is none. What is wrong with it is said without showing it."""
    if given is None:
        return None
    if not isinstance(given, str):
        raise TypeError(f"{name} must be text, not {type(given).__name__}")
    key = plain(given)
    if not (key.isascii() and key.isprintable() and " " not in key):
        raise ConfigurationError(f"{name} holds spaces, line breaks or other characters that no key has")
    return key or None


def _tls(ca_file: str | None, cert_file: str | None, key_file: str | None) -> ssl.SSLContext | None:
    """Whom `https://` nodes are believed by, and what shows them who we are. None when nothing of that is told."""
    ca_file = ca_file or _env("OPENCLAW_CA_FILE")
    cert_file = cert_file or _env("OPENCLAW_CLIENT_CERT_FILE")
    key_file = key_file or _env("OPENCLAW_CLIENT_KEY_FILE")
    if key_file and not cert_file:
        raise ConfigurationError("client_key_file needs client_cert_file")
    if not ca_file and not cert_file:
        return None
    context = ssl.create_default_context()
    reading = "ca_file"
    try:
        if ca_file:
            _believe(context, Path(ca_file))
        if cert_file:
            reading = "client_cert_file or client_key_file"
            # Without a password to ask for on the terminal: a key that needs one is an error.
            context.load_cert_chain(cert_file, key_file, password="")
    except (OSError, ValueError) as exc:
        raise ConfigurationError(f"{reading} cannot be used: {exc}") from exc
    return context


def _believe(context: ssl.SSLContext, authorities: Path) -> None:
    """Believe what these authorities sign. OpenSSL finds none in text that an editor of Windows wrote."""
    data = authorities.read_bytes()
    marks = {codecs.BOM_UTF8: "utf-8-sig", codecs.BOM_UTF16_LE: "utf-16", codecs.BOM_UTF16_BE: "utf-16"}
    encoding = next((name for mark, name in marks.items() if data.startswith(mark)), None)
    if encoding is None:
        context.load_verify_locations(authorities)
    else:
        context.load_verify_locations(cadata=data.decode(encoding, "ignore").encode("ascii", "ignore").decode())


def _addresses(variable: str) -> list[str]:
    """The URLs in a variable. As for the commands, the scheme is optional, and the word `run` names no node."""
    text = _env(variable) or ""
    addresses = [plain(part).rstrip("/") for part in text.split(",") if plain(part) and text != "run"]
    return [address if "://" in address else f"http://{address}" for address in addresses]


def _urls_of_environment() -> list[str]:
    """The URLs in CLAWD_ADDR. A client that ignored OPENCLAW_URL would bill another cluster, or none."""
    urls, former = _addresses("CLAWD_ADDR"), _addresses("OPENCLAW_URL")
    if former and set(former) != set(urls):
        raise ConfigurationError("OPENCLAW_URL is not read: put the address into CLAWD_ADDR, and unset OPENCLAW_URL")
    return urls


def _key_of_environment() -> str | None:
    """The API key of a client that was given none."""
    keys = (secret(name, os.environ.get(name)) for name in ("OPENCLAW_API_KEY", "CLAWD_API_KEY"))
    return next(filter(None, keys), None)


def _urls(base_url: str | Sequence[str] | None) -> tuple[str, ...]:
    """All base URLs, without a slash at the end. A string may hold several, separated by commas."""
    given = base_url or _urls_of_environment() or DEFAULT_URL
    parts = plain(given).split(",") if isinstance(given, str) else list(given)
    urls = tuple(dict.fromkeys(plain(part).rstrip("/") for part in parts if plain(part)))
    for url in urls:
        _check_url(url)
    if not urls:
        raise ConfigurationError("base_url names no node")
    return urls


def shown(url: object) -> str:
    """A URL for messages: without the user and the password that it may have."""
    return re.sub(r"(?<=//)[^/@]*@", "", str(url))


def _check_url(url: str) -> None:
    try:
        parsed = httpx2.URL(url)
    except httpx2.InvalidURL as exc:
        raise ConfigurationError(f"{shown(url)!r} is not a URL: {exc}") from exc
    if parsed.scheme not in ("http", "https") or not parsed.host:
        raise ConfigurationError(f"{shown(url)!r} is not an http or https URL")


def _timeout(name: str, given: float | httpx2.Timeout | None, default: httpx2.Timeout) -> httpx2.Timeout:
    if given is None:
        return default
    if isinstance(given, httpx2.Timeout):
        return given
    length = seconds(name, given)
    return httpx2.Timeout(length, connect=min(length, default.connect or length))


def _share(given: LocalShare) -> Fraction | None:
    if given == "auto":
        return None
    given = number("local_share", given)
    if not (isinstance(given, (int, float)) and 0 < given <= 1):
        raise ValueError(f"local_share must be 'auto' or above 0 and at most 1, not {given!r}")
    return Fraction(given).limit_denominator(1_000_000)


def _upstream(url: str | None, key: str | None) -> tuple[str | None, str | None]:
    """Where models are called. A key from the environment is only sent to the URL it belongs with."""
    env = os.environ
    if url:
        pass
    elif env.get("OPENCLAW_AI_URL"):
        url, key = env["OPENCLAW_AI_URL"], key or env.get("OPENCLAW_AI_API_KEY")
    elif env.get("OPENAI_BASE_URL"):
        url, key = env["OPENAI_BASE_URL"], key or env.get("OPENAI_API_KEY")
    if not url:
        return None, key or None
    url = plain(url).rstrip("/")
    _check_url(url)
    return url, key or None
