"""Appends become durable in rounds, and a crash brings back exactly what it should."""

import asyncio
import errno
from contextlib import asynccontextmanager

import pytest

from ottla.cluster.replicas.rounds.journal_checkpoints import CHECKPOINT_LOGS_AT_ONCE
from ottla.model.errors import StorageError
from ottla.model.ids import TopicPartition
from ottla.model.limits import TAIL_APPEND_BYTES_MAX
from ottla.model.log_condition import LogCondition
from ottla.storage.directory.log_creation import NewLog
from ottla.storage.log.salvage import total
from ottla.storage.log_config import LogConfig
from tests.cluster.world import DIRECTORY, World, error_of, until
from tests.support.batches import batch

WEB = TopicPartition("web", 0)
SEGMENT = DIRECTORY / "web-0" / f"{0:020d}.log"


@asynccontextmanager
async def running(disk=None):
    """Start a broker; on a disk that was used before, with the topics that it had."""
    world = World(disk=disk)
    world.image = getattr(disk, "image", world.image)
    await world.start()
    try:
        yield world
    finally:
        await world.stop()
        world.disk.image = world.image


async def with_topic(world, partitions=1):
    """Each log gets its first record, which is synced in its segment."""
    await world.create_topic("web", partitions=partitions)
    await append_to_all(world, partitions)
    await world.rounds.logs.checkpoint()
    world.disk.counts.clear()


async def append_to_all(world, partitions):
    await world.begin(*[("web", number, batch()) for number in range(partitions)]).wait()


async def crashed_after(work):
    """Return the disk of a broker that has one synced record, and lost power after ``work``."""
    async with running() as world:
        await with_topic(world)
        await work(world)
    world.disk.crash()
    return world.disk


def without_unsynced_records(disk):
    file = disk.open(SEGMENT)
    file.truncate(len(batch()))
    disk.settle()
    return disk


async def three_more(world):
    for _ in range(3):
        await world.appended()


async def end_after_start(disk):
    async with running(disk) as world:
        return world.logs.get(WEB).log_end_offset


# --- Rounds ---


async def test_round_of_many_logs_is_one_write_and_no_sync():
    async with running() as world:
        await with_topic(world, partitions=20)

        await append_to_all(world, 20)

        assert (world.disk.counts["overwrite"], world.disk.counts["sync"]) == (1, 0)


async def test_record_is_not_acknowledged_before_the_journal_has_it():
    async with running() as world:
        await with_topic(world)
        world.disk.hold()

        pending = world.begin(("web", 0, batch()))
        await until(lambda: world.disk.waiting)

        assert pending.results() is None
        assert world.rounds.waits()


async def test_appends_during_a_round_share_the_next_one():
    async with running() as world:
        await with_topic(world)
        world.disk.hold()
        world.begin(("web", 0, batch()))
        await until(lambda: world.disk.waiting)

        for _ in range(10):
            last = world.begin(("web", 0, batch()))
            await asyncio.sleep(0)
        world.disk.let_go()
        await last.wait()

        assert world.disk.counts["overwrite"] == 2


class Listener:
    def __init__(self):
        self.durable_ends = []

    def apply_journaled(self):
        return 0

    def flushed(self, durable_end_offset):
        self.durable_ends.append(durable_end_offset)


async def test_round_that_a_sync_has_overtaken_does_not_lower_the_durable_end():
    async with running() as world:
        await with_topic(world)
        log, listener = world.logs.get(WEB), Listener()
        flushes = world.rounds.logs.attach(log, world.logs.topic_id(WEB), listener)
        world.disk.hold(journal_only=True)
        world.begin(("web", 0, batch()))
        await until(lambda: world.disk.waiting)
        world.begin(("web", 0, batch()))
        flushes.sync()
        await until(lambda: listener.durable_ends)

        world.disk.let_go()
        await world.rounds.barrier()

        assert set(listener.durable_ends) == {3}


