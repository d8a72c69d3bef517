"""Decides whether a value may be sent although it does not arrive identical.

A part of it may keep its meaning, as a tuple that arrives as a list. So does a number or time that
is rounded to its declared type, and NaN that arrives as null. Any other change is a mismatch.

The review follows the value, beside what a reader of its class makes of it and the types that are
declared at each place. If the class cannot read it, the parts are still reviewed, so that the
error names the field.
"""

import math
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from functools import lru_cache, partial
from typing import Any, Final, NamedTuple

import msgspec

from ottla.common.schemas.codec import json_values, shapes
from ottla.common.schemas.codec.base import Read, SchemaMismatchError, masked, path_to, shown
from ottla.common.schemas.codec.comparing import Omitted, changed, is_equal
from ottla.common.schemas.codec.shapes import Shape

_UNREAD: Final = object()
_UNTYPED: Final[list[Shape]] = [shapes.Anything()]
_MASK: Final = "**********"
_EXCLUDED: Final = "the model excludes it, so it would be lost; send model_dump() to omit it"
_NOT_IN_SCHEMA: Final = "the schema lacks it, so it would be lost; register a version that has it"
_COLLECTIONS: Final = (list, tuple, set, frozenset)
_ORDINARY: Final = frozenset({type(None), bool, int, float, str})
_NUMBERS: Final = (int, float, Decimal)


class _Place(NamedTuple):
    path: str
    declared: list[Shape]
    """The types that are allowed here, without unions and constraints."""
    has_serializer: bool = False


def write_tolerant_json(value: object, *, is_key: bool = False, must_read: bool = False) -> bytes:
    """Like ``write_json``, with the changes above. ``must_read``: its class must read it back."""
    text = json_values.encode(value, is_key=is_key)
    if must_read:
        cls: Any = type(value)
        try:
            (_reader(cls) or json_values.json_reader(cls))(text)
        except ValueError as error:
            raise SchemaMismatchError(f"{cls.__name__} would not read it back: {error}") from None
    review_json(value, text)
    return text


def review_json(value: object, text: bytes) -> None:
    """Raise :exc:`SchemaMismatchError` unless a value keeps its meaning as this JSON."""
    if _is_not_finite(value):
        raise SchemaMismatchError(f"JSON has no {value}; send None instead")
    _Review(text, is_json=True).part(_Place("", _UNTYPED), value, _UNREAD)


def review_instance(
    value: object, raw: object, read: Callable[[], object], omitted: Omitted = ()
) -> None:
    """The same for Avro and Protobuf, whose types have done their own rounding."""
    _Review(raw, is_json=False, omitted=omitted).read_back("", value, read)


