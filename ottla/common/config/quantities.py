"""Parses the numbers, durations and sizes that people type.

Text with two plausible readings, such as ``1,5``, ``1.000`` or ``10M``, is rejected. Every function
raises :exc:`ValueError` with a sentence for the user.
"""

import re
from decimal import Decimal
from typing import Final

_UNITS_MS: Final = {
    "ms": 1,
    "s": 1_000,
    "min": 60_000,
    "m": 60_000,
    "h": 3_600_000,
    "d": 86_400_000,
    "w": 604_800_000,
} | {
    word + ending: unit_ms
    for word, unit_ms in (
        ("second", 1_000),
        ("minute", 60_000),
        ("hour", 3_600_000),
        ("day", 86_400_000),
        ("week", 604_800_000),
    )
    for ending in ("", "s")
}
_UNIT: Final = "|".join(sorted(_UNITS_MS, key=len, reverse=True))
_PART: Final = re.compile(rf"([0-9]{{1,18}}) ?({_UNIT}) ?")
DURATION: Final = re.compile(rf"({_PART.pattern})+")

_UNITS_BYTES: Final = {"B": 1, "KB": 1_000} | {
    unit: base**power
    for power, prefix in enumerate("kMGT", start=1)
    for unit, base in ((f"{prefix}B", 1_000), (f"{prefix.upper()}iB", 1_024))
}
_SIZE: Final = re.compile(r"([0-9][0-9.,_]*) ?([A-Za-z]+)")

_NUMBER: Final = re.compile(
    r"[-+]?([0-9]{1,30}(_[0-9]{1,30}){0,9}|[1-9][0-9]{0,2}(,[0-9]{3}){1,9}|(?=\.[0-9]))"
    r"(\.[0-9]{0,30})?([eE][-+]?[0-9]{1,2})?"
)
POINT_OR_THOUSANDS: Final = re.compile(r"[-+]?[1-9][0-9]{0,2}\.[0-9]{3}")
"""A number that is a thousand times larger where the decimal separator is a comma."""

_SIZE_KEY: Final = re.compile(r"(.*[._])?(bytes|byte_rate)([._].*)?|.*\.throttled\.rate")


def number_of(text: str) -> Decimal:
    """Return a number such as ``1500``, ``1,500``, ``1_500``, ``1.5`` or ``1e6``."""
    if not _NUMBER.fullmatch(text := text.strip()):
        raise ValueError(f"{text!r} is not a number; write it like 1500 or 1.5")
    return Decimal(text.replace(",", ""))


def whole_number_of(text: str) -> int:
    """Return a number that has no fraction."""
    number = _unambiguous_number_of(text)
    if number != int(number):
        raise ValueError(f"{text!r} is not a whole number")
    return int(number)


def duration_ms_of(text: str) -> int:
    """Return the milliseconds of a duration such as ``1h30m``. Only 0 needs no unit."""
    if (text := text.strip()) == "0":
        return 0
    parts = {_UNITS_MS[unit]: int(number) for number, unit in _PART.findall(text)}
    if not DURATION.fullmatch(text) or len(parts) < len(_PART.findall(text)):
        raise ValueError(f"{text!r} is not a valid duration; specify one such as 90s, 1h30m or 7d")
    return sum(unit_ms * number for unit_ms, number in parts.items())


def size_bytes_of(text: str) -> int:
    """Return the bytes of a size such as ``1000``, ``1.5GB`` or ``64MiB``."""
    size = _SIZE.fullmatch(text := text.strip())
    if size is None:
        return whole_number_of(text)
    if size[2] not in _UNITS_BYTES:
        raise ValueError(
            f"{text!r} has an unknown or ambiguous unit; use kB, MB, GB or TB for powers of 1,000, "
            "and KiB, MiB, GiB or TiB for powers of 1,024"
        )
    return int(_unambiguous_number_of(size[1]) * _UNITS_BYTES[size[2]])


def setting_text_of(key: str, text: str) -> str:
    """Return the value of a setting without a unit: ``7d`` for ``retention.ms`` is 604800000.

    Text without a unit is returned unchanged, for the setting's own validation.
    """
    if not re.fullmatch(r" *[0-9].*[A-Za-z] *", text):
        return text
    try:
        if key.endswith(".ms"):
            return str(duration_ms_of(text))
        return str(size_bytes_of(text)) if _SIZE_KEY.fullmatch(key) else text
    except ValueError as error:
        raise ValueError(f"{key}: {error}") from None


def quota_of(key: str, text: str) -> float:
    """Return the value of a quota; a byte rate may have a unit, such as ``MB`` or ``MB/s``."""
    text = text.strip().removesuffix("/s")
    is_size = _SIZE_KEY.fullmatch(key) and _SIZE.fullmatch(text.strip())
    return float(size_bytes_of(text) if is_size else _unambiguous_number_of(text))


def _unambiguous_number_of(text: str) -> Decimal:
    if POINT_OR_THOUSANDS.fullmatch(text.strip()):
        raise ValueError(
            f"{text!r} is ambiguous; write {text.replace('.', '')}, or {text}0 for the fraction"
        )
    return number_of(text)
