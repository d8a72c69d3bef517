"""Parts of messages, worded the same way by brokers, commands and the console."""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Final

_UNITS: Final = ((86_400, "d"), (3_600, "h"), (60, "min"), (1, "s"))
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_SECOND_MS: Final = 1_000
_THOUSAND: Final = 1_000
_NAMED_MAX: Final = 5


def plural(count: int, one: str, other: str = "") -> str:
    """Return the word that agrees with ``count``: ``plural(2, "has", "have")`` is ``have``.

    ``other`` defaults to ``one`` with an ``s``.
    """
    return one if count == 1 else other or f"{one}s"


def counted(count: int, one: str, other: str = "") -> str:
    """Return a number with its noun: ``1 partition``, ``1,200 partitions``."""
    return f"{count:,} {plural(count, one, other)}"


def named(names: Sequence[object]) -> str:
    """Return the first few names of a list: ``a, b, c, d, e and 2 more``."""
    shown = ", ".join(map(str, names[:_NAMED_MAX]))
    return f"{shown} and {len(names) - _NAMED_MAX:,} more" if len(names) > _NAMED_MAX else shown


def why_invalid(error: Exception) -> str:
    """Return why a value could not be parsed or encoded.

    Python reports deep nesting as a stack overflow, which reads like a crash.
    """
    return "it is nested too deeply" if isinstance(error, RecursionError) else str(error)


def duration(duration_ms: float) -> str:
    """Return a duration in its largest unit and the next: ``250 ms``, ``1 h 15 min``, ``7 d``.

    The rest is truncated. A negative duration, which clocks that differ can produce, is ``0 s``.
    """
    if 1 <= duration_ms < _SECOND_MS:
        return f"{int(duration_ms)} ms"
    left = max(0, int(duration_ms) // _SECOND_MS)
    parts = []
    for seconds, unit in [each for each in _UNITS if each[0] <= left][:2]:
        count, left = divmod(left, seconds)
        if count:
            parts.append(f"{count:,} {unit}")
    return " ".join(parts) or "0 s"


def iso_text_of(timestamp_ms: int) -> str | None:
    """Return a time in UTC such as ``2026-01-31T12:00:00.000Z``; ``None`` after the year 9999."""
    try:
        moment = _EPOCH + timedelta(milliseconds=timestamp_ms)
    except OverflowError:
        return None
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def as_time(time_ms: int) -> str:
    """Return a time in a form that ``--until`` accepts; after the year 9999, its milliseconds."""
    return iso_text_of(time_ms) or f"{time_ms} ms"


def as_size(size_bytes: float) -> str:
    """Return a number of bytes as people read it: ``1.5 MB``."""
    for unit in ("bytes", "kB", "MB", "GB"):
        if size_bytes < _THOUSAND:
            return f"{size_bytes:,.0f} {unit}" if unit == "bytes" else f"{size_bytes:,.1f} {unit}"
        size_bytes /= _THOUSAND
    return f"{size_bytes:,.1f} TB"
