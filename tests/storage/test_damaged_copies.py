"""A damaged log can be set aside and copied again, or opened with what is sound of it."""

import pytest

from ottla.model.errors import StorageError
from ottla.model.ids import Offset
from ottla.model.log_condition import LogCondition
from ottla.storage.directory.log_creation import NewLog
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.log.salvage import Loss
from simulation.machines.disk import SimulatedDisk
from tests.storage.data_directories import (
    CONFIG,
    DATA,
    ORDERS,
    TOPIC,
    WALL_MS,
    WEB,
    append,
    new_disk,
    start,
    started,
    stop,
)
from tests.storage.world import values_in

SEGMENT = DATA / "web-0" / "00000000000000000000.log"


@pytest.fixture
def disk() -> SimulatedDisk:
    return new_disk()


def damaged(disk: SimulatedDisk) -> LogManager:
    """Start with a log of 30 records, five in each segment, whose first segment lost its end."""
    manager = started(disk)
    append(manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS), 30)
    stop(manager, web=30)
    disk.flip_bit(DATA / "web-0" / last_segment(disk), 70)
    disk.remove(DATA / ".kafka_cleanshutdown")
    manager = started(disk)
    assert WEB in manager.offline
    return manager


def segments(disk: SimulatedDisk) -> list[str]:
    return [name for name in disk.list(DATA / "web-0") if name.endswith(".log")]


def last_segment(disk: SimulatedDisk) -> str:
    return segments(disk)[-1]


def size_of(disk: SimulatedDisk, name: str) -> int:
    return disk.open(DATA / "web-0" / name).size


# --- Replacing ------------------------------------------------------------------------------


def test_name_of_a_damaged_copy_is_free_for_the_new_one(disk: SimulatedDisk) -> None:
    manager = damaged(disk)

    kept_as = manager.replace_damaged(WEB)

    assert manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS).log_end_offset == 0
    assert "00000000000000000000.log" in disk.list(kept_as)


def test_damaged_copy_is_kept_over_restarts_and_is_no_partition(disk: SimulatedDisk) -> None:
    manager = damaged(disk)
    kept_as = manager.replace_damaged(WEB)
    manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    stop(manager)
    for _ in range(2):
        manager, report = start(disk)
        stop(manager)

    assert (report.opened, report.removed, report.damaged) == (1, (), (kept_as.name,))
    assert disk.exists(kept_as)


def test_damaged_copy_goes_when_the_new_one_is_in_sync(disk: SimulatedDisk) -> None:
    manager = damaged(disk)
    kept_as = manager.replace_damaged(WEB)
    manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    stop(manager)
    manager = started(disk)

    manager.kept.forget_damaged(ORDERS)
    kept = disk.exists(kept_as)
    manager.kept.forget_damaged(WEB)

    assert (kept, disk.exists(kept_as)) == (True, False)
    assert WEB in manager.logs


def test_copy_that_was_set_aside_does_not_come_back_after_a_crash(disk: SimulatedDisk) -> None:
    damaged(disk).replace_damaged(WEB)
    disk.crash()

    assert not disk.exists(DATA / "web-0")


def test_missing_copy_can_be_made_again(disk: SimulatedDisk) -> None:
    damaged(disk).abandon()
    disk.remove(DATA / "web-0")
    manager = started(disk)

    manager.replace_damaged(WEB)

    assert manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS).log_end_offset == 0


# --- Accepting what is lost -----------------------------------------------------------------


def test_accepted_log_keeps_what_lies_behind_the_damage(disk: SimulatedDisk) -> None:
    manager = damaged(disk)
    first = int(last_segment(disk).removesuffix(".log"))

    log = manager.accept_loss(NewLog(WEB, TOPIC, CONFIG), wall_ms=WALL_MS)

    assert log.recovery.lost == (Loss(first, first + 1),)
    assert [offset for offset, _ in values_in(log)] == [
        offset for offset in range(30) if offset != first
    ]
    assert log.log_end_offset == 30


