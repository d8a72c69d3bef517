"""A directory is checked by hand: what is wrong is found, and a broker at work is no damage."""

from pathlib import Path

import pytest

from ottla.model.ids import Offset
from ottla.model.replacing import replace
from ottla.storage.dump.verification import verify
from simulation.machines.disk import SimulatedDisk, SimulatedFile
from tests.storage.data_directories import (
    CONFIG,
    DATA,
    TOPIC,
    WALL_MS,
    WEB,
    append,
    new_disk,
    started,
    stop,
)

PARTITION = DATA / "web-0"


def findings(disk: SimulatedDisk, path: Path = DATA) -> list[str]:
    return [
        str(finding) for verified in verify(path, file_system=disk) for finding in verified.findings
    ]


@pytest.fixture
def disk() -> SimulatedDisk:
    disk = new_disk()
    manager = started(disk)
    config = replace(CONFIG, index_interval_bytes=200)
    append(manager.create(WEB, TOPIC, config, wall_ms=WALL_MS), 30)
    stop(manager, web=30)
    return disk


def logs(disk: SimulatedDisk) -> list[str]:
    return [name for name in disk.list(PARTITION) if name.endswith(".log")]


def test_sound_directory_is_counted_and_left_as_it_is(disk: SimulatedDisk) -> None:
    operations = disk.operations

    done = list(verify(DATA, file_system=disk))

    assert sum(verified.records for verified in done) == 30
    assert sum(verified.partitions for verified in done) == 1
    assert not [finding for verified in done for finding in verified.findings]
    assert disk.operations == operations


@pytest.mark.parametrize("suffix", [".log", ".index", ".timeindex", ".snapshot"])
def test_flipped_bit_is_found(disk: SimulatedDisk, suffix: str) -> None:
    name = next(
        name
        for name in disk.list(PARTITION)
        if name.endswith(suffix) and disk.open(PARTITION / name).size
    )
    disk.flip_bit(PARTITION / name, disk.open(PARTITION / name).size - 5)

    assert any(name in finding for finding in findings(disk, PARTITION))


def test_log_that_ends_before_its_checkpoint_is_found(disk: SimulatedDisk) -> None:
    disk.open(PARTITION / logs(disk)[-1]).truncate(0)

    assert any("but everything below 30 was synced" in finding for finding in findings(disk))


def test_missing_segment_is_found(disk: SimulatedDisk) -> None:
    disk.remove(PARTITION / logs(disk)[1])

    assert any("is not contiguous: offset" in finding for finding in findings(disk))


def test_missing_first_segment_is_found(disk: SimulatedDisk) -> None:
    disk.remove(PARTITION / logs(disk)[0])

    assert any(
        "the log starts at 0, but its first segment" in finding for finding in findings(disk)
    )


def test_missing_partition_is_found(disk: SimulatedDisk) -> None:
    disk.remove(PARTITION)

    assert findings(disk) == [f"{PARTITION}: it is missing, but it had records"]


def test_damaged_checkpoint_is_found(disk: SimulatedDisk) -> None:
    disk.replace(DATA / "replication-offset-checkpoint", b"garbage")

    assert any("replication-offset-checkpoint" in finding for finding in findings(disk))


class BusyDisk(SimulatedDisk):
    """One on which a batch is finished while the log is read."""

    rest: bytes = b""
    opened: int = 0

    def open(self, path: Path, *, create: bool = False) -> SimulatedFile:
        file = super().open(path, create=create)
        if self.rest and path.suffix == ".log":
            self.opened += 1
            if self.opened > 4:
                rest, self.rest = self.rest, b""
                file.append([rest])
        return file


def test_batch_that_is_being_written_is_no_damage() -> None:
    disk = BusyDisk(seed=1)
    disk.make_directory(DATA.parent)
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    append(log, 2)
    path = PARTITION / logs(disk)[-1]
    read = log.read(Offset(1), max_bytes=1000, end_offset=Offset(2))
    assert read is not None
    content = bytes(read.records)
    file = disk.open(path)
    file.truncate(file.size - len(content) + 50)
    disk.rest = content[50:]

    assert findings(disk) == []
    assert disk.rest == b""
