"""Which appends stay in a log's tail, and what an append records besides its bytes."""

import errno

import pytest

from ottla.common.record.batch import CONTROL_BIT, with_header
from ottla.common.record.rewriting import gap
from ottla.model.errors import InvalidRecordError
from ottla.model.limits import TAIL_APPEND_BYTES_MAX
from ottla.model.replacing import replace
from ottla.storage.format import RELATIVE_OFFSET_MAX
from ottla.storage.segment.entry_file import TAIL_ENTRIES
from simulation.machines.disk import SimulatedDisk
from tests.storage.test_append_edges import SIZE, at
from tests.storage.world import EVERYTHING, NOW_MS, World, batch


def sized(size_bytes):
    """Return a batch of exactly this size."""
    value_bytes = size_bytes - SIZE
    for _ in range(2):
        value_bytes += size_bytes - len(batch(bytes(value_bytes)).view)
    made = batch(bytes(value_bytes))
    assert len(made.view) == size_bytes
    return made


def with_tail(**settings):
    world = World(**settings)
    world.log.keep_tail()
    return world


@pytest.mark.parametrize(
    ("size_bytes", "write_caching", "is_held"),
    [
        (TAIL_APPEND_BYTES_MAX, False, True),
        (TAIL_APPEND_BYTES_MAX + 1, False, False),
        (100, True, False),
    ],
)
def test_only_small_appends_without_write_caching_stay_in_memory(
    size_bytes, write_caching, is_held
):
    world = with_tail(write_caching=write_caching)

    appended = world.append(sized(size_bytes))

    assert appended.is_in_tail == is_held
    assert len(world.content(0, ".log")) == (0 if is_held else size_bytes)


def test_sync_covers_held_batches_only_once_a_large_append_has_written_them():
    world = with_tail()
    world.append_each(2)
    assert world.log.flush() == 0

    world.append(sized(TAIL_APPEND_BYTES_MAX + 1))

    assert world.log.flush() == 3


@pytest.mark.parametrize("is_full", [False, True])
def test_acknowledged_batches_stay_in_memory_only_if_the_disk_is_full(is_full):
    world = with_tail()
    if is_full:
        world.disk.fail("append", errno.ENOSPC)

    failure = world.log.append_acknowledged([at(0)], now_ms=NOW_MS)

    assert (failure is not None, world.log.unwritten_bytes) == (is_full, SIZE * is_full)


@pytest.mark.parametrize("has_gap", [False, True])
def test_read_from_the_tail_reports_a_batch_without_records(has_gap):
    world = with_tail()
    first = gap(0, 1, leader_epoch=0) if has_gap else at(0)
    world.log.append_replicated([first, at(1)], now_ms=NOW_MS)

    read = world.log.read(0, max_bytes=EVERYTHING, end_offset=2, cached_only=True)

    assert (read.next_offset, read.has_empty_batches) == (2, has_gap)


@pytest.mark.parametrize(("missing_bytes", "bases"), [(0, [0]), (1, [0, 1])])
def test_two_batches_of_a_follower_share_a_segment_only_if_both_fit(missing_bytes, bases):
    world = World(segment_bytes=2 * SIZE - missing_bytes)

    world.log.append_replicated([at(0), at(1)], now_ms=NOW_MS)

    assert world.segment_bases() == bases


@pytest.mark.parametrize(("beyond", "bases"), [(0, [0]), (1, [0, 1])])
def test_segment_is_rolled_before_a_relative_offset_would_overflow(beyond, bases):
    world = World()
    world.append(epoch=0)

    last_offset = RELATIVE_OFFSET_MAX + beyond
    world.log.append_replicated([gap(1, last_offset + 1, leader_epoch=0)], now_ms=NOW_MS)

    assert world.segment_bases() == bases


def test_first_producer_id_is_deduplicated_like_any_other():
    world = World()

    assert [world.append(batch(producer=0)).duplicate for _ in range(2)] == [False, True]


def test_control_batch_of_the_first_producer_id_must_be_a_marker():
    world, plain = World(), batch(producer=0)
    control = with_header(replace(plain.header, attributes=CONTROL_BIT), plain.records)

    with pytest.raises(InvalidRecordError):
        world.log.append_replicated([control], now_ms=NOW_MS)

    assert world.content(0, ".log") == b""


@pytest.mark.parametrize(
    "roll",
    [
        lambda log: log.roll_if_open_for(100, now_ms=NOW_MS),
        lambda log: log.roll_if_due(now_ms=NOW_MS),
    ],
    ids=["open for too long", "older than segment.ms"],
)
def test_segment_that_was_begun_by_a_clock_far_ahead_is_closed_after_its_correction(roll):
    world, ahead_ms = World(), NOW_MS + 10**11
    world.append(batch(at_ms=NOW_MS), now_ms=NOW_MS)
    world.log.roll(now_ms=ahead_ms)
    world.append(batch(at_ms=NOW_MS), now_ms=ahead_ms)

    assert roll(world.log)


def test_record_from_the_future_has_waited_since_its_append():
    world = World()
    for later_ms in (1_000, 1_050):
        world.append(batch(at_ms=NOW_MS + 9_000), now_ms=NOW_MS + later_ms)

    rolls = [world.log.roll_if_open_for(100, now_ms=NOW_MS + ms) for ms in (1_100, 1_101)]

    assert rolls == [False, True]


def test_index_entries_of_the_active_segment_do_not_accumulate_in_memory():
    world = World(index_interval_bytes=0)

    world.append(*[batch()] * (TAIL_ENTRIES + 1))
    world.append()

    assert len(world.content(0, ".index")) == 8 * TAIL_ENTRIES


class CountingReads(SimulatedDisk):
    reads = 0

    def read_node(self, *arguments):
        self.reads += 1
        return super().read_node(*arguments)


def test_read_from_the_end_of_a_recent_append_needs_no_search():
    world = World(CountingReads(seed=1))
    world.append_each(2)
    world.disk.reads = 0

    read = world.log.read(1, max_bytes=EVERYTHING, end_offset=2)

    assert (read.size_bytes, world.disk.reads) == (SIZE, 1)
