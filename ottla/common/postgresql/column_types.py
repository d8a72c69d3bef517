"""Chooses PostgreSQL's types for values and declared types, and knows which type is wider."""

import re
from collections.abc import Mapping
from datetime import date, datetime, time
from decimal import Decimal
from typing import Final
from uuid import UUID

from ottla.common.record.declared_types import Declared

INTEGER_BITS: Final = {"smallint": 16, "integer": 32, "bigint": 64}
FLOATS: Final = ("real", "double precision")
NUMBERS: Final = frozenset({*INTEGER_BITS, *FLOATS, "numeric"})
JSON_TYPES: Final = frozenset({"json", "jsonb"})

ZONED: Final = "timestamp with time zone"
LOCAL: Final = "timestamp without time zone"

_OF_CLASSES: Final[Mapping[type, str]] = {
    bool: "boolean",
    float: "numeric",  # JSON may have more digits than a double
    Decimal: "numeric",
    str: "text",
    bytes: "bytea",
    date: "date",
    time: "time without time zone",
    UUID: "uuid",
}
_OF_DECLARED: Final = {
    "float": "real",
    "double": "double precision",
    "time": "time without time zone",
    "timestamp": LOCAL,
    "timestamptz": ZONED,
    "blob": "bytea",
    "json": "jsonb",
}
_CHAINS: Final = (
    ("smallint", "integer", "bigint", "numeric"),
    ("smallint", "real", "double precision"),
    ("integer", "double precision"),
    ("character varying", "text"),
)

_LIMITED: Final = re.compile(r"(character varying|numeric)\((\d+)(?:,(\d+))?\)")
_MODIFIER: Final = re.compile(r"\(([-\d,]+)\)")


def plain_name(kind: str) -> str:
    """Return a type without its length or precision, and that of an array's elements."""
    return _MODIFIER.sub("", kind).removesuffix("[]")


def modifiers_of(kind: str) -> list[int]:
    """Return the numbers in a type's parentheses."""
    found = _MODIFIER.search(kind)
    return [int(each) for each in found[1].split(",")] if found else []


def type_of_value(value: object) -> str:
    """Return the type for a value that is not null."""
    if type(value) is int:
        return "bigint" if fits(value, "bigint") else "numeric"
    if isinstance(value, datetime):
        return ZONED if value.tzinfo else LOCAL
    return _OF_CLASSES.get(type(value), "jsonb")


def fits(number: object, integer_type: str) -> bool:
    """Whether a column of that type holds the number."""
    limit = 1 << INTEGER_BITS[integer_type] - 1
    return type(number) is int and -limit <= number < limit


def type_of_declared(declared: Declared) -> str:
    """Return the type for an entry of the header ``ottla.types``."""
    if isinstance(declared, str):
        name = declared.removesuffix("_ns").replace("decimal", "numeric")
        return _OF_DECLARED.get(name, name)
    if isinstance(declared, list) and isinstance(declared[0], str):
        return f"{type_of_declared(declared[0])}[]"
    return "jsonb"


def is_wider(new: str, old: str) -> bool:
    """Whether ``new`` is another type that has all values of ``old``."""
    if new == old:
        return False
    if new.endswith("[]") and old.endswith("[]"):
        return is_wider(new[:-2], old[:-2])
    limited, other = _LIMITED.fullmatch(old), _LIMITED.fullmatch(new)
    if limited and other and limited[1] == other[1]:
        more_decimals = int(other[3] or 0) - int(limited[3] or 0)
        return 0 <= more_decimals <= int(other[2]) - int(limited[2])
    if limited:
        return new == limited[1] or is_wider(new, limited[1])
    return any(old in chain and new in chain[chain.index(old) :] for chain in _CHAINS)


def common_number(first: str, second: str) -> str | None:
    """Return a type with all numbers of two others; ``None`` unless both have numbers."""
    is_array = first.endswith("[]")
    if not {plain_name(first), plain_name(second)} <= NUMBERS or is_array != second.endswith("[]"):
        return None
    for each in (first, second, "double precision" + "[]" * is_array):
        if all(each == other or is_wider(each, other) for other in (first, second)):
            return each
    return "numeric" + "[]" * is_array