async def test_large_batch_is_not_written_twice():
    async with running() as world:
        await with_topic(world)

        await world.appended(batch(bytes(TAIL_APPEND_BYTES_MAX)))

        assert (world.disk.counts["overwrite"], world.disk.counts["sync"]) == (0, 1)


async def test_small_batch_behind_a_large_one_goes_to_the_journal_again():
    async with running() as world:
        await with_topic(world)
        world.disk.hold()
        world.begin(("web", 0, batch(bytes(TAIL_APPEND_BYTES_MAX))))
        await until(lambda: world.disk.waiting)

        small = world.begin(("web", 0, batch()))
        await asyncio.sleep(0)
        world.disk.let_go()
        await small.wait()

        assert (world.disk.counts["overwrite"], world.disk.counts["sync"]) == (1, 1)


@pytest.mark.extended
async def test_segments_are_written_behind_without_further_appends():
    async with running() as world:
        await with_topic(world)

        await world.appended()

        await until(lambda: world.disk.open(SEGMENT).size == 2 * len(batch()))
        await until(
            lambda: world.partition().log.segments.active.log.read_tail(1, 2, 1_000) is None
        )


async def test_full_journal_fails_nobody_and_is_reused():
    value, count = bytes(10_000), 60
    assert count * len(value) > 3 * sum(World.journal_file_bytes)

    async def overflow(world):
        for _ in range(count):
            await world.appended(batch(value))
        assert world.disk.counts["overwrite"] > sum(World.journal_file_bytes) // len(value)

    assert await end_after_start(await crashed_after(overflow)) == 1 + count


async def test_checkpoint_syncs_a_bounded_number_of_logs_at_a_time():
    async with running() as world:
        await with_topic(world, partitions=50)
        await append_to_all(world, 50)
        world.counted.rounds.clear()

        await world.rounds.logs.checkpoint()

        assert sum(world.counted.rounds) == 50
        assert max(world.counted.rounds) <= CHECKPOINT_LOGS_AT_ONCE


# --- Crashes ---


async def test_acknowledged_records_come_back_from_the_journal():
    disk = without_unsynced_records(await crashed_after(three_more))

    assert await end_after_start(disk) == 4


async def test_replayed_records_survive_the_next_crash():
    disk = without_unsynced_records(await crashed_after(three_more))
    await end_after_start(disk)
    disk.crash()

    assert await end_after_start(without_unsynced_records(disk)) == 4


async def test_replayed_log_is_synced_before_its_entries_are_released():
    disk = without_unsynced_records(await crashed_after(three_more))

    async with running(disk) as world:
        await world.rounds.logs.checkpoint()

        assert world.logs.get(WEB).recovery_point == 4


async def test_replay_restores_the_producers():
    async def idempotent(world):
        await world.appended(batch(producer_id=9, producer_epoch=0, sequence=0))

    async with running(without_unsynced_records(await crashed_after(idempotent))) as world:
        assert world.logs.get(WEB).producer_states.knows(9)


async def test_truncated_records_do_not_come_back():
    async def truncate(world):
        await three_more(world)
        log = world.partition().log
        await world.rounds.logs.release([log])
        log.truncate_to(2, now_ms=0)

    assert await end_after_start(await crashed_after(truncate)) == 2


async def test_records_of_a_deleted_log_do_not_enter_the_next_one_of_its_partition():
    async def there_and_back(world):
        await three_more(world)
        topic = world.image.topics["web"]
        await world.delete_topic("web")
        await world.put_topic(topic)
        await world.appended()

    assert await end_after_start(await crashed_after(there_and_back)) == 1


async def test_damage_in_the_journal_makes_logs_suspect():
    disk = await crashed_after(three_more)
    disk.flip_bit(DIRECTORY / "journal" / disk.list(DIRECTORY / "journal")[0], 285)

    async with running(without_unsynced_records(disk)) as world:
        assert "entry 2" in world.opening.journal_damage
        assert world.logs.condition(WEB) is LogCondition.SUSPECT


