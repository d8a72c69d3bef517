"""Serializes and deserializes keys and values.

Without a serializer, bytes are sent as they are, text as UTF-8, and everything else as JSON. A
consumer's ``key_type`` and ``value_type`` reverse that, and validate each record against the type.

A value that would not arrive identical is left to :mod:`ottla.common.schemas.codec.second_attempt`.
"""

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from enum import Enum
from functools import partial
from types import NoneType, UnionType
from typing import Any, Final, Union, get_args, get_origin

from ottla.client.settings import Deserializer, Serializer
from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.base import SchemaMismatchError
from ottla.common.schemas.codec.json_values import json_reader, unsupported_field, write_json
from ottla.common.schemas.codec.numpy_values import without_numpy
from ottla.common.schemas.codec.reviewing import write_tolerant_json
from ottla.common.schemas.codec.second_attempt import write_again
from ottla.model.errors import InvalidConfigError

GivenHeaders = Mapping[str, bytes | str | None] | Iterable[tuple[str, bytes | str | None]]
"""Headers as an application passes them. Text is sent as UTF-8."""

RAW_TYPES: Final = (bytes, NoneType, bytearray, memoryview)
"""Keys and values that no schema encodes."""


def to_bytes(name: str, content: object, serializer: Serializer | None) -> bytes | None:
    """Return the bytes of a key or a value; null stays null.

    Raises :exc:`TypeError`, naming ``name``, if it cannot be converted. What the serializer raises
    passes through.
    """
    if content is None:
        return None
    made = content if serializer is None else serializer(content)
    if type(made) is bytes or made is None:
        return made
    if isinstance(made, bytes | bytearray | memoryview):
        # The caller may write into it before the batch is sent.
        return bytes(made)
    if serializer is not None:
        raise TypeError(f"{name}_serializer returned {type(made).__name__}; it must return bytes")
    if isinstance(made, str):
        return made.encode()
    try:
        return write_json(made, is_key=name == "key")
    except Exception as error:  # noqa: BLE001 -- reading it back runs the application's validators
        return _inexact_json(name, made, error)


class QuotedKeyError(TypeError):
    """The topic may have this key in the quoted form of earlier releases."""


def key_bytes(
    key: object, serializer: Serializer | None, topic: str, *, has_plain_keys: bool
) -> bytes | None:
    """Serialize a key like :func:`to_bytes`, but a JSON string, such as a UUID, without quotes.

    Raises :exc:`QuotedKeyError` for such a key, unless the topic ``has_plain_keys``.
    """
    if serializer is None and isinstance(key, str):
        return key.encode()
    if serializer is None and type(key) is bytes:
        return key
    made = to_bytes("key", key, serializer)
    is_json = serializer is None and not isinstance(key, bytes | bytearray | memoryview)
    if not (is_json and made and made.startswith(b'"')):
        return made
    if not has_plain_keys:
        raise QuotedKeyError(
            f"topic {topic} may have keys of type {type(key).__qualname__} in JSON's quotes, as "
            f"Ottla 0.7.0 sent them, and the text of {made.decode()} would be another key. If it "
            "has, pass key_serializer=msgspec.json.encode. If not, pass the key as text, or finish "
            f"any upgrade and run `ottla topic alter {topic} --config quoted.keys=false`"
        )
    text: str = json.loads(made)
    return text.encode()


def _inexact_json(name: str, content: object, rejection: Exception) -> bytes:
    exact = partial(write_json, is_key=name == "key")
    tolerant = partial(write_tolerant_json, is_key=name == "key")
    try:
        return write_again(content, rejection, exact, tolerant)
    except SchemaMismatchError as error:
        raise TypeError(f"{name} cannot be sent as JSON: {error}") from None
    except TypeError as error:
        remedy = (
            f"give the producer {name}_schema='protobuf'"
            if protobuf_class(type(content))
            else f"convert it, or give the producer a {name}_serializer"
        )
        field = unsupported_field(without_numpy(content))
        reason = f"field {field}: {error}" if field else error
        raise TypeError(f"{name} cannot be sent as JSON: {reason}; {remedy}") from None


