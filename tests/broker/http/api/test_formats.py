"""Any record survives JSON and server-sent events, and invalid input is a typed error."""

import base64
import json

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from ottla.broker.http.api import encoding
from ottla.broker.http.api.decoding import batch_records, decode_query, line_records, single_record
from ottla.broker.http.api.messages import BATCH_ITEMS_MAX, PollQuery, RecordQuery
from ottla.cli.records.json_output import json_writer
from ottla.cli.records.record_json import decode_record
from ottla.client import ConsumerRecord
from ottla.cluster.api.publish import PUBLISH_RECORDS_MAX, RecordToPublish
from ottla.cluster.api.subscribe import DeliveredRecords, Delivery
from ottla.common.record.batch import TimestampType
from ottla.common.record.packed import pack
from ottla.common.record.records import Record
from ottla.common.record.subscription_ids import decode_position, join_offsets
from ottla.common.record.varint import encode
from ottla.model.errors import InvalidRequestError, MessageTooLargeError

AWKWARD = [
    None,
    b"",
    b"null",
    b" null\n",
    b"hello",
    b'"hello"',
    b"\xff\x00",
    b'"\xff"',
    b"NaN",
    b"01",
    b"1.",
    b"1e999",
    b'{"a":1,"a":2}',
    b"123456789012345678901234567890",
    b'{\r\n "a": 1\n}\n',
    b'"a\nb"',
    b"x\n\ndata: forged\r\r",
    b'"\\ud800"',
    b'"\\x"',
    b"[1,]",
    b"1 2",
    b"\x0b1",
    b"[" * 5_000 + b"]" * 5_000,
    "é\u2028".encode(),
]


def poll_response(*arguments):
    return b"".join(encoding.poll_response(*arguments))


def record_events(*arguments):
    return b"".join(encoding.record_events(*arguments))


def delivery(*records, partitions=1):
    position = join_offsets(b"topic", [encode(len(records))] + [encode(0)] * (partitions - 1))
    return Delivery(
        parts=[DeliveredRecords(0, pack(records))] if records else [], position=position
    )


def record(value=b"v", key=None, headers=(), offset=0):
    return Record(offset, 5, key, value, headers)


def exact(fields, name):
    if f"{name}_base64" in fields:
        return base64.b64decode(fields[f"{name}_base64"])
    text = fields.get(f"{name}_text", fields.get(name))
    return None if text is None else text.encode()


def check_survives(value, form):
    events = record_events(delivery(record(value, value, (("h", value), ("h", None)))), form)
    _, data, blank = events.splitlines()
    fields = json.loads(data.removeprefix(b"data: ").decode(), parse_constant=pytest.fail)

    assert not blank
    assert exact(fields, "key") == value
    assert [exact(header, "value") for header in fields["headers"]] == [value, None]
    if fields.keys() & {"value_text", "value_base64"} or fields["value"] is None:
        assert exact(fields, "value") == value
    else:
        assert data.partition(b'"value":')[2].startswith(value + b',"headers"')


@pytest.mark.parametrize("form", ["auto", "text", "base64"])
def test_awkward_bytes_survive_as_one_event(form):
    for value in AWKWARD:
        check_survives(value, form)


@given(st.binary(max_size=8) | st.text('{}[]",:\\u019.e-nul \r\n\t', max_size=8).map(str.encode))
@example(b"-")
def test_any_bytes_survive_as_one_event(value):
    check_survives(value, "auto")


def test_json_with_line_breaks_is_embedded_and_also_given_exactly():
    (fields,) = json.loads(poll_response(delivery(record(b'{\n"a": 1}\n')), "auto"))["records"]
    assert (fields["value"], fields["value_text"]) == ({"a": 1}, '{\n"a": 1}\n')


def ids_of(events):
    return [
        decode_position(line[4:])[1][0]
        for line in events.decode().split("\n")
        if line.startswith("id: ")
    ]


def test_each_event_has_the_position_after_its_record():
    assert ids_of(record_events(delivery(record(), record(offset=1)), "auto")) == [1, 2]


def test_long_position_is_sent_once_per_delivery():
    events = record_events(delivery(record(), record(offset=1), partitions=1_000), "auto")
    assert (ids_of(events), events.count(b"data: ")) == ([2], 2)


def test_delivery_without_records_only_advances_the_id():
    assert record_events(delivery(), "auto") == f"id: {delivery().position}\n\n".encode()


def test_query_carries_any_bytes_and_repeated_headers():
    query = decode_query(b"key=%FF%00&header=a:1:2&header=a:&header=a&timestamp_ms=7", RecordQuery)
    assert list(single_record(b"\xfe", query, is_json=False)) == [
        RecordToPublish(b"\xff\x00", b"\xfe", [("a", b"1:2"), ("a", b""), ("a", None)], 7)
    ]


