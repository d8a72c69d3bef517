"""Converts values to and from protobuf messages, by the names and types of their fields.

Each field of a dataclass or named tuple maps to the message field with the same name. A message
may omit the prefix ``is_``, and ``OTHER_NAMES`` lists the remaining exceptions.

======================  ===========================================================================
Python type             protobuf field
======================  ===========================================================================
number, text, bytes     the same value
``UUID``                its bytes
``Enum``                its value; an unknown one becomes the member ``UNKNOWN``, if there is one
:exc:`OttlaError`       ``Error``; code 0 becomes ``None``
``X | None``            the field for ``X``, unset for ``None``
dataclass, named tuple  a nested message; if there is no field of that name, its fields are inlined
                        in the enclosing message
``tuple[X, ...]``       repeated; where a message is expected, that message's only field, because
                        protobuf has no lists of lists
``tuple[K, V | None]``  a message with ``key`` and ``value``, such as a header
``Mapping``             a map, or repeated messages with ``key`` and ``value``
======================  ===========================================================================

The conversion between two types is determined once, on first use. mypy does not see the fields, so
``tests/common/grpc/test_conversions.py`` builds every conversion. Hand-written code is faster:
Produce, Fetch, acknowledgements and metadata refreshes do not use this module.
"""

from collections.abc import Callable, Mapping
from enum import Enum
from functools import cache
from operator import attrgetter
from types import NoneType, UnionType
from typing import (
    Any,
    Final,
    NamedTuple,
    Union,
    cast,
    get_args,
    get_origin,
    get_type_hints,
)
from uuid import UUID

from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.message import Message

from ottla.common.grpc.errors import to_message
from ottla.model.errors import OttlaError, error_for
from ottla.v1.types_pb2 import Error

OTHER_NAMES: Final[Mapping[tuple[str, str], str]] = {
    ("ottla.v1.Broker", "broker_id"): "id",
    ("ottla.v1.ControllerRequest.AlterConfigs", "topics"): "resources",
    ("ottla.v1.ControllerRequest.AlterConfigs", "brokers"): "resources",
    ("ottla.v1.ControllerRequest.AlterConfigs", "groups"): "resources",
    ("ottla.v1.ControllerResponse", "first"): "first_producer_id",
    ("ottla.v1.ControllerResponse", "count"): "producer_id_count",
    ("ottla.v1.ControllerResponse.Result", "topic"): "name",
    ("ottla.v1.DescribeBrokerResponse", "broker_id"): "id",
    ("ottla.v1.DescribeQuorumResponse.Node", "broker_id"): "id",
    ("ottla.v1.ListGroupsResponse.Group", "group_type"): "type",
}
"""Fields with another name in the message, by the message and the field of the value."""

_SCALARS: Final = frozenset({int, float, bool, str, bytes})


type TypeForm = Any
"""A type, or what is written like one: ``tuple[int, ...]``, ``str | None``."""


class Conversion(NamedTuple):
    """How a value becomes what a message's constructor takes, and how it is read again."""

    encode: Callable[[Any], Any]
    decode: Callable[..., Any]


class _Field(NamedTuple):
    of_value: str
    of_message: str | None
    """``None``: its fields are fields of the same message."""
    encode: Callable[[Any], Any]
    read: Callable[[Any], Any]
    """Returns the field's value from the enclosing message."""


def message_of[M: Message](kind: type[M], value: object, /, **given: object) -> M:
    """Return the message for a value; the fields in ``given`` are set instead of converted."""
    form: TypeForm = type(value)
    return kind(**conversion_of(form, kind.DESCRIPTOR, *given).encode(value), **given)


def value_of[V](kind: type[V], message: Message, /, **given: object) -> V:
    """Return the value in a message; the fields in ``given`` are set instead of converted.

    Raises :exc:`ValueError` for an invalid UUID or enum value.
    """
    form: TypeForm = kind
    return cast("V", conversion_of(form, message.DESCRIPTOR, *given).decode(message, **given))


@cache
def conversion_of(kind: TypeForm, message: Descriptor, *omitted: str) -> Conversion:
    """Return how values of ``kind`` become a message, or some fields of it.

    What a message cannot stand for raises :exc:`ValueError` when it is decoded. The ``omitted``
    fields are not encoded, and are keyword arguments of ``decode``.
    """
    fields = [
        _field(name, hint, message)
        for name, hint in get_type_hints(kind).items()
        if name not in omitted and _name_in(message, name) not in omitted
    ]

    def encode(value: object) -> dict[str, Any]:
        encoded: dict[str, Any] = {}
        for field in fields:
            found = getattr(value, field.of_value)
            if field.of_message is None:
                encoded |= field.encode(found)
            elif found is not None:
                encoded[field.of_message] = field.encode(found)
        return encoded

    def decode(received: object, /, **given: object) -> object:
        return kind(**{field.of_value: field.read(received) for field in fields}, **given)

    return Conversion(encode, decode)


