"""Avro and Protobuf become the columns that the consumer decodes, in all versions of a schema."""

import asyncio
import io
import random
from contextlib import suppress
from datetime import datetime, timedelta
from decimal import Decimal
from uuid import UUID

import fastavro
import pyarrow as pa
import pytest

from ottla.client import DeserializationError, SchemaRegistry
from ottla.common.record import varint
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType
from ottla.tables.column_types import array_of, fitter, usable
from ottla.tables.schemas import Versions
from tests.common.schemas.values.avro_schemas import AvroSchemas
from tests.common.schemas.values.protobuf_schemas import ProtobufSchemas, message_class, text_of
from tests.tables.topics import assert_holds, encoded, fields

pytestmark = pytest.mark.integration


def record(name="R", /, **types):
    made = [
        t if isinstance(t, dict) and "name" not in t and "default" in t else {"type": t}
        for t in types.values()
    ]
    return {
        "type": "record",
        "name": name,
        "fields": [{"name": n} | f for n, f in zip(types, made, strict=True)],
    }


def avro(schema, datum):
    output = io.BytesIO()
    fastavro.schemaless_writer(output, schema, datum)
    return output.getvalue()


def avro_case(chance):
    """Return the type, two versions of a schema, and bodies of the first."""
    schemas = AvroSchemas(chance)
    old = schemas.record()
    bodies = [avro(old, schemas.datum(old)) for _ in range(8)]
    return "AVRO", [encoded(each).decode() for each in (old, schemas.later_record(old))], bodies


def protobuf_case(chance):
    schemas = ProtobufSchemas(chance)
    old = schemas.file()
    cls = message_class(old)
    bodies = [schemas.fill(cls()).SerializeToString() for _ in range(8)]
    return "PROTOBUF", [text_of(old), text_of(schemas.later(old))], bodies


def with_times(value, kind):
    """Convert the strings that the consumer gives for Protobuf's times."""
    if value is None:
        return None
    if pa.types.is_struct(kind):
        return {name: with_times(item, kind.field(name).type) for name, item in value.items()}
    if pa.types.is_map(kind):
        return {key: with_times(item, kind.item_type) for key, item in value.items()}
    if pa.types.is_list(kind):
        return [with_times(item, kind.value_type) for item in value]
    if pa.types.is_duration(kind):
        return timedelta(microseconds=int(Decimal(value[:-1]) * 10**6))
    return (
        datetime.fromisoformat(value)
        if pa.types.is_timestamp(kind) and type(value) is str
        else value
    )


def format_of(kind, texts):
    own, *newer = (ResolvedSchema(Schema(SchemaType(kind), text)) for text in texts)
    return Versions(own, newer).format(b"\0" * (kind == "PROTOBUF"))


def one_by_one(made, bodies):
    kind = usable(made.kind)
    return array_of([fitter(kind)(made.row(body)) for body in bodies], kind)


def text_of_rows(rows):
    """Return a form in which NaN equals itself, and the order of a map does not matter."""
    if isinstance(rows, dict):
        return {name: text_of_rows(item) for name, item in rows.items()}
    if isinstance(rows, list):
        is_map = rows and isinstance(rows[0], tuple)
        return text_of_rows(dict(rows)) if is_map else list(map(text_of_rows, rows))
    return repr(rows)


@pytest.mark.parametrize("case", [avro_case, protobuf_case])
@pytest.mark.slow
def test_columns_equal_what_the_consumer_decodes_of_generated_schemas(topics, case):
    for seed in range(10):
        kind, (text, _), bodies = case(random.Random(seed))
        topic = topics.new()
        prefix = topics.register(f"{topic}-value", text, kind) + b"\0" * (kind == "PROTOBUF")
        topics.send(topic, [prefix + body for body in bodies])

        table, records = topics.read(topic), topics.consume(topic, value_type=dict)

        columns = pa.struct(field for field in table.schema if field.name[0] != "_")
        for row, each in zip(fields(table), records, strict=True):
            assert_holds(row, columns, with_times(each.value, columns))


@pytest.mark.parametrize("case", [avro_case, protobuf_case])
@pytest.mark.slow
def test_native_decoders_equal_the_codecs_on_generated_versions(case):
    native = 0
    for seed in range(120):
        kind, texts, bodies = case(random.Random(seed))
        made = format_of(kind, texts[: 1 + seed % 2])
        expected = one_by_one(made, bodies).to_pylist()
        if (
            rows := made.rows(pa.array(bodies, pa.large_binary()), made.kind, made.kind)
        ) is not None:
            native += 1
            assert text_of_rows(rows.to_pylist()) == text_of_rows(expected), seed
    assert native > 25


