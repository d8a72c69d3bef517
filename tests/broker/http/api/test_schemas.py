"""The HTTP API encodes records by their topic's schemas, and decodes them on request."""

import base64
import io
import json
from datetime import datetime
from uuid import UUID

import pytest
import pytest_asyncio
from avro.io import BinaryDecoder, DatumReader
from avro.schema import parse

from ottla.client import NewTopic
from ottla.common.schemas.model import Schema, SchemaType
from tests.broker.http.api.served import served

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.integration]

FIELDS = [{"name": "id", "type": "long"}, {"name": "note", "type": "string", "default": ""}]
ORDER = {"id": 2**62, "note": "größer"}
AVRO = Schema(SchemaType.AVRO, json.dumps({"type": "record", "name": "Order", "fields": FIELDS}))
PROTOBUF = Schema(
    SchemaType.PROTOBUF,
    'syntax = "proto3"; message Order { int64 id = 1; string note = 2; '
    "message Line { map<string, int32> counts = 1; message Part { bool is_new = 1; } } }",
)
JSON = Schema(SchemaType.JSON, '{"properties": {"id": {"type": "integer"}}}')


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def api():
    async with served() as running:
        yield running


async def register(api, path, schema=AVRO, part="value"):
    subject = f"{path.rpartition('/')[2]}-{part}"
    return (await api.broker.schemas.register(subject, schema)).registered


async def topic_with(api, schema=AVRO):
    path = await api.topic()
    return path, (await register(api, path, schema)).schema_id


async def records_of(api, path, query="schema=true"):
    return (await api.ok("GET", f"{path}/records?{query}"))["records"]


def encoded(data):
    return base64.b64encode(data).decode()


@pytest.mark.extended
@pytest.mark.parametrize(
    "schema",
    [AVRO, *(pytest.param(one, marks=pytest.mark.slow) for one in (PROTOBUF, JSON))],
    ids=lambda schema: schema.type,
)
async def test_value_is_read_as_it_was_written(api, schema):
    path, schema_id = await topic_with(api, schema)

    await api.ok("POST", f"{path}/records?schema=true", ORDER)

    (record,) = await records_of(api, path)
    assert (record["value_schema_id"], record["value_decoded"]) == (schema_id, ORDER)


async def test_avro_library_reads_the_stored_bytes_which_are_all_that_a_plain_poll_has(api):
    path, schema_id = await topic_with(api)
    await api.ok("POST", f"{path}/records?schema=true", ORDER)

    (record,) = await records_of(api, path, "")

    assert record.keys() == {
        "partition",
        "offset",
        "timestamp_ms",
        "key",
        "value_base64",
        "headers",
    }
    data = io.BytesIO(base64.b64decode(record["value_base64"]))
    assert data.read(5) == schema_id.to_bytes(5)
    assert DatumReader(parse(AVRO.text)).read(BinaryDecoder(data)) == ORDER


async def test_topic_that_requires_a_schema_takes_json_only_if_it_is_to_be_encoded(api):
    await api.admin.create_topics([NewTopic("strict", configs={"schema.id.required": "value"})])
    path = "/v1/topics/strict"
    await register(api, path)

    assert (await api.request("POST", f"{path}/records?schema=false", ORDER)).status == 400
    assert (await api.request("POST", f"{path}/records?schema=true", ORDER)).status == 200


async def test_json_is_encoded_if_the_subject_exists_and_encoded_bytes_stay(api):
    path, schema_id = await topic_with(api)
    await api.ok("POST", f"{path}/records", ORDER)
    (first,) = await records_of(api, path)

    await api.ok("POST", f"{path}/batch", {"records": [{"value_base64": first["value_base64"]}]})
    rejected = await api.request("POST", f"{path}/records", {"id": "seven"})

    assert (first["value_schema_id"], rejected.status) == (schema_id, 400)
    assert [it["value_base64"] for it in await records_of(api, path)] == [first["value_base64"]] * 2


async def test_many_lines_keep_their_order_in_events(api):
    path, _ = await topic_with(api)
    lines = b"".join(b'{"id": %d}\n' % number for number in range(1200))

    await api.ok("POST", f"{path}/records?schema=1", lines, content_type="application/x-ndjson")

    async with api.stream(f"{path}/events?schema=true") as (client, _):
        events = [(await client.event())["data"] for _ in range(1200)]
    assert [one["value_decoded"]["id"] for one in events] == list(range(1200))


async def test_keys_are_encoded_on_request_and_tombstones_stay(api):
    path, _ = await topic_with(api)
    await register(api, path, Schema(SchemaType.AVRO, '"string"'), "key")
    batch = {"records": [{"key": "ann", "value": None}, {"value": ORDER}]}

    await api.ok("POST", f"{path}/batch?schema=true&key_schema=true", batch)

    first, second = await records_of(api, path, "schema=true&key_schema=true")
    assert (first["key_decoded"], first["value"], "value_decoded" in first) == ("ann", None, False)
    assert (second["key"], second["value_decoded"]) == (None, ORDER)