async def test_records_of_a_log_that_cannot_be_opened_are_held_until_it_can():
    disk = without_unsynced_records(await crashed_after(three_more))
    disk.fail("read", errno.ENOMEM, name_suffix=".log")
    async with running(disk) as world:
        assert WEB in world.logs.offline
        await world.rounds.logs.checkpoint()
    disk.crash()

    assert await end_after_start(disk) == 4
    assert disk.list(DIRECTORY / "journal.held") == []


async def test_held_records_are_removed_with_their_topic():
    disk = without_unsynced_records(await crashed_after(three_more))
    disk.fail("read", errno.ENOMEM, name_suffix=".log")
    async with running(disk) as world:
        assert disk.list(DIRECTORY / "journal.held")

        await world.delete_topic("web")
        await world.maintenance.run_due()

        assert disk.list(DIRECTORY / "journal.held") == []


async def until_hosted(world, topic_partition=WEB):
    """Let maintenance find that the disk has space again."""
    for _ in range(2):
        world.clock.passed_ms += 5_000
        await world.maintenance.run_due()
    await until(lambda: topic_partition in world.replicas.partitions)
    await until(lambda: world.replicas.partitions[topic_partition].is_leader)


async def full_at_startup(*, holds_parts):
    disk = without_unsynced_records(await crashed_after(three_more))
    disk.fail("append", errno.ENOSPC, name_suffix=".log")
    if not holds_parts:
        disk.fail("make_directory", errno.ENOSPC, name_suffix="journal.held")
    return disk


@pytest.mark.parametrize("holds_parts", [True, False])
async def test_log_that_a_full_disk_kept_from_opening_is_served_without_a_restart(holds_parts):
    async with running(await full_at_startup(holds_parts=holds_parts)) as world:
        assert WEB in world.replicas.offline

        await until_hosted(world)

        assert (await world.appended()).base_offset == 4


@pytest.mark.extended
@pytest.mark.parametrize("holds_parts", [True, False])
async def test_log_that_was_opened_late_survives_the_next_crash(holds_parts):
    disk = await full_at_startup(holds_parts=holds_parts)
    async with running(disk) as world:
        await until_hosted(world)
        await world.appended()
        assert disk.list(DIRECTORY / "journal.held") == []
    disk.crash()

    assert await end_after_start(disk) == 5


async def test_log_that_a_full_disk_kept_from_being_created_is_served_without_a_restart():
    async with running() as world:
        world.disk.fail("append", errno.ENOSPC, name_suffix="partition.metadata.tmp")
        await world.create_topic("web")
        assert WEB in world.replicas.offline

        await until_hosted(world)

        assert (await world.appended()).base_offset == 0


async def with_accepted_loss(damaged_batch):
    """Two batches are synced, one of them is damaged, and the journal has three more."""

    async def checkpointed(world):
        await world.appended()
        await world.rounds.logs.checkpoint()
        world.logs.checkpoint({})
        await three_more(world)

    disk = await crashed_after(checkpointed)
    disk.open(SEGMENT).truncate(2 * len(batch()))
    disk.flip_bit(SEGMENT, damaged_batch * len(batch()) + 65)
    async with running(disk) as world:
        wanted = NewLog(WEB, world.logs.topic_id(WEB), LogConfig())
        log = world.logs.accept_loss(wanted, wall_ms=0)
        return log.log_end_offset, total(log.recovery.lost)


async def test_accepted_loss_keeps_what_the_journal_has():
    assert await with_accepted_loss(damaged_batch=0) == (5, 1)


async def test_accepted_loss_counts_what_the_journal_has_behind_a_lost_end():
    assert await with_accepted_loss(damaged_batch=1) == (1, 4)


async def test_log_that_ends_before_its_entries_begin_is_suspect():
    disk = await crashed_after(three_more)
    disk.open(SEGMENT).truncate(0)

    async with running(disk) as world:
        assert world.logs.condition(WEB) is LogCondition.SUSPECT


