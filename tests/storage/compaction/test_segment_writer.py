"""A compacted segment is written in bounded pieces, and unfinished ones leave no files behind."""

from pathlib import Path

import pytest

from ottla.common.record.batch import RecordBatch, restamped
from ottla.model.limits import MIB
from ottla.storage.compaction.segment_writer import SegmentWriter
from ottla.storage.format import POSITION_MAX
from simulation.machines.disk import SimulatedDisk
from tests.storage.compacting import keyed

DIRECTORY = Path("/")
LOG = DIRECTORY / f"{0:020d}.log.cleaned"


@pytest.fixture
def disk():
    return SimulatedDisk(seed=0)


def writer_on(disk):
    return SegmentWriter(DIRECTORY, 0, file_system=disk, index_interval_bytes=1, unchanged=None)


def keep(writer, offset, value=b"value"):
    parts = restamped(keyed((b"a", value)), base_offset=offset, leader_epoch=1)
    writer.keep(RecordBatch.at(b"".join(parts)), changed=True)


def test_files_of_a_killed_process_do_not_become_part_of_the_segment(disk):
    killed = writer_on(disk)
    killed.has_transactions()
    keep(killed, 0)
    killed.finish(1)

    writer_on(disk)

    assert list(disk.list(DIRECTORY)) == []


def test_large_segment_is_written_before_it_is_finished(disk):
    writer = writer_on(disk)
    keep(writer, 0, bytes(4 * MIB))
    written_bytes = writer.size_bytes

    keep(writer, 1)

    assert len(disk.read(LOG)) == written_bytes
    writer.finish(2)
    assert len(disk.read(LOG)) == writer.size_bytes


def test_discarded_segment_leaves_no_files(disk):
    writer = writer_on(disk)
    keep(writer, 0, bytes(4 * MIB))

    writer.discard()

    assert list(disk.list(DIRECTORY)) == []


def test_segment_cannot_grow_beyond_what_an_index_can_address(disk):
    writer = writer_on(disk)
    keep(writer, 0)
    writer.size_bytes = POSITION_MAX - writer.size_bytes
    keep(writer, 1)

    with pytest.raises(OSError, match="lower segment"):
        keep(writer, 2)
