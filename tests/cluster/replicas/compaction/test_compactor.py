"""A broker compacts what it hosts when it is due, and disturbs no client that uses it meanwhile."""

import errno

import pytest

from ottla.cluster.replicas.compaction.messages import GroupCompacted, JobFinished, KeysRead, Report
from ottla.common.record.batch import read_header
from ottla.model.ids import LeaderEpoch, Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.storage.log.compaction_note import read_compacted_to
from tests.cluster.compactions import (
    CONFIG,
    LARGE,
    MIB,
    CompactionsHere,
    compactor_of,
    fill,
    fill_more,
    keys_in,
    large,
)
from tests.cluster.world import ME, OTHER, START_MS, World
from tests.storage.compacting import keyed, records_in
from tests.storage.world import marker


async def test_compacted_topic_is_compacted_and_others_are_not(world: World) -> None:
    await fill(world, b"a", b"b", b"a", b"a")
    await world.create_topic("other", segment_bytes=str(MIB))
    for _ in range(3):
        await world.appended(bytes(large(b"a").view), name="other")

    await compactor_of(world).run_due()

    assert keys_in(world) == [(1, b"b"), (2, b"a"), (3, b"a")]
    assert len(records_in(world.partition("other").log)) == 3
    ((read_bytes, removed_bytes),) = world.counted.compactions
    assert 600_000 < removed_bytes < read_bytes < 2_000_000


async def test_progress_is_known_before_and_after(world: World) -> None:
    await fill(world, b"a", b"a", b"a", min_cleanable_dirty_ratio="1.0")
    compactor = compactor_of(world, config=replace(CONFIG, is_enabled=False))
    await compactor.run_due()
    assert world.directory.compaction == {}

    await compactor_of(world).run_due()
    await fill_more(world, b"b")
    await compactor_of(world).run_due()

    progress = world.directory.compaction[TopicPartition("table", 0)]
    assert progress.finished_at_ms is not None
    assert 0 < progress.dirty_ratio < 1
    assert progress.cleanable_bytes > 600_000


async def test_nothing_is_compacted_twice(world: World) -> None:
    await fill(world, b"a", b"a", b"a")
    compactor = compactor_of(world)

    await compactor.run_due()
    await compactor.run_due()

    assert len(world.counted.compactions) == 1


@pytest.mark.extended
async def test_log_with_too_many_keys_is_compacted_in_passes(world: World) -> None:
    await fill(world)
    pairs = [(b"%d" % number, b"") for number in range(12_000)]
    for _ in range(2):
        for half in (pairs[:6_000], pairs[6_000:]):
            await world.appended(bytes(keyed(*half, at_ms=START_MS).view), name="table")
        await world.appended(bytes(large(b"x").view), name="table")
        await world.appended(bytes(large(b"y").view), name="table")

    await compactor_of(world, config=replace(CONFIG, key_bytes_max=1)).run_due()

    assert len(world.counted.compactions) >= 2
    assert len([key for _, key in keys_in(world) if key not in {b"x", b"y"}]) == 12_000


async def test_disabled_compactor_does_nothing(world: World) -> None:
    await fill(world, b"a", b"a", b"a")

    await compactor_of(world, config=replace(CONFIG, is_enabled=False)).run_due()

    assert len(keys_in(world)) == 3


async def test_records_that_come_meanwhile_are_kept(world: World) -> None:
    await fill(world, b"a", b"a", b"b")
    log = world.partition("table").log
    compactions = CompactionsHere(world.disk)

    def append(report: Report) -> None:
        if isinstance(report, GroupCompacted) and log.log_end_offset == 3:
            world.partition("table").append([large(b"c")], acks=-1)
            log.roll(now_ms=START_MS)

    compactions.between = append
    await compactor_of(world, compactions).run_due()

    assert keys_in(world) == [(1, b"a"), (2, b"b"), (3, b"c")]


async def test_segments_deleted_meanwhile_stay_deleted(world: World) -> None:
    await fill(world, b"a", b"b", b"a", b"c", cleanup_policy="compact,delete")
    compactions = CompactionsHere(world.disk)

    def delete(report: Report) -> None:
        if isinstance(report, GroupCompacted):
            world.partition("table").delete_records_before(Offset(2))

    compactions.between = delete
    await compactor_of(world, compactions).run_due()

    assert keys_in(world) == [(2, b"a"), (3, b"c")]
    assert world.directory.failure is None


async def test_topic_deleted_meanwhile_fails_no_other_topic(world: World) -> None:
    await fill(world, b"a", b"a", b"a")
    compactions = CompactionsHere(world.disk)
    partition = world.partition("table")

    def delete(report: Report) -> None:
        if isinstance(report, GroupCompacted):
            del world.replicas._partitions[partition.topic_partition]

    compactions.between = delete
    await compactor_of(world, compactions).run_due()

    assert world.directory.failure is None
    world.replicas._partitions[partition.topic_partition] = partition


async def test_full_disk_leaves_the_log_as_it_is(world: World) -> None:
    await fill(world, b"a", b"b", b"a", b"a")
    world.disk.fail("append", errno.ENOSPC, times=1)
    compactor = compactor_of(world)

    await compactor.run_due()

    assert len(keys_in(world)) == 4
    assert world.directory.failure is None
    world.clock.passed_ms += 600_000
    await compactor.run_due()
    assert len(keys_in(world)) == 3


