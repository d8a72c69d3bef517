"""Lost pages are rebuilt exactly, whatever was aborted, and large checks stay bounded."""

from random import Random

import pytest

from ottla.cluster.replicas.archive.building import empty_chunk, next_version
from ottla.cluster.replicas.archive.cutting import GatheredChunks
from ottla.cluster.replicas.archive.inspection import FAULTS_MAX, Inspection
from ottla.cluster.replicas.archive.survey import Survey
from ottla.model.archive import Archive
from ottla.model.archive_repair import ArchiveCheck, ArchiveReport
from ottla.storage.chunks.names import ObjectNames
from ottla.storage.chunks.writer import ChunkWriter
from simulation.machines.store import SimulatedStore
from tests.cluster.world import START_MS
from tests.support.batches import batch
from tests.support.virtual_time import in_virtual_time


async def committed(bucket, chunks, page_entries):
    change = await next_version(
        Archive(start_offset=0, end_offset=0),
        chunks,
        epochs=[(0, 0)],
        names=ObjectNames(1, 0, "u"),
        load=None,
        page_entries=page_entries,
    )
    for page in change.pages:
        bucket.put(f"web/{page.entry.name}", page.content)
    return change.archive


def chunks_with_gaps(bucket, random):
    """Each has three offsets, of which any are aborted."""
    names, gathered, made = ObjectNames(1, 0, "u"), GatheredChunks(), batch()
    for start in range(0, 45, 3):
        offsets = range(start, start + 3)
        writer = ChunkWriter(gathered, offsets, leaves_out=lambda _: random.random() < 0.6)
        content = b"".join(n.to_bytes(8) + made[8:12] + bytes(4) + made[16:] for n in offsets)
        writer.add(memoryview(content), offsets.stop)
        for entry, buffers in gathered.take(writer, names, arrived_ms=START_MS):
            bucket.put(f"web/{entry.name}", buffers)
            yield entry


@pytest.mark.parametrize("seed", range(20))
@in_virtual_time
async def test_aborted_offsets_are_not_taken_for_lost_chunks(seed):
    bucket, random = SimulatedStore(), Random(seed)
    chunks = list(chunks_with_gaps(bucket, random))
    archive = await committed(bucket, chunks, 3)
    pages = [each for each in bucket.objects if each.endswith(".page")]
    bucket.delete(random.sample(pages, random.randint(1, len(pages))))

    found = [each async for each in Survey(bucket.client(), "web", page_entries=3).chunks(archive)]

    assert [(it.name, it.offsets) for it in found] == [(it.name, it.offsets) for it in chunks]


@pytest.mark.parametrize(("is_current", "faults"), [(True, FAULTS_MAX), (False, 0)])
@in_virtual_time
async def test_check_stops_after_many_faults_or_at_an_object_that_became_garbage(
    is_current, faults
):
    async def ask(_entry):
        return is_current

    bucket, names, report = SimulatedStore(), ObjectNames(1, 0, "u"), ArchiveReport()
    lost = [empty_chunk(range(n, n + 1), names) for n in range(faults + 1)]
    found = Inspection(
        Survey(bucket.client(), "web"),
        await committed(bucket, lost, 64),
        ArchiveCheck(),
        report,
        cached={}.get,
        suspects=(),
        is_current=ask,
    )

    await found.run(lambda: 0)

    assert (len(found.faults), report.next_offset) == (faults, faults)
