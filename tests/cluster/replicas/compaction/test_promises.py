"""Compaction keeps its maximum lag, works with every setting, and reports what it did."""

import asyncio

import pytest

from ottla.common.record.batch import split_batches, with_header
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.storage.log_config import INT64_MAX
from tests.cluster.compactions import CONFIG, compactor_of, fill, large
from tests.cluster.replicas.replication.copying import Pair
from tests.cluster.serving.services.test_fetch import at, fetch
from tests.cluster.world import START_MS, until
from tests.storage.compacting import keyed, records_in, table_of
from tests.storage.world import batches_in

HOUR_MS = 3_600_000
INT32_MAX = 2**31 - 1


async def write(world, key, value, *, at_ms=START_MS, name="table", **producer):
    await world.appended(bytes(keyed((key, value), at_ms=at_ms, **producer).view), name=name)


async def erase(world, **where):
    await write(world, b"17", b"private", **where)
    await write(world, b"17", None, **where)


async def idle(world, duration_ms, *, steps=1):
    for _ in range(steps):
        world.clock.passed_ms += duration_ms // steps
        await world.maintenance.run_due()
        await world.flushed()
        await compactor_of(world).run_due()


def values_in(world, name="table"):
    return [value for _, _, value in records_in(world.partition(name).log)]


