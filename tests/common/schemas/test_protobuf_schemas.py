"""Protobuf text and descriptors convert into each other, and changes are judged by the wire."""

import base64
import random
import re
from importlib import import_module

import pytest
from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorProto
from google.protobuf.message_factory import GetMessageClass
from google.protobuf.unknown_fields import UnknownFieldSet

from ottla.common.schemas import checks
from ottla.common.schemas.errors import InvalidSchemaError, SchemaLimitError
from ottla.common.schemas.parsing import parse_protobuf
from tests.common.schemas.formats import fingerprint, problems, proto3, protobuf
from tests.support.seeds import seeds

PROTO3 = """
// Orders of the shop. import "not/this.proto";
syntax = "proto3";
package shop.v1;
import "google/protobuf/timestamp.proto";
import public "google/type/money.proto";
import "confluent/meta.proto";
import "confluent/types/decimal.proto";
option java_package = "com.example.shop";
option optimize_for = CODE_SIZE;
message Order { /* { { */
  option (confluent.message_meta).doc = "An \\"order\\", größer";
  message Item { Order parent = 1; }
  map<string, Item> items = 7;
  optional string note = 2 [json_name = "remark", deprecated = true];
  message Gift {}
  oneof payment { google.type.Money cash = 9; string card = 3; }
  map<int32, State> states = 4;
  repeated sint64 steps = 5 [packed = false];
  google.protobuf.Timestamp placed_at = 6;
  confluent.type.Decimal total = 8 [(confluent.field_meta) = {
    params: [{key: "precision", value: "9"}, {key: "scale", value: "2"}], tags: ["a", "b"] }];
  message Last {}
  reserved 20 to max, 11;
  reserved "old";
}
enum State { option allow_alias = true; NEW = 0; PAID = 2; DONE = 2; LOST = -1; reserved 5 to max; }
service Shop { rpc Watch(Order) returns (stream Order) { option deprecated = true; } }
"""
PROTO2 = r"""
import "google/protobuf/descriptor.proto";
extend google.protobuf.FieldOptions {
  repeated double weights = 50000; optional bytes raw = 50001; optional Kind kind = 50002;
}
enum Kind { B = 2; A = 1; }
message Old {
  required int32 id = 1 [default = -5, (weights) = 1e-9, (weights) = -2, (raw) = "\xff"];
  optional string text = 2 [default = "é\n\"\\", (kind) = A];
  message First {}
  repeated group Part = 3 { optional bytes data = 1 [default = "\0\xfe\""]; }
  oneof choice { float ratio = 4 [default = -inf]; group Other = 5 {} }
  optional Kind which = 6 [default = A];
  optional First first = 7;
  extensions 100 to 199, 1000 to max;
  extend Old { optional Part extra = 100; }
}
extend Old { optional group Late = 101 { optional bool flag = 1 [default = true]; } }
message Final {}
"""
EDITION = """
edition = "2023";
option features.field_presence = IMPLICIT;
message New {
  int32 id = 1 [features.field_presence = LEGACY_REQUIRED];
  New child = 2 [features.message_encoding = DELIMITED];
  map<string, New> named = 3;
  reserved gone;
}
"""


def encoded(file):
    return protobuf(base64.b64encode(file.SerializeToString()).decode())


def descriptor(schema):
    return FileDescriptorProto.FromString(base64.b64decode(checks.serialize(schema)))


def message(fields, rest=""):
    return proto3(f"message M {{ {fields} }} {rest}")


@pytest.mark.parametrize("text", [PROTO3, PROTO2, EDITION], ids=["proto3", "proto2", "edition"])
def test_descriptor_to_text_to_descriptor_is_the_identity(text):
    original = descriptor(protobuf(text))

    printed = checks.identify(encoded(original))

    assert descriptor(protobuf(printed.text)) == original
    assert printed.fingerprint == fingerprint(protobuf(text))


@pytest.mark.parametrize(
    "module", ["google.protobuf.descriptor_pb2", "google.type.datetime_pb2", "ottla.v1.types_pb2"]
)
def test_descriptor_of_a_generated_class_has_the_fingerprint_of_its_text(module):
    sent = encoded(FileDescriptorProto.FromString(import_module(module).DESCRIPTOR.serialized_pb))

    identity = checks.identify(sent)

    assert fingerprint(protobuf(identity.text)) == identity.fingerprint


