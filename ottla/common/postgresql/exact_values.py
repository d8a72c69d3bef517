"""Decides whether one of PostgreSQL's types stores a value unchanged.

PostgreSQL accepts much that it then changes. It rounds numbers and seconds, drops a time's zone or
assumes its own, reads ``n`` as false and ``now`` as the time, and truncates some text. So each type
accepts only the formats that are listed here. Values that PostgreSQL rejects, such as 30 February,
are not checked twice.
"""

import base64
import json
import math
import re
import struct
from collections.abc import Callable
from contextlib import suppress
from datetime import date, time, timedelta
from decimal import Context, Decimal
from functools import partial
from typing import Final
from uuid import UUID

import msgspec

from ottla.common.postgresql.column_types import (
    FLOATS,
    INTEGER_BITS,
    LOCAL,
    ZONED,
    modifiers_of,
    plain_name,
)
from ottla.common.postgresql.names import NAME_BYTES_MAX

type Convert = Callable[[object], object]
"""Returns what to send for a value; ``None`` if the type would not store it unchanged."""

_INTEGER: Final = re.compile(r"0|-?[1-9][0-9]{0,18}")
_DECIMAL: Final = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]{1,6})?")
_NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")
_UUID: Final = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)

_DATE: Final = r"\+?\d{4,}-\d\d-\d\d"
_TIME: Final = r"(?:[01]\d|2[0-3]):[0-5]\d(?::[0-5]\d(?:\.(?P<fraction>\d+))?)?"
_ZONE: Final = r" ?(?:Z|UTC|[+-]\d\d(?::?\d\d){0,2})"
_TIMES: Final = {
    "date": rf"{_DATE}Z?(?: BC)?|-?infinity",
    LOCAL: rf"{_DATE}[T ]{_TIME}(?P<utc>Z)?(?: BC)?|-?infinity",
    ZONED: rf"{_DATE}[T ]{_TIME}{_ZONE}(?: BC)?|-?infinity",
    "time without time zone": rf"(?:{_TIME}|24:00:00)(?P<utc>Z)?",
    "time with time zone": rf"(?:{_TIME}|24:00:00){_ZONE}",
}
"""A captured table's dates and times end with Z even if they have no zone."""

_UNITS: Final = ("year", "month", "day", "hour", "minute", "second")
_INTERVAL: Final = re.compile(
    r"(?P<sign>-?)P(?:(?P<year>-?\d+)Y)?(?:(?P<month>-?\d+)M)?(?:(?P<day>-?\d+)D)?(?:T"
    r"(?:(?P<hour>-?\d+)H)?(?:(?P<minute>-?\d+)M)?(?:(?P<second>-?\d+(?:\.(?P<fraction>\d+))?)S)?)?"
)
_OF_POSTGRESQL: Final = re.compile(
    r"(?:[+-]?\d+ (?:year|mon|month|week|day|hour|minute|second)s? ?)*"
    r"(?:[+-]?\d+:[0-5]\d:[0-5]\d(?:\.(?P<fraction>\d+))?)?"
)
_OF_PROTOBUF: Final = re.compile(r"\A(-?)([\d.]+)s\Z")
_SECONDS_DIGITS: Final = 6
_INTEGERS_MAX: Final = {"<f": 2**24, "<d": 2**53}
_MONEY: Final = (19, 2)
_TEXT_BYTES_MAX: Final = {"name": NAME_BYTES_MAX, '"char"': 1}
_ENCODER: Final = msgspec.json.Encoder(decimal_format="number", enc_hook=str)


def json_text(value: object) -> str:
    """Return JSON in which a decimal is a number with all its digits."""
    return _ENCODER.encode(value).decode()


def is_text(kind: str) -> bool:
    """Whether a type stores strings as such."""
    return plain_name(kind) in {"text", "character varying", "character", *_TEXT_BYTES_MAX}


def converter(kind: str, *, reads_text: bool, ignores_utc: bool) -> Convert:
    """Return the function for a type that is neither JSON nor an array.

    With ``reads_text``, a string may stand for a value of another type, and the reverse. With
    ``ignores_utc``, a time without a zone may end with Z.
    """
    name, modifiers = plain_name(kind), modifiers_of(kind)
    if is_text(kind):
        return partial(_text, name, modifiers[0] if modifiers else None, reads_text)
    convert: Convert
    if name in INTEGER_BITS:
        convert = _integer
    elif name in FLOATS:
        convert = partial(_number, partial(_is_float, "<f" if name == "real" else "<d"))
    elif name in {"numeric", "money"}:
        convert = partial(_number, partial(_has_digits, _MONEY if name == "money" else modifiers))
    elif name in _TIMES:
        digits = modifiers[0] if modifiers else _SECONDS_DIGITS
        convert = partial(_time, re.compile(_TIMES[name], re.ASCII), digits, ignores_utc)
    elif name.startswith("interval"):
        last_unit = name.rpartition(" ")[2] if " " in name else "second"
        convert = partial(_interval, last_unit, modifiers[0] if modifiers else _SECONDS_DIGITS)
    else:
        convert = {"boolean": _boolean, "uuid": _uuid, "bytea": _bytes}.get(name, _other)
    return convert if reads_text else lambda it: None if isinstance(it, str) else convert(it)


