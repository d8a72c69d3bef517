"""Records are decoded for people where possible, searched by field, and cost few requests."""

import asyncio
from functools import partial

import pytest

from ottla.client import SchemaRegistry
from ottla.client.schemas.decoder import MISSES_MAX, RETRY_MS, RecordDecoder
from ottla.common.record import varint
from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.filters import RecordFilter
from ottla.common.record.records import Record, record_bytes
from ottla.common.schemas.codec.conversion import TURN_BYTES, JsonConverter
from ottla.common.schemas.codec.framing import prefix_of
from ottla.tools.console.worker import DECODED_BYTES_MAX
from tests.client.schemas.fake_registry import ANN, USER


class Clock:
    now_ms = 0

    def __call__(self):
        return self.now_ms


def record(value, key=None, headers=()):
    return Record(0, 0, key, value, headers)


def payload(*records):
    builder = BatchBuilder()
    for each in records:
        builder.append(timestamp_ms=0, key=each.key, value=each.value, headers=each.headers)
    return record_bytes(RecordBatch.at(builder.build(), 0))


@pytest.fixture
def clock():
    return Clock()


@pytest.fixture
def decoder(fake, clock):
    fake.add("web-value", USER)
    fake.add("web-key", '"string"')
    registry = SchemaRegistry(fake.url)
    convert = partial(asyncio.to_thread, JsonConverter(DECODED_BYTES_MAX).convert)
    return RecordDecoder(registry, convert=convert, clock_ms=clock)


async def decode(decoder, one):
    (decoded,) = [each async for each in decoder.decode_each([one])]
    return decoded


@pytest.mark.parametrize(
    ("conditions", "is_found"),
    [
        ({"field": "age=30"}, True),
        ({"field": "age=3"}, False),
        ({"text": '"age":30'}, True),
        ({"key": "k"}, True),
        ({"key": "0x0000000002026b"}, True),
        ({"key": "other"}, False),
    ],
)
async def test_search_sees_the_decoded_key_and_value(decoder, conditions, is_found):
    wanted, ann = RecordFilter(**conditions), record(ANN, prefix_of(2) + b"\2k")

    assert wanted.may_be_in(payload(ann), decoding=True)
    assert (await decode(decoder, ann)).matches(ann, wanted) == is_found


@pytest.mark.parametrize(
    "records",
    [
        [record(prefix_of(2**30) + b"x")],
        [record(None, b"deleted"), record(prefix_of(2**30) + b"x")],
        [record(b"plain"), record(ANN)],
        [record(b"plain"), record(prefix_of(100_001) + b"x")],
        [record(b"x", headers=(("__value_schema_id", b"\1" * 17),))],
    ],
)
def test_batch_with_schemas_is_not_skipped_for_its_bytes(records):
    assert RecordFilter(field="age=30").may_be_in(payload(*records), decoding=True)


def test_batch_of_plain_records_is_still_skipped():
    plain = payload(*[record(b'{"age": 31}', b"key")] * 200)

    assert not RecordFilter(field="age=30").may_be_in(plain, decoding=True)


async def test_integer_that_looks_like_a_known_id_is_not_decoded(decoder):
    decoded = await decode(decoder, record((20_000_000).to_bytes(8)))

    assert decoded.value.json is None
    assert "does not match schema 1" in decoded.value.problem


async def test_timestamps_cost_few_requests_and_hide_no_real_schema(decoder, fake):
    for day in range(100):
        await decode(decoder, record((1_767_225_600_000 + day * 86_400_000).to_bytes(8)))

    assert len(fake.requests) == MISSES_MAX
    assert (await decode(decoder, record(ANN))).value.json == b'{"name":"ann","age":30}'


async def test_failed_registry_is_left_alone_and_tried_again_later(decoder, fake, clock):
    fake.failure = 401, b""
    for _ in range(2):
        assert "denied access" in (await decode(decoder, record(ANN))).value.problem
    assert (len(fake.requests), decoder.failure is None) == (1, False)

    fake.failure, clock.now_ms = None, RETRY_MS

    assert (await decode(decoder, record(ANN))).value.json
    assert decoder.failure is None


async def test_one_forbidden_schema_does_not_hide_others(decoder, fake):
    fake.failure = 403, b""
    assert (await decode(decoder, record(prefix_of(2) + b"\0"))).value.is_forbidden
    fake.failure = None

    assert (await decode(decoder, record(ANN))).value.json


@pytest.mark.parametrize(("count", "is_shown"), [(5_000, True), (200_000, False)])
async def test_large_value_is_decoded_up_to_the_limit(decoder, fake, count, is_shown):
    prefix = prefix_of(fake.add("numbers", {"type": "array", "items": "int"}))

    decoded = await decode(decoder, record(prefix + varint.encode(count) + bytes(count + 1)))

    assert (decoded.value.json is not None) == is_shown


async def test_mixed_records_keep_their_order_across_turns(decoder):
    texts = [str(number).encode() * (TURN_BYTES // 3) for number in range(9)]
    keys = [prefix_of(2) + varint.encode(len(text)) + text for text in texts]
    values = [ANN, b"plain", prefix_of(77) + b"x", ANN[:-1], *keys[:5]]

    found = [
        each async for each in decoder.decode_each(list(map(record, values, keys, strict=False)))
    ]

    quoted = [b'"%b"' % text for text in texts]
    assert [each.key.json for each in found] == quoted
    assert [each.value and each.value.json for each in found] == [
        *(b'{"name":"ann","age":30}', None, None, None),
        *quoted[:5],
    ]


async def test_schema_that_cannot_be_parsed_is_tried_once_and_hides_no_other(fake):
    attempts = []

    async def convert(schema, bodies):
        attempts.append(schema)
        return JsonConverter().convert(schema, bodies)

    fake.add("web-value", USER)
    broken = record(prefix_of(fake.add("broken", '"integer"')) + b"\0")
    decoder = RecordDecoder(SchemaRegistry(fake.url), convert=convert)

    *bad, good = [each.value async for each in decoder.decode_each([broken] * 3 + [record(ANN)])]

    assert all(each.schema_type and "cannot be used" in each.problem for each in bad)
    assert (len(attempts), good.problem) == (2, "")


async def test_value_whose_escapes_exceed_the_limit_is_not_shown(decoder):
    length = DECODED_BYTES_MAX // 4

    decoded = await decode(decoder, record(prefix_of(2) + varint.encode(length) + bytes(length)))

    assert "would exceed the limit" in decoded.value.problem
