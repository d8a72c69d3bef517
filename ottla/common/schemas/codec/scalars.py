"""Checks the scalars that are written in Avro and Protobuf: each is stored unchanged, or rejected.

The one exception is a fraction in a field of 32 bits, which is rounded to the nearest such number.
"""

import base64
import math
import struct
from decimal import Decimal
from types import NoneType
from typing import Any, Final
from uuid import UUID

from ottla.common.schemas.codec.base import json_number, unexpected
from ottla.common.schemas.codec.schema_types import Single
from ottla.common.schemas.codec.shapes import Convert, unchanged

NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")
_FLOAT: Final = struct.Struct("<f")

EXACT_FLOAT_END: Final = 2**53
"""From here on, a whole float may be a rounded integer."""


class JsonFraction(Decimal):
    """A JSON number with all its digits, which errors show as it was written."""

    def __repr__(self) -> str:
        return str(self)


def _null(value: object) -> None:
    if value is not None:
        raise unexpected("null", value)


NULL: Final = Single(name="null", python=NoneType, store=_null)


def boolean(value: object) -> bool:
    """Check a boolean."""
    if value is not True and value is not False:
        raise unexpected("true or false", value)
    return value


def integer(bits: int, *, is_signed: bool = True, convert: Convert = unchanged) -> Convert:
    """Return the check of an integer. ``convert`` may make one of another value."""
    start, end = (-(1 << (bits - 1)), 1 << (bits - 1)) if is_signed else (0, 1 << bits)
    expected = f"{'an' if is_signed else 'an unsigned'} integer of {bits} bits"

    def store(value: Any) -> object:
        number = value if type(value) is int else convert(value)
        if type(number) is not int or not start <= number < end:
            raise unexpected(expected, value)
        return number

    return store


def whole(value: Any) -> object:
    """Return ``5`` for ``5.0``, which pandas has beside a gap, and any other value unchanged."""
    is_number = isinstance(value, float) or (isinstance(value, Decimal) and value.is_finite())
    if is_number and -EXACT_FLOAT_END < value < EXACT_FLOAT_END and value == int(value):
        return int(value)
    return value


def double(value: Any) -> float:
    """Check a number of 64 bits."""
    return value if type(value) is float else _number(value, is_single=False)


def single(value: Any) -> float:
    """Check a number of 32 bits."""
    return _number(value, is_single=True)


def rounded(value: Any, *, is_single: bool) -> float:
    """Return the nearest finite number; raises :exc:`OverflowError` or :exc:`ValueError`."""
    if not math.isfinite(number := float(value)):
        raise OverflowError
    return float(_FLOAT.unpack(_FLOAT.pack(number))[0]) if is_single else number


def _number(value: Any, *, is_single: bool) -> float:
    if isinstance(value, str) and value in NOT_FINITE:
        return float(value)
    if not isinstance(value, int | float | Decimal) or isinstance(value, bool):
        raise unexpected("a number", value)
    try:
        number: float = _FLOAT.unpack(_FLOAT.pack(value))[0] if is_single else float(value)
    except OverflowError, ValueError, struct.error:
        is_kept = False
    else:
        if not math.isfinite(number):
            is_kept = not Decimal(value).is_finite()
        elif isinstance(value, float | JsonFraction):
            is_kept = bool(number) == bool(value)
        else:
            is_kept = value in (number, Decimal(str(json_number(number, is_single=is_single))))
    if not is_kept:
        raise unexpected(f"a number of {32 if is_single else 64} bits", value)
    return number


def string(value: object) -> str:
    """Check text."""
    if type(value) is not str:
        if not isinstance(value, str | UUID):
            raise unexpected("a string", value)
        value = str.__str__(value) if isinstance(value, str) else str(value)
    if not value.isascii():
        try:
            value.encode()
        except UnicodeEncodeError:
            raise unexpected("a string without unpaired surrogates", value) from None
    return value


def binary(value: Any) -> bytes:
    """Check bytes, or their base64."""
    if type(value) is bytes:
        return value
    try:
        is_text = isinstance(value, str)
        return base64.b64decode(value, validate=True) if is_text else bytes(memoryview(value))
    except ValueError, TypeError:
        raise unexpected("bytes, or base64 in JSON", value) from None
