"""Avro's logical types: dates, times, timestamps, decimals, UUIDs and durations.

Each converts the underlying value to a Python object, and back from that object, from its JSON
string, or from the underlying value itself. Data that Python cannot represent, such as the year
10000 or a timestamp in nanoseconds, stays in its underlying form.
"""

import re
import struct
from collections.abc import Callable, Mapping
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any, Final
from uuid import UUID

from msgspec import Struct

DECIMAL_DIGITS_MAX: Final = 1_000
"""Converting between binary and decimal digits takes quadratic time."""

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_LOCAL_EPOCH: Final = _EPOCH.replace(tzinfo=None)
_MILLISECOND: Final = timedelta(milliseconds=1)
_MICROSECOND: Final = timedelta(microseconds=1)
_PRECISION: Final = {_MILLISECOND: ", in whole milliseconds", _MICROSECOND: ""}
_BEYOND_MICROSECONDS: Final = re.compile(r"[.,]\d{6}0*[1-9]")
_DURATION: Final = struct.Struct("<III")
_DURATION_FIELDS: Final = ("months", "days", "milliseconds")
_UUID_BYTES: Final = 16

CONVERSION_ERRORS: Final = (ValueError, TypeError, ArithmeticError, struct.error)


class LogicalType(Struct, frozen=True):
    """Two conversions, which raise one of :data:`CONVERSION_ERRORS` for an unsuitable value."""

    expected: str
    """What to write, for error messages."""
    python: type
    to_python: Callable[[Any], object]
    to_avro: Callable[[Any], object]


def logical_type(underlying: str, properties: Mapping[str, Any]) -> LogicalType | None:
    """Return a schema's logical type; ``None`` if it is unknown or invalid, as Avro specifies."""
    name = properties.get("logicalType")
    size_bytes = properties["size"] if underlying == "fixed" else None
    if name == "decimal" and underlying in {"bytes", "fixed"}:
        precision, scale = properties.get("precision"), properties.get("scale", 0)
        if type(precision) is int and type(scale) is int:
            is_valid = 0 <= scale <= precision <= DECIMAL_DIGITS_MAX and precision > 0
            return _decimal(precision, scale, size_bytes) if is_valid else None
    if not isinstance(name, str):
        return None
    return _SIMPLE.get((name, size_bytes if underlying == "fixed" else underlying))


def _decimal(precision: int, scale: int, size_bytes: int | None) -> LogicalType:
    def to_python(data: bytes) -> Decimal:
        if len(data) > DECIMAL_DIGITS_MAX:
            raise ValueError
        return Decimal(f"{int.from_bytes(data, signed=True)}e-{scale}")

    def to_avro(value: object) -> bytes:
        if isinstance(value, bytes):
            return value
        number = value if type(value) is Decimal else Decimal(str(value))
        if not number.is_finite() or (
            number and not -scale <= number.adjusted() < precision - scale
        ):
            raise ValueError
        numerator, denominator = number.as_integer_ratio()
        unscaled, rest = divmod(numerator * 10**scale, denominator)
        if rest:
            raise ValueError
        length = size_bytes or max(unscaled, ~unscaled).bit_length() // 8 + 1
        return int(unscaled).to_bytes(length, signed=True)

    expected = (
        f"a number with at most {precision - scale} digits before the point and {scale} after"
    )
    return LogicalType(expected, Decimal, to_python, to_avro)


def _timestamp(epoch: datetime, unit: timedelta) -> LogicalType:
    def to_avro(value: Any) -> int:
        if type(value) is int:
            return value
        moment = value if type(value) is datetime else _parsed(datetime, value)
        return _whole(moment - epoch, unit)

    expected = (
        "a timestamp with a time zone, such as 2026-01-31T12:00:00Z"
        if epoch.tzinfo
        else "a timestamp without a time zone, such as 2026-01-31T12:00:00"
    )
    return LogicalType(expected + _PRECISION[unit], datetime, lambda n: epoch + n * unit, to_avro)


def _time(unit: timedelta) -> LogicalType:
    def to_python(count: int) -> time:
        if (count * unit).days:
            raise ValueError
        return (_LOCAL_EPOCH + count * unit).time()

    def to_avro(value: Any) -> int:
        if type(value) is int:
            return value
        of_day = _parsed(time, value)
        return _whole(datetime.combine(_LOCAL_EPOCH, of_day) - _LOCAL_EPOCH, unit)

    expected = f"a time without a time zone, such as 12:30:00{_PRECISION[unit]}"
    return LogicalType(expected, time, to_python, to_avro)


def _whole(span: timedelta, unit: timedelta) -> int:
    if unit is _MILLISECOND and span.microseconds % 1000:
        raise ValueError
    return span // unit


def _parsed(cls: Any, value: object) -> Any:
    """Return a time, which Python would truncate if it had nanoseconds."""
    if getattr(value, "nanosecond", 0):  # of pandas
        raise ValueError
    if not isinstance(value, str):
        return value
    if _BEYOND_MICROSECONDS.search(value):
        raise ValueError
    return cls.fromisoformat(value)


def _days(value: Any) -> int:
    if type(value) is int:
        return value
    day: date = date.fromisoformat(value) if isinstance(value, str) else value
    return (day - _EPOCH.date()).days


def _uuid_text(value: object) -> str:
    UUID(str(value))
    return str(value)


def _duration(value: object) -> bytes:
    if isinstance(value, bytes):
        return value
    if not isinstance(value, Mapping) or set(value) != set(_DURATION_FIELDS):
        raise TypeError
    return _DURATION.pack(*(value[name] for name in _DURATION_FIELDS))


_SIMPLE: Final[Mapping[tuple[str, object], LogicalType]] = {
    ("date", "int"): LogicalType(
        "a date such as 2026-01-31", date, lambda days: _EPOCH.date() + timedelta(days), _days
    ),
    ("time-millis", "int"): _time(_MILLISECOND),
    ("time-micros", "long"): _time(_MICROSECOND),
    ("timestamp-millis", "long"): _timestamp(_EPOCH, _MILLISECOND),
    ("timestamp-micros", "long"): _timestamp(_EPOCH, _MICROSECOND),
    ("local-timestamp-millis", "long"): _timestamp(_LOCAL_EPOCH, _MILLISECOND),
    ("local-timestamp-micros", "long"): _timestamp(_LOCAL_EPOCH, _MICROSECOND),
    ("uuid", "string"): LogicalType("a UUID", str, str, _uuid_text),
    ("uuid", _UUID_BYTES): LogicalType(
        "a UUID",
        UUID,
        lambda data: UUID(bytes=data),
        lambda value: value if isinstance(value, bytes) else UUID(str(value)).bytes,
    ),
    ("duration", _DURATION.size): LogicalType(
        "an object with months, days and milliseconds",
        dict,
        lambda data: dict(zip(_DURATION_FIELDS, _DURATION.unpack(data), strict=True)),
        _duration,
    ),
}
