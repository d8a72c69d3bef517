"""Converts values to and from protobuf messages, by the names and types of their fields.

Each field of a dataclass or named tuple maps to the message field with the same name:

======================  ===========================================================================
Python type             protobuf field
======================  ===========================================================================
number, text, bytes     the same value
``UUID``, ``Enum``      its bytes; its number
:exc:`OttlaError`       ``Error``
``X | None``            the field for ``X``, unset for ``None``
dataclass, named tuple  a nested message; if there is no field of that name, its fields are inlined
                        in the enclosing message
``tuple[X, ...]``       repeated; where a message is expected, that message's only field, because
                        protobuf has no lists of lists
``Mapping``             a map, or repeated messages with ``key`` and ``value``
======================  ===========================================================================

The conversion between two types is determined once, on first use.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from enum import Enum
from functools import cache
from types import NoneType, UnionType
from typing import Any, Final, NamedTuple, TypeAlias, Union, get_args, get_origin, get_type_hints
from uuid import UUID

from google.protobuf.descriptor import Descriptor, FieldDescriptor

from ottla.grpc_common.errors import to_message
from ottla.model.errors import OttlaError, error_for

OTHER_NAMES: Final[Mapping[tuple[str, str], str]] = {
    ("AlterConfigs", "topics"): "resources",
    ("AlterConfigs", "brokers"): "resources",
    ("AlterConfigs", "groups"): "resources",
    ("ControllerResponse", "first"): "first_producer_id",
    ("ControllerResponse", "count"): "producer_id_count",
    ("Result", "topic"): "name",
}
"""Fields with another name in the message, by the message and the field of the value."""


TypeForm: TypeAlias = Any
"""A type, or what is written like one: ``tuple[int, ...]``, ``str | None``."""


class Conversion(NamedTuple):
    """How a value becomes what a message's constructor takes, and how it is read again."""

    encode: Callable[[Any], Any]
    decode: Callable[[Any], Any]


class _Field(NamedTuple):
    of_value: str
    of_message: str | None
    """``None``: its fields are fields of the same message."""
    conversion: Conversion
    is_optional: bool
    has_presence: bool

    def decode(self, message: Any) -> Any:  # noqa: ANN401 -- of any type, as the value
        if self.of_message is None:
            return self.conversion.decode(message)
        found = getattr(message, self.of_message)
        if self.is_optional:
            is_set = message.HasField(self.of_message) if self.has_presence else found
            if not is_set:
                return None
        return self.conversion.decode(found)


@cache
def conversion_of(kind: TypeForm, message: Descriptor) -> Conversion:
    """Return how values of ``kind`` become a message, or some fields of it.

    What a message cannot stand for raises :exc:`ValueError` when it is decoded.
    """
    fields = [_field(name, hint, message) for name, hint in get_type_hints(kind).items()]

    def encode(value: object) -> dict[str, Any]:
        encoded: dict[str, Any] = {}
        for field in fields:
            found = getattr(value, field.of_value)
            if field.of_message is None:
                encoded |= field.conversion.encode(found)
            elif found is not None:
                encoded[field.of_message] = field.conversion.encode(found)
        return encoded

    def decode(received: object) -> object:
        return kind(**{field.of_value: field.decode(received) for field in fields})

    return Conversion(encode, decode)


@cache
def conversion_to_field(kind: TypeForm, message: Descriptor, name: str) -> Conversion:
    """Return how values of ``kind`` become the field ``name`` of a message."""
    field = message.fields_by_name[name]
    if _origin(kind) is tuple and not field.has_presence:
        return _repeated(get_args(kind)[0], field)
    return _single(kind, field)


def _field(name: str, kind: TypeForm, message: Descriptor) -> _Field:
    is_optional = _origin(kind) in {Union, UnionType}
    if is_optional:
        (kind,) = (option for option in get_args(kind) if option is not NoneType)
    of_message = OTHER_NAMES.get((message.name, name), name)
    if of_message not in message.fields_by_name:
        assert get_type_hints(kind), f"{message.name} has no field {of_message}"
        return _Field(name, None, conversion_of(kind, message), is_optional, has_presence=False)
    return _Field(
        name,
        of_message,
        conversion_to_field(kind, message, of_message),
        is_optional,
        message.fields_by_name[of_message].has_presence,
    )


def _repeated(item: TypeForm, field: FieldDescriptor) -> Conversion:
    encode, decode = _single(item, field)
    return Conversion(
        lambda value: list(map(encode, value)), lambda found: tuple(map(decode, found))
    )


def _single(kind: TypeForm, field: FieldDescriptor) -> Conversion:
    kind = getattr(kind, "__supertype__", kind)  # what a NewType is at run time
    if kind in {int, float, bool, str, bytes}:
        return _ITSELF
    if kind is UUID:
        return Conversion(lambda value: value.bytes, lambda found: UUID(bytes=found))
    if isinstance(kind, type) and issubclass(kind, Enum):
        return Conversion(lambda value: value.value, kind)
    if kind is OttlaError:
        return Conversion(to_message, lambda found: error_for(found.code, found.message))
    message = field.message_type
    assert message is not None, f"{field.full_name} cannot be {kind}"
    return _message(kind, message)


def _message(kind: TypeForm, message: Descriptor) -> Conversion:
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
        lambda value: [{"key": key, "value": item} for key, item in value.items()],
        lambda found: {
            entry.key: entry.value if entry.HasField("value") else None for entry in found
        },
    )


def _origin(kind: TypeForm) -> TypeForm:
    return get_origin(kind)


_ITSELF: Final = Conversion(lambda value: value, lambda found: found)
