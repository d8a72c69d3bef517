"""No series of crashes makes a partition that was given up look lost, or its successor damaged."""

import errno

import pytest

from ottla.model.ids import Offset
from tests.storage.crash_states import EnumeratingDisk, check_every_crash
from tests.storage.data_directories import (
    CONFIG,
    DATA,
    OTHER_TOPIC,
    TOPIC,
    WALL_MS,
    WEB,
    append,
    started,
)


@pytest.fixture
def disk():
    disk = EnumeratingDisk(seed=1)
    disk.make_directory(DATA.parent)
    disk.settle()
    return disk


@pytest.fixture
def manager(disk):
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    append(log, 9)
    log.flush()
    manager.checkpoint({WEB: Offset(9)})
    disk.settle()
    return manager


def nothing_looks_lost(disk):
    manager = started(disk)
    assert manager.offline == {}
    if manager.topic_id(WEB) == TOPIC:
        assert (manager.logs[WEB].log_start_offset, manager.logs[WEB].log_end_offset) == (0, 9)
    elif WEB in manager.logs:
        assert (manager.logs[WEB].log_end_offset, manager.known_high_watermark(WEB)) == (0, 0)


@pytest.mark.extended
@pytest.mark.parametrize("is_durable", [True, False], ids=["power cut", "killed"])
def test_start_that_removes_a_deleted_partition_may_crash_anywhere(disk, manager, is_durable):
    manager.delete(WEB, now_ms=0)
    manager.abandon()
    if is_durable:
        disk.settle()

    check_every_crash(disk, lambda: started(disk), during=nothing_looks_lost)

    assert not [name for name in disk.list(DATA) if name.startswith("web")]


def test_start_on_a_full_disk_keeps_the_name_of_a_deleted_partition_but_not_its_segments(
    disk, manager
):
    manager.delete(WEB, now_ms=0)
    manager.abandon()
    disk.fail("append", errno.ENOSPC)

    started(disk).abandon()

    [name] = [name for name in disk.list(DATA) if name.startswith("web")]
    assert not [each for each in disk.list(DATA / name) if each.endswith(".log")]
    nothing_looks_lost(disk)


def test_deletion_of_an_earlier_topic_does_not_erase_the_checkpoint_of_its_successor(disk, manager):
    manager.delete(WEB, now_ms=0)
    log = manager.create(WEB, OTHER_TOPIC, CONFIG, wall_ms=WALL_MS)
    append(log, 3)
    log.flush()
    manager.checkpoint({WEB: Offset(3)})
    manager.abandon()

    assert started(disk).known_high_watermark(WEB) == 3


def test_recreation_of_a_topic_may_crash_anywhere(disk, manager):
    manager.delete(WEB, now_ms=0)

    check_every_crash(
        disk,
        lambda: manager.create(WEB, OTHER_TOPIC, CONFIG, wall_ms=WALL_MS),
        during=nothing_looks_lost,
    )


def test_setting_a_stray_partition_aside_may_crash_anywhere(disk, manager):
    check_every_crash(disk, lambda: manager.set_aside(WEB), during=nothing_looks_lost)
