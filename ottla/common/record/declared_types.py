"""The header in which a source declares the types that a record's JSON cannot show.

Its value is JSON in the shape of the record's value, with the name of a type in place of a value:
``{"total":"decimal(12,2)","days":["date"],"payment":{"at":"timestamptz"}}``. A field that it does
not list is what its JSON shows, so a string is text even if it has only digits.

A source that cannot tell what its strings mean puts the object in an array. That header is
*partial*: it declares nothing about the fields that it does not list.

The value ``"csv"`` declares no types. It marks a row of a CSV file, in which an empty text is null.

Each record has the header, because compaction and retention may remove any other. So it also
follows a changed table, and survives backups and mirrors.
"""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec

type Declared = "str | list[Declared] | Mapping[str, Declared]"
"""The name of a type, a list of one type for an array, or the fields of an object."""

TYPES_HEADER: Final = "ottla.types"

CSV_ROW: Final = b'"csv"'
"""Readers before 0.7.0 ignore this value, because it is not an object."""

DEPTH_MAX: Final = 20
"""Deeper values are not columns of a table."""

TYPE_NAME: Final = re.compile(
    r"text|boolean|bigint|float|double|decimal(\(\d{1,4},\d{1,4}\))?|date|time|timestamp(tz)?(_ns)?"
    r"|interval|uuid|blob|json"
)
"""DuckDB's names. A ``blob`` is base64, an ``interval`` is ISO 8601, and ``json`` is a string that
contains JSON. A ``uuid`` is read as text."""


class Declaration(NamedTuple):
    """What a header declares."""

    fields: Mapping[str, Declared]
    is_partial: bool


def types_header(fields: Mapping[str, Declared], *, is_partial: bool = False) -> tuple[str, bytes]:
    """Return the header that declares the types of these fields."""
    return TYPES_HEADER, msgspec.json.encode([fields] if is_partial else fields)


def declared_types(content: bytes | None) -> Declaration | None:
    """Return the types in a header's value, or ``None`` if it has no object.

    Unknown types are omitted, because a later release may add some.
    """
    try:
        found = _known(msgspec.json.decode(content or b""), 0)
    except ValueError, RecursionError:
        return None
    fields = found[0] if isinstance(found, list) else found
    return Declaration(fields, isinstance(found, list)) if isinstance(fields, dict) else None


def _known(declared: object, depth: int) -> Declared | None:
    match declared:
        case str() if TYPE_NAME.fullmatch(declared):
            return declared
        case [item] if depth < DEPTH_MAX and (inner := _known(item, depth + 1)) is not None:
            return [inner]
        case dict() if depth < DEPTH_MAX:
            return {n: kind for n, each in declared.items() if (kind := _known(each, depth + 1))}
    return None
