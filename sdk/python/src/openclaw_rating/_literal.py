"""Numbers and durations as text, such as from the environment, in the forms that the command line accepts."""

from __future__ import annotations

import math
import re
from contextlib import suppress
from fractions import Fraction
from typing import Any

_NUMBER = re.compile(r"[+-]?(\d+(_\d+)*\.?\d*|\.\d+)(e[+-]?\d{1,2})?", re.ASCII | re.IGNORECASE)
_THOUSAND = re.compile(r"\.\d{3}$")  # 1.000 is a thousand in some languages
_PART = re.compile(r"([0-9]+(?:\.[0-9]*)?|\.[0-9]+) *([^\W\d_]+) *")
_UNITS = {
    name: Fraction(length)
    for names, length in (
        ("ns", "1e-9"),
        ("us \u00b5s \u03bcs", "1e-6"),
        ("ms", "1e-3"),
        ("s sec secs second seconds", "1"),
        ("m min mins minute minutes", "60"),
        ("h hr hrs hour hours", "3600"),
        ("d day days", "86400"),
        ("w week weeks", "604800"),
    )
    for name in names.split()
}


def number(name: str, value: Any, *, whole: bool = False) -> Any:
    """A number, or its text: 1000, 010, 1_000, 1e3, 0x10."""
    if isinstance(value, str):
        text = value.strip()
        if _NUMBER.fullmatch(text):
            exact = Fraction(text.replace("_", ""))
            if not whole:
                return float(exact)
            if exact.denominator == 1 and not _THOUSAND.search(text):
                return int(exact)
        elif whole:
            with suppress(ValueError):
                return int(text, 0)
    elif hasattr(value, "__index__" if whole else "__float__") and not isinstance(value, bool):
        return int(value) if whole else value
    raise TypeError(f"{name} must be a {'whole ' if whole else ''}number, not {value!r}")


def seconds(name: str, value: Any) -> Any:
    """A number of seconds, or a duration as text: 500ms, 1h30m, 2 weeks."""
    with suppress(TypeError):
        return number(name, value)
    if isinstance(value, str) and not _PART.sub("", value.strip()):
        parts = _PART.findall(value)
        # M may be a month or a minute.
        if parts and all(unit != "M" and unit.lower() in _UNITS for _, unit in parts):
            return float(sum(Fraction(amount) * _UNITS[unit.lower()] for amount, unit in parts))
    raise TypeError(f"{name} must be a number of seconds or a duration such as 30s, 12h or 7d, not {value!r}")


def duration_text(duration: float) -> str:
    """Seconds in the largest unit of which they have more than two, rounded up to a tenth: 1.5 s, 20 min, 30 days."""
    unit = next((name for name in ("days", "h", "min") if duration > 2 * _UNITS[name]), "s")
    tenths = math.ceil(round(duration * 10 / _UNITS[unit], 6))  # The rounding removes the error of the float.
    return f"{tenths / 10:.1f}".removesuffix(".0") + f" {unit}"
