"""A partition at its share of max.topic.bytes rejects producers, and only until it has space."""

import pytest

from ottla.model.administration import SizeLimitStatus
from ottla.model.errors import InvalidProducerEpochError, TopicFullError
from ottla.model.limits import KIB
from ottla.model.replacing import replace
from ottla.model.topic_names import CONSUMER_OFFSETS
from tests.cluster.world import ME, OTHER, START_MS, partition
from tests.support.batches import batch

VALUE = b"x" * 1_000
SIZE = len(batch(VALUE))


@pytest.fixture(autouse=True)
async def one_partition(world):
    await world.delete_topic("web")
    await world.create_topic("web")


async def fill(world, *, name="web", number=0, **options):
    """Return how many batches were accepted."""
    for count in range(200):
        result = await world.append(batch(VALUE, **options), name=name, number=number)
        if isinstance(result, TopicFullError):
            return count
    raise AssertionError("the topic does not become full")


async def limit(world, batches, **configs):
    await world.alter_topic("web", max_topic_bytes=str(batches * SIZE), **configs)


def status(world):
    return world.replicas.size_limits.status(world.partition())


async def test_full_topic_rejects_a_batch_and_keeps_its_records(world):
    await limit(world, 3)

    assert await fill(world) == 3
    assert (world.partition().start_offset, world.log_end()) == (0, 3)


async def test_error_names_the_topic_its_size_its_limit_and_the_remedy(world):
    await world.alter_topic("web", max_topic_bytes="2000")
    await fill(world)

    assert str(await world.append()) == (
        "topic 'web' is full: it has 2.1 kB, and its limit is 2.0 kB (max.topic.bytes=2000); "
        "delete records, shorten retention, or raise max.topic.bytes"
    )


async def test_batch_larger_than_the_limit_is_accepted_below_the_limit(world):
    await world.alter_topic("web", max_topic_bytes="10")

    assert await fill(world) == 1


async def test_limit_of_zero_rejects_every_batch(world):
    await limit(world, 0)

    assert await fill(world) == 0


async def test_other_topic_of_the_same_request_is_appended(world):
    await limit(world, 0)
    await world.create_topic("other")

    full, other = await world.begin(("web", 0, batch()), ("other", 0, batch())).wait()

    assert (type(full), other.base_offset) == (TopicFullError, 0)


async def test_partitions_have_equal_shares(world):
    await world.create_topic("wide", partitions=2, max_topic_bytes=str(6 * SIZE))

    assert [await fill(world, name="wide", number=number) for number in (0, 1)] == [3, 3]
    assert "partition 1 has 3.2 kB" in str(await world.append(name="wide", number=1))


async def test_share_is_rounded_up_to_whole_bytes(world):
    await world.create_topic("wide", partitions=3, max_topic_bytes="1000")

    assert world.replicas.size_limits.share_bytes(world.partition("wide")) == 334


async def test_rejection_is_logged_for_clients_that_show_only_the_code(world, caplog):
    await limit(world, 0)

    await fill(world)

    assert "topic.full" in caplog.text


async def test_added_partitions_shrink_the_shares(world):
    await limit(world, 4)
    await world.appended(batch(VALUE))
    topic = world.image.topics["web"]

    await world.put_topic(replace(topic, partitions=(*topic.partitions, partition())))

    assert await fill(world) == 1


async def test_default_applies_unless_the_topic_has_its_own_value(world):
    await world.publish(broker_configs={None: {"log.max.topic.bytes": "0"}})
    assert await fill(world) == 0

    await world.alter_topic("web", max_topic_bytes="-1")

    await world.appended()


async def test_default_does_not_apply_to_internal_topics(world):
    await world.publish(broker_configs={None: {"log.max.topic.bytes": "0"}})
    await world.create_topic(CONSUMER_OFFSETS)

    assert world.replicas.size_limits.status(world.partition(CONSUMER_OFFSETS)) is None


