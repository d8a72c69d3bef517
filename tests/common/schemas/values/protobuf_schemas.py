"""Generates Protobuf files, their later versions and messages, and classes that mirror them."""

import base64
import dataclasses
import math
from datetime import UTC, datetime, timedelta
from enum import Enum

import msgspec
import pydantic
from google.protobuf import duration_pb2, timestamp_pb2, wrappers_pb2
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

from tests.common.schemas.values.classes import TEXTS

IMPORTS = [each.DESCRIPTOR for each in (duration_pb2, timestamp_pb2, wrappers_pb2)]
SCALARS = {
    Field.TYPE_BOOL: [False, True],
    Field.TYPE_INT32: [0, 1, 2**31 - 1, -1],
    Field.TYPE_INT64: [0, 2, 2**53 + 1, -(2**63)],
    Field.TYPE_UINT64: [0, 2**64 - 1],
    Field.TYPE_SINT32: [0, -(2**31)],
    Field.TYPE_FIXED32: [0, 2**32 - 1],
    Field.TYPE_FLOAT: [0.0, 0.5, math.inf, math.nan],
    Field.TYPE_DOUBLE: [0.0, 0.1, 1e300, -math.inf, math.nan],
    Field.TYPE_STRING: TEXTS,
    Field.TYPE_BYTES: [b"", b"abcd", b"\xff\0"],
}
WELL_KNOWN = {
    "Timestamp": [datetime(1969, 12, 31, 1, 2, 3, 7, UTC), datetime.fromtimestamp(0, UTC)],
    "Duration": [timedelta(0), timedelta(seconds=75), timedelta(days=-1, microseconds=1)],
    "Int64Value": [0, 2**53 + 1],
    "DoubleValue": [0.0, math.nan],
}
RETYPED = {
    Field.TYPE_INT32: [Field.TYPE_INT64, Field.TYPE_BOOL],
    Field.TYPE_BOOL: [Field.TYPE_INT32],
    Field.TYPE_ENUM: [Field.TYPE_INT32],
    Field.TYPE_STRING: [Field.TYPE_BYTES],
    Field.TYPE_FLOAT: [Field.TYPE_DOUBLE],
}


def text_of(file):
    return base64.b64encode(file.SerializeToString()).decode()


def message_class(file):
    pool = DescriptorPool()
    for each in IMPORTS:
        pool.AddSerializedFile(each.serialized_pb)
    pool.Add(file)
    return GetMessageClass(pool.FindMessageTypeByName("M0"))


def _is_map(field):
    return field.message_type is not None and field.message_type.GetOptions().map_entry


