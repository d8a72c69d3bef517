"""A sync covers each changed file once, and the journal continues only a log that is on disk."""

import pytest

from ottla.storage.log.leader_epochs import FILE_NAME as EPOCHS_FILE
from simulation.machines.disk import SimulatedDisk
from tests.storage.world import DIRECTORY, NOW_MS, World

CLOSED = ["0.log", "0.index", "0.timeindex", "1.snapshot"]


class RecordingSyncs(SimulatedDisk):
    def __post_init__(self):
        super().__post_init__()
        self.synced = []

    def sync(self, path, node):
        super().sync(path, node)
        self.synced.append(f"{int(path.stem)}{path.suffix}" if path.stem.isdigit() else path.name)

    def sync_directory(self, path):
        super().sync_directory(path)
        self.synced.append(path.name)


def flushed(world):
    """Flush, and return the names of what was synced."""
    world.disk.synced.clear()
    world.log.flush()
    return list(world.disk.synced)


def with_one_record():
    world = World(RecordingSyncs(seed=1))
    world.append()
    return world


def test_first_sync_covers_a_closed_segment_of_one_record():
    world = with_one_record()
    world.log.roll(now_ms=NOW_MS)

    assert flushed(world) == [*CLOSED, "1.log", f"{EPOCHS_FILE}.tmp", "web-0", "web-0"]


def test_later_syncs_cover_only_what_has_changed():
    world = with_one_record()
    world.log.flush()

    world.log.roll(now_ms=NOW_MS)
    assert flushed(world) == [*CLOSED, "1.log", "web-0"]
    world.append()
    assert flushed(world) == ["1.log"]
    world.log.roll(now_ms=NOW_MS)
    assert flushed(world) == ["1.log", "1.index", "1.timeindex", "2.snapshot", "2.log", "web-0"]


def test_segment_that_is_added_just_after_a_sync_has_counted_its_file_is_synced_by_name():
    world = with_one_record()
    segment = world.log.new_segment(1, now_ms=NOW_MS)
    world.log.flush()

    world.log.segments.add(segment)
    world.append()

    assert flushed(world)[-2:] == ["1.log", "web-0"]


@pytest.mark.parametrize("change", [World.kill, lambda world: world.log.roll(now_ms=NOW_MS)])
def test_journal_continues_a_recovered_or_rolled_log_only_after_its_directory_is_synced(change):
    world = with_one_record()
    world.log.flush()
    change(world)
    assert world.log.deferrable_end() == 0

    world.append()

    assert (flushed(world)[-1], world.log.deferrable_end() > 0) == ("web-0", True)


def test_nothing_of_a_new_log_is_durable():
    assert with_one_record().log.durable_end_offset == 0


def test_records_that_replace_journaled_ones_are_not_durable():
    world = with_one_record()
    world.log.durability.journaled_end = 1

    world.log.truncate_to(0, now_ms=NOW_MS)
    world.append()

    assert world.log.durable_end_offset == 0


def test_emptied_log_has_no_file_of_epochs_until_it_syncs_the_same_epoch_again():
    world = with_one_record()
    world.log.flush()

    world.log.start_at(0, now_ms=NOW_MS)
    assert not world.disk.exists(DIRECTORY / EPOCHS_FILE)
    world.append()
    world.log.flush()

    assert world.disk.read(DIRECTORY / EPOCHS_FILE) == b"0\n1\n1 0\n"


def test_truncation_mark_is_rewritten_only_for_the_first_checkpoint_that_it_doubts():
    world, writes = World(), []
    world.append_each(5)
    world.log.delete_records_before(4)
    world.log.start_at(1, now_ms=NOW_MS)

    for log_start_offset in (1, 2, 3):
        before = world.disk.operations
        world.log.log_start_kept(log_start_offset)
        writes.append(world.disk.operations > before)

    assert writes == [False, True, False]