class _Review:
    def __init__(self, written: object, *, is_json: bool, omitted: Omitted = ()) -> None:
        self._omitted = omitted
        self._written = written
        self._is_json = is_json

    def read_back(self, path: str, sent: object, read: Callable[[], object]) -> None:
        try:
            arrived = read()
        except Exception as error:  # noqa: BLE001 -- the application's validators raise anything
            self._fields(path, sent, _UNREAD)
            reason = f"a reader of the class {type(sent).__name__} would reject it: {error}"
            raise SchemaMismatchError(reason, path) from None
        self._fields(path, sent, arrived)

    def part(self, place: _Place, sent: Any, read: Any) -> None:
        if _is_fine(place, sent, read):
            return
        try:
            if _is_instance(sent):
                self._instance(place, sent, read)
            elif isinstance(sent, Mapping):
                self._mapping(place, sent, read)
            elif isinstance(sent, _COLLECTIONS):
                self._collection(place, sent, read)
            else:
                self._scalar(place, sent, read)
        except SchemaMismatchError as error:
            error.field = error.field or place.path
            raise

    def _instance(self, place: _Place, sent: Any, read: Any) -> None:
        cls: Any = type(sent)
        if type(read) is cls:
            return self._fields(place.path, sent, read)
        if _is_instance(read):
            if not _is_same_generic(cls, type(read)):
                raise changed(sent, read)
            return self._fields(place.path, sent, read)
        classes = [each for each in place.declared if isinstance(each, shapes.Class)]
        if classes and not any(each.cls in (None, dict) for each in place.declared):
            if not any(_is_same_generic(cls, each.cls) for each in classes):
                raise SchemaMismatchError(
                    f"{shown(sent)} would arrive as a {classes[0].cls.__name__}"
                )
            if self._is_json:
                json_values.check_distinct(classes, place.path)
        if self._is_json and (reader := _reader(cls)):
            return self.read_back(place.path, sent, lambda: reader(json_values.encode(sent)))
        return self._fields(place.path, sent, _UNREAD)

    def _fields(self, path: str, sent: Any, read: Any) -> None:
        cls: Any = type(sent)
        for (name, declared, has_serializer), is_excluded in _members(cls):
            item, arrived = getattr(sent, name, None), getattr(read, name, _UNREAD)
            field = getattr(cls, "__dataclass_fields__", {}).get(name)
            if field and not field.init and read is not _UNREAD and _form(item) != _form(arrived):
                reason = "a reader would compute another value for it; declare it with init=True"
                raise SchemaMismatchError(reason, path_to(path, name))
            if not is_excluded and (cls, name) not in self._omitted:
                self.part(_Place(path_to(path, name), declared, has_serializer), item, arrived)
            elif type(item) is not type(arrived) or _form(item) != _form(arrived):
                reason = _EXCLUDED if is_excluded else _NOT_IN_SCHEMA
                raise SchemaMismatchError(reason, path_to(path, name))
        if extra := getattr(sent, "__pydantic_extra__", None):
            self.part(_Place(path, _UNTYPED), extra, getattr(read, "__pydantic_extra__", _UNREAD))

    def _mapping(self, place: _Place, sent: Any, read: Any) -> None:
        with suppress(TypeError):  # keys that only pydantic can write
            json_values.check_distinct_keys(sent)
        is_read = isinstance(read, Mapping)
        if is_read and len(read) != len(sent):
            if not any(isinstance(each, shapes.Class) for each in place.declared):
                raise changed(sent, read)
            is_read = False  # a TypedDict ignores further keys
        keys = [each.key for each in place.declared if isinstance(each, shapes.Entries)]
        of_keys, inner = place._replace(declared=_flat(keys)), _inside(place)
        for key, found in _paired(sent, read) if is_read else ((each, _UNREAD) for each in sent):
            self.part(of_keys, key, found)
            if not _is_fine(
                inner, item := sent[key], arrived := read[found] if is_read else _UNREAD
            ):
                self.part(inner._replace(path=path_to(place.path, key)), item, arrived)

    def _collection(self, place: _Place, sent: Any, read: Any) -> None:
        pairs: Iterable[tuple[object, object]]
        if not isinstance(read, _COLLECTIONS):
            pairs = ((each, _UNREAD) for each in sent)
        elif isinstance(sent, set | frozenset) or isinstance(read, set | frozenset):
            pairs = _paired(sent, read)
        elif len(sent) != len(read) or (
            type(sent) is not type(read) and hasattr(sent, "_fields") and hasattr(read, "_fields")
        ):
            raise changed(sent, read)
        else:
            pairs = zip(sent, read, strict=True)
        inner = _inside(place)
        for pair in pairs:
            self.part(inner, *pair)

    def _scalar(self, place: _Place, sent: Any, read: Any) -> None:
        if sent is msgspec.UNSET or is_equal(sent, read, may_be_single=not self._is_json):
            if isinstance(sent, Enum) and isinstance(read, Enum) and sent is not read:
                raise changed(sent, read)
        elif hasattr(sent, "get_secret_value"):
            if any(mask and mask in repr(self._written) for mask in (_MASK, str(sent))):
                raise masked(sent)
        elif isinstance(sent, Iterator):
            raise SchemaMismatchError("an iterator can be read only once; send a list")
        elif self._is_json and _is_not_finite(sent):
            _check_null_for(place, sent, read)
        elif self._is_json and json_values.has_offset_seconds(sent):
            raise SchemaMismatchError("its UTC offset has seconds; convert it to UTC")
        elif read is not _UNREAD:
            self._unequal(place, sent, read)
        elif not any(_allows(each, sent) for each in place.declared):
            raise _contradiction(sent)

    def _unequal(self, place: _Place, sent: Any, read: Any) -> None:
        if _is_rounded_to_another_member(place, sent, read):
            raise changed(sent, read)
        if not self._is_json and _is_stored_form(sent, read):
            return
        if place.has_serializer and not isinstance(sent, str | bytes):
            return  # the class declares how much of it is kept
        if type(sent) is type(read) or (isinstance(sent, Enum) and isinstance(read, Enum)):
            raise changed(sent, read)
        if isinstance(sent, _NUMBERS) and isinstance(read, _NUMBERS):
            if not _is_near(sent, read):
                raise changed(sent, read)
        elif not any(isinstance(each, shapes.Anything) for each in place.declared):
            _review_other_type(place, sent, read)


