"""The registry accepts what the parsers of Confluent's registry and of Java's clients accept."""

import base64
import json
import random

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool

from ottla.common.schemas import checks
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.common.schemas.json_validity import DRAFTS, problem_in
from ottla.common.schemas.model import SchemaType
from ottla.common.schemas.parsing import parse_json
from tests.common.schemas.formats import (
    avro,
    fingerprint,
    json_schema,
    problems,
    proto3,
    record,
    resolved,
)
from tests.support.seeds import seeds

META = 'import "confluent/meta.proto";'
STATE = {"type": "enum", "name": "State", "symbols": ["NEW"]}
STRING = {"type": "string"}


@pytest.mark.parametrize(
    "body",
    [
        'message M { int32 a = 1 [(confluent.field_meta) = {params: [{key: "k", value: "v"}]}]; }',
        'message M { int32 a = 1 [deprecated = true, (.confluent.field_meta).tags = "PII"]; }',
        'message M { option (confluent.message_meta).doc = "d"; }',
        'option (confluent.file_meta) = { doc: "d" }; message M {} // the end',
        'enum E { option (confluent.enum_meta).doc = "d"; A = 0; }',
        'enum E { A = 0 [(confluent.enum_value_meta).doc = "d"]; }',
    ],
)
def test_options_of_confluent_need_no_import(body):
    assert fingerprint(proto3(body)) == fingerprint(proto3(META + body))


@pytest.mark.parametrize(
    ("body", "plain"),
    [
        ("option (scala.options) = { a: [1, 2], b: {} }; message M {}", "message M {}"),
        ("message M { option table = 1; int32 a = 1 [tag = A]; }", "message M { int32 a = 1; }"),
        ("message M { int32 a = 1 [(v.rules).int32.gt = -1]; }", "message M { int32 a = 1; }"),
        (
            'message M { int32 a = 1 [(x) = "];", json_name = "b", (y) = { z: [] }]; }',
            'message M { int32 a = 1 [json_name = "b"]; }',
        ),
        (
            'message M { int32 a = 1 [(confluent.field_meta).tags = ["a", "b"]]; }',
            "message M { int32 a = 1; }",
        ),
        (
            "package eu-db.shop; message M { .eu-db.shop.M a = 1; }",
            "package eu_db.shop; message M { M a = 1; }",
        ),
    ],
)
def test_what_protoc_rejects_and_records_do_not_depend_on_is_accepted(body, plain):
    lenient = proto3(body)

    identity = checks.identify(lenient)

    assert identity.text == lenient.schema.text
    assert identity.fingerprint != fingerprint(proto3(plain))
    assert messages_of(lenient) == messages_of(proto3(plain))


def messages_of(schema):
    file = FileDescriptorProto.FromString(base64.b64decode(checks.serialize(schema)))
    del file.dependency[:]
    DescriptorPool().Add(file)
    return list(file.message_type)


def test_option_of_confluent_is_found_from_a_package_with_that_name():
    body = 'package io.confluent; message M { option (%sconfluent.message_meta).doc = "d"; }'

    assert fingerprint(proto3(body % "")) == fingerprint(proto3(META + body % "."))


def test_import_may_be_repeated():
    assert fingerprint(proto3(META * 2)) == fingerprint(proto3(META))


def test_error_beside_a_custom_option_keeps_its_line_and_column():
    with pytest.raises(InvalidSchemaError, match=r'line 3, column 1: "Gone" is not defined'):
        checks.identify(proto3("message M { int32 a = 1 [(x) = {\n}];\nGone b = 2; }"))


@pytest.mark.parametrize(
    ("text", "plain"),
    [
        (
            '/* a "licence" */ {"type": "int", "doc": "a // b"} // end',
            {"type": "int", "doc": "a // b"},
        ),
        (record("a.R", x="State", y=STATE), record("a.R", x=STATE, y="State")),
        (record(x=STATE, y=STATE), record(x=STATE, y="State")),
        (STATE | {"default": None}, STATE),
        ({"type": "int", "logicalType": None}, "int"),
        (record(x=("int", {"order": "IGNORE"})), record(x=("int", {"order": "ignore"}))),
    ],
)
def test_avro_that_only_java_reads_is_stored_as_every_library_reads_it(text, plain):
    identity = checks.identify(
        resolved(SchemaType.AVRO, text) if isinstance(text, str) else avro(text)
    )

    assert identity == checks.identify(avro(plain), normalize=True)


@pytest.mark.parametrize(
    "text", ['"int" /* open', json.dumps(record(x=STATE, y=STATE | {"symbols": ["OLD"]}))]
)
def test_avro_that_java_rejects_is_rejected(text):
    with pytest.raises(InvalidSchemaError):
        checks.identify(resolved(SchemaType.AVRO, text))


@pytest.mark.parametrize(
    "document",
    [
        {"properties": {"a": STRING | {"required": True, "examples": "x", "minimum": "1"}}},
        {"properties": {"a": STRING}, "required": ["a", "a"], "allOf": []},
        {"properties": {"a": {"type": ["string", "string"]}, "b": {"items": []}}},
        {"properties": {"a": {"$ref": "#/$defs/a"}}, "definitions": {"a": STRING}},
        {"properties": {"a": STRING | {"$id": "#/properties/a"}}, "$schema": "2020-12"},
        {"properties": {"a": {"$ref": "#id1"}, "b": STRING | {"id": "#id1"}}},
        {"properties": {"a": STRING}, "required": [], "$schema": "draft-04"},
    ],
)
def test_json_schema_with_a_harmless_fault_constrains_values(document):
    schema = json_schema(document)

    assert [parse_json(schema).is_valid({"a": one}) for one in ("x", 1)] == [True, False]
    assert problems(schema, json_schema({"properties": {"a": STRING}})) == []


@pytest.mark.parametrize("draft", DRAFTS)
@pytest.mark.parametrize("scheme", ["http", "https"])
def test_meta_schema_needs_no_reference(draft, scheme):
    address = DRAFTS[draft].META_SCHEMA["$schema"].partition(":")[2]
    schema = json_schema({"items": {"$ref": f"{scheme}:{address}"}})

    assert [parse_json(schema).is_valid([{"type": one}]) for one in ("null", 1)] == [True, False]


def test_fault_that_affects_values_is_rejected():
    with pytest.raises(InvalidSchemaError, match="#/required"):
        checks.identify(json_schema({"type": "object", "examples": 1, "required": True}))


KEYWORDS = """type enum required items properties $defs definitions allOf not title $ref $id const
minLength multipleOf minimum exclusiveMinimum dependencies additionalItems then other""".split()  # noqa: SIM905


def random_document(rng, depth=0):
    def value():
        inner = random_document(rng, depth + 1) if depth < 2 else {}
        plain = [0, 5, -2, 0.5, True, None, "string", "#a", [], ["a"], ["a", "a"], [1, 1.0]]
        return rng.choice(
            [rng.choice(plain), inner, [inner], [inner, 1], {"a": inner}, {"a": True}]
        )

    return {rng.choice(KEYWORDS): value() for _ in range(rng.randrange(3))}


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(50, quick=1))
def test_check_by_forms_agrees_with_the_library(seed):
    rng = random.Random(seed)
    for _ in range(200):
        document, draft = random_document(rng), rng.choice(list(DRAFTS))
        is_valid = DRAFTS[draft](DRAFTS[draft].META_SCHEMA).is_valid(document)

        assert (problem_in(document, draft) is None) == is_valid, (draft, document)
