"""Codecs of schemas that fit in a line. Protobuf's are built without its compiler."""

import json
import re
from dataclasses import make_dataclass

import pydantic
import pytest
from google.protobuf import any_pb2, duration_pb2, struct_pb2, timestamp_pb2, wrappers_pb2
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool

from ottla.common.schemas.codec.base import SchemaMismatchError
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.codec.protobuf import ProtobufCodec
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType

IMPORTS = [
    each.DESCRIPTOR for each in (any_pb2, duration_pb2, struct_pb2, timestamp_pb2, wrappers_pb2)
]


def rejects(text, error=SchemaMismatchError):
    """Expect a message with this text, which starts the message if it names a field."""
    return pytest.raises(error, match="^" * text.startswith("field ") + re.escape(text))


def of(annotation, *default, name="R", **options):
    """Return a dataclass with the field ``x``."""
    return make_dataclass(name, [("x", annotation, *default)], **options)


def model(annotation, default=..., name="R", **options):
    """Return a pydantic model with the field ``x``."""
    return pydantic.create_model(name, x=(annotation, default), **options)


def record(name="R", /, **fields):
    """A field is its type, or a pair of its type and its other properties."""
    pairs = {key: each if type(each) is tuple else (each, {}) for key, each in fields.items()}
    members = [{"name": key, "type": kind, **more} for key, (kind, more) in pairs.items()]
    return {"type": "record", "name": name, "fields": members}


def array(items):
    return {"type": "array", "items": items}


def mapping(values):
    return {"type": "map", "values": values}


def enum(*symbols, name="E", **others):
    return {"type": "enum", "name": name, "symbols": symbols, **others}


def fixed(size, name="F", **others):
    return {"type": "fixed", "name": name, "size": size, **others}


def logical(kind, name, /, **others):
    return {"type": kind, "logicalType": name, **others}


def avro(schema):
    return codec_for(ResolvedSchema(Schema(SchemaType.AVRO, json.dumps(schema))))


def json_schema(document):
    return codec_for(ResolvedSchema(Schema(SchemaType.JSON, json.dumps(document))))


def protobuf(fields, *others, **options):
    return ProtobufCodec(protobuf_file(fields, *others, **options))


def protobuf_file(fields, symbols="A B", *, syntax="proto3", extends=False, **messages):
    """Return a file with the enum ``E``, the message ``R``, and further messages.

    Fields look like ``int32 x; repeated R all = 5; map bool string names; oneof E kind``.
    """
    file = FileDescriptorProto(
        name="t.proto", syntax=syntax, dependency=[each.name for each in IMPORTS]
    )
    values = [{"name": name, "number": number} for number, name in enumerate(symbols.split())]
    file.enum_type.add(name="E", value=values)
    for name, text in {"R": fields, **messages}.items():
        message = file.message_type.add(name=name)
        for number, declaration in enumerate(filter(None, text.split(";")), start=1):
            words, _, given = declaration.partition("=")
            _declare(message, words.split(), int(given or number))
    if extends:
        file.message_type[0].extension_range.add(start=10, end=12)
        file.extension.add(name="more", number=10, extendee=".R", **_type("R"))
    pool = DescriptorPool()
    for each in IMPORTS:
        pool.AddSerializedFile(each.serialized_pb)
    return pool.AddSerializedFile(file.SerializeToString())


def _declare(message, words, number):
    *labels, kind, name = words
    field = message.field.add(name=name, number=number, **_type(kind))
    match labels:
        case ["map", key]:
            entry = message.nested_type.add(name=f"{name.title()}Entry")
            entry.options.map_entry = True
            entry.field.add(name="key", number=1, **_type(key))
            entry.field.add(name="value", number=2, **_type(kind))
            field.type, field.type_name = Field.TYPE_MESSAGE, f".{message.name}.{entry.name}"
            field.label = Field.LABEL_REPEATED
        case ["oneof"]:
            if not message.oneof_decl:
                message.oneof_decl.add(name="choice")
            field.oneof_index = 0
        case ["repeated"]:
            field.label = Field.LABEL_REPEATED


def _type(name):
    if name.islower():
        return {"type": getattr(Field, f"TYPE_{name.upper()}"), "label": Field.LABEL_OPTIONAL}
    return {
        "type": Field.TYPE_ENUM if name == "E" else Field.TYPE_MESSAGE,
        "type_name": f".google.protobuf{name}" if name.startswith(".") else f".{name}",
        "label": Field.LABEL_OPTIONAL,
    }


def delimited(tag, data):
    """Return a Protobuf field that has a length."""
    length, encoded = len(data), b""
    while length > 127:
        encoded, length = encoded + bytes([length & 127 | 128]), length >> 7
    return tag + encoded + bytes([length]) + data