def test_normal_form_sorts_fields_but_keeps_the_positions_of_messages():
    normal = checks.identify(protobuf(PROTO3), normalize=True)

    order = descriptor(protobuf(normal.text)).message_type[0]
    assert [field.number for field in order.field] == [2, 3, 9, 4, 5, 6, 7, 8]
    assert [one.name for one in order.nested_type][:3] == ["Item", "Gift", "Last"]
    assert checks.identify(protobuf(normal.text), normalize=True).text == normal.text


def test_order_of_fields_counts_only_without_normalize():
    one, other = message("int32 a = 1; int32 b = 2;"), message("int32 b = 2; int32 a = 1;")

    assert fingerprint(one) != fingerprint(other)
    assert fingerprint(one, normalize=True) == fingerprint(other, normalize=True)


def test_order_of_messages_always_counts():
    one, other = proto3("message A {} message B {}"), proto3("message B {} message A {}")

    assert fingerprint(one, normalize=True) != fingerprint(other, normalize=True)


def test_references_may_be_text_or_descriptors():
    money = encoded(descriptor(proto3("package a; message Money { int64 cents = 1; }")))
    order = proto3('import "a/m.proto"; message O { a.Money total = 1; }', {"a/m.proto": money})

    file = parse_protobuf(order)

    order_class = GetMessageClass(file.message_types_by_name["O"])
    assert order_class.FromString(b"\n\x02\x08\x05").total.cents == 5


@pytest.mark.parametrize(
    "statement",
    ['import "{}";', "import/**/public\n'{}';", 'import "" "{}";', '/* " */ import weak "{}";'],
)
def test_import_never_reads_a_file(statement, tmp_path):
    path = tmp_path / "private.proto"
    path.write_text('syntax = "proto3"; message Private {}')

    with pytest.raises(InvalidSchemaError, match="neither built in nor a reference"):
        checks.identify(proto3(statement.format(path)))


@pytest.mark.parametrize(
    ("schema", "reason"),
    [
        (protobuf('syntax = "proto3";\nmessage M { Gone a = 1; }'), 'line 2, column 13: "Gone"'),
        (message("int32 a = 1; int32 b = 1;"), "already been used"),
        (proto3('import "google/type/none.proto";'), "neither built in nor a reference"),
        (proto3('import "default";'), "forms a cycle"),
        (proto3('import "a";', {"a": proto3("message {")}), "in the reference 'a': .*line 1"),
        (protobuf(" "), "is empty"),
        (protobuf("abcd"), "FileDescriptorProto in base64"),
        (protobuf("not a schema!"), "not valid Protobuf: line 1"),
        (encoded(FileDescriptorProto(message_type=[{"name": "A {} message B"}])), "not valid"),
    ],
)
def test_invalid_schema_is_rejected_with_its_reason(schema, reason, capfd):
    with pytest.raises(InvalidSchemaError, match=reason):
        checks.identify(schema)
    assert capfd.readouterr() == ("", "")


def test_option_without_a_definition_is_rejected_rather_than_dropped():
    file = descriptor(message(""))
    file.message_type[0].options.MergeFromString(b"\x80\xb5\x18\x01")

    with pytest.raises(InvalidSchemaError, match="an option of M does not match any definition"):
        checks.identify(encoded(file))


def test_deep_nesting_is_refused_before_the_compiler_runs():
    with pytest.raises(SchemaLimitError, match="levels of nesting"):
        checks.identify(proto3("message M {" * 10_000))


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("int32 a = 1; string b = 2;", "int64 renamed = 1; bool c = 3;"),
        ("string a = 1; M b = 2;", "repeated bytes a = 1; repeated M b = 2;"),
        ("int32 a = 1;", "optional int32 a = 1;"),
        ("int32 a = 1;", "enum E { X = 0; } E a = 1;"),
        ("int32 a = 1;", "oneof o { int32 a = 1; string b = 2; } message N {}"),
        ("oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; } int32 b = 2;"),
        ("oneof o { int32 a = 1; int32 b = 2; }", "oneof p { int32 a = 1; int32 b = 2; }"),
        ("map<string, int32> a = 1; map<string, M> b = 2;", "map<string, int64> c = 1;"),
    ],
)
def test_compatible_change_is_accepted(old, new):
    assert problems(message(old), message(new)) == []


