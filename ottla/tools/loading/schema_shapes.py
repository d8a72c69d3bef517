"""The columns of a record with an Avro, Protobuf or JSON schema. Nested values become ``jsonb``."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import date, time, timedelta
from decimal import Decimal
from typing import Any, Final

from referencing.exceptions import Unresolvable

from ottla.common.postgresql.column_types import LOCAL, ZONED
from ottla.common.postgresql.shapes import Field, Shape
from ottla.common.record.tabular import RAW_VALUE
from ottla.common.schemas import parsing
from ottla.common.schemas.codec.avro import AvroCodec
from ottla.common.schemas.codec.protobuf import messages_of
from ottla.common.schemas.codec.protobuf_types import ProtobufTypes
from ottla.common.schemas.codec.schema_types import (
    Array,
    Record,
    Single,
    Symbols,
    Type,
    branches_of,
    is_null,
)
from ottla.common.schemas.codec.shapes import unchanged
from ottla.common.schemas.json_schema import JsonSchema
from ottla.common.schemas.model import ResolvedSchema, SchemaType

_BY_NAME: Final = {
    **dict.fromkeys(("int", "int32", "sint32", "sfixed32"), "integer"),
    **dict.fromkeys(("uint64", "fixed64", "google.protobuf.UInt64Value"), "numeric"),
    **dict.fromkeys(("timestamp-millis", "timestamp-micros", "google.protobuf.Timestamp"), ZONED),
    **dict.fromkeys(("local-timestamp-millis", "local-timestamp-micros"), LOCAL),
    "float": "real",
    "uuid": "uuid",
}
_BY_CLASS: Final[Mapping[type, str]] = {
    bool: "boolean",
    int: "bigint",
    float: "double precision",
    Decimal: "numeric",
    str: "text",
    bytes: "bytea",
    date: "date",
    time: "time without time zone",
    timedelta: "interval",
}
_OF_JSON: Final = {"boolean": "boolean", "integer": "bigint", "number": "numeric", "string": "text"}
_OF_FORMATS: Final = {"date-time": ZONED, "date": "date", "uuid": "uuid", "decimal": "numeric"}
_JSON_DEPTH_MAX: Final = 6
"""References and alternatives that are followed from one place; a schema may refer to itself."""


def shape_of_schema(schema: ResolvedSchema, message_path: tuple[int, ...], version: int) -> Shape:
    """Return the columns of a schema, or of the Protobuf message at that path."""
    if schema.schema.type is SchemaType.AVRO:
        root = AvroCodec(parsing.parse_avro(schema)).root
    elif schema.schema.type is SchemaType.PROTOBUF:
        message = dict(messages_of(parsing.parse_protobuf(schema)))[message_path]
        root = ProtobufTypes(unchanged).of_message(message)
    else:
        return Shape(columns=tuple(_json_columns(JsonSchema(schema))), version=version)
    if not isinstance(record := _sole_branch(root), Record):
        return Shape(columns=(Field(0, RAW_VALUE, _type(root)),), version=version)
    columns = (
        Field(each.number or 0, each.name, _type(each.type), tuple(each.aliases))
        for each in record.fields.values()
    )
    return Shape(columns=tuple(columns), version=version, name=record.name)


def _sole_branch(kind: Type) -> Type | None:
    branches = [each for each in branches_of(kind) if not is_null(each)]
    return branches[0] if len(branches) == 1 else None


def _type(kind: Type) -> str:
    match _sole_branch(kind):
        case Single(name=name, python=python):
            return _BY_NAME.get(name) or _BY_CLASS.get(python, "jsonb")
        case Symbols():
            return "text"
        case Array(item=item):
            return _array_of(_type(item))
    return "jsonb"


def _array_of(item: str) -> str:
    """Lists of lists may be ragged, which an array cannot be."""
    return "jsonb" if item == "jsonb" or item.endswith("[]") else f"{item}[]"


def _json_columns(schema: JsonSchema) -> Iterator[Field]:
    properties = {
        name: (inner, resolver)
        for node, resolver in _json_branches(schema.documents[0], schema.resolver)
        for name, inner in node.get("properties", {}).items()
    }
    for name, (inner, resolver) in properties.items():
        if kind := _json_type(inner, resolver):
            yield Field(0, name, kind)


def _json_type(node: object, resolver: object, *, is_item: bool = False) -> str:
    """Return the type of a property; nothing if the schema leaves it to the values."""
    kinds = set()
    for branch, its_resolver in _json_branches(node, resolver):
        named = branch.get("type", [])
        for name in {named} if isinstance(named, str) else set(named):
            if name == "array" and not is_item:
                item = _json_type(branch.get("items"), its_resolver, is_item=True)
                kinds.add(_array_of(item or "jsonb"))
            elif name == "string" and branch.get("format") in _OF_FORMATS:
                kinds.add(_OF_FORMATS[branch["format"]])
            elif name != "null":
                kinds.add(_OF_JSON.get(name, "jsonb"))
    if kinds in ({"bigint", "numeric"}, {"numeric", "text"}):  # pydantic's decimal is the latter
        return "numeric"
    return "jsonb" if len(kinds) > 1 else "".join(kinds)


def _json_branches(node: Any, resolver: Any, depth: int = 0) -> Iterator[tuple[Any, Any]]:  # noqa: ANN401 -- JSON
    if not isinstance(node, dict) or depth > _JSON_DEPTH_MAX:
        return
    yield node, resolver
    if "$ref" in node:
        with suppress(Unresolvable):  # the values then decide
            found = resolver.lookup(node["$ref"])
            yield from _json_branches(found.contents, found.resolver, depth + 1)
    for word in ("allOf", "anyOf", "oneOf"):
        for each in node.get(word, ()):
            yield from _json_branches(each, resolver, depth + 1)