async def test_records_of_a_missing_directory_are_held_until_it_is_back():
    async def checkpointed(world):
        world.logs.checkpoint({})
        await three_more(world)

    disk = without_unsynced_records(await crashed_after(checkpointed))
    disk.rename(SEGMENT.parent, DIRECTORY / "elsewhere")
    async with running(disk) as world:
        await world.rounds.logs.checkpoint()
    disk.rename(DIRECTORY / "elsewhere", SEGMENT.parent)

    assert await end_after_start(disk) == 4


async def test_start_on_a_full_disk_keeps_what_it_cannot_replay():
    disk = without_unsynced_records(await crashed_after(three_more))
    room_bytes, disk.capacity_bytes = disk.capacity_bytes, 1
    async with running(disk) as world:
        assert WEB in world.logs.offline
        with pytest.raises(StorageError, match="is full"):
            await world.rounds.logs.checkpoint()
    disk.capacity_bytes = room_bytes

    assert await end_after_start(disk) == 4


async def test_clean_stop_leaves_segments_and_no_journal():
    async with running() as world:
        await with_topic(world)
        await three_more(world)

        world.logs.close({}, broker_epoch=1)

    assert not world.disk.exists(DIRECTORY / "journal")
    assert world.disk.open(SEGMENT).size == 4 * len(batch())


# --- Failing disks ---


async def test_failed_write_of_the_journal_fails_the_directory():
    async with running() as world:
        await with_topic(world)
        world.disk.fail("overwrite", errno.EIO)

        assert error_of(await world.append()) is StorageError
        assert "writing the journal failed" in str(world.directory.failure)


async def test_journal_without_room_for_overwriting_is_replaced_by_syncs():
    async with running() as world:
        await with_topic(world)
        world.disk.fail("overwrite", errno.ENOSPC)

        await world.appended()

        assert world.partition().log.recovery_point == 2


async def test_journal_is_used_again_after_a_checkpoint_has_replaced_a_failed_entry():
    async with running() as world:
        await with_topic(world)
        world.disk.fail("overwrite", errno.ENOSPC)
        await world.appended()
        await world.rounds.logs.checkpoint()

        await world.appended()

        assert world.partition().log.recovery_point == 2


async def test_entries_stay_while_their_records_cannot_be_written_behind():
    async def full(world):
        await three_more(world)
        world.disk.fail("append", errno.ENOSPC, name_suffix=".log", times=1)
        with pytest.raises(StorageError, match="is full"):
            await world.rounds.logs.checkpoint()

    assert await end_after_start(without_unsynced_records(await crashed_after(full))) == 4


async def test_entries_stay_when_the_sync_of_their_log_fails():
    async def failing(world):
        await three_more(world)
        world.disk.fail("sync", errno.EMFILE, name_suffix=".log")
        with pytest.raises(StorageError, match="open files"):
            await world.rounds.logs.checkpoint()

    assert await end_after_start(without_unsynced_records(await crashed_after(failing))) == 4


async def test_failed_release_fails_the_directory():
    async with running() as world:
        await with_topic(world)
        await world.appended()
        world.disk.fail("overwrite", errno.EIO)

        with pytest.raises(StorageError):
            await world.rounds.logs.checkpoint()

        assert world.directory.failure is not None


@pytest.mark.extended
async def test_tail_is_written_behind_while_the_journal_hangs():
    async with running() as world:
        await with_topic(world)
        log = world.partition().log
        world.disk.hold()
        world.begin(("web", 0, batch()), acks=0)
        await until(lambda: world.disk.waiting)
        for offset in (2, 3):
            world.begin(("web", 0, batch()), acks=0)
            await until(
                lambda offset=offset: (
                    log.segments.active.log.read_tail(offset, offset + 1, 1_000) is None
                )
            )

        assert log.unwritten_bytes == 0
