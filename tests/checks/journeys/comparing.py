"""Compares an answer with the right one, value by value.

A format may spell a number or a time as text, so text is parsed by the type that the original has.
The reverse is a difference: text must stay text.
"""

import base64
import json
import math
from datetime import date, datetime, time
from decimal import Decimal
from uuid import UUID

import pyarrow as pa


def difference(schema, expected, found, *, is_strict=False, is_exact=False):
    """Describe the first difference between two lists of rows, if there is one.

    With ``is_strict``, numbers and times must not be text. With ``is_exact``, only floating-point
    calculations may be rounded.
    """
    if len(found) != len(expected):
        return f"{len(found)} rows instead of {len(expected)}"
    for column in schema:
        name, kind = column.name, column.type
        may_round = name == "calculated" and (pa.types.is_floating(kind) or not is_exact)
        must_be_typed = is_strict and (_is_number(kind) or pa.types.is_temporal(kind))
        for number, (right_row, row) in enumerate(zip(expected, found, strict=True)):
            right, value = right_row[name], row.get(name)
            if (must_be_typed and isinstance(value, str)) or not _same(
                right, value, kind, may_round
            ):
                return f"{name} is {value!r} instead of {right!r} in row {number}"
    return None


def _same(right, value, kind, may_round):
    if type(value) is type(right) and value == right:
        return True
    right = _parsed(right, kind)
    try:
        value = _parsed(value, kind)
    except ValueError, ArithmeticError, TypeError, LookupError:
        return False
    if may_round and None not in (right, value):
        return math.isclose(right, value, rel_tol=1e-11, abs_tol=1e-7)
    return value == right


def _is_number(kind):
    return pa.types.is_integer(kind) or pa.types.is_floating(kind) or pa.types.is_decimal(kind)


def _parsed(value, kind):
    if isinstance(value, UUID):
        return str(value)
    if isinstance(value, str) and not pa.types.is_string(kind):
        value = _from_text(value, kind)
    if value is None:
        return None
    if pa.types.is_struct(kind):
        return {name: _parsed(each, kind.field(name).type) for name, each in value.items()}
    if pa.types.is_list(kind):
        return [_parsed(each, kind.value_type) for each in value]
    if pa.types.is_floating(kind):
        return float(value)
    return Decimal(str(value)) if _is_number(kind) else value


def _from_text(text, kind):
    if pa.types.is_binary(kind):
        return bytes.fromhex(text[2:]) if text[:2] == "\\x" else base64.b64decode(text)
    if not text:  # an empty cell of CSV
        return None
    if pa.types.is_temporal(kind):
        parser = date if pa.types.is_date(kind) else time if pa.types.is_time(kind) else datetime
        # Captured times end with Z even if they have no zone.
        return parser.fromisoformat(text if getattr(kind, "tz", None) else text.removesuffix("Z"))
    return json.loads(text) if pa.types.is_nested(kind) or pa.types.is_boolean(kind) else text
