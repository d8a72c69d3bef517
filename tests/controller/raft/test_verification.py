"""A flipped bit in the files of a metadata log is found, and half a group at the end is none."""

from pathlib import Path

import pytest

from ottla.common.runtime.read_only import ReadOnlyFileSystem
from ottla.controller.raft.journal import Journal
from ottla.controller.raft.messages import Entry
from ottla.controller.raft.snapshots import Snapshot, SnapshotId
from ottla.controller.raft.verification import read_journal, verify_metadata
from simulation.machines.disk import SimulatedDisk

METADATA = Path("/data/metadata")
JOURNAL = METADATA / "journal"
SNAPSHOT = METADATA / "snapshots" / SnapshotId(2, 1).file_name


@pytest.fixture
def disk() -> SimulatedDisk:
    disk = SimulatedDisk(seed=1)
    disk.make_directory(SNAPSHOT.parent)
    disk.replace(SNAPSHOT, Snapshot.of(SnapshotId(2, 1), b"state").content)
    journal = Journal.open(JOURNAL, file_system=disk, snapshot=None, fatal=pytest.fail)
    journal.set_term(1, None)
    for index in range(2, 6):
        journal.append(Entry(b"command", index, 1))
        journal.sync()
    journal.close()
    return disk


def wrong(disk: SimulatedDisk) -> list[Path]:
    return [file.path for file in verify_metadata(METADATA, file_system=disk) if file.reason]


def test_sound_files_are_read_and_left_alone(disk: SimulatedDisk) -> None:
    operations = disk.operations

    assert len(list(verify_metadata(METADATA, file_system=disk))) == 2
    assert wrong(disk) == []
    assert disk.operations == operations


@pytest.mark.parametrize("path", [JOURNAL, SNAPSHOT], ids=lambda path: path.name)
def test_flipped_bit_is_found(disk: SimulatedDisk, path: Path) -> None:
    disk.flip_bit(path, disk.open(path).size // 2)

    assert wrong(disk) == [path]


def test_group_that_is_being_written_is_no_damage(disk: SimulatedDisk) -> None:
    journal = disk.open(JOURNAL)
    journal.truncate(journal.size - 3)

    assert wrong(disk) == []


def test_lost_end_with_committed_entries_is_found(disk: SimulatedDisk) -> None:
    before = disk.read(JOURNAL)
    journal = Journal.open(JOURNAL, file_system=disk, snapshot=None, fatal=pytest.fail)
    journal.append(Entry(b"command", 6, 1))
    journal.sync()
    journal.set_commit_index(6)

    disk.replace(JOURNAL, before)

    assert wrong(disk) == [JOURNAL]


def test_directory_of_a_broker_that_never_ran_is_sound(disk: SimulatedDisk) -> None:
    assert list(verify_metadata(Path("/data/other"), file_system=disk)) == []


def test_rewriting_a_journal_that_a_tool_has_read_is_a_bug(tmp_path: Path) -> None:
    journal = read_journal(tmp_path, file_system=ReadOnlyFileSystem())
    journal.set_term(1, None)

    with pytest.raises(AssertionError, match="read-only: rewriting the metadata journal"):
        journal.restart_after(SnapshotId(2, 1))
