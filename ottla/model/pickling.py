"""Lets public values that have gained fields load the pickles of earlier releases.

A frozen dataclass with slots is pickled as the list of its fields' values. New fields are only
added at the end, with a default, which an older pickle then receives.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import MISSING, fields
from typing import TYPE_CHECKING, TypeVar

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

T = TypeVar("T", bound="DataclassInstance")


def loads_older_pickles(cls: type[T]) -> type[T]:
    """Decorate a frozen dataclass with slots; see the module."""
    cls.__setstate__ = _set_state  # type: ignore[attr-defined]
    return cls


def _set_state(self: DataclassInstance, state: Sequence[object]) -> None:
    for position, field in enumerate(fields(self)):
        if position < len(state):
            value = state[position]
        elif field.default_factory is not MISSING:
            value = field.default_factory()
        else:
            assert field.default is not MISSING, f"the new field {field.name} needs a default"
            value = field.default
        object.__setattr__(self, field.name, value)
