"""The entries of chunks and pages say what readers and retention would find in them."""

import pytest

from ottla.cluster.replicas.archive.building import empty_chunk
from ottla.cluster.replicas.archive.cutting import GatheredChunks
from ottla.common.record.batch import with_log_append_time
from ottla.common.record.rewriting import gap
from ottla.storage.chunks.manifest import covering, encode_page, first_kept, path_to
from ottla.storage.chunks.names import ObjectNames, topic_in
from ottla.storage.chunks.writer import ChunkWriter
from tests.storage.test_archive_manifest import entry
from tests.support.virtual_time import in_virtual_time
from tests.tools.backup.test_batches import data, marker, placed


def written(batches, offsets, **options):
    gathered = GatheredChunks()
    writer = ChunkWriter(gathered, offsets, **options)
    log = placed(batches)
    writer.add(memoryview(b"".join(each.view for each in log)), log[-1].header.next_offset)
    ((chunk, _),) = gathered.take(writer, ObjectNames(1, 0, "u"), arrived_ms=99)
    return chunk, writer


@pytest.mark.parametrize(
    ("batches", "first_ms", "largest_ms"),
    [
        ([data(5, 7)], 5, 7),
        ([with_log_append_time(data(5, 7), now_ms=9)], 9, 9),
        ([marker(5, 1), data(7)], -1, 7),
        ([gap(0, 1, leader_epoch=0), data(7)], -1, 7),
        ([data(-1, -1)], -1, -1),
    ],
)
def test_chunk_has_the_time_of_its_first_offset_only_if_a_record_is_there(
    batches, first_ms, largest_ms
):
    chunk, _ = written(batches, range(2))

    assert (chunk.first_record_ms, chunk.max_timestamp_ms) == (first_ms, largest_ms)
    assert (chunk.newest_ms, chunk.height) == (99, 0)


def test_writer_stops_at_its_range_and_counts_old_and_new_records_apart():
    batches = data(1, 2), marker(3, 1), data(4), marker(5, 1), gap(0, 1, leader_epoch=0), data(9)

    chunk, writer = written(batches, range(6), new_from=3)

    assert (chunk.end_offset, chunk.records, chunk.max_timestamp_ms) == (6, 3, 5)
    assert (writer.old_records, writer.new_records, writer.last_batch.last_offset) == (2, 2, 4)


def test_empty_chunk_has_no_size_and_no_time():
    chunk = empty_chunk(range(3, 5), ObjectNames(256, 1, "u"))

    assert chunk.name == f"000001/{3:020}-256-1-u-0.log"
    assert (chunk.size_bytes, chunk.chunk_bytes, chunk.crc32c, chunk.height) == (0, 0, 0, 0)
    assert chunk.max_timestamp_ms == chunk.first_record_ms == chunk.newest_ms == -1


def test_page_is_higher_than_its_entries_and_has_their_first_and_latest_times():
    entries = entry(0, 1, time_ms=5), entry(1, 2, time_ms=9, height=2), entry(2, 3, time_ms=7)

    page, _ = encode_page("p", entries)

    assert (page.height, page.first_record_ms, page.max_timestamp_ms, page.newest_ms) == (
        3,
        5,
        9,
        9,
    )


@in_virtual_time
async def test_lookups_end_exactly_at_the_bounds_of_a_page():
    chunks = [entry(offset, offset + 2, time_ms=offset) for offset in (2, 4)]
    page, _ = encode_page("p", chunks)

    async def load(_page):
        return chunks

    assert [len(await path_to(page, offset, load)) for offset in (1, 2, 5, 6)] == [0, 2, 2, 0]
    ranges = range(2), range(2, 6), range(2, 4), range(3, 3), range(6, 9)
    assert [[c async for c in covering(page, each, load)] for each in ranges] == [
        [],
        [page],
        chunks[:1],
        [],
        [],
    ]
    limits = (2, 0), (3, 0), (0, 1)
    assert [
        await first_kept(page, load, now_ms=99, expired_before_ms=ms, excess_bytes=size)
        for ms, size in limits
    ] == [2, 4, 4]


def test_only_a_directory_that_is_named_by_an_id_belongs_to_a_topic():
    assert [bool(topic_in(name)) for name in ("A" * 22 + "/", "A" * 23, "claims/")] == [
        True,
        False,
        False,
    ]
