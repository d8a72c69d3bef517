"""Serializes and deserializes keys and values.

Without a serializer, bytes are sent as they are, text as UTF-8, and everything else as JSON. A
consumer's ``key_type`` and ``value_type`` reverse that, and validate each record against the type.

msgspec does the work, except for pydantic's models, which have their own rules. They are recognised
by their attributes, so pydantic is imported only by applications that use it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from importlib import import_module
from typing import Any, Final, get_args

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
    try:
        if _is_pydantic(type(made)):
            return _pydantic_json(made)
        return (_KEY_ENCODER if name == "key" else _ENCODER).encode(made)
    except TypeError as error:
        raise TypeError(
            f"{name} cannot be sent as JSON: {error}; convert it, or give the producer a "
            f"{name}_serializer"
        ) from None


def deserializer_for(kind: object, name: str = "value_type") -> Deserializer | None:
    """Return the function that converts bytes to ``kind``; ``None`` if they stay bytes.

    ``str`` is UTF-8. Every other type is JSON: ``dict``, ``list[int]``, a dataclass, a
    ``msgspec.Struct``, a pydantic model, or ``object`` for any JSON. Raises
    :exc:`InvalidConfigError`, naming the setting ``name``, if no record could have that type.
    """
    if kind in (None, bytes, bytes | None):
        return None
    if kind in (str, str | None):
        return bytes.decode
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


def _nested_schema(kind: type) -> dict[str, Any]:
    if kind is not object and not _is_pydantic(kind):
        raise TypeError(f"{getattr(kind, '__name__', kind)} is not supported")
    return {"title": kind.__name__}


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
