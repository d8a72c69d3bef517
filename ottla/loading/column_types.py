"""Chooses PostgreSQL's types for values and declared types, and knows which type is wider."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import date, datetime, time
from decimal import Decimal
from typing import Final
from uuid import UUID

from ottla.record.declared_types import Declared

INTEGER_BITS: Final = {"smallint": 16, "integer": 32, "bigint": 64}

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
    "timestamp": "timestamp without time zone",
    "timestamptz": "timestamp with time zone",
    "blob": "bytea",
    "json": "jsonb",
}
_CHAINS: Final = (
    ("smallint", "integer", "bigint", "numeric"),
    ("smallint", "integer", "real", "double precision"),
    ("bigint", "double precision"),
    ("character varying", "text"),
)
"""Avro's promotions are among them, although a float may round a large integer."""

_LIMITED: Final = re.compile(r"(character varying|numeric)\((\d+)(?:,(\d+))?\)")


def type_of_value(value: object) -> str:
    """Return the type for a value that is not null."""
    if type(value) is int:
        return "bigint" if fits(value, "bigint") else "numeric"
    if isinstance(value, datetime):
        return _OF_DECLARED["timestamptz" if value.tzinfo else "timestamp"]
    return _OF_CLASSES.get(type(value), "jsonb")


def fits(number: float, integer_type: str) -> bool:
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
    """Whether ``new`` is another type that accepts all values of ``old``."""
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
