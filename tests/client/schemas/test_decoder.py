"""Records are decoded for people where possible, searched by field, and cost few requests."""

import pytest

from ottla.client import SchemaRegistry
from ottla.client.schemas.decoder import MISSES_MAX, RETRY_MS, SHOWN_BYTES_MAX, RecordDecoder
from ottla.record import varint
from ottla.record.batch import RecordBatch
from ottla.record.builder import BatchBuilder
from ottla.record.filters import RecordFilter
from ottla.record.records import Record, record_bytes
from ottla.schemas.codec.framing import prefix_of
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
    return RecordDecoder(registry, size_max_bytes=SHOWN_BYTES_MAX, clock_ms=clock)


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
    assert (await decoder.decode(ann)).matches(ann, wanted) == is_found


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
    decoded = await decoder.decode(record((20_000_000).to_bytes(8)))

    assert decoded.value.json is None
    assert "does not match schema 1" in decoded.value.problem


async def test_timestamps_cost_few_requests_and_hide_no_real_schema(decoder, fake):
    for day in range(100):
        await decoder.decode(record((1_767_225_600_000 + day * 86_400_000).to_bytes(8)))

    assert len(fake.requests) == MISSES_MAX
    assert (await decoder.decode(record(ANN))).value.json == b'{"name":"ann","age":30}'


async def test_failed_registry_is_left_alone_and_tried_again_later(decoder, fake, clock):
    fake.failure = 401, b""
    for _ in range(2):
        assert "denied access" in (await decoder.decode(record(ANN))).value.problem
    assert (len(fake.requests), decoder.failure is None) == (1, False)

    fake.failure, clock.now_ms = None, RETRY_MS

    assert (await decoder.decode(record(ANN))).value.json
    assert decoder.failure is None


async def test_one_forbidden_schema_does_not_hide_others(decoder, fake):
    fake.failure = 403, b""
    assert (await decoder.decode(record(prefix_of(2) + b"\0"))).value.is_forbidden
    fake.failure = None

    assert (await decoder.decode(record(ANN))).value.json


@pytest.mark.parametrize(("count", "is_shown"), [(5_000, True), (200_000, False)])
async def test_large_value_is_decoded_up_to_the_limit(decoder, fake, count, is_shown):
    prefix = prefix_of(fake.add("numbers", {"type": "array", "items": "int"}))

    decoded = await decoder.decode(record(prefix + varint.encode(count) + bytes(count + 1)))

    assert (decoded.value.json is not None) == is_shown