def _check_null_for(place: _Place, sent: float, read: object) -> None:
    """JSON has null in the place of this number."""
    if not math.isnan(sent):
        raise SchemaMismatchError(f"JSON has no {sent}; convert it, or use an Avro schema")
    if read is not None and not any(_allows(each, None) for each in place.declared):
        raise SchemaMismatchError("JSON has no nan; declare the field optional to send it as null")


def _contradiction(sent: object) -> SchemaMismatchError:
    remedy = "declare the field optional" if sent is None else "convert it"
    return SchemaMismatchError(f"{_kind(sent)} contradicts the annotation; {remedy}")


def _is_rounded_to_another_member(place: _Place, sent: object, read: object) -> bool:
    """A union declares this number's own type, so rounding it is not what the class asks for."""
    are_numbers = isinstance(sent, _NUMBERS) and isinstance(read, _NUMBERS)
    if not are_numbers or type(sent) is type(read) or str(sent) == str(read):
        return False
    return not place.has_serializer and any(shapes.declares(each, sent) for each in place.declared)


def _is_stored_form(sent: Any, read: Any) -> bool:
    """Return whether the type of an Avro or Protobuf field explains a difference."""
    if _is_not_finite(sent):
        return read is None and math.isnan(sent)
    return not isinstance(read, int) and (_is_near(sent, read) or _is_respelled(sent, read))


def _is_fine(place: _Place, sent: Any, read: Any) -> bool:
    """Return whether this is an ordinary scalar, as most parts of any value are."""
    cls = type(sent)
    if cls not in _ORDINARY or (cls is float and not math.isfinite(sent)):
        return False
    return place.declared is _UNTYPED if read is _UNREAD else type(read) is cls and sent == read


def _review_other_type(place: _Place, sent: object, read: object) -> None:
    """A value of an undeclared type may arrive as the declared one with the same text."""
    is_declared = any(shapes.declares(each, sent) for each in place.declared)
    is_same = _form(sent) == _form(read) and bytes not in (type(sent), type(read))
    if is_declared or not is_same:
        raise changed(sent, read)


@lru_cache(json_values.CLASSES_MAX)
def _reader(cls: type) -> Read | None:
    """Return ``None`` for a class that no consumer can have as its type."""
    with suppress(TypeError, NameError):
        if type(shapes.shape_of(cls)) is not Shape:
            return json_values.json_reader(cls)
    return None