def test_damaged_avro_is_never_decoded_other_than_by_the_codec():
    chance, accepted = random.Random(1), 0
    schema = record(a="int", b=["null", "string"], c={"type": "map", "values": "boolean"})
    made, sound = (
        format_of("AVRO", [encoded(schema).decode()]),
        {"a": 9, "b": "xy", "c": {"k": True, "l": False}},
    )
    for _ in range(600):
        body = bytearray(avro(schema, sound))
        place = chance.randrange(len(body) + 1)
        body[place : place + chance.randrange(2)] = chance.choice(
            [b"", b"k", chance.randbytes(1), varint.encode(2**40)]
        )
        bodies = [bytes(body), avro(schema, sound)]
        if (rows := made.rows(pa.array(bodies, pa.large_binary()), made.kind, None)) is not None:
            accepted += 1
            assert rows == one_by_one(made, bodies)
    assert accepted > 20


def test_damaged_protobuf_is_never_decoded_other_than_by_the_codec():
    accepted = 0
    for seed in range(60):
        chance = random.Random(seed)
        kind, (text, _), sound = protobuf_case(chance)
        made = format_of(kind, [text])
        for body in map(bytearray, sound * 2):
            place = chance.randrange(len(body) + 1)
            body[place : place + 1] = chance.choice(
                [b"", chance.randbytes(1), sound[0], body[place:] + sound[1]]
            )
            bodies = [bytes(body), sound[0]]
            if (
                rows := made.rows(pa.array(bodies, pa.large_binary()), made.kind, None)
            ) is not None:
                accepted += 1
                with suppress(OverflowError):  # Python has no such year
                    assert text_of_rows(rows.to_pylist()) == text_of_rows(
                        one_by_one(made, bodies).to_pylist()
                    ), (seed, body)
    assert accepted > 20


def test_avro_versions_are_united_with_aliases_defaults_and_promotions(topics):
    topic = topics.new()
    old = record(id="int", town="string", gone="boolean", inner=record("I", a="long"))
    new = record(
        id="long",
        city={"type": "string", "default": "", "aliases": ["town"]},
        state={"type": "string", "default": "open"},
        inner=record("I", a="long", b={"type": "long", "default": 7}),
    )
    first, second = (topics.register(f"{topic}-value", each) for each in (old, new))
    before = first + avro(old, {"id": 1, "town": "Oslo", "gone": True, "inner": {"a": 1}})
    after = second + avro(
        new, {"id": 2**40, "city": "Bern", "state": "paid", "inner": {"a": 2, "b": 3}}
    )
    topics.send(topic, [before, after, None, {"id": 3}, before])

    one = {"id": 1, "city": "Oslo", "gone": True, "state": "open", "inner": {"a": 1, "b": 7}}
    two = {"id": 2**40, "city": "Bern", "gone": None, "state": "paid", "inner": {"a": 2, "b": 3}}
    nothing = dict.fromkeys(one)
    assert fields(topics.read(topic)) == [one, two, nothing, nothing | {"id": 3}, one]


@pytest.mark.extended
def test_field_whose_type_was_changed_is_json_text(topics):
    topic = topics.new()
    for schema, value in ((record(a="long"), 1), (record(a="string"), "1")):
        topics.send(topic, [topics.register(f"{topic}-value", schema) + avro(schema, {"a": value})])

    assert topics.column(topic, "a") == ["1", '"1"']


def test_values_from_before_a_logical_type_keep_their_own_meaning(topics):
    topic, cents = topics.new(), {"type": "bytes", "logicalType": "decimal", "precision": 6}
    for kind, value in (
        ("string", "12.50"),
        (cents | {"scale": 2}, Decimal("1.25")),
        (cents, Decimal(7)),
    ):
        schema = record(a=kind)
        topics.send(topic, [topics.register(f"{topic}-value", schema) + avro(schema, {"a": value})])

    assert topics.column(topic, "a") == ['"12.50"', "1.25", "7"]


@pytest.mark.extended
def test_long_that_a_later_double_would_round_is_kept(topics):
    topic = topics.new()
    for schema, value in ((record(a="long"), 2**53 + 1), (record(a="double"), 0.5)):
        topics.send(topic, [topics.register(f"{topic}-value", schema) + avro(schema, {"a": value})])

    assert topics.column(topic, "a") == ["9007199254740993", "0.5"]


