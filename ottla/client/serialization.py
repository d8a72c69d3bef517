"""Serializes and deserializes keys and values.

Without a serializer, bytes are sent as they are, text as UTF-8, and everything else as JSON. A
consumer's ``key_type`` and ``value_type`` reverse that, and validate each record against the type.

msgspec does the work, except for pydantic's models, which have their own rules. They are recognised
by their attributes, so pydantic is imported only by applications that use it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from datetime import date, datetime, time
from decimal import Decimal
from functools import partial
from importlib import import_module
from types import NoneType, UnionType
from typing import Any, Final, Union, get_args, get_origin
from uuid import UUID

import msgspec

from ottla.client.settings import Deserializer, Serializer
from ottla.model.errors import InvalidConfigError
from ottla.record.builder import Headers

GivenHeaders = Mapping[str, bytes | str | None] | Iterable[tuple[str, bytes | str | None]]
"""Headers as an application passes them. Text is sent as UTF-8."""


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
    return to_json(made, name)


def to_json(content: object, name: str = "value") -> bytes:
    """Return a key or a value as JSON; raises :exc:`TypeError`."""
    try:
        if _is_pydantic(type(content)):
            return _pydantic_json(content)
        return (_KEY_ENCODER if name == "key" else _ENCODER).encode(content)
    except TypeError as error:
        remedy = (
            f"give the producer {name}_schema='protobuf'"
            if protobuf_class(type(content))
            else f"convert it, or give the producer a {name}_serializer"
        )
        raise TypeError(f"{name} cannot be sent as JSON: {error}; {remedy}") from None


def to_plain(content: object, name: str = "value") -> object:
    """Return a key or a value as dictionaries, lists and scalars; raises :exc:`TypeError`."""
    return msgspec.to_builtins(
        content,
        builtin_types=_SCALARS,
        str_keys=True,
        enc_hook=_pydantic_plain,
        order="deterministic" if name == "key" else None,
    )


def converter_for(kind: Any) -> Callable[[object], object]:  # noqa: ANN401 -- any annotation
    """Return the function that reverses :func:`to_plain`, and validates against ``kind``."""
    if _mentions_pydantic(kind):
        return partial(import_module("pydantic").TypeAdapter(kind).validate_python, strict=False)
    return partial(msgspec.convert, type=kind, str_keys=True, dec_hook=_convert_nested)


def json_schema_of(kind: Any) -> dict[str, Any]:  # noqa: ANN401 -- any class
    """Return the JSON Schema of what :func:`to_json` writes for a class."""
    if _is_pydantic(kind):
        return dict(import_module("pydantic").TypeAdapter(kind).json_schema())
    return msgspec.json.schema(kind, schema_hook=_nested_schema)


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

    ``str`` is UTF-8, and a Protobuf class parses itself. Every other type is JSON: ``dict``,
    ``list[int]``, a dataclass, a ``msgspec.Struct``, a pydantic model, or ``object`` for any JSON.
    Raises :exc:`InvalidConfigError`, naming the setting ``name``, if no record can have that type.
    """
    if kind in (None, bytes, bytes | None):
        return None
    if kind in (str, str | None):
        return bytes.decode
    if (message := protobuf_class(kind)) is not None:
        parse: Deserializer = message.FromString
        return parse
    try:
        if _mentions_pydantic(kind):
            validate: Deserializer = import_module("pydantic").TypeAdapter(kind).validate_json
            return validate
        # A decoder accepts any class and then fails on every record; a schema fails at once.
        msgspec.json.schema(kind, schema_hook=_nested_schema)
        return msgspec.json.Decoder(kind, dec_hook=_decode_nested).decode
    except (TypeError, NameError) as error:
        raise InvalidConfigError(
            f"{name} is {kind!r}, which cannot be read from JSON ({error}); use bytes, str, dict, "
            "a dataclass, a msgspec.Struct or a pydantic model, or specify a deserializer"
        ) from None


def _is_pydantic(kind: object) -> bool:
    return hasattr(kind, "__pydantic_validator__")


def _mentions_pydantic(kind: object) -> bool:
    return _is_pydantic(kind) or any(map(_mentions_pydantic, get_args(kind)))


def _pydantic_json(model: Any) -> bytes:  # noqa: ANN401  # pydantic is not a dependency
    # By alias, because that is what the model's validator expects.
    return bytes(model.__pydantic_serializer__.to_json(model, by_alias=True, round_trip=True))


def _encode_nested(content: object) -> msgspec.Raw:
    if not _is_pydantic(type(content)):
        raise TypeError(f"{type(content).__name__} is not supported")
    return msgspec.Raw(_pydantic_json(content))


def _decode_nested(kind: Any, content: object) -> object:  # noqa: ANN401
    if kind is object:
        return content
    return kind.__pydantic_validator__.validate_json(_ENCODER.encode(content))


def _pydantic_plain(model: Any) -> object:  # noqa: ANN401
    if not _is_pydantic(type(model)):
        raise TypeError(f"{type(model).__name__} is not supported")
    return model.__pydantic_serializer__.to_python(model, by_alias=True, round_trip=True)


def _convert_nested(kind: Any, content: object) -> object:  # noqa: ANN401
    if kind is object:
        return content
    return kind.__pydantic_validator__.validate_python(content, strict=False)


def _nested_schema(kind: type) -> dict[str, Any]:
    if kind is not object and not _is_pydantic(kind):
        raise TypeError(f"{getattr(kind, '__name__', kind)} is not supported")
    return {"title": kind.__name__}


_SCALARS: Final = (bytes, bytearray, memoryview, datetime, date, time, UUID, Decimal)
_ENCODER: Final = msgspec.json.Encoder(enc_hook=_encode_nested)
_KEY_ENCODER: Final = msgspec.json.Encoder(enc_hook=_encode_nested, order="deterministic")
"""Equal keys must have equal bytes, or they would go to different partitions."""


def checked_headers(headers: object) -> Headers:
    """Return headers as the builder takes them; :exc:`TypeError` if they are anything else.

    A mistake found later, when the batch is built, would fail the whole batch.
    """
    if isinstance(headers, Mapping):
        headers = headers.items()
    if not isinstance(headers, Iterable) or isinstance(headers, str | bytes):
        raise TypeError(f"headers are {type(headers).__name__}; pass pairs of a name and a value")
    checked = []
    for pair in headers:
        if isinstance(pair, str):
            raise TypeError(f"header {pair!r} has no value; pass pairs of a name and a value")
        name, content = pair
        if not isinstance(name, str) or not isinstance(content, bytes | str | None):
            raise TypeError(
                f"header {name!r} is {type(content).__name__}; a header's name must be str, and "
                "its value bytes, str or None"
            )
        checked.append((name, content.encode() if isinstance(content, str) else content))
    return checked


def check_timestamp(timestamp_ms: object) -> None:
    """Raise :exc:`TypeError` unless this is an integer."""
    if type(timestamp_ms) is not int:
        raise TypeError(
            f"timestamp_ms is {type(timestamp_ms).__name__}; pass an int of milliseconds since 1970"
        )