def _text(name: str, length: int | None, reads_others: bool, value: object) -> str | None:  # noqa: FBT001
    if isinstance(value, str):
        text = value
    elif isinstance(value, UUID | date | time):
        text = str(value)
    elif reads_others and not isinstance(value, bytes):
        text = json.dumps(value) if isinstance(value, float) else json_text(value)
    else:
        return None
    if name in _TEXT_BYTES_MAX:
        return text if len(text.encode()) <= _TEXT_BYTES_MAX[name] else None
    is_padded = name == "character" and text.endswith(" ") and len(text) != length
    return None if is_padded or len(text) > (length or len(text)) else text


def _integer(value: object) -> int | None:
    if isinstance(value, str | Decimal) and _INTEGER.fullmatch(str(value)):
        return int(value)
    return value if type(value) is int else None


def _number(is_exact: Callable[[Decimal], bool], value: object) -> object:
    """An application's own float may be rounded, because a sum such as 0.1 + 0.2 is inexact."""
    if isinstance(value, float):
        return value if math.isfinite(value) else json.dumps(value)
    if isinstance(value, bool) or not isinstance(value, int | Decimal | str):
        return None
    text = str(value)
    is_stored = text in _NOT_FINITE or (_DECIMAL.fullmatch(text) and is_exact(Decimal(text)))
    return text if is_stored else None


def _is_float(layout: str, number: Decimal) -> bool:
    """Whether the nearest float is the number, to as many digits as that has."""
    if not number.as_tuple().exponent and abs(number) > _INTEGERS_MAX[layout]:
        return False  # PostgreSQL would show other digits, even of a power of two.
    try:
        (nearest,) = struct.unpack(layout, struct.pack(layout, float(number)))
    except OverflowError:
        return False
    return Context(prec=len(number.as_tuple().digits)).create_decimal(nearest) == number


def _has_digits(modifiers: tuple[int, int] | list[int], number: Decimal) -> bool:
    if not modifiers or not number:
        return True
    precision, scale = modifiers
    exact = number.normalize(Context(prec=len(number.as_tuple().digits)))
    return int(exact.as_tuple().exponent) >= -scale and exact.adjusted() < precision - scale


def _boolean(value: object) -> bool | None:
    if isinstance(value, str):
        return {"true": True, "false": False}.get(value)
    return value if isinstance(value, bool) else None


def _time(form: re.Pattern[str], digits: int, ignores_utc: bool, value: object) -> str | None:  # noqa: FBT001
    text = value.isoformat() if isinstance(value, date | time) else value
    if not isinstance(text, str) or (found := form.fullmatch(text)) is None:
        return None
    parts = found.groupdict("")
    is_rounded = len(parts.get("fraction", "").rstrip("0")) > digits
    return None if is_rounded or (parts.get("utc") and not ignores_utc) else text.removeprefix("+")


def _interval(last_unit: str, digits: int, value: object) -> str | None:
    text = msgspec.to_builtins(value) if isinstance(value, timedelta) else value
    if not isinstance(text, str):
        return None
    if last_unit == "second" and (found := _OF_POSTGRESQL.fullmatch(text)):
        return text if len(found["fraction"] or "") <= digits else None
    if (found := _INTERVAL.fullmatch(_OF_PROTOBUF.sub(r"\1PT\2S", text))) is None:
        return None
    dropped = (found[each] or 0 for each in _UNITS[_UNITS.index(last_unit) + 1 :])
    if any(map(Decimal, dropped)) or len((found["fraction"] or "").rstrip("0")) > digits:
        return None
    # PostgreSQL takes no sign before the P, and reads the seconds of that form as a float.
    sign = -1 if found["sign"] else 1
    return " ".join(f"{sign * Decimal(found[each] or 0):+f} {each}" for each in _UNITS)


def _uuid(value: object) -> str | None:
    return (
        str(value).lower()
        if isinstance(value, str | UUID) and _UUID.fullmatch(str(value))
        else None
    )


def _bytes(value: object) -> str | None:
    if isinstance(value, str):
        if value.startswith("\\x"):
            return value
        with suppress(ValueError):
            value = base64.b64decode(value, validate=True)
    return f"\\x{value.hex()}" if isinstance(value, bytes | bytearray | memoryview) else None


def _other(value: object) -> object:
    """The text of an enum, a range, an address and the like is exact, or PostgreSQL rejects it."""
    return None if isinstance(value, bool | int | float | Decimal | list | dict) else str(value)
