"""Space is freed within a segment when it is short or was asked for, and not in a steady state."""

import pytest

from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.maintenance import RETENTION_WHILE_FULL_MS
from ottla.cluster.replicas.partitions.reclaiming import DELETED_KEPT_MAX_MS, URGENT_MS
from ottla.common.record.batch import RecordBatch, with_header
from ottla.controller.disk_usage import DiskUsage, ReplicaSize
from ottla.model.ids import Offset
from ottla.model.limits import MIB
from ottla.model.replacing import replace
from ottla.replication.follower import LinkOpened
from tests.cluster.world import DIRECTORY, ME, OTHER, World, broker, receive, until
from tests.support.batches import batch

BATCH = batch(bytes(50_000))
RESERVE_BYTES = MIB
DELETE_DELAY_MS = 60_000


class WithFreeSpace(World):
    """Its disk reports as much free space as the test says."""

    free_bytes = 100 * RESERVE_BYTES
    retention_check_ms = 300_000

    def make_directory(self):
        return DataDirectory(
            DIRECTORY, space=lambda: (self.free_bytes, 1000 * MIB), reserve_bytes=RESERVE_BYTES
        )

    async def maintain(self, passed_ms=RETENTION_WHILE_FULL_MS):
        self.clock.passed_ms += passed_ms
        await self.maintenance.run_due()

    def batches_on_disk(self, name="web"):
        directory = self.partition(name).log.directory
        paths = [directory / each for each in self.disk.list(directory) if ".log" in each]
        return sum(len(self.disk.read(path)) for path in paths) / len(BATCH)


class Following(WithFreeSpace):
    def make_fetcher(self):
        fetcher = super().make_fetcher()
        fetcher.remove_later = lambda removed, ms: self.maintenance.remove_later(removed, ms)  # noqa: PLW0108
        return fetcher


@pytest.fixture
async def world():
    """Topic ``web`` keeps 30 batches, and was opened long ago."""
    running = Following()
    await running.start()
    await running.create_topic("web", retention_ms="-1", retention_bytes=str(30 * len(BATCH)))
    await running.maintain()
    await running.maintain(URGENT_MS)
    yield running
    await running.stop()


async def append(world, count):
    for _ in range(count):
        await world.appended(BATCH)
    world.write_behind()


async def keep_batches(world, count):
    await world.alter_topic("web", retention_ms="-1", retention_bytes=str(count * len(BATCH)))


@pytest.mark.parametrize("kept", [0, 1, 15])
@pytest.mark.parametrize("is_closed", [False, True])
async def test_lower_retention_bytes_keeps_that_much_and_frees_the_rest(world, kept, is_closed):
    await append(world, 20)
    if is_closed:
        world.partition().log.roll(now_ms=world.clock.wall_ms())
    await keep_batches(world, kept)

    await world.maintain(1)
    await world.maintain(DELETE_DELAY_MS)

    assert world.partition().log.log_start_offset == 20 - kept
    assert world.batches_on_disk() == kept


async def test_lower_retention_ms_frees_the_old_records_of_a_segment(world):
    for count, passed_ms in (12, 9_000_000), (8, 0):
        for _ in range(count):
            await world.appended(batch(bytes(50_000), timestamp_ms=0))
        await world.maintain(passed_ms)
    await world.alter_topic("web", retention_ms="3600000")

    await world.maintain(1)
    await world.maintain(DELETE_DELAY_MS)

    assert (world.partition().log.log_start_offset, world.batches_on_disk()) == (12, 8)


async def test_limit_that_was_lowered_on_an_empty_topic_waits_for_the_usual_check(world):
    await world.alter_topic("web", retention_ms="3600000")
    await world.appended(batch(timestamp_ms=world.clock.wall_ms() - 9_000_000))

    world.maintenance.reclaimer.watch()

    assert world.maintenance.reclaimer.urgent == []


async def test_lower_limit_of_one_topic_leaves_the_others_to_the_usual_check(world):
    await world.create_topic("old", retention_ms="3600000")
    await world.appended(batch(timestamp_ms=world.clock.wall_ms() - 9_000_000), name="old")
    await append(world, 20)
    await keep_batches(world, 1)

    await world.maintain(1)
    await world.maintain(DELETE_DELAY_MS)

    assert [world.partition(name).log.log_start_offset for name in ("web", "old")] == [19, 0]


async def test_topic_over_an_unchanged_limit_keeps_its_segment_while_there_is_space(world):
    await append(world, 40)

    await world.maintain()

    log = world.partition().log
    assert (log.log_start_offset, log.segment_count) == (0, 1)


