"""The names that a node accepts for agents, limits and tags."""

from __future__ import annotations

import hashlib
import re

from ._calls import name_of
from ._models import decimal

FORGET_IDLE = "forget-idle:"
"""Nodes forget an idle bucket if the name of its limit or of its agent begins with this."""

_MAX_NAME_BYTES = 128
_MAX_TAG_BYTES = 64
_MAX_LIMIT_BYTES = 39  # A node shows a longer name in another form.
# No name may contain a control character, half a character, or an API key.
_FORBIDDEN = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]|ock_[0-9a-f]{16}_")


def fit_name(key: str, forget_idle: bool = False) -> str:
    """An invalid key keeps its beginning, so that patterns still match, and gets a hash."""
    name = FORGET_IDLE + name_of(key) if forget_idle else name_of(key)
    encoded = name.encode(errors="surrogatepass")
    if len(encoded) <= _MAX_NAME_BYTES and not _FORBIDDEN.search(name) and name not in ("", ".", ".."):
        return name
    beginning = re.split(r"[^ -~]", _FORBIDDEN.split(name)[0])[0]
    return f"{beginning[:90]}~{hashlib.sha256(encoded).hexdigest()[:32]}"


def limit_name(capacity: int, refill_rate: float, interval_seconds: float, prefix: str, *, is_marked: bool) -> str:
    """The name of an adapter's limit, as all SDKs form it. With `is_marked`, the nodes forget its idle buckets."""
    amount = f"{capacity}" if refill_rate == capacity else f"{capacity}+{decimal(refill_rate)}"
    name = f"{FORGET_IDLE if is_marked else ''}{amount}/{decimal(interval_seconds)}s {prefix}".rstrip()
    if len(name) <= _MAX_LIMIT_BYTES:
        return name
    return f"{name[:26]}~{hashlib.sha256(name.encode()).hexdigest()[:12]}"


def checked_tag(tag: str) -> str:
    """A node sees a tag only after the call, and would then refuse the whole bill."""
    if tag and (fit_name(tag) != tag or len(tag.encode()) > _MAX_TAG_BYTES):
        raise ValueError(f"a tag must have at most {_MAX_TAG_BYTES} bytes, and no control character or API key")
    return tag