@pytest.mark.parametrize(
    ("old", "new", "explanation"),
    [
        ("int32 a = 1;", "string a = 1;", "M.a: .* from int32 to string.*or use int64 or"),
        ("int32 a = 1;", "sint32 a = 1;", "from int32 to sint32"),
        ("bytes a = 1;", "string a = 1;", "from bytes to string"),
        ("M a = 1; message N {}", "N a = 1; message N {}", "from message M to message M.N"),
        ("repeated int32 a = 1;", "int32 a = 1;", "repeated in only one"),
        ("map<string, int32> a = 1;", "map<string, float> a = 1;", "M.a.value: "),
        ("message N {}", "", "M.N: the message is missing in the new schema"),
        ("int32 a = 1; int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }", "a, b share"),
        ("oneof o { M a = 1; } M b = 2;", "oneof o { M a = 1; M b = 2; }", "a, b share"),
        ("oneof o { M a = 1; M b = 2; }", "oneof o { M a = 1; }", "M.b: .* not in the oneof o"),
    ],
)
def test_incompatible_change_is_explained(old, new, explanation):
    (problem,) = problems(message(old), message(new))

    assert re.search(explanation, problem), problem


@pytest.mark.parametrize(
    ("old", "new", "explanation"),
    [
        ("package a;", "package b;", "from 'a' to 'b'"),
        ("message M {}", "message M { required bool a = 1; }", "make it optional"),
        ("message M { required bool a = 1; }", "message M {}", "keep it as a required field"),
        (EDITION, EDITION.replace("DELIMITED", "LENGTH_PREFIXED"), "from group New to message"),
        (
            "enum E { A = 1; B = 2; } message M { required E e = 1; }",
            "enum E { A = 1; } message M { required E e = 1; }",
            "its enum lacks",
        ),
    ],
)
def test_incompatible_change_of_a_file_is_explained(old, new, explanation):
    (problem,) = problems(protobuf(old), protobuf(new))

    assert explanation in problem


def test_change_in_an_imported_message_is_compared():
    old, new = (
        proto3('import "m"; message O { M m = 1; }', {"m": message(f"{kind} a = 1;")})
        for kind in ("int32", "double")
    )

    assert problems(old, new)[0].startswith("M.a: the type of field 1 changed")


VALUES = {
    **dict.fromkeys(["int32", "int64", "uint32", "sint32", "sint64", "fixed32", "sfixed32"], 1),
    "bool": True,
    "double": 1.0,
    "float": 1.0,
    "string": "é",
    "bytes": b"\xff",
}


def random_message(shape, change):
    """Return a schema that ``shape`` determines, except for a few choices of ``change``."""
    plain, in_oneof = [], []
    for number in range(1, 6):
        kind, label = (
            change.choice(choices) if change.random() < 0.08 else usual
            for choices in (list(VALUES), ["", "optional", "repeated", "oneof", "map", "absent"])
            for usual in [shape.choice(choices)]
        )
        if label == "oneof":
            in_oneof.append(f"{kind} f{number} = {number};")
        elif label != "absent":
            declared = f"map<string, {kind}>" if label == "map" else f"{label} {kind}"
            plain.append(f"{declared} f{number} = {number};")
    return message(" ".join(plain) + (f"oneof o {{ {' '.join(in_oneof)} }}" if in_oneof else ""))


def message_class(schema):
    return GetMessageClass(parse_protobuf(encoded(descriptor(schema))).message_types_by_name["M"])


def random_record(schema, rng):
    result = message_class(schema)()
    fields = list(result.DESCRIPTOR.fields)
    for field in rng.sample(fields, len(fields)):
        scalar = field.message_type.fields_by_name["value"] if field.message_type else field
        value = VALUES[FieldDescriptorProto.Type.Name(scalar.type)[5:].lower()]
        current = getattr(result, field.name)
        if field.message_type:
            current["key"] = value
        elif hasattr(current, "append"):
            current.append(value)
        else:
            setattr(result, field.name, value)
    return result


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(10, quick=1))
def test_old_records_lose_no_field_after_a_compatible_change(seed):
    rng, accepted = random.Random(seed), 0
    for _ in range(25):
        shape = rng.random()
        old, new = (random_message(random.Random(shape), rng) for _ in range(2))
        assert descriptor(protobuf(checks.identify(encoded(descriptor(new))).text)) == descriptor(
            new
        )
        if old == new or problems(old, new):
            continue
        accepted += 1
        written = random_record(old, rng)

        read = message_class(new).FromString(written.SerializeToString())

        kept = set(read.DESCRIPTOR.fields_by_number)
        numbers = {field.number for field, _ in written.ListFields()}
        assert {field.number for field, _ in read.ListFields()} == numbers & kept
        assert {field.field_number for field in UnknownFieldSet(read)} == numbers - kept
    assert accepted