async def test_raised_limit_applies_at_once(world):
    await limit(world, 1)
    await fill(world)

    await limit(world, 3)

    assert await fill(world) == 2


async def test_deleted_records_make_space_at_once_inside_a_segment(world):
    await limit(world, 5)
    await fill(world)

    world.partition().delete_records_before(2)

    assert await fill(world) == 2


async def test_retry_of_a_stored_batch_gets_its_offset(world):
    await limit(world, 2)
    sent = [batch(VALUE, producer_id=7, producer_epoch=0, sequence=number) for number in (0, 1)]
    for each in sent:
        await world.appended(each)

    assert [(await world.appended(each)).base_offset for each in sent] == [0, 1]


async def test_batches_in_flight_after_a_rejected_one_get_the_same_error(world):
    await limit(world, 1)
    first, *later = (batch(VALUE, producer_id=7, producer_epoch=0, sequence=n) for n in range(3))
    await world.appended(first)

    assert [type(await world.append(each)) for each in later] == [TopicFullError] * 2


async def test_fenced_producer_is_told_so_by_a_full_topic(world):
    await limit(world, 1)
    await world.appended(batch(VALUE, producer_id=7, producer_epoch=1, sequence=0))

    result = await world.append(batch(producer_id=7, producer_epoch=0, sequence=0))

    assert isinstance(result, InvalidProducerEpochError)


async def test_new_leadership_counts_the_existing_records(world):
    await limit(world, 2)
    await fill(world)

    await world.change_partition("web", 0, leader=OTHER)
    assert status(world) is None
    await world.change_partition("web", 0, leader=ME)

    assert await fill(world) == 0


async def test_full_compacted_topic_accepts_only_tombstones(world):
    await limit(world, 2, cleanup_policy="compact")
    await fill(world, key=b"k")

    await world.appended(batch(None, None, key=b"k"))
    assert isinstance(await world.append(batch(None, b"", key=b"k")), TopicFullError)


async def test_tombstones_are_rejected_at_twice_the_limit(world):
    await limit(world, 1, cleanup_policy="compact")

    results = [await world.append(batch(None, key=VALUE)) for _ in range(3)]

    assert [isinstance(each, TopicFullError) for each in results] == [False, False, True]


async def test_full_topic_without_compaction_rejects_tombstones(world):
    await limit(world, 0)

    assert isinstance(await world.append(batch(None, key=b"k")), TopicFullError)


async def test_full_compacted_log_is_rolled_for_compaction(world):
    await limit(world, 2, cleanup_policy="compact")
    await fill(world, key=b"k")

    await world.maintenance.run_due()

    assert world.partition().log.closed_end_offset == 2


async def test_retention_makes_space_before_all_records_have_expired(world):
    await world.alter_topic("web", max_topic_bytes=str(128 * KIB), retention_ms="60000")
    await world.appended(batch(b"x" * 70 * KIB, timestamp_ms=START_MS))
    await world.maintenance.run_due()
    await fill(world, timestamp_ms=START_MS + 50_000)

    world.clock.passed_ms += 70_000
    await world.maintenance.run_due()

    assert world.partition().start_offset == 1
    await world.appended()


@pytest.mark.parametrize(("batches", "is_short"), [(2, False), (3, True)])
async def test_replica_is_short_of_space_before_it_is_full(world, batches, is_short):
    await limit(world, 4)
    for _ in range(batches):
        await world.appended(batch(VALUE))

    assert world.replicas.size_limits.is_short_of_space(world.partition()) == is_short


async def test_status_follows_deletions_without_a_producer(world):
    await limit(world, 4)
    await fill(world)
    world.partition().delete_records_before(3)

    await world.maintenance.run_due()

    assert status(world) == SizeLimitStatus(
        used_bytes=SIZE, share_bytes=4 * SIZE, topic_limit_bytes=4 * SIZE
    )
