"""A log counts records, not offsets, and reads little to do so."""

from itertools import count
from random import Random

import pytest

from ottla.common.record.batch import HEADER_BYTES, RecordBatch, with_header
from ottla.model.ids import Offset
from ottla.model.replacing import replace
from ottla.storage.log.counting import RUN_BATCHES
from tests.storage.world import NOW_MS, World, batch, marker


def counted(world, start=0, end=1 << 60, **options):
    log = world.log
    stable_offset = log.last_stable_offset(log.log_end_offset)
    return log.count_records(range(start, end), stable_offset=stable_offset, **options)


def transact(world, producer, *, records=1, aborted=False):
    """Append a transaction, and return the offsets of its records."""
    appended = world.append(batch(*[b"x"] * records, producer=producer, transactional=True))
    world.append(marker(producer=producer, aborted=aborted))
    return range(appended.base_offset, appended.end_offset)


def test_markers_and_aborted_records_do_not_count():
    world = World()
    transact(world, 1, records=2, aborted=True)
    transact(world, 2, records=3)

    assert counted(world) == (3, 3, True)
    assert counted(world, 6) == (0, None, True)
    assert counted(world, with_aborted=True) == (5, 0, True)


@pytest.mark.parametrize(
    ("start", "end", "records"), [(0, 10, 2), (1, 10, 1), (2, 10, 0), (0, 1, 1)]
)
def test_offsets_that_compaction_emptied_do_not_count(start, end, records):
    world, full = World(), batch(b"a", b"b")
    header = replace(full.header, last_offset_delta=9)
    compacted: RecordBatch = with_header(header, full.view[HEADER_BYTES:])
    world.log.append_replicated([compacted], now_ms=NOW_MS)

    assert counted(world, start, end).records == records


@pytest.mark.extended
def test_every_count_agrees_with_the_records_also_when_it_is_cached():
    world, random, kept = World(segment_bytes=40_000), Random(1), []
    for producer in range(2 * RUN_BATCHES):
        aborted = random.random() < 0.3
        offsets = transact(world, producer, records=random.randint(1, 3), aborted=aborted)
        kept += [] if aborted else offsets

    for _ in range(30):
        start, end = sorted(random.sample(range(world.log.log_end_offset + 1), 2))
        expected = [each for each in kept if start <= each < end]
        assert counted(world, start, end) == (len(expected), min(expected, default=None), True)


def test_count_without_time_is_an_upper_bound_that_repeated_counts_make_exact():
    world = World()
    for producer in range(RUN_BATCHES + 1):
        transact(world, producer)

    first, *_, last = (counted(world, has_time=lambda: False) for _ in range(3))

    assert not first.is_exact
    assert first.records > last.records
    assert last == (RUN_BATCHES + 1, 0, True)


def test_open_transaction_counts_until_it_is_aborted():
    world = World()
    transact(world, 1)
    for sequence in range(RUN_BATCHES):
        world.append(batch(producer=2, sequence=sequence, transactional=True))
    assert counted(world).records == RUN_BATCHES + 1

    world.append(marker(producer=2, aborted=True))

    assert counted(world).records == 1


def test_cached_counts_do_not_outlast_a_truncation():
    world = World()
    for producer in range(RUN_BATCHES // 2):
        transact(world, producer)
    counted(world)

    world.log.truncate_to(Offset(2), now_ms=NOW_MS)
    world.append(batch(*[b"x"] * RUN_BATCHES))

    assert counted(world).records == RUN_BATCHES + 1


def test_plain_log_is_sampled_instead_of_scanned():
    world, reads = World(), count(1)
    world.append_each(2 * RUN_BATCHES)

    assert counted(world, has_time=lambda: next(reads) < 0) == (2 * RUN_BATCHES, 0, True)