def test_accepted_log_opens_as_any_other_from_then_on(disk: SimulatedDisk) -> None:
    manager = damaged(disk)
    append(manager.accept_loss(NewLog(WEB, TOPIC, CONFIG), wall_ms=WALL_MS), 2)
    disk.crash()
    manager = started(disk)

    assert manager.offline == {}
    assert manager.logs[WEB].log_end_offset >= 30


def test_missing_segments_are_lost_in_numbers(disk: SimulatedDisk) -> None:
    manager = started(disk)
    append(manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS), 30)
    stop(manager, web=30)
    first, second, third, fourth, *_, last = segments(disk)
    for name in (first, third, last):
        disk.remove(DATA / "web-0" / name)
    manager = started(disk)

    log = manager.accept_loss(NewLog(WEB, TOPIC, CONFIG), wall_ms=WALL_MS)

    bases = [int(name.removesuffix(".log")) for name in (second, third, fourth, last)]
    assert log.recovery.lost == (
        Loss(0, bases[0]),
        Loss(bases[1], bases[2]),
        Loss(bases[3], 30),
    )
    assert (log.log_start_offset, log.log_end_offset) == (bases[0], bases[3])


def test_accepted_log_does_not_bring_deleted_records_back(disk: SimulatedDisk) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    append(log, 30)
    log.delete_records_before(Offset(2))
    stop(manager, web=30)
    disk.open(DATA / "web-0" / last_segment(disk)).truncate(0)
    manager = started(disk)

    manager.accept_loss(NewLog(WEB, TOPIC, CONFIG), wall_ms=WALL_MS)
    manager.abandon()

    assert started(disk).logs[WEB].log_start_offset == 2


def test_loss_of_a_missing_directory_cannot_be_accepted(disk: SimulatedDisk) -> None:
    damaged(disk).abandon()
    disk.remove(DATA / "web-0")

    with pytest.raises(StorageError, match="no records of web-0"):
        started(disk).accept_loss(NewLog(WEB, TOPIC, CONFIG), wall_ms=WALL_MS)


@pytest.mark.parametrize("content", [None, b"garbage"])
def test_accepted_log_is_of_the_topic_that_has_its_name(
    disk: SimulatedDisk, content: bytes | None
) -> None:
    manager = started(disk)
    append(manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS), 5)
    stop(manager, web=5)
    metadata = DATA / "web-0" / "partition.metadata"
    disk.remove(metadata) if content is None else disk.replace(metadata, content)
    manager = started(disk)

    manager.accept_loss(NewLog(WEB, TOPIC, CONFIG), wall_ms=WALL_MS)
    manager.abandon()

    again = started(disk)
    assert (again.topic_id(WEB), again.logs[WEB].log_end_offset) == (TOPIC, 5)


def test_suspect_log_counts_as_sound_once_its_loss_is_accepted(disk: SimulatedDisk) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    append(log, 5)
    log.flush()
    manager.abandon()
    disk.flip_bit(SEGMENT, 70)
    manager = started(disk)
    before = manager.condition(WEB)

    accepted = manager.accept_loss(NewLog(WEB, TOPIC, CONFIG), wall_ms=WALL_MS)
    manager.abandon()

    assert (before, accepted.recovery.condition) == (LogCondition.SUSPECT, LogCondition.RECOVERED)
    assert accepted.recovery.lost == (Loss(0, 5),)
    assert started(disk).condition(WEB) is LogCondition.RECOVERED


def test_damage_of_an_open_log_is_accepted_too(disk: SimulatedDisk) -> None:
    manager = started(disk)
    append(manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS), 30)
    disk.flip_bit(SEGMENT, 70)

    log = manager.accept_loss(NewLog(WEB, TOPIC, CONFIG), wall_ms=WALL_MS)

    assert log.recovery.lost == (Loss(0, 1),)
    assert [offset for offset, _ in values_in(log)] == list(range(1, 30))
