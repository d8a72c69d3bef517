"""Finds the texts of records in an aggregate, and removes those that are erased.

Numbers are taken for counts and sums, except where a window picks the value of one record.
"""

# ruff: noqa: ANN401 -- Quix Streams has no public hooks for this

from collections.abc import Set as AbstractSet
from typing import Any, Final

from msgspec import Struct
from quixstreams.dataframe.windows import Count, Earliest, First, Last, Latest, Mean, Sum

GONE: Final = object()
"""What is left of a value that cannot do without an erased text."""

_ARRAYS: Final = (list, tuple)
_TALLIES: Final = (Count, Mean, Sum)
_PICKERS: Final = (Earliest, First, Last, Latest)
_NONE: Final[frozenset[str]] = frozenset()


class Shape(Struct, frozen=True, kw_only=True):
    """What is known of the aggregates in a store. By default, they are a function's own."""

    has_texts: bool = True
    has_tallies: bool = False
    parts: frozenset[str] = _NONE
    """The names under which a window stores aggregations, each of which may be missing."""
    picked: frozenset[str] = _NONE
    """Those parts that have the value of one record."""

    @classmethod
    def of_window(cls, window: Any) -> Shape:
        """Return the shape for a window of Quix Streams."""
        parts = {name: each for name, (_, each) in getattr(window, "_aggregators", {}).items()}
        kinds = {type(each) for each in parts.values() or [getattr(window, "_aggregator", None)]}
        return cls(
            has_texts=not kinds <= {*_TALLIES, type(None)},
            has_tallies=not kinds.isdisjoint(_TALLIES),
            parts=frozenset(parts),
            picked=frozenset(name for name, each in parts.items() if isinstance(each, _PICKERS)),
        )


def values_in(content: object, *, with_numbers: bool = False) -> set[str]:
    """Return the texts of a record, without the names of its fields."""
    texts = set()
    pending = [content]
    for value in pending:
        if isinstance(value, str):
            texts.add(value)
        elif isinstance(value, dict):
            pending += value.values()
        elif isinstance(value, _ARRAYS):
            pending += value
        elif with_numbers and isinstance(value, int | float):
            texts.add(str(value))
    texts.discard("")
    return texts


def texts_in(content: object, picked: AbstractSet[str] = _NONE) -> set[str]:
    """Return the texts of an aggregate, including the keys of its dictionaries."""
    texts = set()
    pending = [content]
    for value in pending:
        if isinstance(value, str):
            texts.add(value)
        elif isinstance(value, dict):
            pending += value
            pending += value.values()
            for name in picked & value.keys():
                texts |= values_in(value[name], with_numbers=True)
        elif isinstance(value, _ARRAYS):
            pending += value
    texts.discard("")
    return texts


def without(value: object, erased: AbstractSet[str], shape: Shape) -> object:
    """Return an aggregate without the items that have erased texts, or :data:`GONE`."""
    if isinstance(value, dict):
        return _dictionary_without(value, erased, shape)
    if isinstance(value, list):
        rest = [left for each in value if (left := without(each, erased, shape)) is not GONE]
        is_tuple = len(set(map(type, value))) > 1 or (len(value) > 1 and not rest)
        return GONE if is_tuple and len(rest) < len(value) else rest
    return GONE if isinstance(value, str) and value in erased else value


def _dictionary_without(value: dict[str, object], erased: AbstractSet[str], shape: Shape) -> object:
    rest = {}
    for name, item in value.items():
        if name in shape.picked:
            if erased.isdisjoint(texts_in({name: item}, shape.picked)):
                rest[name] = item
        elif name not in erased:
            if (left := without(item, erased, shape)) is not GONE:
                rest[name] = left
            elif name not in shape.parts:
                return GONE
    return rest
