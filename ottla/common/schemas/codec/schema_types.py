"""The types of an Avro or a Protobuf schema, in the terms that conversions need.

A *raw* value is one as the format's library reads or writes it. Each scalar converts its raw
values, and each record and union knows how the library holds its parts.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from types import NoneType
from typing import Any, Final

from msgspec import NODEFAULT, Struct

from ottla.common.schemas.codec.shapes import Convert, unchanged

MAP_BRANCH: Final = "-map"
"""The name of a :class:`Branch` that is its union's map. No record can have it."""

BRANCH_KEY: Final = "-type"
"""Names the record of a dictionary that fits several records of a union, as in fastavro."""


class Branch(dict[str, Any]):
    """A decoded record that only its ``name`` tells from another one of its union."""

    name = ""

    @classmethod
    def named(cls, name: str, fields: dict[str, Any]) -> Branch:
        """Return a record with its name. The constructor stays that of ``dict``."""
        branch = cls(fields)
        branch.name = name
        return branch


class Single(Struct, eq=False, kw_only=True):
    """A type without parts."""

    name: str
    python: type
    """The class of its values."""
    store: Convert
    """Takes a value or its JSON form, and raises a mismatch unless it is stored unchanged."""
    load: Convert = unchanged
    """Raises :exc:`ValueError` or :exc:`ArithmeticError` if ``python`` cannot hold the value."""
    plain: Convert = unchanged
    """Like ``load``, for a reader without a class."""
    raw: type = object
    encoding: str = ""
    """Types with the same encoding, if it is not empty, can read each other's data."""
    is_native: bool = False
    """Whether the library stores every value of the class unchanged, or raises."""
    base: str = ""
    """In Avro, its name without the logical type."""
    size_bytes: int | None = None
    """Of Avro's ``fixed``."""


class Symbols(Struct, eq=False, kw_only=True):
    """An enum, whose raw values are numbers."""

    name: str
    numbers: dict[str, int]
    aliases: Sequence[str] = ()
    default: str | None = None
    is_numbered: bool = False
    """Whether the numbers identify the symbols, as in Protobuf."""
    is_open: bool = False
    """Whether it may have numbers without a symbol."""


class Array(Struct, eq=False):
    """An array, or a repeated field."""

    item: Type


class Map(Struct, eq=False):
    """A map."""

    key: Single
    value: Type
    finish: Convert = unchanged
    """Applied to each raw value that is written."""


class Union(Struct, eq=False):
    """A union, or a field that may be absent."""

    branches: list[Type]
    joins: list[Convert]
    """For each branch, the function that marks a raw value as one of it."""
    split: Callable[[Any], tuple[int, Any]] | None = None
    """Returns the branch and its raw value. Without it, a raw value is null or the other branch."""
    is_nan_null: bool = False
    """Whether NaN is null where the other branch has no NaN."""


class Field(Struct, eq=False, kw_only=True):
    """A field of a record or a message."""

    name: str
    type: Type
    get: Convert
    aliases: Sequence[str] = ()
    """Its earlier names."""
    json_name: str = ""
    number: int | None = None
    """Its identity in Protobuf, where null means absent."""
    oneof: str = ""
    default: object = NODEFAULT
    """The plain value that is written in place of a missing one; a Protobuf field is omitted."""
    raw_default: Callable[[], object] | None = None
    """Returns what is read where the data lacks the field."""


class Record:
    """A record or a message. Its fields are built on first use, because it may contain itself."""

    def __init__(
        self, name: str, fields: Callable[[], list[Field]], aliases: Sequence[str] = ()
    ) -> None:
        self.name = name
        self.aliases = aliases
        self._fields = fields

    @cached_property
    def fields(self) -> dict[str, Field]:
        """By name, in the schema's order."""
        return {field.name: field for field in self._fields()}


type Type = Single | Symbols | Array | Map | Union | Record

type Reread = Callable[[Type], Convert]
"""Returns the function that turns a raw value as it is written into the one that is read."""


def branches_of(kind: Type) -> list[Type]:
    """Return the branches of a union, or the type itself."""
    return kind.branches if isinstance(kind, Union) else [kind]


def is_null(kind: Type) -> bool:
    """Return whether this is the type of ``None``."""
    return isinstance(kind, Single) and kind.python is NoneType


def type_name(kind: Type) -> str:
    """Return the name that selects a branch of a union."""
    return kind.name if isinstance(kind, Single | Symbols | Record) else type(kind).__name__.lower()


def short_name(name: str) -> str:
    """Return a name without its namespace or package."""
    return name.rpartition(".")[2]


def twins_of(union: Union) -> list[Record]:
    """Return the records of a union whose fields have the same names as those of another."""
    by_fields: dict[frozenset[str], list[Record]] = {}
    for branch in union.branches:
        if isinstance(branch, Record):
            by_fields.setdefault(frozenset(branch.fields), []).append(branch)
    return [each for group in by_fields.values() if len(group) > 1 for each in group]


def labelled_branches(union: Union) -> list[Single]:
    """Return the branches whose values JSON shows as strings, and so confuses with another's."""
    texts = [
        each
        for each in union.branches
        if isinstance(each, Symbols)
        or (isinstance(each, Single) and each.python not in (NoneType, bool, int, dict))
    ]
    others = [each for each in texts if isinstance(each, Single) and each.python is not str]
    return others if len(texts) > 1 else []


def inner_types(kind: Type) -> list[Type]:
    """Return the types directly inside a type."""
    match kind:
        case Array(inner) | Map(_, inner):
            return [inner]
        case Record():
            return [field.type for field in kind.fields.values()]
    return kind.branches if isinstance(kind, Union) else []


def reachable(root: Type) -> Iterator[Type]:
    """Yield a type and all that it contains, each once."""
    found, seen = [root], {root}
    for kind in found:
        yield kind
        found += (new := [each for each in dict.fromkeys(inner_types(kind)) if each not in seen])
        seen.update(new)


def is_shallow(root: Type, depth_max: int) -> bool:
    """Return whether no value of a type can be nested more deeply than this."""
    level = {root}
    for _ in range(depth_max):
        level = {inner for kind in level for inner in inner_types(kind)}
        if not level:
            return True
    return False