async def test_what_is_starved_is_compacted_in_competition_with_others(world: World) -> None:
    await fill(world, b"a", b"b", b"a", b"a")
    compactions = CompactionsHere(world.disk)
    compactions.is_starved = True

    await compactor_of(world, compactions).run_due()

    assert compactions.gave_way == [True, False]
    assert keys_in(world) == [(1, b"b"), (2, b"a"), (3, b"a")]


async def test_open_transaction_does_not_replace_the_committed_value_of_its_key(
    world: World,
) -> None:
    """Compaction stops at the first record of an open transaction, which may still be aborted."""
    await fill(world, b"old", b"old", b"a")
    table = world.partition("table")
    table.append([keyed((b"a", LARGE), at_ms=START_MS, producer=7, transactional=True)], acks=-1)
    await fill_more(world, b"b", b"b", b"c")

    await compactor_of(world).run_due()
    while_open = keys_in(world)
    table.append([marker(producer=7, aborted=True)], acks=-1)
    await fill_more(world, b"d")
    await compactor_of(world).run_due()

    assert while_open == [(1, b"old"), (2, b"a"), (3, b"a"), (4, b"b"), (5, b"b"), (6, b"c")]
    assert [offset for offset, key in keys_in(world) if key == b"a"] == [2]


async def test_uncommitted_record_does_not_replace_the_committed_value_of_its_key(
    world: World,
) -> None:
    """Compaction stops at the high watermark: the next leader may not have what follows it."""
    await fill(world, b"old", b"old", b"a")
    await world.change_partition("table", 0, replicas=(ME, OTHER), in_sync_replicas=(ME, OTHER))
    for key in (b"a", b"b"):
        await world.appended(bytes(large(key).view), name="table", acks=1)
    await world.flushed()

    await compactor_of(world).run_due()

    assert keys_in(world) == [(1, b"old"), (2, b"a"), (3, b"a"), (4, b"b")]


async def compact_and_truncate(world: World, *, before: type[Report]):
    """Compact, and replace every record after the first just before a report of this type."""
    log = world.partition("table").log
    compactions = CompactionsHere(world.disk)

    def truncate(report: Report) -> None:
        if isinstance(report, before) and not log.cuts:
            log.truncate_to(Offset(1), now_ms=START_MS).remove()
            for key in (b"x", b"y"):
                log.append([large(key)], leader_epoch=LeaderEpoch(0), now_ms=START_MS)
            log.flush()

    compactions.between = truncate
    compactor = compactor_of(world, compactions)
    await compactor.run_due()
    return compactor


@pytest.mark.parametrize("before", [KeysRead, GroupCompacted])
async def test_log_that_was_truncated_during_compaction_is_compacted_at_the_next_check(
    world, before
):
    await fill(world, b"a", b"a", b"b")
    compactor = await compact_and_truncate(world, before=before)
    finished = len(world.counted.compactions)
    world.clock.passed_ms += compactor.interval_ms

    await compactor.run_due()

    assert (compactor.failed_count, list(world.replicas.offline)) == (0, [])
    assert len(world.counted.compactions) > finished


async def test_record_whose_successor_is_truncated_during_compaction_is_kept(world: World) -> None:
    await fill(world, b"a", b"a", b"b")

    await compact_and_truncate(world, before=GroupCompacted)

    assert keys_in(world) == [(0, b"a"), (1, b"x"), (2, b"y")]


async def test_records_appended_after_a_truncation_do_not_count_as_compacted(world: World) -> None:
    await fill(world, b"a", b"b", b"c", b"d", b"e")

    await compact_and_truncate(world, before=JobFinished)

    log = world.partition("table").log
    assert read_compacted_to(log.directory, file_system=world.disk).offset <= log.log_end_offset


def tombstone_header(world: World):
    read = world.partition("table").log.read(1, max_bytes=1, end_offset=2)
    return read_header(read.records)


async def fill_with_tombstone(world: World) -> None:
    await fill(world, b"a", delete_retention_ms="1000", min_cleanable_dirty_ratio="0.0")
    await world.appended(bytes(large(b"a", deletes=True).view), name="table")
    await fill_more(world, b"b", b"c")


@pytest.mark.parametrize(
    "doubt", [{"is_confirmed": False}, {"jumped_by_ms": 10**10}, {"doubt_ms": 10**10}]
)
async def test_doubtful_time_writes_no_delete_horizon(world: World, doubt) -> None:
    await fill_with_tombstone(world)
    vars(world.clock).update(doubt)

    await compactor_of(world).run_due()

    assert keys_in(world)[0] == (1, b"a")
    assert not tombstone_header(world).has_delete_horizon


async def test_delete_horizon_counts_from_the_later_of_two_clocks(world: World) -> None:
    await fill_with_tombstone(world)
    world.clock.doubt_ms = 60_000

    await compactor_of(world).run_due()

    assert tombstone_header(world).base_timestamp == world.clock.wall_ms() + 1_000


async def test_jump_of_the_clock_removes_no_tombstone(world: World) -> None:
    await fill_with_tombstone(world)
    await compactor_of(world).run_due()
    await fill_more(world, b"d")
    world.clock.jumped_by_ms = 10**10

    await compactor_of(world).run_due()

    assert keys_in(world)[0] == (1, b"a")
