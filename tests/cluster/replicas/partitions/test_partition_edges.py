"""What a hosted partition reports, and what its rounds do when the disk or a callback fails."""

import asyncio

import pytest

from ottla.cluster.replicas.rounds.cycle import JournalFull
from ottla.cluster.replicas.rounds.journal_writer import JournalWriter
from ottla.cluster.replicas.rounds.log_syncs import LogSyncs
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.common.record.batch import split_batches
from ottla.common.runtime.worker import WorkerThread
from ottla.model.archive import Archive
from ottla.model.errors import NotLeaderOrFollowerError, StorageError
from ottla.model.limits import TAIL_APPEND_BYTES_MAX
from tests.cluster.coordination.delivery.sharing import settle
from tests.cluster.world import ME, OTHER, START_MS, Counted, until
from tests.storage.test_journal import journal_on, new_disk
from tests.support.batches import batch
from tests.support.virtual_time import Threads


@pytest.mark.parametrize(
    ("is_copying", "archived", "start", "limit"),
    [
        (False, None, 2, None),
        (True, None, 2, 0),
        (False, (1, 1), 2, None),
        (True, (3, 3), 3, 3),
        (False, (1, 3), 1, 3),
    ],
)
async def test_archive_moves_the_start_and_limits_retention(
    world, is_copying, archived, start, limit
):
    await world.publish(broker_configs={None: {"archive.location": "/store"}})
    await world.alter_topic("web", remote_storage_enable=str(is_copying).lower())
    await world.appended(batch(b"a", b"b", b"c"))
    world.partition().delete_records_before(2)
    archive = archived and Archive(start_offset=archived[0], end_offset=archived[1])
    await world.change_partition("web", 0, archive=archive)
    hosted = world.partition()
    assert (hosted.start_offset, hosted.archive_limit, hosted.knows_start) == (start, limit, True)

    await world.change_partition("web", 0, leader=OTHER, replicas=(ME, OTHER))

    assert hosted.knows_start == (not is_copying or archived is not None)


async def test_partition_that_only_a_new_replica_lacks_is_not_under_replicated(world):
    states = []

    for adding in ((OTHER,), ()):
        await world.change_partition("web", 0, replicas=(ME, OTHER), adding_replicas=adding)
        states.append(world.partition().is_under_replicated)

    assert states == [False, True]


async def test_checks_before_an_append_see_the_role_and_the_disk(world):
    world.partition().check_can_append(-1)
    await world.change_partition("web", 1, leader=OTHER, replicas=(ME, OTHER))
    world.directory.fail(StorageError("the disk has failed"))

    with pytest.raises(NotLeaderOrFollowerError):
        world.partition("web", 1).check_can_append(-1)
    for call in (world.partition().check_can_append, world.partition().delete_records_before):
        with pytest.raises(StorageError, match="the disk has failed"):
            call(0)


async def test_append_of_the_broker_itself_gets_the_clocks_time_and_counts_its_bytes(world):
    await world.alter_topic("web", message_timestamp_type="LogAppendTime")
    world.clock.passed_ms += 5

    appended = world.partition().append(split_batches(batch() * 2), acks=1)

    assert (appended.log_append_time_ms, world.directory.written_bytes) == (
        START_MS + 5,
        2 * len(batch()),
    )


@pytest.mark.parametrize("more_bytes", [0, 1])
async def test_largest_small_batch_goes_through_the_journal(world, more_bytes):
    await world.appended()
    world.write_behind()
    overhead = len(batch(bytes(20_000))) - 20_000
    sent = batch(bytes(TAIL_APPEND_BYTES_MAX - overhead + more_bytes))

    world.partition().append(split_batches(sent), acks=1)

    assert world.partition().log.unwritten_bytes == (0 if more_bytes else len(sent))


async def test_rounds_wait_for_nothing_once_their_work_is_done(world):
    for _ in range(3):
        await world.appended()
    await world.rounds.logs.checkpoint()
    await world.flushed()

    assert (world.rounds.waits(), world.counted.rounds[:3]) == ([], [1, 1, 1])


async def test_checkpoint_without_entries_touches_no_disk(world):
    for _ in range(2):
        await world.appended()
    await world.rounds.logs.checkpoint()
    world.disk.counts.clear()

    await world.rounds.logs.checkpoint()
    await world.rounds.logs.before_creation()

    assert world.disk.counts["sync"] == world.disk.counts["overwrite"] == 0


async def test_error_of_a_callback_ends_the_rounds():
    def fail():
        raise KeyError

    rounds = Rounds(instruments=Counted(), syncs=LogSyncs(instruments=Counted()), stopwatch=fail)
    running = asyncio.create_task(rounds.run())

    rounds.receive(None)

    with pytest.raises(KeyError):
        await running


async def test_journal_grows_once_at_a_time_and_pauses_after_the_disk_had_no_space():
    disk, grower, outcomes = new_disk(), Threads(), []
    disk.capacity_bytes = 0
    writer = JournalWriter(
        journal_on(disk),
        worker=WorkerThread("journal"),
        grower=grower,
        guard=lambda call, *rest: call(*rest),
    )
    ended = writer.start()
    grower.hold()

    async def write():
        count = len(outcomes)
        writer.write(b"entry", outcomes.append)
        assert len(writer.waits()) == 1
        await until(lambda: len(outcomes) > count)

    try:
        await write()
        await write()
        assert len(grower.held) == 1
        grower.release()
        await settle()
        grower.hold()
        await write()
        assert (outcomes, grower.held, writer.waits()) == ([JournalFull()] * 3, [], [])
    finally:
        writer.stop()
        await ended
        writer.close()
