"""Segments become chunks with verified, unchanged batches; the upload process does the same."""

import pytest

from ottla.cluster.replicas.archive.cutting import UploadJob, upload
from ottla.cluster.replicas.archive.process import UploadProcess
from ottla.common.record.batch import split_batches
from ottla.common.record.reader import iterate_records
from ottla.common.runtime.posix import PosixFileSystem
from ottla.model.errors import CorruptMessageError
from ottla.model.replacing import replace
from ottla.storage.compaction.rules import Aborted, SegmentToCompact
from simulation.machines.store import SimulatedStore
from tests.cluster.world import START_MS
from tests.support.batches import batch

UPLOADED_MS = START_MS + 5_000


def job_for(directory, batches, **changes):
    """Write the batches as one segment."""
    content, offset = b"", 0
    for each in batches:
        content += offset.to_bytes(8, "big") + bytes(each)[8:]
        offset += split_batches(each)[0].header.record_count
    (directory / f"{0:020}.log").write_bytes(content)
    segment = SegmentToCompact(base_offset=0, next_offset=offset, size_bytes=len(content))
    job = UploadJob(
        log_directory=str(directory),
        segments=(segment,),
        start_offset=0,
        aborted=(),
        directory="partition",
        version=1,
        leader_epoch=0,
        unique="u",
        arrivals_ms=(UPLOADED_MS,),
        chunk_bytes=200,
    )
    return replace(job, **changes)


async def uploaded(job):
    store = SimulatedStore()
    chunks = [
        each async for each in upload(job, file_system=PosixFileSystem(), store=store.client())
    ]
    return chunks, b"".join(store.objects[f"partition/{each.name}"] for each in chunks)


async def test_chunks_have_the_bytes_of_the_segment_also_with_a_batch_larger_than_a_chunk(tmp_path):
    job = job_for(tmp_path, [batch(b"v" * size) for size in (1, 50, 900, 3, 3, 3, 3)])

    chunks, content = await uploaded(job)

    assert len(chunks) > 1
    assert content == (tmp_path / f"{0:020}.log").read_bytes()


async def test_deleted_records_of_the_first_batch_are_not_uploaded(tmp_path):
    job = job_for(tmp_path, [batch(b"a"), batch(b"b", b"c"), batch(b"d")], start_offset=2)

    _, content = await uploaded(job)

    records = [record for each in split_batches(content) for record in iterate_records(each)]
    assert [(record.offset, record.value) for record in records] == [(2, b"c"), (3, b"d")]


async def test_chunk_of_aborted_records_is_empty_and_does_not_expire_at_once(tmp_path):
    """A consumer that has not reached it would be out of range."""
    sent = batch(b"a", producer_id=7, producer_epoch=0, sequence=0, transactional=True)
    aborted = Aborted(producer_id=7, first_offset=0, last_offset=1)

    (chunk,), content = await uploaded(job_for(tmp_path, [sent], aborted=(aborted,)))

    assert (content, chunk.end_offset, chunk.newest_ms) == (b"", 1, UPLOADED_MS)


@pytest.mark.parametrize("position", [7, 11, -1], ids=["offset", "length", "record"])
async def test_damaged_batch_is_not_uploaded(tmp_path, position):
    job, path = job_for(tmp_path, [batch(), batch()]), tmp_path / f"{0:020}.log"
    content = bytearray(path.read_bytes())
    content[position] ^= 0x40
    path.write_bytes(content)

    with pytest.raises(CorruptMessageError, match="no valid batch at offset"):
        await uploaded(job)


@pytest.mark.extended
@pytest.mark.integration
async def test_process_reports_a_failure_and_then_does_the_next_job(tmp_path):
    job, chunks = job_for(tmp_path, [batch()] * 9), []
    process = UploadProcess(str(tmp_path / "store"), gives_way=False)

    def take(chunk):
        chunks.append(chunk)
        return True

    try:
        failed = await process.run(replace(job, log_directory=str(tmp_path / "gone")), take)
        done = await process.run(job, take)
    finally:
        await process.stop()

    assert failed.is_of_log
    assert not done.failure
    assert chunks == (await uploaded(job))[0]
