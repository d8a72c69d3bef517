"""A split frees the deleted beginning of a segment, and changes nothing that a reader can see."""

import errno
import random
import threading
from contextlib import suppress
from itertools import accumulate, count

import pytest

from ottla.model.errors import StorageError, TransientStorageError
from ottla.model.ids import Offset
from ottla.storage.dump.verification import verify
from ottla.storage.log.splitting import Split, measure_first_segment
from ottla.storage.segment.damage import DamagedLogError
from simulation.machines.disk import SimulatedDisk
from tests.storage.crash_states import EnumeratingDisk, check_every_crash
from tests.storage.world import (
    DIRECTORY,
    NOW_MS,
    UnopenedWorld,
    World,
    batch,
    marker,
    values_in,
)

PIECE_BYTES = 1000
START = 21


def world_with_deleted_beginning(disk: SimulatedDisk | None = None, *, count: int = 40) -> World:
    """One closed segment. Producer 1 wrote only before the start; 2 aborted across all pieces."""
    world = World(disk)
    world.append(batch(b"early", producer=1))
    for number in range(count):
        at_ms = NOW_MS + (number * 7) % 23
        world.append(batch(b"%d" % number * 50, at_ms=at_ms), epoch=1 + number // 30)
        if number == START:
            world.append(batch(b"aborted", producer=2, transactional=True))
    world.append(marker(producer=2, aborted=True), epoch=9)
    world.log.roll(now_ms=NOW_MS)
    world.log.flush()
    world.log.delete_records_before(Offset(START))
    world.checkpoint()
    return world


def begin(world: World) -> Split:
    split = Split.begin(world.log, piece_bytes=PIECE_BYTES, now_ms=NOW_MS)
    assert split is not None
    return split


def free(world: World) -> None:
    split = begin(world)
    try:
        while split.step():
            pass
    finally:
        split.end()
    world.log.delete_records_before(world.log.log_start_offset).remove()


def used_bytes(world: World) -> int:
    free_bytes, total_bytes = world.disk.usable_bytes(DIRECTORY)
    return total_bytes - free_bytes


def visible(world: UnopenedWorld):
    log = world.log
    start, end = log.log_start_offset, log.log_end_offset
    return (
        values_in(log),
        log.aborted_transactions(start_offset=start, end_offset=end),
        [log.offset_for_timestamp(NOW_MS + ms, end_offset=end) for ms in range(0, 24, 4)],
        log.record_with_max_timestamp(end_offset=end),
        log.count_records(range(start, end), stable_offset=end).records,
        [(entry.producer_id, entry.last_offset) for entry in log.producer_states.entries()],
        world.epochs(),
    )


def test_only_the_records_after_the_log_start_stay_on_disk() -> None:
    world = world_with_deleted_beginning()
    kept_bytes = measure_first_segment(world.log).kept_bytes
    free(world)
    assert world.segment_bases()[0] == START
    assert sum(len(world.content(base, ".log")) for base in world.segment_bases()) == kept_bytes
    assert world.findings() == []


def test_readers_see_the_same_after_every_step() -> None:
    world = world_with_deleted_beginning()
    expected, split = visible(world), begin(world)
    while split.step():
        assert visible(world) == expected
    assert world.log.segment_count > 4


@pytest.mark.parametrize("recovery_point", [0, START, None])
def test_recovery_knows_the_producers_of_the_removed_beginning(recovery_point) -> None:
    world = world_with_deleted_beginning()
    expected = visible(world)
    free(world)
    world.recovery_point = world.recovery_point if recovery_point is None else recovery_point
    world.crash()
    assert visible(world) == expected


def test_batch_that_holds_the_log_start_is_kept_whole() -> None:
    world = World()
    world.append(batch(b"a", b"b"), batch(b"c", b"d"))
    world.log.roll(now_ms=NOW_MS)
    world.log.flush()
    world.log.delete_records_before(Offset(3))
    free(world)
    assert (world.segment_bases(), world.log.log_start_offset) == ([2, 4], 3)


def test_split_needs_free_space_for_one_piece_only() -> None:
    world = world_with_deleted_beginning(count=200)
    kept_bytes = measure_first_segment(world.log).kept_bytes
    world.disk.capacity_bytes = used_bytes(world) + kept_bytes // 4
    free(world)
    assert world.segment_bases()[0] == START


def test_full_disk_ends_a_split_and_leaves_the_log_intact() -> None:
    world = world_with_deleted_beginning()
    expected = visible(world)
    world.disk.capacity_bytes = used_bytes(world) + 100
    with pytest.raises(TransientStorageError):
        free(world)
    assert (visible(world), world.log.failure, world.names(".cleaned")) == (expected, None, [])
    world.disk.capacity_bytes *= 2
    free(world)
    assert visible(world) == expected


@pytest.mark.parametrize("is_checkpointed", [True, pytest.param(False, marks=pytest.mark.slow)])
def test_no_crash_during_a_split_changes_what_readers_see(is_checkpointed) -> None:
    world = world_with_deleted_beginning(disk := EnumeratingDisk(seed=1), count=28)
    expected = visible(world)

    def check(crashed: SimulatedDisk) -> None:
        after = UnopenedWorld(crashed)
        after.log_start = START
        after.recovery_point = world.recovery_point if is_checkpointed else 0
        after.log = after.open(clean=False)
        assert (visible(after), after.log.recovery.cut) == (expected, None)
        after.restart()
        assert [
            each.findings for each in verify(DIRECTORY, file_system=crashed) if each.findings
        ] == []

    check_every_crash(disk, lambda: free(world), during=check)


class FailingDisk(SimulatedDisk):
    fails_at_operation = error_number = None

    def _begin(self, operation, path, **options):
        if self.operations + 1 == self.fails_at_operation:
            self.fail(operation, self.error_number)
        super()._begin(operation, path, **options)


@pytest.mark.extended
@pytest.mark.parametrize("error_number", [errno.EIO, errno.ENOSPC])
def test_no_failed_operation_of_a_split_changes_what_readers_see(error_number) -> None:
    for number in count(1):
        world = world_with_deleted_beginning(disk := FailingDisk(seed=number), count=28)
        expected, split = visible(world), begin(world)
        disk.fails_at_operation, disk.error_number = disk.operations + number, error_number
        with suppress(StorageError):
            while split.step():
                pass
        split.end()
        if disk.operations < disk.fails_at_operation:
            break
        assert world.log.failure or visible(world) == expected, number
        disk.crash()
        world.log = world.open(clean=False)
        assert visible(world) == expected, number
    assert number > 20


def test_truncation_ends_a_split() -> None:
    world = world_with_deleted_beginning()
    split = begin(world)
    while world.log.segment_count == 2:
        split.step()
    world.log.truncate_to(Offset(START + 1), now_ms=NOW_MS).remove()
    assert not split.step()
    split.end()
    world.crash()
    assert [offset for offset, _ in values_in(world.log)] == [START]


def test_segment_is_not_removed_while_it_is_split() -> None:
    world = world_with_deleted_beginning()
    split = begin(world)
    assert not world.log.delete_records_before(world.log.log_end_offset)
    split.end()
    assert world.log.delete_records_before(world.log.log_end_offset)


def test_event_loop_leaves_reads_of_a_segment_to_threads_while_it_is_split() -> None:
    log = (world := world_with_deleted_beginning()).log
    values_in(log)
    begin(world)
    start, end = log.log_start_offset, log.log_end_offset
    assert log.read(start, max_bytes=100, end_offset=end, cached_only=True) is None
    assert log.cached_aborted_transactions(start_offset=start, end_offset=end) is None


def test_segment_is_not_shortened_under_a_read_in_progress() -> None:
    world = world_with_deleted_beginning()
    size_bytes = len(world.content(0, ".log"))
    splitter = threading.Thread(target=free, args=(world,))
    with world.log.read_lock:
        splitter.start()
        splitter.join(0.2)
        assert len(world.content(0, ".log")) == size_bytes
    splitter.join()
    assert world.segment_bases()[0] == START


class LinkedDisk(SimulatedDisk):
    links = 1

    def link_count(self, path) -> int:
        del path
        return self.links


def test_segment_is_not_shortened_once_it_has_a_hard_link() -> None:
    world = world_with_deleted_beginning(disk := LinkedDisk(seed=1))
    split = begin(world)
    while world.log.segment_count == 2:
        split.step()
    linked, names, disk.links = world.content(0, ".log"), world.names(""), 2
    with pytest.raises(TransientStorageError, match="hard link"):
        split.step()
    assert (world.content(0, ".log"), world.names("")) == (linked, names)


def test_damaged_batch_is_reported_and_not_copied() -> None:
    world = world_with_deleted_beginning()
    file = world.disk.open(world.file(0, ".log"))
    file.overwrite(file.size - 3, [b"bad"])
    with pytest.raises(DamagedLogError):
        free(world)
    assert len(world.segment_bases()) == 2


@pytest.mark.parametrize("seed", range(12))
def test_split_at_any_start_frees_exactly_the_batches_before_it(seed) -> None:
    chance, world = random.Random(seed), World()
    sizes = chance.choices([1, 1, 3], k=chance.randint(1, 15))
    for size in sizes:
        world.append(batch(*[chance.randbytes(chance.choice([5, 400]))] * size))
    world.log.roll(now_ms=NOW_MS)
    world.log.flush()
    start = chance.randrange(sum(sizes)) if seed else 0
    world.log.delete_records_before(Offset(start))
    world.checkpoint()
    expected = visible(world)

    free(world)

    assert visible(world) == expected
    assert world.segment_bases()[0] == max(n for n in accumulate([0, *sizes]) if n <= start)
    assert world.findings() == []


def test_split_begins_only_on_a_closed_and_synced_segment_and_only_once() -> None:
    world = World()
    world.append(batch(b"a"))
    world.log.flush()

    def begins():
        return Split.begin(world.log, piece_bytes=PIECE_BYTES, now_ms=NOW_MS) is not None

    assert not begins()
    world.append(batch(b"b"))
    world.log.roll(now_ms=NOW_MS)
    assert not begins()
    world.log.flush()
    assert (begins(), begins()) == (True, False)


def test_split_that_has_ended_takes_no_step() -> None:
    split = begin(world_with_deleted_beginning())
    split.end()
    assert not split.step()
