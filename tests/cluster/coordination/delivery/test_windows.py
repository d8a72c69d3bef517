"""A window knows the offsets that have records, and sends little more than was acquired."""

import asyncio

import pytest

from ottla.cluster.coordination.delivery.windows import (
    TRIMMED_BATCH_BYTES_MIN,
    WINDOWS_PER_PARTITION_MAX,
    Window,
    WindowCache,
)
from ottla.common.record.batch import RecordBatch, with_header
from ottla.common.record.compression import Codec
from ottla.common.record.keys import record_ends
from ottla.common.record.records import record_bytes
from ottla.common.record.rewriting import gap, with_records
from ottla.common.runtime.decoding import INLINE_BYTES_MAX
from ottla.model.replacing import replace
from ottla.model.share_delivery import AcquiredRange
from tests.cluster.coordination.delivery.sharing import records_in, settle
from tests.support.batches import batch
from tests.support.virtual_time import Threads, in_virtual_time


def at(offset, count, size_bytes=300, **options):
    built = RecordBatch.at(batch(*[bytes(size_bytes)] * count, **options))
    return with_header(replace(built.header, base_offset=offset), built.records)


def compacted(whole, *kept):
    ends = [0, *record_ends(whole.header, record_bytes(whole))]
    parts = [(ends[each], ends[each + 1]) for each in kept]
    return with_records(whole, record_bytes(whole), parts, horizon_ms=None)


async def window_of(*batches, first=0):
    window = Window(b"".join(each.view for each in batches), first, batches[-1].header.next_offset)
    await window.find_runs(Threads())
    return window


async def sent(window, *ranges):
    pieces = await window.batches_of([AcquiredRange(*each, 1) for each in ranges], Threads())
    return b"".join(pieces)


@in_virtual_time
async def test_runs_join_batches_and_leave_out_what_compaction_removed():
    window = await window_of(
        at(1, 2), compacted(at(3, 3), 0, 2), gap(6, 8, leader_epoch=0), first=2
    )

    assert window.first_offset == 1
    assert [window.run_from(offset) for offset in (2, 4, 6)] == [(2, 4), (5, 6), (8, 8)]


@in_virtual_time
async def test_sizes_count_whole_batches():
    window, size = await window_of(at(0, 2), at(2, 2), at(4, 2)), len(at(0, 2).view)

    assert [window.bytes_between(3, end) for end in (4, 5)] == [size, 2 * size]
    assert [window.end_within(3, each) for each in (size - 1, size, 2 * size)] == [3, 4, 6]


@pytest.mark.parametrize(
    ("ranges", "offsets"),
    [
        ([(1, 3)], [1, 2]),
        ([(0, 3)], [0, 1, 2, 3]),
        ([(0, 1), (2, 3)], [0, 2]),
        ([(3, 5)], [3, 4]),
        ([(3, 9)], range(3, 9)),
        ([(2, 14), (15, 16)], range(2, 16)),
        ([(3, 13), (15, 16)], [*range(3, 13), 15]),
    ],
    ids=str,
)
@in_virtual_time
async def test_batch_is_trimmed_if_at_most_half_of_it_is_acquired(ranges, offsets):
    window = await window_of(*(at(offset, 4) for offset in range(0, 16, 4)))

    assert [each.offset for each in records_in(await sent(window, *ranges))] == list(offsets)


@in_virtual_time
async def test_compacted_batch_is_trimmed_by_its_offsets():
    window = await window_of(compacted(at(10, 6), 1, 3, 4, 5))

    assert [each.offset for each in records_in(await sent(window, (13, 15)))] == [13, 14]


@pytest.mark.parametrize(
    "whole",
    [
        at(0, 4, 10),
        at(0, 400, 2_000, codec=Codec.GZIP),
        with_header(at(0, 4).header, b"\x7f" * 2_000),
    ],
    ids=["small", "smaller than its part", "malformed"],
)
@in_virtual_time
async def test_batch_is_sent_whole_if_trimming_is_of_no_use(whole):
    assert await sent(await window_of(whole), (0, 2)) == whole.view


@pytest.mark.parametrize(("missing_bytes", "offsets"), [(0, [2]), (1, [2, 3])])
@in_virtual_time
async def test_batch_is_trimmed_from_the_smallest_size_on(missing_bytes, offsets):
    overhead_bytes = len(batch(bytes(100), bytes(100))) - 200
    size_bytes = TRIMMED_BATCH_BYTES_MIN - missing_bytes - overhead_bytes - 100
    built = RecordBatch.at(batch(bytes(100), bytes(size_bytes)))
    second = with_header(replace(built.header, base_offset=2), built.records)

    trimmed = await sent(await window_of(at(0, 2), second), (2, 3))

    assert [each.offset for each in records_in(trimmed)] == offsets


@pytest.mark.parametrize("is_compacted", [False, True])
@in_virtual_time
async def test_large_window_needs_a_thread_only_for_compacted_batches(is_compacted):
    whole, threads = at(0, 2, INLINE_BYTES_MAX), Threads()
    window = Window((compacted(whole, 1) if is_compacted else whole).view, 0, 2)
    threads.hold()

    finding = asyncio.create_task(window.find_runs(threads))
    await settle()

    assert finding.done() is not is_compacted


@in_virtual_time
async def test_size_includes_the_index_and_the_batch_that_was_unpacked():
    window, whole = await window_of(at(0, 4)), at(0, 4)
    assert window.size_bytes == len(whole.view) + 6 * 40

    await sent(window, (0, 1))

    assert window.size_bytes == len(whole.view) + len(whole.records) + 10 * 40


@in_virtual_time
async def test_cache_drops_the_least_recently_used_window_beyond_its_size_but_not_the_last():
    first, second, third = [await window_of(at(0, 1)) for _ in range(3)]
    cache, ours, theirs = WindowCache(2 * first.size_bytes), [], []
    for window, owner in ((first, ours), (second, theirs), (first, ours), (third, ours)):
        cache.keep(window, owner)
    assert (ours, theirs, cache.size_bytes) == ([first, third], [], 2 * first.size_bytes)

    cache.keep(large := await window_of(at(0, 9)), theirs)

    assert (ours, theirs) == ([], [large])


@in_virtual_time
async def test_partition_keeps_only_its_latest_windows():
    windows = [await window_of(at(0, 1)) for _ in range(WINDOWS_PER_PARTITION_MAX + 1)]
    cache, owner = WindowCache(1 << 20), []

    for window in windows:
        cache.keep(window, owner)

    assert owner == windows[1:]