async def test_time_is_rounded_to_the_precision_of_its_field(api):
    fields = [{"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}}]
    schema = json.dumps({"type": "record", "name": "Visit", "fields": fields})
    path, _ = await topic_with(api, Schema(SchemaType.AVRO, schema))

    await api.ok("POST", f"{path}/records", {"at": "2026-01-31T12:00:00.123456Z"})

    (record,) = await records_of(api, path)
    assert datetime.fromisoformat(record["value_decoded"]["at"]).microsecond == 123_000


@pytest.mark.extended
async def test_record_that_does_not_match_is_named_and_nothing_is_stored(api):
    path, _ = await topic_with(api)
    batch = {"records": [{"value": ORDER}, {"value": {"id": "x"}}]}

    reply = await api.request("POST", f"{path}/batch?schema=true", batch)

    message = reply.json["error"]["message"]
    assert reply.status == 400
    assert message.startswith("record 1 has a value that does not match version 1 of subject")
    assert "field id" in message
    assert await records_of(api, path, "wait_ms=0") == []


@pytest.mark.parametrize(
    ("query", "content_type", "status", "reason"),
    [
        ("subject=missing", "application/json", 400, "has no schema to encode values with"),
        ("schema_version=7", "application/json", 400, "has no version 7"),
        ("key_schema=true", "application/json", 400, "has no schema to encode keys with"),
        ("message=Order", "application/json", 400, "only Protobuf has messages"),
        ("schema=true", "text/plain", 415, "only JSON can be encoded"),
    ],
)
async def test_request_that_cannot_be_encoded_is_rejected(api, query, content_type, status, reason):
    path, _ = await topic_with(api)

    reply = await api.request("POST", f"{path}/records?{query}", b"{}", content_type=content_type)

    assert (reply.status, reason in reply.json["error"]["message"]) == (status, True)


@pytest.mark.slow
async def test_nested_message_has_the_path_that_java_gives_it(api):
    path, _ = await topic_with(api, PROTOBUF)

    await api.ok("POST", f"{path}/records?message=Order.Line.Part", {"is_new": True})

    (record,) = await records_of(api, path)
    assert base64.b64decode(record["value_base64"])[5:] == bytes([6, 0, 0, 0, 8, 1])
    assert record["value_decoded"] == {"is_new": True}


async def test_record_that_cannot_be_decoded_keeps_its_bytes_and_stops_no_other(api):
    path = await api.topic()
    registered = await register(api, path)
    prefix, guid = registered.schema_id.to_bytes(5), UUID(str(registered.content.guid)).bytes
    header = {"name": "__value_schema_id", "value_base64": encoded(b"\1" + guid)}
    records = [
        {"value_base64": encoded((999).to_bytes(5))},
        {"value_base64": encoded(prefix + b"\2")},
        {"value": {"plain": True}},
        {"value_base64": encoded(b"\2\0"), "headers": [header]},
    ]
    await api.ok("POST", f"{path}/batch?schema=false", {"records": records})

    unknown, truncated, plain, by_header = await records_of(api, path)

    assert "schema 999: the registry has no such schema" in unknown["schema_error"]
    assert "field note" in truncated["schema_error"]
    assert truncated["value_base64"] == records[1]["value_base64"]
    assert (plain["value"], "schema_error" in plain) == ({"plain": True}, False)
    assert by_header["value_decoded"] == {"id": 1, "note": ""}

    copy, schema_id = await topic_with(
        api, Schema(SchemaType.AVRO, AVRO.text.replace("long", "double"))
    )
    await api.ok("POST", f"{copy}/batch", {"records": [unknown]})
    await api.ok("POST", f"{copy}/batch?schema=true", {"records": [by_header]})
    unchanged, anew = await records_of(api, copy)
    assert unchanged["value_base64"] == unknown["value_base64"]
    assert (anew["value_schema_id"], anew["headers"]) == (schema_id, [])


@pytest.mark.extended
async def test_small_request_cannot_grow_without_bound_through_defaults(api):
    large = AVRO.text.replace('"default": ""', f'"default": "{"x" * 400_000}"')
    path, _ = await topic_with(api, Schema(SchemaType.AVRO, large))

    batch = {"records": [{"value": {"id": 1}}] * 100}
    reply = await api.request("POST", f"{path}/batch?schema=true", batch)

    assert (reply.status, await records_of(api, path, "wait_ms=0")) == (413, [])


@pytest.mark.slow
async def test_small_records_cannot_make_a_response_grow_without_bound(api):
    wide = {"type": "enum", "name": "Wide", "symbols": ["x" * 200_000]}
    path, schema_id = await topic_with(api, Schema(SchemaType.AVRO, json.dumps(wide)))
    batch = {"records": [{"value_base64": encoded(schema_id.to_bytes(5) + b"\0")}] * 200}
    await api.ok("POST", f"{path}/batch", batch)

    records = await records_of(api, path)

    assert (len(records), "value_decoded" in records[0]) == (200, True)
    assert "lower max_records" in records[-1]["schema_error"]
    assert api.memory.responses.used_bytes == 0
