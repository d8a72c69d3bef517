"""Describes Protobuf messages for the conversions.

A raw message is read as the library's object, and written as the arguments of its class. A
``Timestamp``, a ``Duration`` and a wrapper are scalars. So are the types that only the library's
JSON mapping can express, such as ``Any``, and messages with extensions.
"""

import math
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import partial
from operator import attrgetter
from typing import Any, Final

import msgspec
from google.protobuf import json_format
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message_factory import GetMessageClass

from ottla.common.schemas.codec import scalars, shapes
from ottla.common.schemas.codec.base import SchemaMismatchError, json_number, unexpected
from ottla.common.schemas.codec.json_schema import REASON_CHARACTERS_MAX
from ottla.common.schemas.codec.schema_types import (
    Array,
    Field,
    Map,
    Record,
    Single,
    Symbols,
    Type,
    Union,
)
from ottla.common.schemas.codec.shapes import Convert, unchanged

type Descriptor = Any
"""Of a file, message or field. Their classes and attributes vary with the library's version."""

ANY: Final = "google.protobuf.Any"
WRAPPERS: Final = "google/protobuf/wrappers.proto"
MAPPED_BY_LIBRARY: Final = frozenset(
    f"google/protobuf/{name}.proto" for name in ("timestamp", "duration", "field_mask", "struct")
)
LIBRARY_ERRORS: Final = (
    json_format.Error,
    ValueError,
    TypeError,
    AttributeError,
    LookupError,
    OverflowError,
)

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_INTEGER_DIGITS_MAX: Final = 20
_DURATION_MAX: Final = timedelta(days=3_652_500)
_ISO_DURATION: Final = re.compile(r"-?P[0-9DTHM]+((\.[0-9]{1,6})?S)?")
"""As tables and plain JSON have it. More digits would be rounded."""


def _as_number(value: object) -> object:
    """Return the number that JSON may give as a string."""
    if isinstance(value, str) and value == value.strip() and "_" not in value:
        with suppress(ArithmeticError):
            return scalars.JsonFraction(value)
    return value


def _as_integer(value: object) -> object:
    number = _as_number(value)
    if not isinstance(number, float | Decimal) or not (exact := Decimal(number)).is_finite():
        return value
    is_whole = exact.adjusted() < _INTEGER_DIGITS_MAX and exact == exact.to_integral_value()
    return int(exact) if is_whole else value


def _double(value: object) -> float:
    return value if type(value) is float else scalars.double(_as_number(value))


def _string(value: object) -> str:
    is_rich = type(value) is not str and isinstance(value, shapes.RICH_TYPES)
    return scalars.string(msgspec.to_builtins(value) if is_rich else value)


def _binary(value: object) -> bytes:
    if isinstance(value, str):  # both alphabets, with or without padding
        value = value.replace("-", "+").replace("_", "/") + "=" * (-len(value) % 4)
    return scalars.binary(value)


def _scalar(name: str, cls: type, store: Convert) -> tuple[int, Single]:
    is_varint = name in ("bool", "int32", "int64", "uint32", "uint64")
    kind = Single(
        name=name,
        python=cls,
        raw=cls,
        store=store,
        encoding="varint" * is_varint,
        is_native=name != "float",
    )
    return getattr(FieldDescriptor, f"TYPE_{name.upper()}"), kind


_SCALARS: Final = dict(
    [
        _scalar("bool", bool, scalars.boolean),
        _scalar("double", float, _double),
        _scalar("float", float, lambda value: scalars.single(_as_number(value))),
        _scalar("string", str, _string),
        _scalar("bytes", bytes, _binary),
        *(
            _scalar(
                f"{name}{bits}",
                int,
                scalars.integer(bits, is_signed=name not in ("uint", "fixed"), convert=_as_integer),
            )
            for name in ("int", "uint", "sint", "fixed", "sfixed")
            for bits in (32, 64)
        ),
    ]
)


