"""Finds the types of a schema's fields, to which the cells of a CSV file are converted.

The result only guides the conversion. The schema's codec still validates every record.
"""

import json
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, Literal
from urllib.parse import unquote

from msgspec import Struct

from ottla.common.schemas import parsing
from ottla.common.schemas.model import ResolvedSchema, SchemaType

type Kind = Literal[
    "text", "word", "boolean", "integer", "float", "decimal", "date", "timestamp",
    "timestamp_us", "local_time", "json",
]  # fmt: skip
"""A word is a string that cannot be empty: a symbol of an enum, a UUID or a time of day."""

type Node = Any
"""A part of a parsed schema."""


class ColumnType(Struct, frozen=True):
    """What one field accepts."""

    kinds: tuple[Kind, ...]
    is_nullable: bool = False
    may_be_omitted: bool = False
    needs_exact_name: bool = False
    """Whether a column with a similar name is valid as a field of its own."""
    nulls: frozenset[str] = frozenset()
    """The words that stand for a missing value in this column alone."""


type ColumnTypes = Mapping[str, ColumnType]

_AVRO: Final[dict[str, Kind]] = {
    "string": "text", "bytes": "text", "fixed": "word", "enum": "word", "boolean": "boolean",
    "int": "integer", "long": "integer", "float": "float", "double": "float",
}  # fmt: skip
_AVRO_LOGICAL: Final[dict[str, Kind]] = {
    "decimal": "decimal", "date": "date", "uuid": "word", "duration": "json",
    "time-millis": "word", "time-micros": "word",
    "timestamp-millis": "timestamp", "timestamp-micros": "timestamp_us",
    "local-timestamp-millis": "local_time", "local-timestamp-micros": "local_time",
}  # fmt: skip
_JSON: Final[dict[str, Kind]] = {
    "string": "text", "boolean": "boolean", "integer": "integer", "number": "float",
    "array": "json", "object": "json",
}  # fmt: skip
_JSON_CONSTANTS: Final[dict[type, Kind]] = {
    str: "word", bool: "boolean", int: "integer", float: "float", list: "json", dict: "json",
}  # fmt: skip
_PROTOBUF_MESSAGES: Final[dict[str, Kind]] = {
    "google.protobuf.Timestamp": "timestamp",
    "google.protobuf.Duration": "word",
    "google.protobuf.FieldMask": "word",
    "google.protobuf.Value": "text",
}


def column_types(schema: ResolvedSchema, message: str | None = None) -> ColumnTypes:
    """Return the types of the top-level fields of a valid schema. Parsing it can block."""
    if schema.schema.type is SchemaType.AVRO:
        return _of_avro(schema)
    if schema.schema.type is SchemaType.PROTOBUF:
        return _of_protobuf(parsing.parse_protobuf(schema), message)
    return _JsonSchema(schema).columns()


def field_names(columns: Sequence[str], types: ColumnTypes) -> list[str]:
    """Return the field of each column: ``Order ID`` is ``order_id``, if nothing else could be."""

    def plain(name: str) -> str:
        return re.sub(r"[\s_-]", "", name).casefold()

    fields = [name for name, each in types.items() if not each.needs_exact_name]
    claims = Counter(map(plain, columns))
    names = []
    for column in columns:
        similar = [each for each in fields if plain(each) == plain(column)]
        is_clear = column not in types and len(similar) == claims[plain(column)] == 1
        names.append(similar[0] if column and is_clear else column)
    return names


def _of_avro(schema: ResolvedSchema) -> ColumnTypes:
    from ottla.common.schemas.avro_schema import AvroSchema  # noqa: PLC0415 -- an optional library

    parsed = AvroSchema(schema)

    def branches(node: Node) -> list[Node]:
        return [parsed.definition(each) for each in (node if isinstance(node, list) else [node])]

    def column(field: Node) -> ColumnType:
        types = branches(field["type"])
        kinds = tuple(
            _AVRO_LOGICAL.get(str(each.get("logicalType"))) or _AVRO.get(each["type"], "json")
            for each in types
            if each["type"] != "null"
        )
        return ColumnType(kinds, len(kinds) < len(types), "default" in field)

    records = [each for each in branches(parsed.root) if "fields" in each]
    return {each["name"]: column(each) for each in records[0]["fields"]} if records else {}


