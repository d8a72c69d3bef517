"""Parses points in time: a duration ago, milliseconds since 1970, or a date."""

from __future__ import annotations

import re
from datetime import datetime
from typing import Final

_UNITS_MS: Final = {
    "ms": 1,
    "s": 1_000,
    "m": 60_000,
    "h": 3_600_000,
    "d": 86_400_000,
    "w": 604_800_000,
}
_PART = re.compile(r"([0-9]{1,18})(ms|s|m|h|d|w)")
_AGO = re.compile(rf"({_PART.pattern})+")

_PROBABLY_SECONDS: Final = range(10**9, 10**10)
"""What ``date +%s`` prints from 2001 to 2286. As milliseconds all of it is in the first months of
1970, and a user who means that can write it as a date."""


def duration_ms_of(text: str) -> int:
    """Return the milliseconds of a duration such as ``1h30m``; :exc:`ValueError` otherwise."""
    if not _AGO.fullmatch(text):
        raise ValueError(f"{text!r} is not a valid duration; specify one such as 90s, 1h30m or 7d")
    return sum(int(number) * _UNITS_MS[unit] for number, unit in _PART.findall(text))


def timestamp_of(text: str, *, now_ms: int) -> int:
    """Return the milliseconds since 1970 that ``text`` means.

    It is ``1h30m`` (so long ago), a number of milliseconds, or ISO 8601 (local without a zone).
    Raises :exc:`ValueError`, with a sentence for its writer, for anything else.
    """
    if _AGO.fullmatch(text):
        return max(0, now_ms - duration_ms_of(text))
    try:
        timestamp_ms = int(text) if text.isdecimal() else _iso_ms(text)
    except (ValueError, OverflowError):
        timestamp_ms = -1
    if not 0 <= timestamp_ms < 1 << 63:
        raise ValueError(
            f"{text!r} is not a valid time; specify a duration (90s, 1h30m or 7d ago), "
            "milliseconds since 1970, or a time such as 2026-01-31T12:00:00Z"
        )
    if timestamp_ms in _PROBABLY_SECONDS and text.isdecimal():
        raise ValueError(
            f"{text} milliseconds since 1970 is a time before May 1970; if you meant seconds, "
            f"write {text}000"
        )
    return timestamp_ms


def _iso_ms(text: str) -> int:
    return int(datetime.fromisoformat(text).timestamp() * 1000)
