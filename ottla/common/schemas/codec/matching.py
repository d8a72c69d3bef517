"""Decides which member of an application's union belongs to which branch of a schema's union.

Writers and readers use the same order, so a value comes back as the member that it was sent as.
"""

from collections.abc import Collection, Iterable
from enum import Enum, IntEnum
from types import NoneType
from typing import Any, Final

from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.schema_types import (
    Array,
    Map,
    Record,
    Single,
    Symbols,
    Type,
    is_null,
    short_name,
)
from ottla.common.schemas.codec.shapes import Shape

_PROMOTIONS: Final = {(int, float), (str, bytes), (bytes, str)}


class Fit(IntEnum):
    """How well a shape and a type match, best first."""

    EXACT = 0
    """The same scalar, or the same name."""
    SIMILAR = 1
    PROMOTED = 2
    CONVERTED = 3
    """Only a conversion of plain values can tell."""
    NONE = 4


def fit(shape: Shape, kind: Type, names: Collection[str] = ()) -> tuple[Fit, int]:
    """Return the fit, and the number of fields that only one side has. Neither is a union.

    ``names`` are further names of the type.
    """
    if isinstance(shape, shapes.Wrapper):
        return min(fit(each, kind, names) for each in shapes.members_of(shape.inner))
    if isinstance(shape, shapes.Class) and isinstance(kind, Record) and not shape.is_array:
        shared = sum(not kind.fields.keys().isdisjoint(each.names) for each in shape.members)
        level = Fit.EXACT if is_named(shape, (kind.name, *names)) else Fit.SIMILAR
        return level, len(shape.members) + len(kind.fields) - 2 * shared
    return _level(shape, kind, names), 0


def _level(shape: Shape, kind: Type, names: Collection[str]) -> Fit:  # noqa: PLR0911
    if (shape.cls is NoneType) != is_null(kind):
        return Fit.CONVERTED if isinstance(shape, shapes.Anything) else Fit.NONE
    match shape, kind:
        case shapes.Scalar(), Single() if shape.cls is kind.python:
            return Fit.EXACT
        case shapes.Scalar(), Single() if kind.name == shape.cls.__name__.lower():  # uuid
            return Fit.EXACT
        case shapes.Scalar(), Single() if (kind.python, shape.cls) in _PROMOTIONS:
            return Fit.PROMOTED
        case shapes.Choice(), Symbols():
            return Fit.EXACT if is_named(shape, (kind.name, *names)) else Fit.SIMILAR
        case shapes.Choice(), Single() if any(cls is kind.python for cls, _ in shape.values):
            return Fit.SIMILAR
        case shapes.Scalar(), Symbols() if shape.cls is str:
            return Fit.PROMOTED
        case (shapes.Items() | shapes.Row(), Array()) | (shapes.Entries(), Map()):
            return Fit.EXACT
    return Fit.CONVERTED


def is_named(shape: Shape, names: Iterable[str]) -> bool:
    """Return whether a class has one of these names, to which a schema may have added ``_``."""
    if shape.cls is None:
        return False
    own = shapes.name_of(shape.cls).rstrip("_")
    return any(short_name(name).rstrip("_") == own for name in names)


def numbered(shape: shapes.Choice, kind: Symbols) -> list[tuple[int, Any]]:
    """Return each value of an enum or a ``Literal`` that has a symbol, after its number."""
    pairs = []
    for (cls, plain), value in shape.values.items():
        name = value.name if isinstance(value, Enum) else None
        if cls is str and plain in kind.numbers:
            pairs.append((kind.numbers[plain], value))
        elif name is not None and name in kind.numbers:
            pairs.append((kind.numbers[name], value))
        elif cls is int and kind.is_numbered and plain in kind.numbers.values():
            pairs.append((plain, value))
    return pairs