def test_protobuf_versions_are_united_by_number(topics):
    topic = topics.new()
    first, second = (
        topics.register(f"{topic}-value", f'syntax = "proto3"; {text}', "PROTOBUF") + b"\0"
        for text in (
            "enum E { A = 0; B = 1; } message M { int64 a = 1; int64 b = 2; E e = 3; }",
            "enum E { A = 0; C = 1; } message M { int64 b = 1; E e = 3; string new = 4; }",
        )
    )
    topics.send(topic, [first + b"\x08\x01\x10\x02\x18\x01", second + b"\x08\x03\x18\x09\x22\x01x"])

    assert fields(topics.read(topic)) == [
        {"b": 1, "b_2": 2, "e": "C", "new": ""},
        {"b": 3, "b_2": None, "e": "9", "new": "x"},
    ]


def test_messages_of_one_protobuf_file_share_the_table(topics):
    topic = topics.new()
    text = 'syntax = "proto3"; message A { int64 a = 1; } message B { int64 b = 1; B next = 2; }'
    prefix = topics.register(f"{topic}-value", text, "PROTOBUF")
    topics.send(
        topic, [prefix + b"\0\x08\x01", prefix + b"\x02\x02\x08\x02\x12\x00", prefix + b"\x02\x08"]
    )

    table = topics.read(topic, on_error="keep")

    assert fields(table)[:2] == [
        {"a": 1, "b": None, "next": None},
        {"a": None, "b": 2, "next": '{"b":0}'},
    ]
    assert "no message at the path [4]" in table["_error"][2].as_py()


@pytest.mark.extended
@pytest.mark.parametrize(
    ("schema", "body", "reason"),
    [
        (record(a="long"), b"\x02\x00", "ends after 1 of the data's 2 bytes"),
        (record(a="string"), b"\x02\xff", "not valid UTF-8"),
        (record(a="int"), varint.encode(2**40), "32 bits"),
        (record(a={"type": "array", "items": "null"}), varint.encode(2**40) + b"\0", "exceed"),
    ],
)
def test_avro_that_the_native_decoder_would_take_is_malformed(topics, schema, body, reason):
    topic = topics.new()
    prefix = topics.register(f"{topic}-value", schema)
    topics.send(topic, [prefix + b"\0", prefix + body])

    with pytest.raises(DeserializationError, match=f"offset 1 .*{reason}"):
        topics.read(topic)


def test_unknown_schema_id_is_reported(topics):
    topic = topics.new([{"a": 1}, b"\0\x7f\0\0\0\x02"])

    with pytest.raises(DeserializationError, match=r"offset 1 .*names schema 2130706432"):
        topics.read(topic)


def test_schema_is_found_in_a_header_by_its_id_or_guid(topics):
    topic, schema = topics.new(), record(header="long")
    prefix = topics.register(f"{topic}-value", schema)
    version = asyncio.run(SchemaRegistry.of_cluster(**topics.options).version(f"{topic}-value"))
    for header in (prefix, b"\1" + UUID(version.guid).bytes):
        topics.send(topic, [b"\x02", {"header": 5}], headers=[("__value_schema_id", header)])
    topics.send(topic, [prefix + b"\x04"])

    assert topics.column(topic, "header") == [1, 5, 1, 5, 2]


def test_json_schema_a_bare_string_and_keys_with_a_schema_are_decoded(topics):
    topic = topics.new()
    of_json = topics.register(f"{topic}-value", {"type": "object"}, "JSON")
    of_text, of_key = (
        topics.register(f"{topic}-key", each) for each in ('"string"', record(id="long"))
    )
    topics.send(
        topic, [(of_text + b"\x02k", of_json + b'{"a":1}'), (of_key + b"\x02", of_text + b"\x02v")]
    )

    assert topics.read(topic, columns=["_key", "a", "value"]).to_pylist() == [
        {"_key": "k", "a": 1, "value": None},
        {"_key": '{"id":1}', "a": None, "value": "v"},
    ]


@pytest.mark.extended
def test_empty_topic_has_the_columns_of_its_schema(topics):
    topic = topics.new()
    topics.register(f"{topic}-value", record(amount="double"))

    assert topics.sql(f"select sum(amount) as total from {topic}").to_pylist() == [{"total": None}]
