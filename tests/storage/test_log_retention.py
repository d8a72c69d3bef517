"""Old segments leave a log that is in use, at once, and the disk after the delay."""

import pytest

from ottla.model.errors import OffsetOutOfRangeError
from ottla.model.ids import Offset
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.log_config import LogConfig
from simulation.machines.disk import SimulatedDisk
from tests.storage.data_directories import DATA, TOPIC, WALL_MS, WEB, append, new_disk, started
from tests.storage.world import batch


@pytest.fixture
def disk() -> SimulatedDisk:
    return new_disk()


def retain(manager: LogManager, *, high_watermark: int) -> int:
    """Do what a broker does from time to time; return how many logs lost something."""
    plans = manager.retention.plan({WEB: Offset(high_watermark)}, wall_ms=WALL_MS)
    for plan in plans:
        removed = manager.retention.retain(plan, wall_ms=WALL_MS)
        assert removed is not None
        manager.retention.remove_later(removed, due_ms=60)
    return len(plans)


def log_files(disk: SimulatedDisk) -> list[str]:
    return [name for name in disk.list(DATA / "web-0") if ".log" in name]


def test_old_segments_leave_the_log_at_once_and_the_disk_after_the_delay(
    disk: SimulatedDisk,
) -> None:
    manager = started(disk)
    config = LogConfig(segment_bytes=1000, retention_ms=500)
    log = manager.create(WEB, TOPIC, config, wall_ms=WALL_MS)
    append(log, 10, age_ms=1000)
    append(log, 10, age_ms=0)
    before = len(log_files(disk))

    assert retain(manager, high_watermark=20) == 1

    assert 0 < log.log_start_offset <= 10
    assert len(log_files(disk)) == before
    for removal in manager.retention.take_due_removals(now_ms=60):
        removal.run()
    assert len(log_files(disk)) == log.segment_count < before


def test_log_too_large_loses_its_oldest_segments(disk: SimulatedDisk) -> None:
    manager = started(disk)
    config = LogConfig(segment_bytes=1000, retention_bytes=2000)
    log = manager.create(WEB, TOPIC, config, wall_ms=WALL_MS)
    append(log, 100)

    retain(manager, high_watermark=100)

    assert 2000 <= log.size_bytes < 3000


def test_active_segment_whose_records_are_all_old_is_rolled_and_goes(disk: SimulatedDisk) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, LogConfig(retention_ms=500), wall_ms=WALL_MS)
    append(log, 5, age_ms=1000)

    retain(manager, high_watermark=5)
    start_after_roll = log.log_start_offset
    retain(manager, high_watermark=5)

    assert (start_after_roll, log.log_end_offset, log.segment_count) == (5, 5, 1)


def test_planning_for_a_partition_that_is_deleted_meanwhile_is_no_disk_failure(
    disk: SimulatedDisk,
) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, LogConfig(retention_ms=500), wall_ms=WALL_MS)
    append(log, 5, age_ms=1000)
    disk.rename(log.directory, DATA / "web-0.deleted")

    manager.retention.plan({WEB: Offset(5)}, wall_ms=WALL_MS)

    assert log.failure is None


def test_active_segment_that_was_appended_to_since_the_plan_stays(disk: SimulatedDisk) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, LogConfig(retention_ms=500), wall_ms=WALL_MS)
    append(log, 5, age_ms=1000)
    [plan] = manager.retention.plan({WEB: Offset(5)}, wall_ms=WALL_MS)
    append(log)

    assert manager.retention.retain(plan, wall_ms=WALL_MS) is None
    assert log.log_start_offset == 0


def test_uncommitted_records_stay_however_old(disk: SimulatedDisk) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, LogConfig(retention_ms=500), wall_ms=WALL_MS)
    append(log, 5, age_ms=1000)

    assert retain(manager, high_watermark=4) == 0


def test_log_deleted_since_the_plan_is_left_alone(disk: SimulatedDisk) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, LogConfig(retention_ms=500), wall_ms=WALL_MS)
    append(log, 5, age_ms=1000)
    [plan] = manager.retention.plan({WEB: Offset(5)}, wall_ms=WALL_MS)
    manager.delete(WEB, now_ms=0)

    assert manager.retention.retain(plan, wall_ms=WALL_MS) is None


def test_log_whose_high_watermark_is_unknown_is_left_alone(disk: SimulatedDisk) -> None:
    manager = started(disk)
    append(manager.create(WEB, TOPIC, LogConfig(retention_ms=0), wall_ms=WALL_MS), age_ms=9)

    assert manager.retention.plan({}, wall_ms=WALL_MS) == []


def test_retained_log_starts_there_after_a_crash_too(disk: SimulatedDisk) -> None:
    manager = started(disk)
    log = manager.create(
        WEB, TOPIC, LogConfig(segment_bytes=1000, retention_bytes=2000), wall_ms=WALL_MS
    )
    append(log, 100)
    log.flush()
    retain(manager, high_watermark=100)
    for removal in manager.retention.take_due_removals(now_ms=60):
        removal.run()
    start_offset = log.log_start_offset
    disk.crash()

    assert started(disk).logs[WEB].log_start_offset == start_offset


@pytest.mark.parametrize(("deleted", "plans"), [(9, 0), (10, 1)])
def test_active_segment_goes_when_all_its_records_are_deleted(disk, deleted, plans) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, LogConfig(), wall_ms=WALL_MS)
    append(log, 10)
    log.delete_records_before(Offset(deleted))

    assert [retain(manager, high_watermark=10) for _ in range(3)] == [plans, plans, 0]
    assert (log.size_bytes == 0) == bool(plans)


def test_producers_are_known_after_a_crash_although_their_segments_are_gone(disk) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, LogConfig(retention_ms=0), wall_ms=WALL_MS)
    log.append([batch(producer=7, sequence=0, at_ms=0)], leader_epoch=0, now_ms=WALL_MS)
    log.flush()
    for _ in ("roll", "remove"):
        (plan,) = manager.retention.plan({WEB: Offset(1)}, wall_ms=2 * WALL_MS)
        manager.retention.remove_later(
            manager.retention.retain(plan, wall_ms=2 * WALL_MS), due_ms=0
        )
    for removal in manager.retention.take_due_removals(now_ms=0):
        removal.run()
    disk.crash()

    assert started(disk).logs[WEB].producer_states.last_sequence(7, 0) == 0


def test_verifying_deleted_offsets_fails_instead_of_making_no_progress(disk) -> None:
    log = started(disk).create(WEB, TOPIC, LogConfig(segment_bytes=1000), wall_ms=WALL_MS)
    append(log, 100)
    log.flush()
    log.delete_records_before(log.closed_end_offset)

    with pytest.raises(OffsetOutOfRangeError):
        log.verify(Offset(0), max_bytes=1000)


@pytest.mark.parametrize("seed", range(8))
def test_deleted_log_does_not_return_after_a_crash_once_its_files_are_removed(seed) -> None:
    disk = SimulatedDisk(seed=seed)
    disk.make_directory(DATA.parent)
    disk.settle()
    manager = started(disk)
    log = manager.create(WEB, TOPIC, LogConfig(file_delete_delay_ms=0), wall_ms=WALL_MS)
    append(log, 10)
    log.flush()
    manager.delete(WEB, now_ms=0)
    for removal in manager.retention.take_due_removals(now_ms=0):
        removal.run()
    disk.crash()

    assert not disk.exists(DATA / "web-0")