@pytest.mark.parametrize("write_caching", ["false", "true"])
@pytest.mark.parametrize("at_ms", [START_MS, -1, START_MS + HOUR_MS])
async def test_quiet_topic_is_compacted_before_its_maximum_lag(world, at_ms, write_caching):
    await fill(
        world,
        b"other",
        max_compaction_lag_ms=str(HOUR_MS),
        min_cleanable_dirty_ratio="1",
        write_caching=write_caching,
    )
    await idle(world, HOUR_MS)
    await erase(world, at_ms=at_ms if at_ms == -1 else at_ms + HOUR_MS)

    await idle(world, HOUR_MS * 8 // 10)
    assert b"private" in values_in(world)
    await idle(world, HOUR_MS * 15 // 100)
    assert b"private" not in values_in(world)


@pytest.mark.extended
async def test_maximum_lag_is_kept_together_with_a_minimum(world):
    await fill(world, max_compaction_lag_ms=str(HOUR_MS), min_compaction_lag_ms=str(HOUR_MS // 2))
    await erase(world)

    for minute in range(1, 60):
        await idle(world, 60_000)
        await write(world, b"other", b"", at_ms=world.clock.wall_ms())
        assert minute >= 30 or b"private" in values_in(world)

    assert b"private" not in values_in(world)


async def test_segment_closed_by_segment_ms_is_compacted_without_another_append(world):
    await fill(world, segment_ms="1000")
    await erase(world)

    await idle(world, 2_000)

    assert values_in(world) == [None]


@pytest.mark.extended
async def test_quiet_follower_compacts_too():
    pair = Pair()
    await pair.start()
    try:
        await pair.put_orders(cleanup_policy="compact", max_compaction_lag_ms="10000")
        await erase(pair.one, name="orders")
        await pair.copied()

        await idle(pair.two, 9_000)

        assert values_in(pair.two, "orders") == [None]
    finally:
        await pair.stop()


@pytest.mark.extended
async def test_short_maximum_lag_overrides_a_long_backoff(world):
    compactor = compactor_of(world, config=replace(CONFIG, backoff_ms=HOUR_MS))
    assert compactor.interval_ms == HOUR_MS
    await fill(world, b"a", b"a", b"a", max_compaction_lag_ms="1000")

    running = asyncio.create_task(compactor.run())
    await until(lambda: world.counted.compactions)

    running.cancel()
    await asyncio.wait([running])


@pytest.mark.parametrize(
    ("setting", "value"),
    [
        (setting, value)
        for setting, values in {
            "delete_retention_ms": (0, 2**62, INT64_MAX),
            "file_delete_delay_ms": (0, INT64_MAX),
            "flush_messages": (1,),
            "flush_ms": (0, INT64_MAX - 1),
            "index_interval_bytes": (0, INT32_MAX),
            "max_compaction_lag_ms": (1, INT64_MAX - 1),
            "min_cleanable_dirty_ratio": (0, 1),
            "min_compaction_lag_ms": (1,),
            "retention_bytes": (INT64_MAX,),
            "retention_ms": (-1, INT64_MAX),
            "segment_bytes": (1 << 20, INT32_MAX),
            "segment_index_bytes": (12, INT32_MAX),
            "segment_ms": (1, INT64_MAX),
        }.items()
        for value in values
    ],
)
async def test_topic_with_an_extreme_setting_is_compacted(world, setting, value):
    settings = {"max_compaction_lag_ms": "10000", "segment_ms": "5000", setting: str(value)}
    await world.create_topic(
        "table", cleanup_policy="compact,delete", write_caching="true", **settings
    )
    await erase(world)
    await write(world, b"kept", b"1")

    await idle(world, 30_000, steps=3)

    assert b"private" not in values_in(world)
    assert table_of(world.partition("table").log) == {b"kept": b"1"}
    assert world.directory.failure is None


async def test_largest_minimum_lag_keeps_every_record(world):
    await fill(world, min_compaction_lag_ms=str(INT64_MAX), segment_ms="1")
    await erase(world)

    await idle(world, HOUR_MS)

    assert values_in(world) == [b"private", None]


async def test_tombstone_with_the_earliest_timestamp_is_compacted(world):
    await fill(world, segment_ms="1000")
    await write(world, b"17", b"private")
    tombstone, earliest_ms = keyed((b"17", None)), START_MS - INT64_MAX
    header = replace(tombstone.header, base_timestamp=earliest_ms, max_timestamp=earliest_ms)
    await world.appended(bytes(with_header(header, tombstone.records).view), name="table")

    await idle(world, 2_000)

    assert values_in(world) == [None]


async def test_pass_counts_only_the_segments_that_it_reached(world):
    await fill(world)
    for first in (0, 6_000):
        pairs = [(b"%d" % number, b"") for number in range(first, first + 6_000)]
        await world.appended(bytes(keyed(*pairs, at_ms=START_MS).view), name="table")
        for number in (first, first + 1):
            await world.appended(bytes(large(b"large %d" % number).view), name="table")
    await world.appended(bytes(large(b"last").view), name="table")

    await compactor_of(world, config=replace(CONFIG, key_bytes_max=1)).run_due()

    (first_read, first_removed), (last_read, last_removed) = world.counted.compactions
    assert first_removed == last_removed == 0
    assert first_read < last_read


async def test_progress_is_forgotten_when_a_topic_is_no_longer_compacted(world):
    await fill(world, b"a", b"a")
    await compactor_of(world).run_due()
    assert TopicPartition("table", 0) in world.directory.compaction

    await world.alter_topic("table", cleanup_policy="delete")
    await compactor_of(world).run_due()

    assert world.directory.compaction == {}


async def compact_one_key(world):
    await fill(world, segment_ms="1000")
    for sequence in range(8):
        await write(world, b"key", b"1", producer=7, sequence=sequence)
    await idle(world, 2_000)
    counts = [batch.header.record_count for batch in batches_in(world.partition("table").log)]
    assert counts == [0, 0, 0, 0, 0, 1]


def offsets_and_counts(fetched):
    headers = [batch.header for batch in split_batches(fetched.records)]
    return [(header.base_offset, header.record_count) for header in headers]


@pytest.mark.parametrize("policy", ["compact", "delete"])
async def test_fetch_leaves_out_empty_batches_before_records(world, policy):
    await compact_one_key(world)
    await world.alter_topic("table", cleanup_policy=policy)

    (fetched,) = await fetch(world, at(0, name="table"))

    assert offsets_and_counts(fetched) == [(7, 1)]


async def test_fetch_with_room_for_only_empty_batches_reads_on_to_records(world):
    await compact_one_key(world)

    (fetched,) = await fetch(world, at(1, name="table", max_bytes=61))

    assert offsets_and_counts(fetched) == [(7, 1)]


async def test_last_batch_of_a_log_keeps_its_tombstone_until_a_record_follows(world):
    await fill(world, segment_ms="1000", delete_retention_ms="0", min_cleanable_dirty_ratio="0")
    await write(world, b"17", b"private", producer=7)
    await write(world, b"17", None, producer=7, sequence=1)
    await idle(world, 2_000)

    (fetched,) = await fetch(world, at(0, name="table"))

    assert offsets_and_counts(fetched) == [(1, 1)]
    await write(world, b"18", b"next")
    await idle(world, 2_000)
    assert values_in(world) == [b"next"]


async def test_fetch_reads_past_emptied_segments(world):
    await fill(world, b"a", b"a", b"a", b"a")
    await compactor_of(world).run_due()

    (fetched,) = await fetch(world, at(0, name="table"))

    assert offsets_and_counts(fetched) == [(2, 1)]