def _of_protobuf(file: Node, message: str | None) -> ColumnTypes:
    from google.protobuf import descriptor_pb2  # noqa: PLC0415 -- slow to import

    definition = descriptor_pb2.FileDescriptorProto.FromString(file.serialized_pb)
    if message is None and not definition.message_type:
        return {}
    name = message or definition.message_type[0].name
    try:
        descriptor = file.pool.FindMessageTypeByName(f"{file.package}.{name}".lstrip("."))
    except KeyError:
        descriptor = file.pool.FindMessageTypeByName(name)
    columns = {}
    for field in descriptor.fields:
        kind = "json" if field.is_repeated else _protobuf_kind(field)
        may_be_omitted = field.is_repeated or field.has_presence
        columns[field.name] = ColumnType((kind,), may_be_omitted=may_be_omitted)
    return columns


def _protobuf_kind(field: Node) -> Kind:
    if (message := field.message_type) is not None:
        if message.file.name == "google/protobuf/wrappers.proto":
            return _protobuf_kind(message.fields[0])
        return _PROTOBUF_MESSAGES.get(message.full_name, "json")
    kinds: dict[int, Kind] = {
        field.CPPTYPE_STRING: "text",
        field.CPPTYPE_ENUM: "word",
        field.CPPTYPE_BOOL: "boolean",
        field.CPPTYPE_FLOAT: "float",
        field.CPPTYPE_DOUBLE: "float",
    }
    return kinds.get(field.cpp_type, "integer")


class _JsonSchema:
    def __init__(self, schema: ResolvedSchema) -> None:
        self._root = json.loads(schema.schema.text)
        self._documents = {name: json.loads(each.text) for name, each in schema.dependencies}

    def columns(self) -> ColumnTypes:
        parts: dict[str, list[Node]] = {}
        required = set()
        for node, document in self._parts(self._root, self._root, set()):
            if isinstance(names := node.get("required"), list):
                required.update(names)
            for name, field in node.get("properties", {}).items():
                found = self._parts(field, document, set())
                parts.setdefault(name, []).extend(each for each, _ in found)
        return {name: _json_column(nodes, name not in required) for name, nodes in parts.items()}

    def _parts(self, node: Node, document: Node, seen: set[int]) -> Iterator[tuple[Node, Node]]:
        """Yield a schema and all that it refers to or combines, each with its document."""
        if not isinstance(node, dict) or id(node) in seen:
            return
        seen.add(id(node))
        yield node, document
        for keyword in ("allOf", "anyOf", "oneOf"):
            for each in node.get(keyword, ()):
                yield from self._parts(each, document, seen)
        if isinstance(reference := node.get("$ref"), str):
            name, _, pointer = reference.partition("#")
            target = document = self._documents.get(name) if name else document
            for step in unquote(pointer).split("/")[1:]:
                key = step.replace("~1", "/").replace("~0", "~")
                target = target.get(key) if isinstance(target, dict) else None
            yield from self._parts(target, document, seen)


def _json_column(nodes: list[Node], may_be_omitted: bool) -> ColumnType:  # noqa: FBT001
    kinds: list[Kind | None] = []
    for node in nodes:
        constants = [node["const"]] if "const" in node else node.get("enum", ())
        names = node.get("type", [])
        kinds += ["text" if each == "" else _JSON_CONSTANTS.get(type(each)) for each in constants]
        if not constants:
            kinds += map(_JSON.get, [names] if isinstance(names, str) else names)
    found = tuple(dict.fromkeys(each for each in kinds if each is not None))
    return ColumnType(found or ("text",), None in kinds, may_be_omitted, may_be_omitted)