@pytest.mark.parametrize(
    "query",
    [
        b"keey=1",
        b"group=a&group=b",
        b"group=%FF",
        b"wait_ms=-1",
        b"wait_ms=x",
        b"wait_ms=1.000",
        b"offsets=0",
        b"a=&" * 999,
    ],
)
def test_invalid_query_is_rejected(query):
    with pytest.raises(InvalidRequestError):
        decode_query(query, PollQuery)


def test_each_line_of_ndjson_is_a_value_as_written():
    records = line_records(b'{"a": 1.50}\r\n\n 2 \nnull', RecordQuery(key="k"))
    assert [(each.key, each.value) for each in records] == [
        (b"k", b'{"a": 1.50}'),
        (b"k", b" 2 "),
        (b"k", b"null"),
    ]


def test_invalid_line_is_named():
    with pytest.raises(InvalidRequestError, match="line 3 is not valid JSON"):
        list(line_records(b"1\n\n{", RecordQuery()))


def test_lines_over_the_limit_are_rejected_and_not_dropped():
    with pytest.raises(InvalidRequestError, match="more than 10000 lines"):
        next(line_records(b"1\n" * (PUBLISH_RECORDS_MAX + 1), RecordQuery()))


def test_small_request_cannot_multiply_its_key():
    with pytest.raises(MessageTooLargeError):
        next(line_records(b"1\n" * 1_000, RecordQuery(key="k" * 10_000)))


def test_batch_has_every_form_of_a_value():
    body = b"""{"records": [
        {"value": {"n": 12345678901234567890123 }}, {"value": null}, {}, {"value_text": ""},
        {"value_base64": "/w==", "headers": [{"name": "h"}, {"name": "h", "value": "1"}]}]}"""
    records = list(batch_records(body))
    assert [each.value for each in records] == [
        b'{"n": 12345678901234567890123 }',
        None,
        None,
        b"",
        b"\xff",
    ]
    assert records[-1].headers == [("h", None), ("h", b"1")]


@pytest.mark.parametrize(
    "records",
    [
        b"",
        b'{"value": 1, "value_text": "1"}',
        b'{"vaule": 1}',
        b'{"value": 1, "partition": 1}',
        b'{"headers": [{"name": "a", "key": "b"}]}',
        b'{"key": "\xff"}',
        b'{"key_base64": "!"}',
        b'{"value": ' + b"[" * 100_000,
    ],
    ids=lambda records: str(records[:20]),
)
def test_invalid_batch_is_rejected(records):
    with pytest.raises(InvalidRequestError):
        list(batch_records(b'{"records": [%b]}' % records))


def test_deep_nesting_is_named_as_the_reason():
    with pytest.raises(InvalidRequestError, match="nested too deeply"):
        list(batch_records(b'{"records": [{"value": ' + b"[" * 1_000_000))


def test_decoding_a_batch_stops_at_the_limit():
    with pytest.raises(InvalidRequestError, match="records and headers"):
        next(batch_records(b'{"records": [' + b"{}," * (BATCH_ITEMS_MAX + 1) + b"never read"))


@pytest.mark.parametrize("form", ["auto", "text", "base64"])
def test_polled_records_are_copied_exactly_by_a_batch_and_by_the_command_line(form):
    for value in AWKWARD:
        headers = (("h", value),)
        body = poll_response(delivery(record(value, value, headers)), form)
        line = body[body.index(b"[") + 1 : body.rindex(b'],"position"')]

        (posted,) = batch_records(b'{"records": [%b]}' % line)

        assert posted == RecordToPublish(value, value, list(headers), 5)
        assert decode_record(line) == (value, value, headers, 0, 5)


def test_output_of_the_command_line_is_copied_exactly_by_a_batch():
    for value in AWKWARD:
        place = {"topic": "web", "partition": 1, "offset": 2, "timestamp_ms": 1_767_225_600}
        content = {"key": value, "value": value, "headers": (("h", value),)}
        record = ConsumerRecord(**place, **content, timestamp_type=TimestampType.CREATE_TIME)
        line = json_writer([record], {}).decode()

        (posted,) = batch_records(b'{"records": [%b]}' % line.encode())

        assert posted == RecordToPublish(value, value, [("h", value)], 1_767_225_600)


@pytest.mark.parametrize("number", [1_767_225_600, 20260131, 1_767_225_600_000_000])
def test_timestamp_in_another_unit_is_rejected(number):
    with pytest.raises(InvalidRequestError, match="timestamp_ms"):
        list(single_record(b"", RecordQuery(timestamp_ms=number), is_json=False))
    with pytest.raises(InvalidRequestError, match="timestamp_ms"):
        list(batch_records(b'{"records": [{"timestamp_ms": %d}]}' % number))
