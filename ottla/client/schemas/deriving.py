"""Derives the schema of an application's class: a dataclass, a Struct or a pydantic model.

The schemas are made to evolve. Adding a field with a default is backward compatible: in Avro the
default becomes the field's, and in JSON Schema objects allow no additional properties. Records are
named after their classes, without the module, so moving a class does not change its schema.
"""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from types import NoneType, UnionType
from typing import Annotated, Any, Final, Literal, Union, get_args, get_origin, get_type_hints
from uuid import UUID

import msgspec

from ottla.client.serialization import json_schema_of, to_plain
from ottla.schemas.codec.avro_logical_types import CONVERSION_ERRORS, logical_type
from ottla.schemas.errors import InvalidSchemaError
from ottla.schemas.model import Schema, SchemaType

_SCALARS: Final[Mapping[object, Any]] = {
    None: "null",
    NoneType: "null",
    bool: "boolean",
    int: "long",
    float: "double",
    str: "string",
    bytes: "bytes",
    datetime: {"type": "long", "logicalType": "timestamp-micros"},
    date: {"type": "int", "logicalType": "date"},
    time: {"type": "long", "logicalType": "time-micros"},
    UUID: {"type": "string", "logicalType": "uuid"},
    Decimal: {"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 9},
}
_OF_PYDANTIC: Final[Mapping[str, type]] = {"AwareDatetime": datetime, "EmailStr": str}
_NAME: Final = re.compile("[A-Za-z_][A-Za-z0-9_]*")
_NO_DEFAULT: Final = object()
_DRAFT: Final = "https://json-schema.org/draft/2020-12/schema"


def avro_schema(kind: type) -> Schema:
    """Return the Avro schema of a class; raises :exc:`InvalidSchemaError`, naming the field."""
    return Schema(SchemaType.AVRO, json.dumps(_Avro().of(kind, kind.__name__)))


def json_schema(kind: type) -> Schema:
    """Return the JSON Schema of a class; raises :exc:`InvalidSchemaError`."""
    try:
        document = json_schema_of(kind)
    except (TypeError, NameError) as error:
        raise InvalidSchemaError(f"{kind.__name__} has no JSON Schema: {error}") from None
    definitions = document.pop("$defs", {})
    if root := document.pop("$ref", None):
        name = root.rpartition("/")[2]
        is_recursive = json.dumps(root) in json.dumps(definitions)
        document |= definitions[name] if is_recursive else definitions.pop(name)
    for each in (document, *definitions.values()):
        if "properties" in each:
            each.setdefault("additionalProperties", False)
    _relax_tagged_unions([document, definitions])
    document = {"$schema": _DRAFT, **document, **({"$defs": definitions} if definitions else {})}
    return Schema(SchemaType.JSON, json.dumps(document))


def _relax_tagged_unions(document: object) -> None:
    """Replace ``oneOf`` with ``anyOf`` where a tag selects the branch.

    A tag with a default is not required, so a new branch of ``oneOf`` could overlap with others.
    """
    if isinstance(document, dict):
        if "discriminator" in document and isinstance(document.get("oneOf"), list):
            document["anyOf"] = document.pop("oneOf")
        document = list(document.values())
    if isinstance(document, list):
        for each in document:
            _relax_tagged_unions(each)


class _Avro:
    def __init__(self) -> None:
        self._names: dict[object, str] = {}
        self._definitions: dict[str, Any] = {}
        """The records and enums that are complete, by name."""

    def of(self, kind: Any, path: str) -> Any:  # noqa: ANN401, PLR0911 -- a type, to JSON
        kind = _unwrapped(kind)
        origin, arguments = get_origin(kind), get_args(kind)
        if origin in (Union, UnionType):
            return _union([self.of(each, path) for each in arguments])
        if origin is Literal:
            return _union([self.of(type(each), path) for each in arguments])
        if isinstance(origin, type) and issubclass(origin, Mapping) and arguments:
            return {"type": "map", "values": self.of(arguments[-1], path)}
        if isinstance(origin, type) and issubclass(origin, Sequence | AbstractSet) and arguments:
            items = dict.fromkeys(each for each in arguments if each is not Ellipsis)
            return {"type": "array", "items": _union([self.of(each, path) for each in items])}
        if kind in _SCALARS:
            return _SCALARS[kind]
        if kind in self._names:
            return self._names[kind]
        if isinstance(kind, type) and issubclass(kind, Enum):
            return self._enum(kind, path)
        return self._record(kind, path)

    def _enum(self, kind: type[Enum], path: str) -> Any:  # noqa: ANN401
        values = [member.value for member in kind]
        if all(isinstance(value, str) and _NAME.fullmatch(value) for value in values):
            return self._define({"type": "enum", "name": self._name(kind), "symbols": values})
        return _union([self.of(type(value), path) for value in values])

    def _record(self, kind: Any, path: str) -> dict[str, Any]:  # noqa: ANN401
        try:
            members = list(_fields_of(kind))
        except (TypeError, NameError) as error:
            raise InvalidSchemaError(f"{path} has no Avro type: {error}") from None
        name, fields = self._name(kind), []
        for member, annotation, default in members:
            field = {"name": member, "type": self.of(annotation, f"{path}.{member}")}
            if default is not _NO_DEFAULT:
                field |= _with_default(field["type"], to_plain(default), self._definitions)
            fields.append(field)
        return self._define({"type": "record", "name": name, "fields": fields})

    def _define(self, schema: dict[str, Any]) -> dict[str, Any]:
        self._definitions[schema["name"]] = schema
        return schema

    def _name(self, kind: type) -> str:
        name = re.sub("[^A-Za-z0-9_]", "_", kind.__name__)
        while name in self._names.values():
            name += "_"
        self._names[kind] = name
        return name


def _unwrapped(kind: Any) -> Any:  # noqa: ANN401
    """Return the type behind annotations, aliases and new types."""
    if get_origin(kind) is Annotated:
        return _unwrapped(get_args(kind)[0])
    for attribute in ("__supertype__", "__value__"):
        if hasattr(kind, attribute):
            return _unwrapped(getattr(kind, attribute))
    if getattr(kind, "__pydantic_root_model__", False):
        return _unwrapped(kind.model_fields["root"].annotation)
    if getattr(kind, "__module__", "").startswith("pydantic."):
        return _OF_PYDANTIC.get(getattr(kind, "__name__", ""), kind)
    return kind


def _fields_of(kind: Any) -> Iterator[tuple[str, object, object]]:  # noqa: ANN401
    """Yield the name, type and default of each field."""
    if dataclasses.is_dataclass(kind):
        hints = get_type_hints(kind)
        for field in dataclasses.fields(kind):
            has_default = field.default is not dataclasses.MISSING
            yield field.name, hints[field.name], _default(field, has_default=has_default)
    elif hasattr(kind, "__struct_config__") and not kind.__struct_config__.array_like:
        if (tag := kind.__struct_config__.tag) is not None:
            yield kind.__struct_config__.tag_field, type(tag), _NO_DEFAULT
        for info in msgspec.structs.fields(kind):
            has_default = info.default is not msgspec.NODEFAULT
            yield info.encode_name, info.type, _default(info, has_default=has_default)
    elif hasattr(kind, "model_fields"):
        for name, each in kind.model_fields.items():
            if not each.exclude:
                has_default = not each.is_required() and each.default_factory is None
                default = _default(each, has_default=has_default)
                yield each.serialization_alias or name, each.annotation, default
    else:
        raise TypeError(
            f"{getattr(kind, '__name__', kind)} is not supported; annotate it with a more specific "
            "type, or use JSON Schema"
        )


def _default(field: Any, *, has_default: bool) -> object:  # noqa: ANN401
    """Return a field's default. Factories such as ``uuid4`` would change the schema each time."""
    if has_default:
        return field.default
    factory = field.default_factory
    if factory in (list, dict, set, frozenset, tuple):
        return factory()
    try:
        defaults = {name: default for name, _, default in _fields_of(factory)}
    except (TypeError, NameError):  # it is not a class with fields
        return _NO_DEFAULT
    return _NO_DEFAULT if any(each is _NO_DEFAULT for each in defaults.values()) else defaults


def _union(branches: list[Any]) -> Any:  # noqa: ANN401
    """Return a flat union without duplicates, with null first; or its only branch."""
    flat: list[Any] = []
    for branch in branches:
        flat += [
            each for each in (branch if isinstance(branch, list) else [branch]) if each not in flat
        ]
    return sorted(flat, key=lambda each: each != "null") if len(flat) > 1 else flat[0]


def _with_default(schema: Any, value: Any, named: Mapping[str, Any]) -> dict[str, Any]:  # noqa: ANN401
    """Return a field's type and default; nothing if that default cannot be expressed."""
    branches = schema if isinstance(schema, list) else [schema]
    for branch in branches:
        default = _avro_default(branch, value, named)
        if default is not _NO_DEFAULT:
            # Avro requires the default's branch to be the first.
            ordered = sorted(branches, key=lambda each: each is not branch)
            return {"type": ordered if isinstance(schema, list) else schema, "default": default}
    return {}


def _avro_default(schema: Any, value: Any, named: Mapping[str, Any]) -> object:  # noqa: ANN401
    schema = schema[0] if isinstance(schema, list) else schema
    schema = named.get(schema, schema) if isinstance(schema, str) else schema
    if schema == _SCALARS.get(type(value)) or (schema == "double" and type(value) is int):
        if isinstance(schema, dict) and (logical := logical_type(schema["type"], schema)):
            try:
                value = logical.to_avro(value)
            except CONVERSION_ERRORS:
                return _NO_DEFAULT
        return value.decode("latin-1") if isinstance(value, bytes) else value
    match schema, value:
        case {"type": "enum"}, str():
            return value
        case {"type": "array", "items": items}, list() | tuple():
            defaults = [_avro_default(items, each, named) for each in value]
            return _NO_DEFAULT if _NO_DEFAULT in defaults else defaults
        case {"type": "map", "values": values}, dict():
            types = dict.fromkeys(value, values)
        case {"type": "record", "fields": fields}, dict():
            types = {field["name"]: field["type"] for field in fields}
        case _:
            return _NO_DEFAULT
    members = {key: _avro_default(types[key], value.get(key, _NO_DEFAULT), named) for key in types}
    return _NO_DEFAULT if _NO_DEFAULT in members.values() else members