class ProtobufSchemas:
    def __init__(self, chance):
        self._chance = chance
        self._classes = {}
        self._family = chance.choice(["dataclass", "struct", "model"])

    def file(self):
        file = FileDescriptorProto(
            name="t.proto", syntax="proto3", dependency=[each.name for each in IMPORTS]
        )
        values = [{"name": name, "number": number} for number, name in enumerate("ABC")]
        file.enum_type.add(name="E", value=values)
        count = self._chance.randint(1, 3)
        for index in range(count):
            message = file.message_type.add(name=f"M{index}")
            inner = [f".M{each}" for each in range(index + 1, count)]
            if self._chance.random() < 0.3:
                message.oneof_decl.add(name="choice")
                for number in (8, 9):
                    self._field(message, f"of_{number}", number, inner).oneof_index = 0
            for number in range(1, self._chance.randint(2, 5)):
                self._label(message, self._field(message, f"f_{number}", number, inner), inner)
        return file

    def _field(self, message, name, number, inner):
        field = message.field.add(name=name, number=number, label=Field.LABEL_OPTIONAL)
        choice = self._chance.randrange(8)
        if choice == 0:
            field.type, field.type_name = Field.TYPE_ENUM, ".E"
        elif choice < 3:
            known = [f".google.protobuf.{name}" for name in WELL_KNOWN]
            field.type = Field.TYPE_MESSAGE
            field.type_name = self._chance.choice(inner if inner and choice == 1 else known)
        else:
            field.type = self._chance.choice(list(SCALARS))
        return field

    def _label(self, message, field, inner):
        choice = self._chance.randrange(6)
        if choice == 0:
            field.proto3_optional, field.oneof_index = True, len(message.oneof_decl)
            message.oneof_decl.add(name=f"_{field.name}")
        elif choice < 3:
            field.label = Field.LABEL_REPEATED
        if choice == 2:
            entry = message.nested_type.add(name=f"F{field.number}Entry")
            entry.options.map_entry = True
            key = self._chance.choice([Field.TYPE_STRING, Field.TYPE_INT64, Field.TYPE_BOOL])
            entry.field.add(name="key", number=1, type=key, label=Field.LABEL_OPTIONAL)
            self._field(entry, "value", 2, inner)
            field.type, field.type_name = Field.TYPE_MESSAGE, f".{message.name}.{entry.name}"

    def later(self, earlier):
        """Return a changed file, which may be incompatible."""
        file = FileDescriptorProto.FromString(earlier.SerializeToString())
        if self._chance.random() < 0.5:
            file.enum_type[0].value[1].name = "RENAMED"
        for message in file.message_type:
            for field in list(message.field):
                if not field.type_name.endswith("Entry"):
                    self._change(message, field)
            if self._chance.random() < 0.5:
                self._field(message, "added", 20, [])
        return file

    def _change(self, message, field):
        change, is_free = self._chance.randrange(6), not field.HasField("oneof_index")
        if change == 0:
            field.name += "_renamed"
        elif change == 1 and field.type in RETYPED:
            field.type = self._chance.choice(RETYPED[field.type])
            field.ClearField("type_name")
        elif change == 2 and is_free:
            message.field.remove(field)
        elif change == 3 and is_free and field.type in (Field.TYPE_STRING, Field.TYPE_BYTES):
            field.label = Field.LABEL_OPTIONAL + Field.LABEL_REPEATED - field.label

    def fill(self, message):
        for field in message.DESCRIPTOR.fields:
            place = getattr(message, field.name)
            for _ in range(self._chance.randint(0, 2)):
                if _is_map(field):
                    of_key, of_value = field.message_type.fields
                    key = self._single(of_key)
                    if of_value.message_type is None:
                        place[key] = self._single(of_value)
                    else:
                        place[key].CopyFrom(self._single(of_value))
                elif field.is_repeated:
                    place.append(self._single(field))
                elif field.message_type is None:
                    setattr(message, field.name, self._single(field))
                else:
                    getattr(message, field.name).CopyFrom(self._single(field))
        return message

    def _single(self, field):
        if field.message_type is None:
            return self._chance.choice(SCALARS.get(field.type, [0, 1, 2]))
        message = GetMessageClass(field.message_type)()
        if field.message_type.name not in WELL_KNOWN:
            return self.fill(message)
        value = self._chance.choice(WELL_KNOWN[field.message_type.name])
        if isinstance(value, datetime):
            message.FromDatetime(value)
        elif isinstance(value, timedelta):
            message.FromTimedelta(value)
        else:
            message.value = value
        return message

    def class_of(self, descriptor):
        if descriptor not in self._classes:
            self._classes[descriptor] = self._class(descriptor)
        return self._classes[descriptor]

    def _class(self, descriptor):
        name = descriptor.name
        if hasattr(descriptor, "values"):
            return Enum(name, {each.name: each.name for each in descriptor.values})
        if name in WELL_KNOWN:
            return type(WELL_KNOWN[name][0])
        fields = [(field.name, self._annotation(field)) for field in descriptor.fields]
        if self._family == "model":
            return pydantic.create_model(name, **{field: (kind, ...) for field, kind in fields})
        define = msgspec.defstruct if self._family == "struct" else dataclasses.make_dataclass
        return define(name, fields)

    def _annotation(self, field):
        if _is_map(field):
            return dict[tuple(map(self._single_annotation, field.message_type.fields))]
        single = self._single_annotation(field)
        return (
            list[single] if field.is_repeated else single | None if field.has_presence else single
        )

    def _single_annotation(self, field):
        named = field.message_type or field.enum_type
        return type(SCALARS[field.type][0]) if named is None else self.class_of(named)

    def instance(self, message):
        """Return a message as a value of its mirroring class."""
        descriptor, values = message.DESCRIPTOR, {}
        if descriptor.name == "Timestamp":
            return message.ToDatetime(UTC)
        if descriptor.name in WELL_KNOWN:
            return message.ToTimedelta() if descriptor.name == "Duration" else message.value
        for field in descriptor.fields:
            value = getattr(message, field.name)
            if _is_map(field):
                value = {key: self._item(field.message_type.fields[1], value[key]) for key in value}
            elif field.is_repeated:
                value = [self._item(field, each) for each in value]
            elif field.has_presence and not message.HasField(field.name):
                value = None
            else:
                value = self._item(field, value)
            values[field.name] = value
        cls = self.class_of(descriptor)
        return getattr(cls, "model_construct", cls)(**values)

    def _item(self, field, value):
        if field.enum_type is not None:
            return self.class_of(field.enum_type)(field.enum_type.values_by_number[value].name)
        return value if field.message_type is None else self.instance(value)