async def test_higher_limit_is_no_reason_to_split(world):
    await append(world, 40)
    await keep_batches(world, 31)

    await world.maintain()

    assert world.partition().log.log_start_offset == 0


@pytest.mark.parametrize("free_bytes", [RESERVE_BYTES // 2, RESERVE_BYTES * 3 // 2])
async def test_short_disk_applies_the_limit_exactly_and_removes_files_at_once(world, free_bytes):
    await append(world, 40)
    world.free_bytes = free_bytes

    await world.maintain()

    assert world.batches_on_disk() == 30


@pytest.mark.extended
@pytest.mark.parametrize(("usable_bytes", "start"), [(0, 10), (100 * MIB, 0)])
async def test_leader_with_space_applies_the_limit_for_a_full_follower(world, usable_bytes, start):
    async def measure(_broker, partitions):
        replicas = dict.fromkeys(partitions, ReplicaSize(0, 0))
        return DiskUsage(usable_bytes=usable_bytes, total_bytes=1000 * MIB, replicas=replicas)

    await append(world, 40)
    world.maintenance.reclaimer.measure_peer = measure
    leaving = replace(broker(OTHER), shutting_down=True)
    await world.publish(brokers={**world.image.brokers, OTHER: leaving})

    await world.maintain()
    await world.maintain()

    assert world.partition().log.log_start_offset == start


@pytest.mark.extended
async def test_records_are_copied_only_once_while_the_disk_stays_short(world):
    await append(world, 40)
    world.free_bytes = RESERVE_BYTES * 3 // 2
    await world.maintain()
    splits = world.partition().log.splits

    for _ in range(20):
        await append(world, 2)
        await world.maintain()

    assert world.partition().log.splits == splits
    assert world.batches_on_disk() <= 32


async def test_split_waits_with_a_warning_until_a_piece_fits(world, caplog):
    await append(world, 40)
    world.free_bytes = RESERVE_BYTES // 6
    await world.maintain()
    assert world.batches_on_disk() == 40
    assert "retention.split_postponed" in caplog.text

    world.free_bytes = RESERVE_BYTES // 2
    await world.maintain()

    assert world.batches_on_disk() == 30


@pytest.mark.parametrize(("deleted", "left"), [(15, 5), (20, 0), (3, 20)])
async def test_deletion_on_request_frees_space_unless_most_would_be_copied(world, deleted, left):
    await append(world, 20)
    world.partition().delete_records_before(Offset(deleted))
    await world.change_partition("web", 0, deleted_before=deleted)

    await world.maintain()
    await world.maintain(DELETE_DELAY_MS)

    assert world.batches_on_disk() == left


@pytest.mark.parametrize("value_bytes", [1, 50_000])
async def test_one_record_deleted_on_request_leaves_the_disk_after_an_hour(world, value_bytes):
    kept = batch(bytes(value_bytes))
    for each in [batch(b"secret")] + [kept] * 20:
        await world.appended(each)
    world.write_behind()
    world.partition().delete_records_before(Offset(1))
    await world.change_partition("web", 0, deleted_before=1)

    for passed_ms in (RETENTION_WHILE_FULL_MS, DELETED_KEPT_MAX_MS, DELETE_DELAY_MS):
        await world.maintain(passed_ms)

    assert world.batches_on_disk() == 20 * len(kept) / len(BATCH)


async def follow_leader_that_starts_at(world, offset):
    both = ME, OTHER
    await world.change_partition("web", 0, replicas=both, in_sync_replicas=both, leader=OTHER)
    partition, one = world.partition(), RecordBatch.at(BATCH)
    if partition.following.call is None:
        partition.following.step(LinkOpened())
    headers = (replace(one.header, base_offset=n, partition_leader_epoch=1) for n in range(20))
    records = b"".join(with_header(header, one.records).view for header in headers)
    receive(partition.following, records, high_watermark=20, log_start_offset=offset)
    await until(lambda: partition.log.log_start_offset == offset)


async def test_follower_frees_what_lies_before_the_start_of_its_leader_and_no_more(world):
    await follow_leader_that_starts_at(world, 12)
    await keep_batches(world, 1)

    await world.maintain()
    await world.maintain(DELETE_DELAY_MS)

    assert world.batches_on_disk() == 8


async def test_follower_with_other_boundaries_copies_nothing_in_a_steady_state(world):
    await follow_leader_that_starts_at(world, 18)

    await world.maintain()

    assert world.partition().log.segment_count == 1
