"""Tombstones and markers wait for all replicas, and leave a mark that later compactions keep."""

import pytest

from ottla.common.record.batch import read_header, with_header
from ottla.common.record.reader import iterate_records
from ottla.common.record.rewriting import has_removal_mark, with_records
from ottla.model.ids import Offset
from ottla.model.replacing import replace
from ottla.storage.compaction.aborted import AbortedTransactions
from ottla.storage.compaction.rules import Aborted
from ottla.storage.log_config import INT64_MAX, CompactionConfig
from tests.storage.compacting import compact, keyed, records_in
from tests.storage.world import NOW_MS, World, batches_in, marker

LATER_MS = NOW_MS + 1_000


def world_with(*batches, delete_retention_ms=10):
    config = CompactionConfig(dirty_ratio_min=0.0, delete_retention_ms=delete_retention_ms)
    world = World(segment_bytes=10_000, compaction=config)
    add_segment(world, *batches)
    return world


def add_segment(world, *batches):
    for batch in batches:
        world.append(batch)
    world.log.roll(now_ms=NOW_MS)
    world.log.flush()


def marked(world):
    headers = [batch.header for batch in batches_in(world.log)]
    return [(each.base_offset, each.next_offset) for each in headers if has_removal_mark(each)]


def compact_past_horizon(world):
    assert compact(world)
    assert compact(world, now_ms=LATER_MS)


def test_tombstone_that_a_replica_lacks_stays_and_its_value_goes():
    world = world_with(keyed((b"a", b"1")), keyed((b"a", None)))

    compact(world, removable_before=1)
    add_segment(world, keyed((b"b", b"1")))
    assert compact(world, removable_before=1, now_ms=LATER_MS)

    assert records_in(world.log) == [(1, b"a", None), (2, b"b", b"1")]
    assert marked(world) == []


def test_retained_tombstone_makes_the_log_due_only_when_all_replicas_have_it():
    world = world_with(keyed((b"a", None)))
    compact(world)

    assert not compact(world, removable_before=0, now_ms=LATER_MS)
    assert compact(world, removable_before=1, now_ms=LATER_MS)
    assert records_in(world.log) == []


@pytest.mark.parametrize(("removable_before", "markers"), [(1, 1), (2, 0)])
def test_marker_goes_only_when_every_replica_has_it(removable_before, markers):
    world = world_with(
        keyed((b"a", b"1"), producer=7, transactional=True), marker(producer=7, aborted=True)
    )
    world.log.producer_states.clear()

    for number in range(3):
        add_segment(world, keyed((b"b", b"1")))
        compact(world, removable_before=removable_before, now_ms=NOW_MS + 100 * number)

    assert sum(batch.header.is_control for batch in batches_in(world.log)) == markers
    assert marked(world) == ([] if markers else [(0, 2)])


def test_copied_tombstone_past_its_horizon_outlasts_the_pass_that_removes_its_value():
    tombstone = keyed((b"a", None))
    records = bytes(tombstone.records)
    expired = with_records(tombstone, records, [(0, len(records))], horizon_ms=NOW_MS - 100)
    world = world_with(keyed((b"a", b"1")), expired)

    compact(world)
    assert records_in(world.log) == [(1, b"a", None)]
    compact(world)
    assert records_in(world.log) == []


def test_marked_gap_ends_with_the_removed_tombstone():
    world = world_with(keyed((b"a", b"1")), keyed((b"a", None)), *[keyed((b"b", b"1"))] * 3)

    compact_past_horizon(world)
    add_segment(world, keyed((b"b", b"2")))
    compact(world, now_ms=LATER_MS)

    assert marked(world) == [(0, 2)]
    assert world.findings() == []


def test_read_from_within_a_marked_gap_has_the_mark():
    world = world_with(keyed((b"a", b"1")), keyed((b"a", None)))
    compact_past_horizon(world)

    read = world.log.read(Offset(1), max_bytes=1_000, end_offset=Offset(2))

    assert has_removal_mark(read_header(read.records))


@pytest.mark.parametrize("producer", [-1, 7])
def test_mark_stays_when_the_other_records_of_its_batch_go(producer):
    world = world_with(keyed((b"a", None), (b"b", b"1"), producer=producer))

    compact_past_horizon(world)
    (batch,) = batches_in(world.log)
    assert [(each.key, each.timestamp_ms) for each in iterate_records(batch)] == [
        (b"b", NOW_MS + 1)
    ]
    assert marked(world) == [(0, 2)]

    add_segment(world, keyed((b"b", b"2")))
    compact(world, now_ms=LATER_MS)
    assert records_in(world.log) == [(2, b"b", b"2")]
    assert marked(world) == [(0, 2)]


def test_empty_batch_that_is_kept_for_its_producer_is_marked():
    world = world_with(keyed((b"a", None), producer=7))

    compact_past_horizon(world)

    assert [batch.header.producer_id for batch in batches_in(world.log)] == [7]
    assert marked(world) == [(0, 1)]


def test_superseded_tombstone_leaves_no_mark():
    world = world_with(keyed((b"a", None)))
    compact(world)

    add_segment(world, keyed((b"a", b"1")))
    compact(world, now_ms=LATER_MS)

    assert records_in(world.log) == [(1, b"a", b"1")]
    assert marked(world) == []


def test_largest_delete_retention_keeps_tombstones_and_markers_for_ever():
    world = world_with(
        keyed((b"a", b"1")),
        keyed((b"a", None)),
        marker(producer=7, aborted=False),
        delete_retention_ms=INT64_MAX,
    )
    world.log.producer_states.clear()

    for _ in range(3):
        assert compact(world, now_ms=2**62)
        add_segment(world, keyed((b"b", b"1")))

    assert records_in(world.log)[0] == (1, b"a", None)
    assert sum(batch.header.is_control for batch in batches_in(world.log)) == 1
    assert not any(batch.header.has_delete_horizon for batch in batches_in(world.log))


def test_aborted_batches_are_found_among_the_transactions_of_their_producer():
    aborted = AbortedTransactions(
        Aborted(producer_id=producer, first_offset=first, last_offset=last)
        for producer, first, last in [(7, 6, 8), (8, 0, 9), (7, 2, 4)]
    )
    batch = keyed((b"a", b"1"), producer=7, transactional=True)
    placed = [with_header(replace(batch.header, base_offset=n), batch.records) for n in range(10)]

    assert [each.header.base_offset for each in placed if aborted.has(each.header)] == [2, 3, 6, 7]
