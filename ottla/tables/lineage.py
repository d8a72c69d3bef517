"""Where the values of a query's expressions come from, and which columns a name can mean."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

import pyarrow as pa
from msgspec import Struct
from pyarrow import types

from ottla.tables.column_types import JSON, NULL
from ottla.tables.evidence import Evidence
from ottla.tables.leaves import Path
from ottla.tables.natural_types import TEXTS
from ottla.tables.topic import Topic


class Field(NamedTuple):
    """A scalar field of a topic's values."""

    topic: Topic
    path: Path
    kind: pa.DataType

    @property
    def name(self) -> str:
        """The name for the user."""
        return ".".join(self.path)

    @property
    def evidence(self) -> Evidence:
        """What is known of its natural type. Asking for it costs time in every later batch."""
        return self.topic.evidence(self.path)

    @property
    def alone(self) -> Scalar:
        """The origin of a text field's own values."""
        return Scalar(frozenset([self]))


class Scalar(Struct, frozen=True):
    """The sources whose values an expression passes on unchanged. Null has none."""

    fields: frozenset[Field] = frozenset()
    literals: frozenset[str] = frozenset()
    has_text: bool = False
    """Whether there is other text than that of fields and literals."""
    has_other: bool = False
    """Whether there are values that are not text."""
    parts_of: frozenset[Field] = frozenset()
    """The fields of type JSON from which it extracts something."""

    @property
    def texts(self) -> list[Field]:
        """The fields that SQL takes for text."""
        found = (each for each in self.fields if each.kind in TEXTS)
        return sorted(found, key=lambda each: (each.topic.name, each.path))

    @property
    def has_json(self) -> bool:
        """Whether a field has mixed types, so that its strings are in quotes."""
        return any(each.kind == JSON for each in self.fields)


type Origin = "Scalar | dict[str, Origin] | list[Origin]"
"""A struct has the origin of each field, and a list or a map the one origin of its items."""

NOTHING: Final = Scalar()
TEXT: Final = Scalar(has_text=True)
OTHER: Final = Scalar(has_other=True)


def origin_of(topic: Topic, path: Path, kind: pa.DataType) -> Origin:
    """Return the origin of a topic's field."""
    if types.is_struct(kind):
        return {f.name.lower(): origin_of(topic, (*path, f.name), f.type) for f in kind}
    if types.is_map(kind) or types.is_list(kind):
        return [origin_of(topic, path, kind.item_type if types.is_map(kind) else kind.value_type)]
    return Scalar(frozenset([Field(topic, path, kind)]), has_other=kind not in (*TEXTS, NULL))


def scalars_in(origin: Origin) -> Iterator[Scalar]:
    """Yield the origins of all scalars in an origin."""
    if isinstance(origin, Scalar):
        yield origin
    else:
        for each in origin.values() if isinstance(origin, dict) else origin:
            yield from scalars_in(each)


def flat(origin: Origin) -> Scalar:
    """Return the sources of all scalars in an origin."""
    parts = list(scalars_in(origin))
    return Scalar(
        frozenset(field for each in parts for field in each.fields),
        frozenset(text for each in parts for text in each.literals),
        any(each.has_text for each in parts),
        any(each.has_other for each in parts),
        frozenset(field for each in parts for field in each.parts_of),
    )


def merged(origins: Iterable[Origin]) -> Origin:
    """Return the origin of a value that is any one of several."""
    origins = list(origins)
    scalars: list[Origin] = [each for each in origins if isinstance(each, Scalar)]
    if structs := [each for each in origins if isinstance(each, dict)]:  # or columns(...)
        names = dict.fromkeys(name for each in structs for name in each)
        return {n: merged(scalars + [each.get(n, NOTHING) for each in structs]) for n in names}
    if items := [each[0] for each in origins if isinstance(each, list)]:
        return [merged(scalars + items)]
    return flat(origins)


def part_of(origin: Origin, name: str = "") -> Origin:
    """Return the origin of a struct's field, or of an item."""
    if isinstance(origin, dict):
        return origin.get(name.lower(), OTHER)
    if isinstance(origin, list):
        return origin[0]
    if wholes := origin.parts_of | {each for each in origin.fields if each.kind == JSON}:
        return Scalar(has_text=True, parts_of=wholes)
    return OTHER if origin.has_other else TEXT


class Column(Struct):
    """A column of a table in a query. The names are in lower case."""

    name: str
    origin: Origin
    table: str = ""
    is_hidden: bool = False
    """Whether it needs its table's name, because ``using`` has merged it with another column."""


class Scope(Struct):
    """The columns that an expression can name."""

    columns: list[Column] = []
    outer: Scope | None = None
    tables: dict[str, list[Column]] = {}
    """The common table expressions."""
    of_aggregates: Scope | None = None
    """The scope of the arguments of aggregate functions, if it is another one."""

    def inner(self, columns: list[Column]) -> Scope:
        """Return a scope in which these columns take precedence."""
        return Scope(columns, self, dict(self.tables))

    def find(self, names: Sequence[str]) -> tuple[Origin, Sequence[str]] | None:
        """Return the column that dotted names begin with, and the other names."""
        first, *rest = (name.lower() for name in names)
        for column in self.columns:
            if [column.table, column.name] == [first, *rest[:1]]:
                return column.origin, rest[1:]
        for column in self.columns:
            if column.name == first and not column.is_hidden:
                return column.origin, rest
        if row := {each.name: each.origin for each in self.columns if each.table == first}:
            return row, rest
        return self.outer.find(names) if self.outer else None
