"""Completes the dataclasses that msgspec reads.

Where JSON lacks a field, msgspec leaves the default in the class, and later writes that instance
without the field. An equal key would then have other bytes, and the next reader its own default.
"""

from dataclasses import is_dataclass
from typing import Any

from msgspec import NODEFAULT

from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.base import Read
from ottla.common.schemas.codec.shapes import Shape


def with_defaults(shape: Shape, read: Read) -> Read:
    """Return ``read``, extended to store each default in its instance."""
    if not _has_defaults(shape):
        return read
    defaulted: dict[type, list[str]] = {}
    nested: dict[type, set[str]] = {}
    for _, each in shapes.parts_of(shape):
        if isinstance(each, shapes.Class) and each.cls is not dict:
            defaulted[each.cls] = _defaulted(each)
            names = (member.name for member in each.members if _has_defaults(member.shape))
            nested.setdefault(each.cls, set()).update(names)

    def complete(value: Any) -> Any:
        if (cls := type(value)) in nested:
            for name in defaulted[cls]:
                object.__setattr__(value, name, getattr(value, name))
            for name in nested[cls]:
                complete(getattr(value, name))
        elif cls in (dict, list, tuple, set, frozenset):
            for item in value.values() if cls is dict else value:
                complete(item)
        return value

    return lambda text: complete(read(text))


def _defaulted(shape: Shape) -> list[str]:
    if not isinstance(shape, shapes.Class) or not is_dataclass(shape.cls):
        return []
    return [member.name for member in shape.members if member.default is not NODEFAULT]


def _has_defaults(shape: Shape) -> bool:
    return any(_defaulted(each) for _, each in shapes.parts_of(shape))