class ProtobufTypes:
    """The types of one file. ``to_plain`` converts a message by the JSON mapping."""

    def __init__(self, to_plain: Convert) -> None:
        self._to_plain = to_plain
        self._known: dict[Descriptor, Type] = {}

    def of_message(self, message: Descriptor) -> Type:
        """Return the type of a message."""
        if message not in self._known:
            kind = self._special(message) or Record(
                message.full_name, lambda: [self._field(each) for each in message.fields]
            )
            self._known.setdefault(message, kind)  # all threads must get the same one
        return self._known[message]

    def reread(self, kind: Type) -> Convert:
        """See :data:`~ottla.common.schemas.codec.schema_types.Reread`."""
        if isinstance(kind, Array):
            item = self.reread(kind.item)
            return lambda raw: list(map(item, raw))
        # A map's messages are built already, and an optional field converts its value alone.
        # The copy allows other threads to add types.
        message = next((key for key, each in self._known.copy().items() if each is kind), None)
        if message is None or isinstance(kind, Symbols):
            return unchanged
        build = builder(message)

        def built(raw: object) -> object:
            try:
                return build(raw)
            except LIBRARY_ERRORS as error:
                raise SchemaMismatchError(str(error)[:REASON_CHARACTERS_MAX]) from None

        return built

    def _special(self, message: Descriptor) -> Single | None:
        name, file = message.full_name, message.file.name
        if file == WRAPPERS and "value" in message.fields_by_name:
            inner, get = _SCALARS[message.fields_by_name["value"].type], attrgetter("value")
            store: Convert = lambda value: {"value": inner.store(value)}  # noqa: E731
            return Single(name=name, python=inner.python, store=store, load=get, plain=get)
        if file not in MAPPED_BY_LIBRARY and name != ANY and not message.is_extendable:
            return None
        parse, plain = partial(_parsed, message), self._to_plain
        if name == "google.protobuf.Timestamp":
            store = partial(_timestamp, parse)
            return Single(name=name, python=datetime, store=store, load=_datetime, plain=plain)
        if name == "google.protobuf.Duration":
            store = partial(_duration, parse)
            return Single(name=name, python=timedelta, store=store, load=_timedelta, plain=plain)
        return Single(name=name, python=object, store=parse, load=plain, plain=plain)

    def _field(self, field: Descriptor) -> Field:
        name = field.name
        get: Convert = attrgetter(name)
        if is_map(field):
            key, value = (field.message_type.fields_by_name[each] for each in ("key", "value"))
            finish = unchanged if value.message_type is None else builder(value.message_type)
            kind: Type = Map(_SCALARS[key.type], self._item(value), finish)
        elif field.is_repeated:
            kind = Array(self._item(field))
        elif field.has_presence:
            kind = Union([scalars.NULL, self._item(field)], [unchanged, unchanged])
            get = lambda raw: getattr(raw, name) if raw.HasField(name) else None  # noqa: E731
        else:
            kind = self._item(field)
        return Field(
            name=name,
            type=kind,
            get=get,
            json_name=field.json_name,
            number=field.number,
            oneof=field.containing_oneof.name if field.containing_oneof else "",
            default=None,
            raw_default=lambda: get(GetMessageClass(field.containing_type)()),
        )

    def _item(self, field: Descriptor) -> Type:
        if field.message_type is not None:
            return self.of_message(field.message_type)
        if (enum := field.enum_type) is None:
            return _SCALARS[field.type]
        numbers = {each.name: each.number for each in enum.values}
        return self._known.setdefault(
            enum,
            Symbols(
                name=enum.full_name, numbers=numbers, is_numbered=True, is_open=not enum.is_closed
            ),
        )


def builder(message: Descriptor) -> Convert:
    """Return the function that makes the library's object of a raw message."""
    cls = GetMessageClass(message)
    return lambda raw: cls(**raw) if type(raw) is dict else raw


def is_map(field: Descriptor) -> bool:
    """Return whether a field is a map."""
    return field.message_type is not None and bool(field.message_type.GetOptions().map_entry)


def _datetime(raw: Any) -> datetime:
    return _EPOCH + timedelta(0, raw.seconds, raw.nanos // 1000)


def _timedelta(raw: Any) -> timedelta:
    return timedelta(0, raw.seconds, int(raw.nanos / 1000))


def _timestamp(parse: Convert, value: object) -> object:
    if isinstance(value, str):
        return parse(value)
    if not isinstance(value, datetime) or value.utcoffset() is None:
        raise unexpected("a timestamp with a time zone, such as 2026-01-31T12:00:00Z", value)
    span = value - _EPOCH
    if type(span) is not timedelta:
        _check_microseconds(span)
    return {"seconds": span.days * 86_400 + span.seconds, "nanos": span.microseconds * 1000}


def _duration(parse: Convert, value: object) -> object:
    if isinstance(value, str):
        if not _ISO_DURATION.fullmatch(value):
            return parse(value)
        with suppress(ValueError):
            value = msgspec.convert(value, timedelta)
    if not isinstance(value, timedelta) or (span := abs(value)) > _DURATION_MAX:
        raise unexpected("a duration of at most 10,000 years, such as 75.5s", value)
    if type(span) is not timedelta:
        _check_microseconds(span)
    sign = -1 if value.days < 0 else 1
    seconds = span.days * 86_400 + span.seconds
    return {"seconds": sign * seconds, "nanos": sign * span.microseconds * 1000}


def _check_microseconds(span: timedelta) -> None:
    if getattr(span, "nanoseconds", 0):  # of pandas
        raise SchemaMismatchError("nanoseconds would be dropped")


def _parsed(descriptor: Descriptor, value: object) -> object:
    message = GetMessageClass(descriptor)()
    number = _in_struct if descriptor.file.name in MAPPED_BY_LIBRARY else _in_message
    try:
        document = _as_json(shapes.to_plain(value), number)
        return json_format.ParseDict(document, message, descriptor_pool=descriptor.file.pool)
    except SchemaMismatchError:
        raise
    except LIBRARY_ERRORS as error:
        reason = " ".join(str(error).split()).rstrip(".")
        raise SchemaMismatchError(reason[:REASON_CHARACTERS_MAX]) from None


def _as_json(value: object, number: Callable[[Any], object]) -> Any:
    if isinstance(value, Mapping):
        return {key: _as_json(item, number) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_as_json(item, number) for item in value]
    if type(value) in (int, float, scalars.JsonFraction):
        return number(value)
    return msgspec.to_builtins(value)


def _in_struct(value: float) -> float:
    """Return a number of a ``Struct``, which has only finite doubles."""
    if not math.isfinite(number := scalars.double(value)):
        raise unexpected("a finite number", value)
    return number


def _in_message(value: float) -> object:
    return value if type(value) is int else json_number(float(value), is_single=False)
