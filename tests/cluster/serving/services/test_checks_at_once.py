"""A few records for a topic that checks them are appended at once; more need a task."""

from types import SimpleNamespace

import pytest

from ottla.cluster.serving.services.batch_preparation import (
    BYTES_CHECKED_AT_ONCE_MAX,
    RECORDS_CHECKED_AT_ONCE_MAX,
)
from ottla.common.record.compression import Codec
from ottla.common.schemas.codec.framing import prefix_of
from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.model.replacing import replace
from tests.cluster.serving.services.test_produce_edges import service_of
from tests.cluster.world import error_of, to_append
from tests.support.batches import batch


def begin(service, *batches):
    parts = to_append(*(("web", number, each) for number, each in enumerate(batches)))
    return service.begin_produce(parts, acks=0, timeout_ms=0)


def keyed(count, size_bytes=1, **options):
    return batch(*[bytes(size_bytes)] * count, key=b"key", **options)


@pytest.fixture
async def compacted(world):
    await world.alter_topic("web", cleanup_policy="compact")
    return world.produce


async def test_small_batch_for_a_compacted_topic_is_appended_at_once(world, compacted):
    assert begin(compacted, keyed(RECORDS_CHECKED_AT_ONCE_MAX)) is not None
    assert world.log_end() == RECORDS_CHECKED_AT_ONCE_MAX


async def test_record_without_a_key_is_rejected_at_once_and_alone(compacted):
    rejected, appended = begin(compacted, batch(), keyed(1)).results()

    assert (error_of(rejected), list(rejected.records)) == (InvalidRecordError, [0])
    assert appended.base_offset == 0


async def test_corrupt_small_batch_is_reported_as_corrupt(compacted):
    assert error_of(*begin(compacted, keyed(1)[:-2] + b"??").results()) is CorruptMessageError


@pytest.mark.parametrize(
    "batches",
    [
        [keyed(RECORDS_CHECKED_AT_ONCE_MAX + 1)],
        [keyed(1), keyed(RECORDS_CHECKED_AT_ONCE_MAX)],
        [keyed(1) * (RECORDS_CHECKED_AT_ONCE_MAX + 1)],
        [keyed(1, BYTES_CHECKED_AT_ONCE_MAX)],
        [keyed(1, BYTES_CHECKED_AT_ONCE_MAX, codec=Codec.GZIP)],
    ],
    ids=["records", "partitions", "batches", "bytes", "decompressed bytes"],
)
async def test_request_with_too_much_to_check_appends_nothing_at_once(world, compacted, batches):
    assert begin(compacted, *batches) is None
    assert world.log_end() == 0


async def test_batch_that_has_the_codec_of_its_topic_is_appended_at_once(world):
    await world.alter_topic("web", compression_type="gzip")

    assert begin(world.produce, keyed(100, 1_000, codec=Codec.GZIP)) is not None
    assert begin(world.produce, keyed(1)) is None


async def test_only_an_unknown_schema_id_needs_a_task(world):
    await world.alter_topic("web", schema_id_required="value")
    users = SimpleNamespace(get=lambda schema_id: {"web-value"} if schema_id == 1 else None)
    image = replace(world.image, registry=SimpleNamespace(users=users))
    service = service_of(world, catch_up=SimpleNamespace(image=image))

    assert begin(service, batch(prefix_of(1))).results()[0].base_offset == 0
    assert error_of(*begin(service, batch(b"plain")).results()) is InvalidRecordError
    assert begin(service, batch(prefix_of(2))) is None
