"""Old segments go, recovery points are written down, silent producers are forgotten: when due."""

import asyncio
import errno

import pytest

from ottla.cluster.replicas.partitions.maintenance import (
    CHECKPOINT_BYTES,
    RETENTION_WHILE_FULL_MS,
    Intervals,
    Maintenance,
)
from ottla.common.record.batch import with_header
from ottla.model.errors import DiskFullError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.limits import RESTART_POINT_BYTES, TAIL_APPEND_BYTES_MAX
from ottla.model.replacing import replace
from ottla.replication.follower import LinkOpened
from ottla.storage.directory.checkpoints import RECOVERY_POINT_FILE, OffsetCheckpoint
from tests.cluster.replicas.partitions.lone_partition import Fetcher
from tests.cluster.world import DIRECTORY, ME, OTHER, World, receive, until
from tests.support.batches import batch
from tests.tools.backup.test_batches import data, marker

MIB = 1 << 20
LARGE = batch(bytes(600_000))


async def fill(world: World, count: int, **settings: str) -> None:
    """Make a topic whose segments hold one batch each."""
    await world.create_topic("old", partitions=1, segment_bytes=str(MIB), **settings)
    for _ in range(count):
        await world.appended(LARGE, name="old")


async def test_segments_older_than_retention_ms_go(world: World) -> None:
    await fill(world, 4, retention_ms="1000")
    log = world.partition("old").log
    before = log.segment_count

    world.clock.passed_ms += 5_000
    await world.maintenance.run_due()

    assert before == 4
    assert log.log_start_offset == log.log_end_offset == 4


async def test_expired_active_segment_is_deleted_in_one_check(world: World) -> None:
    await fill(world, 1, retention_ms="1000")

    world.clock.passed_ms += 5_000
    await world.maintenance.run_due()

    assert world.partition("old").log.size_bytes == 0


async def test_oldest_segments_go_until_the_log_is_small_enough(world: World) -> None:
    await fill(world, 4, retention_bytes=str(2 * len(LARGE)), retention_ms="-1")

    world.clock.passed_ms += 1_000
    await world.maintenance.run_due()

    assert world.partition("old").log.log_start_offset == 2


async def test_nothing_goes_before_it_is_time_to_look(world: World) -> None:
    await fill(world, 3, retention_bytes="0", retention_ms="-1")

    world.clock.passed_ms += 999
    await world.maintenance.run_due()

    assert world.partition("old").log.log_start_offset == 0


async def test_files_of_old_segments_go_after_the_delay(world: World) -> None:
    await fill(world, 3, retention_bytes="0", retention_ms="-1", file_delete_delay_ms="10000")
    world.clock.passed_ms += 1_000
    await world.maintenance.run_due()
    set_aside = [n for n in world.disk.list(DIRECTORY / "old-0") if n.endswith(".deleted")]

    world.clock.passed_ms += 10_000
    await world.maintenance.run_due()

    assert set_aside
    assert not [n for n in world.disk.list(DIRECTORY / "old-0") if n.endswith(".deleted")]


async def test_idle_segment_is_closed_after_segment_ms(world: World) -> None:
    await world.create_topic("idle", segment_ms="1000")
    await world.appended(name="idle")

    world.clock.passed_ms += 2_000
    await world.maintenance.run_due()

    assert world.partition("idle").log.segment_count == 2


async def test_recovery_points_are_written_down(world: World) -> None:
    await world.appended()
    world.clock.passed_ms += 60_000

    await world.maintenance.run_due()

    written = OffsetCheckpoint(world.disk, DIRECTORY / RECOVERY_POINT_FILE).read()
    assert written[TopicPartition("web", 0)] == 1


async def test_silent_producers_are_forgotten(world: World) -> None:
    await world.appended(batch(producer_id=7, producer_epoch=0, sequence=0))
    world.clock.passed_ms += 2 * 86_400_000

    await world.maintenance.run_due()

    assert not world.partition().log.producer_states.knows(7)


@pytest.mark.parametrize("operation", ["append", "rename"])
async def test_failing_disk_stops_the_directory_and_not_the_maintenance(
    world: World, operation: str
) -> None:
    await fill(world, 3, retention_bytes="0", retention_ms="-1")
    world.clock.passed_ms += 60_000
    world.disk.fail(operation, errno.EIO, times=100)

    await world.maintenance.run_due()

    assert world.directory.failure is not None
    world.clock.passed_ms += 60_000
    await world.maintenance.run_due()


async def test_files_that_cannot_be_removed_are_left_to_the_next_start(world: World) -> None:
    await world.delete_topic("web")
    world.clock.passed_ms += 60_000
    world.disk.fail("remove", errno.EIO, times=100)

    await world.maintenance.run_due()

    assert world.directory.failure is None
    assert [name for name in world.disk.list(DIRECTORY) if name.endswith("-delete")]


# --- A full disk --------------------------------------------------------------------------


async def until_there_is_room(world: World) -> None:
    """Let the maintenance look a few times."""
    for _ in range(4):
        await world.maintenance.run_due()
        world.clock.passed_ms += 5_000


async def test_retention_makes_room_on_a_full_disk(world: World) -> None:
    await fill(world, 4, retention_bytes="0", retention_ms="-1", file_delete_delay_ms="0")
    free, total = world.disk.usable_bytes(DIRECTORY)
    world.disk.capacity_bytes = total - free + 100_000
    refused = await world.append(LARGE, name="old")

    await until_there_is_room(world)

    assert isinstance(refused, DiskFullError)
    assert (await world.appended(LARGE, name="old")).base_offset == 4