@cache
def conversion_to_field(kind: TypeForm, message: Descriptor, name: str) -> Conversion:
    """Return how values of ``kind`` become the field ``name`` of a message."""
    field = message.fields_by_name[name]
    if _origin(kind) is tuple and not field.has_presence:
        return _repeated(get_args(kind)[0], field)
    if kind in _SCALARS:
        assert isinstance(field.default_value, kind), f"{field.full_name} cannot be {kind}"
    return _single(kind, field)


def _field(name: str, kind: TypeForm, message: Descriptor) -> _Field:
    is_optional = _origin(kind) in {Union, UnionType}
    if is_optional:
        (kind,) = (option for option in get_args(kind) if option is not NoneType)
    of_message = _name_in(message, name)
    if of_message not in message.fields_by_name:
        assert get_type_hints(kind), f"{message.name} has no field {name}"
        return _Field(name, None, *conversion_of(kind, message))
    conversion = conversion_to_field(kind, message, of_message)
    read = _reader(message.fields_by_name[of_message], conversion, is_optional=is_optional)
    return _Field(name, of_message, conversion.encode, read)


def _name_in(message: Descriptor, name: str) -> str:
    usual = name if name in message.fields_by_name else name.removeprefix("is_")
    return OTHER_NAMES.get((message.full_name, name), usual)


def _reader(
    field: FieldDescriptor, conversion: Conversion, *, is_optional: bool
) -> Callable[[Any], Any]:
    name, decode = field.name, conversion.decode
    get = attrgetter(name)
    if not is_optional:
        return get if conversion is _ITSELF else lambda message: decode(get(message))
    if field.has_presence:
        return lambda message: decode(get(message)) if message.HasField(name) else None
    return lambda message: decode(found) if (found := get(message)) else None


def _repeated(item: TypeForm, field: FieldDescriptor) -> Conversion:
    conversion = _single(item, field)
    if conversion is _ITSELF:
        return Conversion(list, tuple)
    encode, decode = conversion
    return Conversion(
        lambda value: list(map(encode, value)), lambda found: tuple(map(decode, found))
    )


def _single(kind: TypeForm, field: FieldDescriptor) -> Conversion:
    kind = getattr(kind, "__supertype__", kind)  # what a NewType is at run time
    if kind in _SCALARS:
        return _ITSELF
    if kind is UUID:
        return Conversion(lambda value: value.bytes, lambda found: UUID(bytes=found))
    if isinstance(kind, type) and issubclass(kind, Enum):
        return _enum(kind)
    if kind is OttlaError:
        return Conversion(to_message, _error_in)
    message = field.message_type
    assert message is not None, f"{field.full_name} cannot be {kind}"
    return _message(kind, message)


def _enum(kind: type[Enum]) -> Conversion:
    unknown = kind.__members__.get("UNKNOWN")
    if unknown is None:
        return Conversion(attrgetter("value"), kind)
    members = {member.value: member for member in kind}
    return Conversion(attrgetter("value"), lambda found: members.get(found, unknown))


def _error_in(error: Error) -> OttlaError | None:
    return error_for(error.code, error.message) if error.code else None


def _message(kind: TypeForm, message: Descriptor) -> Conversion:
    if _origin(kind) is tuple and ... not in get_args(kind):
        return _PAIR
    if _origin(kind) is tuple:
        (only,) = message.fields
        encode, decode = conversion_to_field(kind, message, only.name)
        return Conversion(
            lambda value: {only.name: encode(value)},
            lambda found: decode(getattr(found, only.name)),
        )
    if _origin(kind) is not Mapping:
        return conversion_of(kind, message)
    if message.GetOptions().map_entry:
        return Conversion(dict, dict)
    return Conversion(
        lambda value: list(map(_PAIR.encode, value.items())),
        lambda found: dict(map(_PAIR.decode, found)),
    )


def _origin(kind: TypeForm) -> TypeForm:
    return get_origin(kind)


_ITSELF: Final = Conversion(lambda value: value, lambda found: found)
_PAIR: Final = Conversion(
    lambda pair: {"key": pair[0], "value": pair[1]},
    lambda found: (found.key, found.value if found.HasField("value") else None),
)
