"""Manifests, chunks and their copies are exact at the edges of their ranges."""

from pathlib import Path

import pytest

from ottla.cluster.replicas.archive.cutting import GatheredChunks
from ottla.common.record.batch import split_batches
from ottla.common.record.records import record_bytes
from ottla.common.record.rewriting import with_records
from ottla.storage.chunks.batches import commit_time_ms
from ottla.storage.chunks.copy import ChunkCopy
from ottla.storage.chunks.manifest import appended, chunk_at, chunks, trimmed
from ottla.storage.chunks.names import ObjectNames
from ottla.storage.chunks.writer import ChunkWriter
from simulation.machines.disk import SimulatedDisk
from tests.storage.test_archive_manifest import Stored, entry
from tests.support.virtual_time import in_virtual_time
from tests.tools.backup.test_batches import data, marker, placed

COPY = Path("/copy")


def chunk(offset):
    return entry(offset, offset + 1)


def page(start, end):
    return entry(start, end, height=1)


async def load(loaded):
    return [chunk(offset) for offset in range(loaded.start_offset, loaded.end_offset)]


# --- Manifests ---


@pytest.mark.parametrize(
    ("count", "heights"),
    [(2, [0, 0]), (3, [1]), (5, [1, 0, 0]), (7, [1, 1, 0]), (9, [2]), (15, [2, 1, 1])],
    ids=str,
)
def test_entries_of_one_height_move_to_a_page_as_soon_as_they_fill_it(count, heights):
    def seal(full):
        return entry(full[0].start_offset, full[-1].end_offset, height=full[0].height + 1)

    root = appended([], map(chunk, range(count)), seal, page_entries=3)

    assert [each.height for each in root] == heights


@pytest.mark.parametrize(
    ("start_offset", "root", "dropped", "opened"),
    [
        (1, [page(1, 3)], [chunk(0)], []),
        (2, [chunk(2)], [chunk(0), chunk(1)], [page(1, 3)]),
        (3, [], [chunk(0), page(1, 3)], []),
    ],
)
@in_virtual_time
async def test_trimming_opens_only_a_page_that_is_partly_expired(
    start_offset, root, dropped, opened
):
    assert await trimmed([chunk(0), page(1, 3)], start_offset, load) == (root, dropped, opened)


@in_virtual_time
async def test_no_chunk_is_found_at_the_end_of_an_entry():
    assert [each async for each in chunks(chunk(0), load, from_offset=1)] == []
    assert [await chunk_at(page(0, 2), offset, load) for offset in (1, 2)] == [chunk(1), None]


@pytest.mark.parametrize(
    ("start_offset", "epochs"), [(9, ((1, 9), (2, 10))), (10, ((2, 10),))], ids=str
)
@in_virtual_time
async def test_expiry_drops_the_epochs_without_offsets_and_adds_none(start_offset, epochs):
    stored = Stored()
    await stored.change([entry(0, 20)], epochs=[(1, 0), (2, 10)])

    await stored.change(start_offset=start_offset, epochs=[(3, 15)])

    assert stored.archive.epochs == epochs


# --- Chunks ---


def chunk_of(log, *, without=()):
    """Return the entry and the buffers of a chunk that lacks the batches at some offsets."""
    gathered, end_offset = GatheredChunks(), log[-1].header.next_offset
    writer = ChunkWriter(
        gathered, range(end_offset), leaves_out=lambda header: header.base_offset in without
    )
    writer.add(memoryview(b"".join(each.view for each in log)), end_offset)
    return next(gathered.take(writer, ObjectNames(1, 0, "u"), arrived_ms=0))


def test_consecutive_batches_are_stored_as_one_buffer_around_one_that_is_left_out():
    log = placed([data(time_ms) for time_ms in range(4)])

    _, buffers = chunk_of(log, without=[2])

    assert list(map(bytes, buffers)) == [bytes(log[0].view) + log[1].view, log[3].view]


def test_commit_time_of_a_marker_survives_its_delete_horizon():
    records = record_bytes(commit := marker(5, 1))

    compacted = with_records(commit, records, [(0, len(records))], horizon_ms=900)

    assert commit_time_ms(compacted) == 5


# --- Copies ---


def copy_of(disk, log, **options):
    stored, buffers = chunk_of(log, **options)
    return ChunkCopy(stored, b"".join(buffers), COPY, disk, is_in_memory=False)


def test_copy_has_empty_batches_for_the_offsets_that_were_left_out():
    copy = copy_of(SimulatedDisk(seed=0), placed([data(1)] * 3), without=[0, 2])

    read = copy.read(0, max_bytes=1_000, end_offset=3, minimum_one=True)

    assert [each.header.record_count for each in split_batches(read.records)] == [0, 1, 0]


def test_count_reads_only_one_header_after_its_range():
    disk, log = SimulatedDisk(seed=0), placed([data(1)] * 3)
    copy = copy_of(disk, log)

    disk.flip_bit(COPY / f"{0:020}.log", 2 * log[0].header.size_bytes)

    assert copy.count(range(1)) == 1


def test_removed_copy_has_no_open_file():
    disk = SimulatedDisk(seed=0)
    copy = copy_of(disk, placed([data(1)]))

    copy.remove()

    assert not disk.exists(COPY)
    with pytest.raises(ValueError, match="is closed"):
        copy.count(range(1))