@lru_cache(json_values.CLASSES_MAX)
def _members(cls: type) -> list[tuple[_Place, bool]]:
    """Return the fields of a class, and whether each is excluded."""
    shape = shapes.shape_of(cls)
    if not isinstance(shape, shapes.Class):
        declared = _flat(shapes.contents_of(shape))
        return [(_Place(name, declared), False) for name in json_values.field_names(cls)]
    is_custom = shape.writes_itself and not shape.is_array
    return [
        (
            _Place(each.name, _flat([each.shape]), each.has_serializer or is_custom),
            each.is_excluded,
        )
        for each in shape.members
        if each.key is not None
    ]


def _is_instance(value: object) -> bool:
    cls = type(value)
    return cls.__module__ != "builtins" and any(map(partial(hasattr, cls), json_values.FIELD_LISTS))


def _is_same_generic(first: type, second: type) -> bool:
    """Return whether classes differ at most as pydantic's ``Page`` and ``Page[int]`` do."""
    one, other = (
        getattr(each, "__pydantic_generic_metadata__", {}).get("origin") or each
        for each in (first, second)
    )
    return one is other


def _flat(declared: Iterable[Shape]) -> list[Shape]:
    flat: list[Shape] = []
    for each in declared:
        is_constraint = isinstance(each, shapes.Wrapper) and each.unwrap is shapes.unchanged
        is_nested = is_constraint or isinstance(each, shapes.Either)
        flat += _flat(shapes.contents_of(each)) if is_nested else [each]
    return flat or _UNTYPED


def _inside(place: _Place) -> _Place:
    """Return the place of a collection's items, or of a dictionary's values."""
    inner: list[Shape] = []
    for each in place.declared:
        inner += [each.value] if isinstance(each, shapes.Entries) else shapes.contents_of(each)
    return _Place(place.path, _flat(inner), place.has_serializer)


def _allows(shape: Shape, value: object) -> bool:
    return (
        type(shape) in (Shape, shapes.Anything)
        or shapes.declares(shape, value)
        or (shape.cls is float and type(value) is int)
        or (isinstance(shape, shapes.Choice) and value in [plain for _, plain in shape.values])
    )


def _paired(sent: Collection[Any], read: Collection[Any]) -> list[tuple[Any, Any]]:
    """Pair keys, or the items of sets: equal ones, then the others in the order of their text."""
    ours, theirs = ({_identity(each): each for each in side} for side in (sent, read))
    pairs = [(ours.pop(key), theirs.pop(key)) for key in list(ours) if key in theirs]
    if len(ours) != len(theirs):
        raise changed(sent, read)
    others = (sorted(side.values(), key=_form) for side in (ours, theirs))
    return [*pairs, *zip(*others, strict=True)]


def _identity(value: object) -> object:
    try:
        hash(value)
    except TypeError:
        return id(value)
    return value


def _form(value: object) -> bytes:
    """Return a value's JSON without quotes, as in a key."""
    try:
        return json_values.encode(value).strip(b'"')
    except TypeError, ValueError:
        return str(value).encode(errors="replace")


def _is_near(sent: Any, read: Any) -> bool:
    """Return whether rounding to 32 bits or to milliseconds explains a difference."""
    if isinstance(sent, time) and isinstance(read, time):
        sent, read = (datetime.combine(date.min, each) for each in (sent, read))
    with suppress(TypeError, ValueError, ArithmeticError):
        if isinstance(sent, datetime):
            return bool(abs(sent - read) < timedelta(milliseconds=1))
        return math.isclose(sent, read, rel_tol=2**-23, abs_tol=2**-149)
    return False


def _is_respelled(sent: Any, read: Any) -> bool:
    """Return whether two texts are the same time or number."""
    if type(sent) is type(read) is str:
        with suppress(ArithmeticError):
            return Decimal(sent) == Decimal(read)
        for parse in (datetime.fromisoformat, time.fromisoformat):
            with suppress(ValueError):
                return _is_near(parse(sent), parse(read))
    return False


def _is_not_finite(value: object) -> bool:
    return isinstance(value, float) and not math.isfinite(value)


def _kind(value: object) -> str:
    return "None" if value is None else f"a value of type {type(value).__name__}"