def protobuf_class(kind: object) -> Any:  # noqa: ANN401 -- generated classes
    """Return the Protobuf class that ``kind`` is, with or without ``| None``; else ``None``."""
    members = get_args(kind) if get_origin(kind) in (Union, UnionType) else (kind,)
    classes = [each for each in members if each is not NoneType]
    is_message = all(
        hasattr(each, "DESCRIPTOR") and hasattr(each, "FromString") for each in classes
    )
    return classes[0] if is_message and len(classes) == 1 else None


def deserializer_for(kind: object, name: str = "value_type") -> Deserializer | None:
    """Return the function that converts bytes to ``kind``; ``None`` if they stay bytes.

    Any kind of ``str`` is UTF-8, and a Protobuf class parses itself. Every other type is JSON:
    ``dict``, ``list[int]``, a dataclass, a ``msgspec.Struct``, a pydantic model, or ``object``.
    Raises :exc:`InvalidConfigError`, naming the setting ``name``, if no record can have that type.
    """
    if kind in (None, bytes, bytes | None):
        return None
    if (message := protobuf_class(kind)) is not None:
        parse: Deserializer = message.FromString
        return parse
    try:
        read = _reader(kind)
    except (TypeError, NameError) as error:
        raise InvalidConfigError(
            f"{name} is {kind!r}, which cannot be read from JSON ({error}); use bytes, str, dict, "
            "a dataclass, a msgspec.Struct or a pydantic model, or specify a deserializer"
        ) from None
    is_json_key = name == "key_type" and kind is not str
    return partial(_read_key, read) if read is not None and is_json_key else read


def _read_key(read: Deserializer, content: bytes) -> object:
    """Read a key such as a UUID, also without its quotes."""
    try:
        return read(content)
    except ValueError:
        with suppress(ValueError):
            if not isinstance(key := read(json.dumps(content.decode()).encode()), str):
                return key
        raise


def _reader(kind: object) -> Deserializer | None:
    """Return the reverse of :func:`to_bytes`, which sends text and bytes without JSON's quotes."""
    if isinstance(kind, type) and str in kind.__mro__[1:] and not issubclass(kind, Enum):
        cls: Any = kind
        return lambda content: cls(content.decode())
    read_json = json_reader(kind)
    members = [
        each for each in shapes.members_of(shapes.shape_of(kind)) if each.cls is not NoneType
    ]
    if len(members) == 1 and type(members[0]) is shapes.Scalar and members[0].cls in (str, bytes):
        return bytes.decode if members[0].cls is str else None
    bare = {each: one for each in members if (one := _bare_reader(each))}
    if not bare:
        return read_json
    reads = list(bare.values())
    if len(bare) < len(members):
        reads.insert(
            0, json_reader(Union[*(each.annotation for each in members if each not in bare)])
        )
    elif all(isinstance(each, shapes.Choice) for each in members):
        reads.append(read_json)  # other producers quote them

    def read(content: bytes) -> object:
        for each in reads[:-1]:
            with suppress(ValueError):
                return each(content)
        return reads[-1](content)

    return read


def _bare_reader(shape: shapes.Shape) -> Deserializer | None:
    if shape.cls in (bytes, bytearray, memoryview):
        return shape.cls  # type: ignore[no-any-return]
    if shape.cls is str or (
        isinstance(shape, shapes.Choice)
        and any(isinstance(each, str) for each in shape.values.values())
    ):
        convert = shapes.from_plain(shape.annotation)
        return lambda content: convert(content.decode())
    return None


def check_timestamp(timestamp_ms: object) -> None:
    """Raise :exc:`TypeError` unless this is an integer."""
    if type(timestamp_ms) is not int:
        raise TypeError(
            f"timestamp_ms is {type(timestamp_ms).__name__}; pass an int of milliseconds since 1970"
        )
