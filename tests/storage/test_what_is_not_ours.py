"""Nothing is removed from a data directory but what is certainly ours and was deleted."""

from pathlib import Path

import pytest

from ottla.model.ids import Offset
from simulation.machines.disk import SimulatedDisk
from tests.storage.data_directories import (
    CONFIG,
    DATA,
    TOPIC,
    WALL_MS,
    WEB,
    append,
    claim,
    new_disk,
    start,
    started,
    stop,
)

DELETED = "web-0.00000000000000000000000000000007-delete"


@pytest.fixture
def disk() -> SimulatedDisk:
    disk = new_disk()
    claim(disk).abandon()
    return disk


def write(disk: SimulatedDisk, path: Path) -> None:
    disk.make_directory(path.parent)
    disk.replace(path, b"somebody needs this")


def test_backup_with_the_name_of_a_partition_is_left_alone(disk: SimulatedDisk) -> None:
    copied = DATA / "backup-2026" / "web-0" / "00000000000000000000.log"
    write(disk, copied)

    _, report = start(disk)

    assert disk.exists(copied)
    assert (report.opened, report.removed, report.ignored) == (0, (), ("backup-2026",))


def test_directory_with_a_foreign_log_is_no_partition(disk: SimulatedDisk) -> None:
    write(disk, DATA / "proxy-1" / "access.log")

    _, report = start(disk)

    assert disk.list(DATA / "proxy-1") == ["access.log"]
    assert (report.opened, report.ignored) == (0, ("proxy-1",))


def test_partition_whose_topic_id_was_half_written_was_never_created(disk: SimulatedDisk) -> None:
    write(disk, DATA / "web-0" / "partition.metadata.tmp")

    assert start(disk)[1].removed == ("web-0",)


@pytest.mark.parametrize("name", [f"notes{DELETED}", "web-0.7-delete", "old-delete"])
def test_names_that_only_end_like_a_deleted_partitions_mean_nothing(
    disk: SimulatedDisk, name: str
) -> None:
    path = DATA / name / "file"
    write(disk, path)

    start(disk)

    assert disk.exists(path)


def test_file_put_into_a_deleted_partition_stays(disk: SimulatedDisk) -> None:
    manager = started(disk)
    append(manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS), 30)
    write(disk, DATA / "web-0" / "notes.txt")
    manager.delete(WEB, now_ms=0)
    for removal in manager.retention.take_due_removals(now_ms=CONFIG.file_delete_delay_ms):
        removal.run()
    assert disk.list(DATA / DELETED) == ["notes.txt"]
    stop(manager)

    _, report = start(disk)

    assert disk.list(DATA / DELETED) == ["notes.txt"]
    assert (report.removed, report.ignored) == ((), (DELETED,))


@pytest.mark.parametrize(
    "name", ["notes.tmp", "copy.log.deleted", "00000000000000000000.log.bak", "web.deleted"]
)
def test_a_foreign_file_beside_a_log_stays(disk: SimulatedDisk, name: str) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    append(log, 30)
    write(disk, DATA / "web-0" / name)
    stop(manager)

    log_again = started(disk).logs[WEB]
    log_again.start_at(Offset(100), now_ms=WALL_MS)

    assert disk.exists(DATA / "web-0" / name)


def test_leftovers_that_are_removed_are_reported(disk: SimulatedDisk) -> None:
    manager = started(disk)
    append(manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS), 1)
    write(disk, DATA / "web-0" / "leader-epoch-checkpoint.tmp")
    manager.abandon()

    assert started(disk).logs[WEB].recovery.removed == ("leader-epoch-checkpoint.tmp",)
