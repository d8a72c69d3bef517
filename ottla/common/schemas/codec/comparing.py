"""Compares a value with what a reader of the same class makes of it, in type and value.

A value whose class is not the declared one only has to be equal, such as 5 in a field of type
``float``. A list and a tuple with equal items count as equal there.
"""

import math
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from typing import Any, Final, TypeVar

from ottla.common.schemas.codec import scalars, shapes
from ottla.common.schemas.codec.base import SchemaMismatchError, shown
from ottla.common.schemas.codec.shapes import Shape

type Omitted = Collection[tuple[type, str]]
"""Fields that the schema lacks, each with its class."""

_ANYTHING: Final = shapes.Anything()
_MISSING: Final = object()


class Comparison:
    """``check_untyped`` checks the values of type variables; without it, ``Any`` is not compared.

    With a schema, it is the schema that gives a type to ``Any``, and floats may have 32 bits.
    """

    def __init__(
        self, check_untyped: Callable[[object], None] | None = None, omitted: Omitted = ()
    ) -> None:
        self._check_untyped = check_untyped
        self._omitted = omitted

    def check(self, shape: Shape, sent: Any, read: Any) -> None:
        """Raise :exc:`SchemaMismatchError`, naming the field, unless the values are the same."""
        if isinstance(shape, shapes.Either):
            self._either(shape, sent, read)
        elif isinstance(shape, shapes.Anything):
            self._anything(shape, sent, read)
        elif type(sent) is not type(read) and (
            shapes.declares(shape, sent) or isinstance(shape, shapes.Class)
        ):
            raise changed(sent, read)
        elif isinstance(shape, shapes.Wrapper) and isinstance(sent, shape.cls or object):
            self.check(shape.inner, shape.unwrap(sent), shape.unwrap(read))
        elif isinstance(shape, shapes.Class):
            self._fields(shape, sent, read)
        else:
            self._contents(shape, sent, read)

    def _either(self, shape: shapes.Either, sent: object, read: object) -> None:
        declared = [each for each in shape.members if shapes.declares(each, sent)]
        declared = declared or [each for each in shape.members if shapes.declares(each, read)]
        declared = declared or [each for each in shape.members if each.cls is None]
        for member in declared[1:]:
            with suppress(SchemaMismatchError):
                return self.check(member, sent, read)
        return self.check((*declared, Shape())[0], sent, read)

    def _anything(self, shape: Shape, sent: object, read: object) -> None:
        if self._check_untyped is None:
            return
        if isinstance(shape.annotation, TypeVar):
            self._check_untyped(sent)
        elif type(read) is (dict if isinstance(sent, dict) else type(sent)):
            self._contents(shape, sent, read)
        else:
            raise changed(sent, read, "; annotate the field with its type")

    def _fields(self, shape: shapes.Class, sent: Any, read: Any) -> None:
        if not isinstance(sent, shape.cls):
            raise changed(sent, read)
        if isinstance(sent, dict) and sent.keys() - read.keys():
            raise changed(sent, read)
        for member in shape.members:
            if not isinstance(sent, dict) or member.name in sent:
                is_omitted = member.is_excluded or (shape.cls, member.name) in self._omitted
                comparison = _OfOmitted() if is_omitted else self
                comparison._inside(member.name, member.shape, member.get(sent), member.get(read))  # noqa: SLF001
        for name, extra in (getattr(sent, "__pydantic_extra__", None) or {}).items():
            self._inside(name, _ANYTHING, extra, read.__pydantic_extra__.get(name))

    def _contents(self, shape: Shape, sent: Any, read: Any) -> None:
        inner = shapes.contents_of(shape) or [_ANYTHING]
        if isinstance(sent, Mapping) and isinstance(read, Mapping) and len(sent) == len(read):
            keys = {key: key for key in read}
            # NaN and an hour that occurs twice equal no key that is read, so these pair by order.
            unmatched = (key for key in read if key not in sent)
            for key, item in sent.items():
                if (found := keys.get(key, _MISSING)) is _MISSING:
                    self.check(inner[0], key, found := next(unmatched))
                else:
                    self._inside(str(key), inner[0], key, found)
                self._inside(str(key), inner[-1], item, read[found])
        elif isinstance(sent, list | tuple) and isinstance(read, list | tuple):
            if len(sent) != len(read):
                raise changed(sent, read)
            for index, pair in enumerate(zip(sent, read, strict=True)):
                self._inside(index, inner[min(index, len(inner) - 1)], *pair)
        elif isinstance(sent, set | frozenset) and sent == read:
            items = {item: item for item in read}
            for item in sent:
                self.check(inner[0], item, items[item])
        elif not is_equal(sent, read, may_be_single=self._check_untyped is None):
            raise changed(sent, read)

    def _inside(self, step: str | int, shape: Shape, sent: object, read: object) -> None:
        try:
            self.check(shape, sent, read)
        except SchemaMismatchError as error:
            raise error.inside(step) from None


class _OfOmitted(Comparison):
    """For a field that is not written, so that nothing else checks its untyped values."""

    def _anything(self, shape: Shape, sent: object, read: object) -> None:
        if type(sent) is not type(read):
            raise changed(sent, read)
        self._contents(shape, sent, read)


def is_equal(sent: Any, read: Any, *, may_be_single: bool = False) -> bool:
    """Compare two scalars. With ``may_be_single``, a float may have been stored in 32 bits."""
    if sent == read:
        return True
    if isinstance(sent, datetime) and isinstance(read, datetime):
        # An hour that occurs twice is never equal to one of another time zone.
        return bool(sent.tzinfo and read.tzinfo) and not sent - read
    if type(sent) is not type(read) or not isinstance(sent, float | Decimal):
        return False
    if math.isnan(sent) or not may_be_single:
        return math.isnan(sent) and math.isnan(read)
    with suppress(SchemaMismatchError):
        return isinstance(sent, float) and scalars.single(sent) == read
    return False


def changed(sent: object, read: object, remedy: str = "") -> SchemaMismatchError:
    """Return the error for a value that would arrive as another."""
    arrives = shown(read)
    if arrives == shown(sent):
        arrives = f"a different {type(read).__name__}"
    return SchemaMismatchError(f"{shown(sent)} would arrive as {arrives}{remedy}")
