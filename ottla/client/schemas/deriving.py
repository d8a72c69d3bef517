"""Derives the schema of an application's class: a dataclass, a Struct or a pydantic model.

The schemas are made to evolve. Adding a field with a default is backward compatible: in Avro the
default becomes the field's, and in JSON Schema objects allow no additional properties. Records are
named after their classes, without the module, so moving a class does not change its schema.
"""

import json
import re
from collections.abc import Mapping
from datetime import date, datetime, time
from decimal import Decimal
from importlib import import_module
from types import NoneType
from typing import Any, Final, get_args, get_origin
from uuid import UUID

import msgspec

from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.avro_logical_types import CONVERSION_ERRORS, logical_type
from ottla.common.schemas.codec.json_values import nested_schema, renames_fields
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.common.schemas.model import Schema, SchemaType

_SCALARS: Final[Mapping[object, Any]] = {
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
_LOCAL_TIMESTAMP: Final = {"type": "long", "logicalType": "local-timestamp-micros"}
_NAME: Final = re.compile("[A-Za-z_][A-Za-z0-9_]*")
_NO_DEFAULT: Final = msgspec.NODEFAULT
_DRAFT: Final = "https://json-schema.org/draft/2020-12/schema"


def avro_schema(kind: type) -> Schema:
    """Return the Avro schema of a class; raises :exc:`InvalidSchemaError`, naming the field."""
    return Schema(SchemaType.AVRO, json.dumps(_Avro().of(shapes.shape_of(kind), kind.__name__)))


def json_schema(kind: type, *, by_read_names: bool = False) -> Schema:
    """Return the JSON Schema of a class; raises :exc:`InvalidSchemaError`.

    With ``by_read_names``, a model's fields have the names that it reads, as in release 0.3.0.
    """
    try:
        document = _json_document(kind, by_read_names=by_read_names)
    except (TypeError, NameError) as error:
        raise InvalidSchemaError(f"{_failing_field(kind)} has no JSON Schema: {error}") from None
    definitions = document.pop("$defs", {})
    if root := document.pop("$ref", None):
        name = root.rpartition("/")[2]
        is_recursive = json.dumps(root) in json.dumps(definitions)
        document |= definitions[name] if is_recursive else definitions.pop(name)
    for each in (document, *definitions.values()):
        if "properties" in each:
            each.setdefault("additionalProperties", False)
    _relax([document, definitions], definitions)
    document = {"$schema": _DRAFT, **document, **({"$defs": definitions} if definitions else {})}
    return Schema(SchemaType.JSON, json.dumps(document))


def _failing_field(kind: type) -> str:
    """Return the path of the innermost field for which msgspec has no schema."""
    for path, shape in reversed(list(shapes.parts_of(shapes.shape_of(kind), kind.__name__))):
        try:
            if not shape.in_pydantic:
                msgspec.json.schema(shape.annotation, schema_hook=nested_schema)
        except TypeError, NameError:
            return path
    return kind.__name__


def _json_document(kind: type, *, by_read_names: bool) -> dict[str, Any]:
    if not shapes.is_pydantic(kind):
        return msgspec.json.schema(kind, schema_hook=nested_schema)
    adapter = import_module("pydantic").TypeAdapter(kind)
    if by_read_names or not renames_fields(shapes.shape_of(kind)):
        return dict(adapter.json_schema())
    document = dict(adapter.json_schema(mode="serialization"))
    for each in (document, *document.get("$defs", {}).values()):
        if "required" in each:  # computed fields are not sent
            fields = each["properties"]
            each["required"] = [name for name in each["required"] if "readOnly" not in fields[name]]
    return document


def _relax(document: object, definitions: Mapping[str, Any]) -> None:
    """Remove what would make valid values, or compatible changes, invalid.

    A tag with a default is not required, so a new branch of ``oneOf`` could overlap with others.
    And a key is text, also if its class is an enum of numbers.
    """
    if isinstance(document, dict):
        if "discriminator" in document and isinstance(document.get("oneOf"), list):
            document["anyOf"] = document.pop("oneOf")
        if isinstance(keys := document.get("propertyNames"), dict):
            keys = definitions.get(keys.get("$ref", "").rpartition("/")[2], keys)
            if not all(isinstance(each, str) for each in keys.get("enum", ())):
                del document["propertyNames"]
        document = list(document.values())
    if isinstance(document, list):
        for each in document:
            _relax(each, definitions)


class _Avro:
    def __init__(self) -> None:
        self._names: dict[object, str] = {}
        self._definitions: dict[str, Any] = {}
        """The records and enums that are complete, by name."""

    def of(self, shape: shapes.Shape, path: str) -> Any:  # noqa: ANN401, C901, PLR0911 -- JSON
        if _is_naive(shape):
            return _LOCAL_TIMESTAMP
        match shape:
            case shapes.Wrapper():
                return self.of(shape.inner, path)
            case shapes.Either():
                return _union([self.of(each, path) for each in shape.members], path)
            case shapes.Entries():
                return {"type": "map", "values": self.of(shape.value, path)}
            case shapes.Items() | shapes.Row():
                distinct = {each.annotation: each for each in shapes.contents_of(shape)}
                items = [self.of(each, path) for each in distinct.values()]
                return {"type": "array", "items": _union(items, path)}
            case shapes.Scalar() if shape.cls in _SCALARS:
                return _SCALARS[shape.cls]
            case shapes.Choice() | shapes.Class() if _identity(shape) in self._names:
                return self._names[_identity(shape)]
            case shapes.Choice():
                return self._choice(shape, path)
            case shapes.Class(is_array=False):
                return self._record(shape, path)
        origin, arguments = get_origin(shape.annotation), get_args(shape.annotation)
        if isinstance(origin, type) and issubclass(origin, Mapping) and arguments:  # defaultdict
            return {"type": "map", "values": self.of(shapes.shape_of(arguments[-1]), path)}
        name = getattr(shape.annotation, "__name__", shape.annotation)
        if hasattr(shape.cls, "__dataclass_fields__") or hasattr(shape.cls, "__struct_fields__"):
            name = f"{name}, as an array or with annotations that are not defined in its module,"
        raise InvalidSchemaError(
            f"{path} has no Avro type: {name} is not supported; annotate it with a more specific "
            "type, or use JSON Schema"
        )

    def _choice(self, shape: shapes.Choice, path: str) -> Any:  # noqa: ANN401
        values = [value for _, value in shape.values]
        if shape.cls and all(isinstance(each, str) and _NAME.fullmatch(each) for each in values):
            return self._define({"type": "enum", "name": self._name(shape), "symbols": values})
        # The members of a Literal may be those of an enum.
        kinds = [type(each) for each in (values if shape.cls else shape.values.values())]
        return _union([self.of(shapes.shape_of(each), path) for each in kinds], path)

    def _record(self, shape: shapes.Class, path: str) -> dict[str, Any]:
        name, fields = self._name(shape), []
        for member in shape.members:
            if not member.is_excluded:
                own = member.names[0]
                field = {"name": own, "type": self.of(member.shape, f"{path}.{own}")}
                if (default := _default(member)) is not _NO_DEFAULT:
                    field |= _with_default(field["type"], default, self._definitions)
                fields.append(field)
        return self._define({"type": "record", "name": name, "fields": fields})

    def _define(self, schema: dict[str, Any]) -> dict[str, Any]:
        self._definitions[schema["name"]] = schema
        return schema

    def _name(self, shape: shapes.Shape) -> str:
        name = shapes.name_of(shape.annotation if shape.cls is dict else shape.cls)
        while name in self._names.values():
            name += "_"
        self._names[_identity(shape)] = name
        return name


def _identity(shape: shapes.Shape) -> object:
    return shape.annotation if isinstance(shape, shapes.Class) else shape.cls


def _is_naive(shape: shapes.Shape) -> bool:
    """Return whether the annotation allows only a ``datetime`` without a time zone."""
    parts = (shape.annotation, *get_args(shape.annotation))
    return shape.cls is datetime and any(
        getattr(each, "__name__", "") == "NaiveDatetime" or getattr(each, "tz", None) is False
        for each in parts
    )


def _default(member: shapes.Member) -> object:
    """Return a field's default. Factories such as ``uuid4`` would change the schema each time."""
    factory = member.default_factory
    if member.default is not _NO_DEFAULT and member.default is not msgspec.UNSET:
        return shapes.to_plain(member.default)
    if factory in (list, dict, set, frozenset, tuple):
        return shapes.to_plain(factory())
    shape = shapes.shape_of(factory) if isinstance(factory, type) else None
    if not isinstance(shape, shapes.Class):
        return _NO_DEFAULT
    defaults = {each.names[0]: _default(each) for each in shape.members if not each.is_excluded}
    return _NO_DEFAULT if any(each is _NO_DEFAULT for each in defaults.values()) else defaults


def _union(branches: list[Any], path: str) -> Any:  # noqa: ANN401
    """Return a flat union without duplicates, with null first; or its only branch."""
    flat: dict[str, Any] = {}
    for branch in branches:
        for each in branch if isinstance(branch, list) else [branch]:
            name = each if isinstance(each, str) else each.get("name", each["type"])
            known = flat.setdefault(name, each)
            if known != each and not (isinstance(known, dict) and "name" in known):
                raise InvalidSchemaError(
                    f"{path} has no Avro type: two members of its union are written as {name}; "
                    "put one of them into a class, or use JSON Schema"
                )
    ordered = sorted(flat.values(), key=lambda each: each != "null")
    return ordered if len(ordered) > 1 else ordered[0]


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
