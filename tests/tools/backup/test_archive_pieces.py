"""A backup yields the batches that a lost chunk of the archive had, and never aborted ones."""

import pytest

from ottla.common.record.batch import split_batches
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.model.archive_repair import ArchiveFault
from ottla.storage.chunks.batches import batches_in
from ottla.tools.backup.archive_pieces import pieces_in
from tests.support.batches import batch
from tests.support.virtual_time import in_virtual_time
from tests.tools.backup.scripted import Scripted


def transaction(*, aborted):
    producer = {"producer_id": 7, "producer_epoch": 0, "timestamp_ms": 1}
    (records,) = split_batches(batch(sequence=0, transactional=True, **producer))
    return records, marker_batch(MarkerRecord(aborted=aborted, coordinator_epoch=0), **producer)


@pytest.mark.parametrize(
    ("name", "offsets", "damaged", "expected"),
    [
        pytest.param("a.log", range(5), None, [[0, 2, 3, 4], [0, 3]], id="uploaded or restored"),
        pytest.param("a.log", range(2), None, [[0], [0]], id="aborted after the chunk"),
        pytest.param("a.log", range(2), 2, [], id="unknown outcome"),
        pytest.param("a.log", range(4, 6), None, [], id="only a part"),
        pytest.param("a.missing", range(9), 0, [[], [2], [3], [4]], id="placeholder"),
    ],
)
@in_virtual_time
async def test_pieces_have_the_committed_batches(name, offsets, damaged, expected):
    cluster = Scripted()
    cluster.write(1, *transaction(aborted=True), *transaction(aborted=False))
    chunks = (await cluster.back_up()).topic("web").partitions[0].chunks
    if damaged is not None:
        cluster.store.remove_files([chunks[damaged].file.name])
    lost = ArchiveFault(name=name, start_offset=offsets.start, end_offset=offsets.stop, problem="")

    pieces = pieces_in(cluster.store, chunks, lost)

    assert [
        [it.header.base_offset for it in batches_in(each.batches)] for each in pieces
    ] == expected
