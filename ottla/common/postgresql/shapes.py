"""The columns that a record declares, in a header or by its schema."""

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

import msgspec

from ottla.common.postgresql.column_types import type_of_declared
from ottla.common.record.captured_tables import CapturedTable
from ottla.common.record.declared_types import TYPES_HEADER, declared_types

TABLE_HEADER: Final = "ottla.table"
"""Describes the table of a captured row, as it was when the row was written."""

_HEADERS_CACHED: Final = 1_024


class Field(msgspec.Struct, frozen=True, array_like=True):
    """A column."""

    number: int
    """It survives a rename; 0 if the format has no numbers."""
    name: str
    type: str
    aliases: tuple[str, ...] = ()
    """Its earlier names."""


class Shape(msgspec.Struct, frozen=True, kw_only=True):
    """The columns of some records."""

    columns: tuple[Field, ...] = ()
    version: int = 0
    """The greatest one is the newest."""
    schema: str = ""
    name: str = ""
    """That of the captured table, or of the schema's record."""
    key: tuple[str, ...] = ()
    """The primary key of a captured table."""
    is_superseded: bool = False
    """Whether the row is from the middle of a migration, and will be written again."""
    masked: tuple[str, ...] = ()
    """The columns of a captured table that have other values than their source."""
    json_texts: tuple[str, ...] = ()
    """The fields of an ordinary record whose strings contain JSON."""

    @property
    def is_captured(self) -> bool:
        """Whether it is a table, whose rows are all written again for each new version."""
        return bool(self.key)

    @property
    def types(self) -> dict[str, str]:
        """The type of each column."""
        return {each.name: each.type for each in self.columns}

    def renames_from(self, older: Shape) -> dict[str, str]:
        """Return the names that the columns of an older shape have in this one, if they remain."""
        if older.name == self.name and all(each.number for each in self.columns + older.columns):
            names = {each.number: each.name for each in self.columns}
            return {each.name: names[each.number] for each in older.columns if each.number in names}
        old = older.types
        renamed = {
            alias: each.name
            for each in self.columns
            for alias in each.aliases
            if alias in old and each.name not in old
        }
        return renamed | {name: name for name in self.types if name in old}


UNDECLARED: Final = Shape()


def shape_of_table(table: CapturedTable) -> Shape:
    """Return the shape that a connector describes."""
    return Shape(
        columns=tuple(Field(each.number, each.name, each.type) for each in table.columns),
        version=table.version,
        schema=table.schema,
        name=table.table,
        key=table.key,
        masked=table.masked,
    )


def shape_in(headers: Mapping[str, bytes | None]) -> Shape:
    """Return what a record's headers declare; :exc:`ValueError` if they are invalid."""
    if content := headers.get(TABLE_HEADER):
        return _captured(content)
    content = headers.get(TYPES_HEADER)
    return _declared(content) if content else UNDECLARED


@lru_cache(maxsize=_HEADERS_CACHED)
def _captured(content: bytes) -> Shape:
    try:
        return msgspec.json.decode(content, type=Shape)
    except ValueError as error:
        raise ValueError(f"its header {TABLE_HEADER} is invalid: {error}") from error


@lru_cache(maxsize=_HEADERS_CACHED)
def _declared(content: bytes) -> Shape:
    declaration = declared_types(content)
    if declaration is None:
        return UNDECLARED
    fields = list(declaration.fields.items())
    if declaration.is_partial:  # a string shows its type, and widens no column
        fields = [each for each in fields if each[1] not in ("text", ["text"])]
    return Shape(
        columns=tuple(Field(0, name, type_of_declared(each)) for name, each in fields),
        json_texts=tuple(name for name, each in fields if each in ("json", ["json"])),
    )
