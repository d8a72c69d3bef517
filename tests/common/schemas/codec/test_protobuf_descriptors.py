"""Generated classes, extensions and unusual descriptors keep their values in Protobuf."""

import base64
import math

import pytest
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool

from ottla.common.schemas.codec.base import SchemaMismatchError
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.codec.framing import encode_message_path, split_message_path
from ottla.common.schemas.codec.protobuf import ProtobufCodec
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType
from tests.common.schemas.codec.small_schemas import protobuf, protobuf_file, rejects
from tests.common.schemas.codec.test_bounds import nested
from tests.common.schemas.codec.test_plain_values import generated


def test_generated_class_is_written_by_names_where_the_schema_has_another_message_for_a_field():
    cls = generated(protobuf_file("S a; S b", S="int32 cents; int32 count"))
    codec = protobuf("S a; T b", S="int32 cents; int32 count", T="int32 count; int32 cents")

    body = codec.writer(cls)(cls(b={"cents": 5}))

    assert codec.decode(body) == {"b": {"cents": 5, "count": 0}}


@pytest.mark.parametrize("fields", ["int32 x", "oneof int32 x; oneof R y"])
def test_generated_class_with_the_schemas_fields_keeps_unknown_ones(fields):
    cls, data = generated(protobuf_file(fields)), b"\x08\1\x78\1"

    assert protobuf(fields).writer(cls)(cls.FromString(data)) == b"\0" + data


def test_equal_structs_are_equal_keys():
    write = protobuf(".Struct x").writer(dict, is_key=True)
    names = [f"n{number}" for number in range(100)]

    assert write({"x": dict.fromkeys(names, 1)}) == write({"x": dict.fromkeys(names[::-1], 1)})


def test_packed_message_is_read_with_numbers_and_not_with_their_json():
    codec = protobuf(".Any x", S="double d")
    value = {"x": {"@type": "t/S", "d": math.inf}}

    assert codec.reader(dict)(codec.encode(value)) == value


def test_extendable_message_may_be_nested_100_levels_deep():
    codec = protobuf("R x", syntax="proto2", extends=True)

    assert codec.reader(dict)(nested(100)) == codec.decode(nested(100))


def test_error_names_a_field_of_an_extendable_message():
    with rejects("field x: the length is 3"):
        protobuf("string x", syntax="proto2", extends=True).decode(b"\0\n\3ab")


def test_reason_of_the_library_is_one_line_without_a_final_period():
    with pytest.raises(SchemaMismatchError, match=r"\Afield x: [^\n]*count[^\n]*(?<!\.)\Z"):
        protobuf(".Any x", S="bool count").encode({"x": {"@type": "t/S", "count": 5}})


def codec_of(file_name, **message):
    file = FileDescriptorProto(name=file_name, package="google.protobuf", message_type=[message])
    return ProtobufCodec(DescriptorPool().AddSerializedFile(file.SerializeToString()))


def fields(**types):
    return [
        {"name": name, "number": number, "type": kind, "label": Field.LABEL_OPTIONAL}
        for number, (name, kind) in enumerate(types.items(), start=1)
    ]


@pytest.mark.parametrize(
    ("file_name", "name"), [("google/protobuf/wrappers.proto", "Int32Value"), ("a.proto", "Any")]
)
def test_message_with_a_well_known_name_and_other_fields_is_shown_by_its_fields(file_name, name):
    codec = codec_of(
        file_name, name=name, field=fields(type_url=Field.TYPE_STRING, count=Field.TYPE_INT32)
    )

    assert codec.decode(b"\0\n\1a\x10\2") == {"type_url": "a", "count": 2}


def test_schema_that_is_registered_as_a_descriptor_has_a_codec():
    message = {"name": "R", "field": fields(x=Field.TYPE_INT32)}
    file = FileDescriptorProto(name="a.proto", message_type=[message])
    schema = Schema(SchemaType.PROTOBUF, base64.b64encode(file.SerializeToString()).decode())

    assert codec_for(ResolvedSchema(schema)).encode({"x": 1}) == b"\0\x08\1"


def test_message_set_is_rejected():
    codec = codec_of(
        "a.proto",
        name="Set",
        options={"message_set_wire_format": True},
        extension_range=[{"start": 4, "end": 100}],
    )

    with rejects("the wire format of message sets is not supported"):
        codec.decode(b"\0")


def test_message_path_with_any_negative_index_is_rejected():
    with rejects("valid Protobuf message path"):
        split_message_path(encode_message_path([1, -1]))
