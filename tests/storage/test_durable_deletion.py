"""What was deleted stays deleted, and a lost beginning is distinguished from a deleted one."""

import errno

import pytest

from ottla.model.errors import StorageError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.log_condition import LogCondition
from ottla.storage.directory.log_creation import NewLog
from ottla.storage.directory.log_manager import LogManager
from simulation.machines.disk import SimulatedDisk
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


@pytest.fixture
def disk() -> SimulatedDisk:
    return new_disk()


def test_deletion_after_a_new_lower_start_is_kept_in_a_crash(disk: SimulatedDisk) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    log.start_at(Offset(28), now_ms=WALL_MS)
    log.start_at(Offset(27), now_ms=WALL_MS)
    append(log, 5)
    log.delete_records_before(Offset(28))
    log.flush()

    manager.retention.checkpoint_log_starts()
    disk.crash()

    assert started(disk).logs[WEB].log_start_offset == 28


def test_records_deleted_on_request_do_not_come_back_after_a_crash(disk: SimulatedDisk) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    append(log, 5)
    log.flush()
    log.delete_records_before(Offset(3))
    manager.retention.checkpoint_log_starts()
    disk.crash()

    assert started(disk).logs[WEB].log_start_offset == 3


def test_deletion_before_the_first_checkpoint_makes_no_log_suspect(disk: SimulatedDisk) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    append(log, 5)
    log.flush()
    log.delete_records_before(Offset(3))
    manager.retention.checkpoint_log_starts()
    disk.crash()

    assert started(disk).logs[WEB].recovery.condition is LogCondition.RECOVERED


def test_log_starts_of_all_partitions_are_made_durable_with_one_file(disk: SimulatedDisk) -> None:
    manager = started(disk)
    manager.checkpoint({})
    wanted = [NewLog(TopicPartition("many", number), TOPIC, CONFIG) for number in range(20)]
    for log in manager.create_all(wanted, wall_ms=WALL_MS):
        assert not isinstance(log, StorageError)
        append(log, 5)
        log.delete_records_before(Offset(3))
    before = disk.counts["sync"]

    manager.retention.checkpoint_log_starts()
    manager.retention.checkpoint_log_starts()

    assert disk.counts["sync"] - before == 1


def test_log_starts_that_cannot_be_written_are_an_error(disk: SimulatedDisk) -> None:
    manager = started(disk)
    disk.fail("sync", errno.EIO, name_suffix="log-start-offset-checkpoint.tmp")

    with pytest.raises(StorageError, match="writing the log start offsets of /var/data failed"):
        manager.retention.checkpoint_log_starts()


def with_deleted_segments(disk: SimulatedDisk) -> LogManager:
    """Delete the first segments of a log, and leave their files waiting for their removal."""
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    append(log, 30)
    log.flush()
    manager.checkpoint({WEB: Offset(30)})
    manager.retention.remove_later(log.delete_records_before(Offset(18)), due_ms=60)
    return manager


def bases(disk: SimulatedDisk) -> list[int]:
    names = disk.list(DATA / "web-0")
    return [int(name.removesuffix(".log")) for name in names if name.endswith(".log")]


def test_files_of_deleted_segments_go_after_the_log_start_is_durable(disk: SimulatedDisk) -> None:
    manager = with_deleted_segments(disk)
    for removal in manager.retention.take_due_removals(now_ms=60):
        removal.run()
    disk.crash()

    again = started(disk)

    assert again.offline == {}
    assert again.logs[WEB].log_start_offset == 18


def test_files_of_deleted_segments_go_although_the_disk_is_full(disk: SimulatedDisk) -> None:
    manager = with_deleted_segments(disk)
    disk.capacity_bytes = 0
    used = disk.usable_bytes(DATA)[0]
    assert used == 0
    [removal] = manager.retention.take_due_removals(now_ms=60)
    disk.capacity_bytes = sum(
        disk.open(DATA / "web-0" / name).size for name in disk.list(DATA / "web-0")
    )

    removal.run()

    assert not [name for name in disk.list(DATA / "web-0") if name.endswith(".deleted")]


def test_deleted_segments_that_were_not_removed_go_at_the_next_start(disk: SimulatedDisk) -> None:
    with_deleted_segments(disk).abandon()

    manager = started(disk)

    assert manager.logs[WEB].log_start_offset >= bases(disk)[0] > 0
    assert not [name for name in disk.list(DATA / "web-0") if name.endswith(".deleted")]


@pytest.mark.parametrize("clean", [True, False])
def test_first_segment_that_was_lost_is_not_taken_for_deleted(
    disk: SimulatedDisk, *, clean: bool
) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    append(log, 30)
    log.flush()
    if clean:
        stop(manager, web=30)
    else:
        manager.checkpoint({WEB: Offset(30)})
        manager.abandon()
    disk.remove(DATA / "web-0" / "00000000000000000000.log")

    assert "where the log starts, is missing" in str(started(disk).offline[WEB])
