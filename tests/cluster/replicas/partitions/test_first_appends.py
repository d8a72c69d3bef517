"""A log's first append costs one write to the journal, if a crash cannot lose its segment."""

from ottla.cluster.replicas.rounds.rounds import JOURNAL_ENTRY_BYTES_MAX
from tests.cluster.world import World
from tests.storage import world as storage


async def test_first_append_to_a_new_log_is_journaled_and_survives_a_power_failure(world):
    await world.appended()
    assert world.partition().log.recovery_point == 0

    world.disk.crash()
    again = World(disk=world.disk)
    await again.start()
    ends = [log.log_end_offset for log in again.logs.logs.values()]
    opened = again.opening.journaled
    await again.stop()

    assert (len(opened), opened[0].log_end_offset) == (1, 1), ends


def may_journal_next_append(world):
    world.log.keep_tail()
    world.append()
    return world.log.journal_part(bytes(20), JOURNAL_ENTRY_BYTES_MAX) is not None


def test_first_append_after_a_clean_stop_is_journaled():
    (world := storage.World()).append()

    world.restart()

    assert may_journal_next_append(world)


def test_first_append_to_a_segment_that_a_killed_process_began_is_synced():
    (world := storage.World()).append()
    world.checkpoint()
    world.log.roll(now_ms=storage.NOW_MS)

    world.kill()

    assert not may_journal_next_append(world)


def test_first_sync_of_an_opened_log_covers_its_directory():
    (world := storage.World()).append()
    world.restart()
    world.append()
    world.disk.counts.clear()

    world.log.flush()

    assert world.disk.counts["sync_directory"] == 1