@pytest.mark.parametrize(("is_full", "due_ms"), [(True, RETENTION_WHILE_FULL_MS), (False, 300_000)])
async def test_retention_has_a_shorter_interval_on_a_full_disk(world, is_full, due_ms):
    await fill(world, 3, retention_bytes=str(len(LARGE)), retention_ms="-1")
    maintenance = Maintenance(
        replicas=world.replicas,
        logs=world.logs,
        directory=world.directory,
        rounds=world.rounds,
        clock=world.clock,
        log_thread=world.log_thread,
        intervals=Intervals(retention_check_ms=300_000, checkpoint_ms=600_000),
    )
    if is_full:
        world.directory.fail(DiskFullError("the disk is full"))
    log_starts = []

    for step_ms in (0, due_ms - 1, 1):
        world.clock.passed_ms += step_ms
        await maintenance.run_due()
        log_starts.append(world.partition("old").log.log_start_offset)

    assert log_starts == [0, 0, 2]


async def test_deleted_topic_makes_room_on_a_disk_without_any(world: World) -> None:
    await fill(world, 4)
    await world.append(LARGE)
    free, total = world.disk.usable_bytes(DIRECTORY)
    world.disk.capacity_bytes = total - free
    refused = await world.append(LARGE)

    await world.delete_topic("old")
    world.clock.passed_ms += 120_000
    await until_there_is_room(world)

    assert isinstance(refused, DiskFullError)
    assert (await world.appended(LARGE)).base_offset == 1


async def test_checkpoint_without_room_is_written_when_there_is_some(world: World) -> None:
    await world.appended()
    free, total = world.disk.usable_bytes(DIRECTORY)
    world.disk.capacity_bytes = total - free
    world.clock.passed_ms += 60_000
    await world.maintenance.run_due()
    world.disk.capacity_bytes = total
    world.clock.passed_ms += 60_000

    await world.maintenance.run_due()

    written = OffsetCheckpoint(world.disk, DIRECTORY / RECOVERY_POINT_FILE).read()
    assert written[TopicPartition("web", 0)] == 1
    assert world.directory.failure is None


async def test_flush_that_had_no_room_is_done_again_for_who_waits(world: World) -> None:
    world.disk.fail("append", errno.ENOSPC, name_suffix="leader-epoch-checkpoint.tmp")
    waiting = asyncio.ensure_future(world.append(batch(bytes(TAIL_APPEND_BYTES_MAX))))
    await until(lambda: world.directory.is_full)

    await until_there_is_room(world)

    assert not isinstance(await waiting, Exception)


async def test_checkpoint_gives_a_restart_point_to_logs_that_have_grown(world: World) -> None:
    await world.appended(batch())
    await world.create_topic("large", partitions=1)
    for _ in range(1 + RESTART_POINT_BYTES // len(LARGE)):
        await world.appended(LARGE, name="large")

    world.clock.passed_ms += 60_000
    await world.maintenance.run_due()

    assert world.partition("large").log.bytes_since_restart_point == 0
    assert world.partition().log.bytes_since_restart_point > 0


async def test_checkpoint_does_not_wait_for_its_time_when_much_was_written(world: World) -> None:
    await world.appended(batch())
    world.directory.check_writable(CHECKPOINT_BYTES)

    await world.maintenance.run_due()

    written = OffsetCheckpoint(world.disk, DIRECTORY / RECOVERY_POINT_FILE).read()
    assert written[TopicPartition("web", 0)] == 1


async def test_committed_transactions_are_forgotten_without_any_reader(world: World) -> None:
    await world.alter_topic("web", retention_ms="-1")
    partition = world.partition()
    for each in (data(1, producer=7), marker(2, 7)):
        partition.append([each], acks=1)
    await until(lambda: partition.high_watermark == 2)
    states = partition.log.producer_states
    assert states.first_unstable_offset(Offset(0)) == 0
    world.clock.passed_ms += 60_000

    await world.maintenance.run_due()

    assert states.first_unstable_offset(Offset(0)) is None


async def follower_with_two_transactions(world):
    await world.alter_topic("web", retention_ms="-1")
    both = ME, OTHER
    await world.change_partition("web", 0, replicas=both, in_sync_replicas=both, leader=OTHER)
    partition = world.partition()
    if partition.following.call is None:
        partition.following.step(LinkOpened())
    batches = data(1, producer=7), marker(2, 7), data(3, producer=8), marker(4, 8)
    records = b"".join(
        with_header(replace(b.header, base_offset=n, partition_leader_epoch=1), b.records).view
        for n, b in enumerate(batches)
    )
    receive(partition.following, records, high_watermark=3)
    await until(lambda: partition.high_watermark == 3)
    return partition


async def test_follower_forgets_only_the_transactions_below_its_high_watermark(world):
    partition = await follower_with_two_transactions(world)
    world.clock.passed_ms += 60_000

    await world.maintenance.run_due()

    assert partition.log.producer_states.first_unstable_offset(Offset(0)) == 2


class HeldTruncations(World):
    def make_fetcher(self):
        self.fetcher = Fetcher()
        return self.fetcher


async def test_transactions_are_not_forgotten_while_their_log_is_truncated():
    world = HeldTruncations()
    await world.start()
    await world.create_topic("web", partitions=1)
    partition = await follower_with_two_transactions(world)
    await until(lambda: partition.log.durable_end_offset == 4)  # this fetcher ignores the rounds
    partition.rest()
    restart = asyncio.create_task(partition.restart_at(Offset(9)))
    await until(lambda: partition.is_truncating)
    world.clock.passed_ms += 60_000

    await world.maintenance.run_due()

    first_unstable = partition.log.producer_states.first_unstable_offset(Offset(0))
    world.fetcher.finish_restart()
    await restart
    await world.stop()
    assert first_unstable == 0
