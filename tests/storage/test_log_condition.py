"""A log says whether it may lack what it once had, and does not forget it over restarts."""

import pytest

from ottla.model.ids import BrokerEpoch, LeaderEpoch, Offset
from ottla.model.log_condition import LogCondition, StoppedLog
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.log.log import PartitionLog
from ottla.storage.segment.damage import DamagedLogError
from simulation.machines.disk import SimulatedDisk
from tests.storage.data_directories import (
    CONFIG,
    DATA,
    TOPIC,
    WALL_MS,
    WEB,
    append,
    batches,
    new_disk,
    start,
    started,
    stop,
)
from tests.storage.world import World

LOG = DATA / "web-0" / "00000000000000000000.log"
SMALL = {"segment_bytes": 100_000}


def cut(disk: SimulatedDisk, path_of: PartitionLog, size: int) -> None:
    """Take the end of a log's first segment away, as a disk or a person may."""
    file = disk.open(path_of.directory / "00000000000000000000.log")
    file.truncate(size)
    file.sync()


def position_of(log: PartitionLog, offset: int) -> int:
    read = log.read(Offset(0), max_bytes=1 << 20, end_offset=Offset(offset))
    assert read is not None
    return len(read.records)


# --- After a clean stop -------------------------------------------------------------------


def test_log_that_is_as_it_was_left_is_complete() -> None:
    world = World()
    world.append_each(5)
    world.restart()

    assert world.log.recovery.condition is LogCondition.COMPLETE


def test_log_that_lost_whole_batches_since_the_clean_stop_is_damaged() -> None:
    world = World(**SMALL)
    world.append_each(9)
    shorter = position_of(world.log, 6)
    world.log.close()
    world.checkpoint()
    cut(world.disk, world.log, shorter)

    with pytest.raises(
        DamagedLogError, match=r"offset 6\): the log ends there, but .* below 9 was"
    ):
        world.open(clean=True)


def test_log_that_lost_all_segments_since_the_clean_stop_is_damaged() -> None:
    world = World()
    world.append_each(9)
    world.log.close()
    world.checkpoint()
    world.disk.remove(world.file(0, ".log"))

    with pytest.raises(DamagedLogError, match="there is no segment"):
        world.open(clean=True)


def test_log_that_is_longer_than_at_the_clean_stop_is_recovered_whole() -> None:
    world = World()
    world.append_each(5)
    world.log.close()
    world.checkpoint()
    world.log = world.open(clean=True)
    world.append_each(4)
    world.log.flush()
    world.log.abandon()

    log = world.open(clean=True)

    assert (log.log_end_offset, log.recovery.condition) == (9, LogCondition.RECOVERED)


# --- After a crash ------------------------------------------------------------------------


def test_log_that_was_killed_is_recovered() -> None:
    world = World()
    world.append_each(5)
    world.kill()

    assert world.log.recovery.condition is LogCondition.RECOVERED


def flipped(world: World, offset: int, *, inside: int = 70) -> int:
    """Kill the log and turn a bit of the batch at ``offset``; return the log's size before."""
    position = position_of(world.log, offset)
    world.log.flush()
    size = world.log.size_bytes
    world.log.abandon()
    world.disk.flip_bit(world.file(0, ".log"), position + inside)
    world.log = world.open(clean=False)
    return size


@pytest.mark.parametrize("inside", [8, 11, 16, 70], ids=["length", "length", "magic", "records"])
def test_log_whose_damage_has_sound_batches_behind_it_is_suspect(inside: int) -> None:
    world = World(**SMALL)
    world.append_each(9, size=50)
    flipped(world, 4, inside=inside)

    cut_off = world.log.recovery.cut
    assert world.log.recovery.condition is LogCondition.SUSPECT
    assert cut_off is not None
    assert (cut_off.offset, cut_off.sound_end) == (4, 9)


@pytest.mark.parametrize("clean", [True, False])
def test_suspect_log_stays_suspect_until_it_is_filled_up_again(*, clean: bool) -> None:
    world = World(**SMALL)
    world.append_each(9, size=50)
    flipped(world, 4)
    again = world.restart if clean else world.kill

    again()
    before = world.log.recovery.condition
    world.append_each(5)
    again()
    after = world.log.recovery.condition

    assert before is LogCondition.SUSPECT
    assert after is (LogCondition.COMPLETE if clean else LogCondition.RECOVERED)


# --- What the directory's checkpoints say ---------------------------------------------------


def stopped(disk: SimulatedDisk, *, clean: bool = True) -> None:
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    append(log, 5)
    log.flush()
    if clean:
        stop(manager)
    else:
        manager.checkpoint({})
        manager.abandon()


def condition(manager: LogManager) -> LogCondition | None:
    return manager.condition(WEB)


@pytest.mark.parametrize("clean", [True, False])
@pytest.mark.parametrize("damaged", [True, False], ids=["damaged", "missing"])
def test_log_is_suspect_if_its_end_is_unknown(*, clean: bool, damaged: bool) -> None:
    disk = new_disk()
    stopped(disk, clean=clean)
    checkpoint = DATA / "recovery-point-offset-checkpoint"
    disk.remove(checkpoint)
    if damaged:
        disk.replace(checkpoint, b"garbage")

    manager, report = start(disk)

    assert (report.clean, report.stopped_broker_epoch) == (False, None)
    assert condition(manager) is LogCondition.SUSPECT


def test_log_whose_checkpoint_was_lost_stays_suspect_at_the_next_start() -> None:
    disk = new_disk()
    stopped(disk)
    disk.remove(DATA / "recovery-point-offset-checkpoint")
    stop(started(disk))

    assert condition(started(disk)) is LogCondition.SUSPECT


def test_log_that_a_clean_stop_did_not_know_is_suspect() -> None:
    disk = new_disk()
    stopped(disk)
    disk.rename(DATA / "web-0", DATA / "web-1")

    manager = started(disk)

    assert manager.condition(WEB._replace(partition=1)) is LogCondition.SUSPECT


@pytest.mark.parametrize(
    ("previous_epoch", "expected"), [(3, LogCondition.COMPLETE), (5, LogCondition.SUSPECT)]
)
def test_older_copy_of_a_directory_stays_suspect_at_the_next_start(
    previous_epoch: int, expected: LogCondition
) -> None:
    disk = new_disk()
    stopped(disk)
    manager = started(disk)

    manager.compare_incarnation(BrokerEpoch(previous_epoch))
    stop(manager)

    assert condition(started(disk)) is expected


def test_log_that_was_killed_before_the_first_checkpoint_is_not_suspect() -> None:
    disk = new_disk()
    manager = started(disk)
    append(manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS), 5)
    manager.abandon()

    assert condition(started(disk)) is LogCondition.RECOVERED


def test_log_that_cannot_be_opened_counts_as_damaged() -> None:
    disk = new_disk()
    stopped(disk)
    disk.remove(LOG)

    manager = started(disk)

    assert WEB in manager.offline
    assert condition(manager) is LogCondition.DAMAGED


# --- What a damaged log held at the clean stop ---------------------------------------------


def damaged_after_a_stop(*, epoch: int | None = 3) -> SimulatedDisk:
    disk = new_disk()
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    log.append(batches(3), leader_epoch=LeaderEpoch(4), now_ms=WALL_MS)
    stop(manager, epoch=epoch)
    cut(disk, log, disk.open(LOG).size - 10)
    disk.remove(DATA / "web-0" / "leader-epoch-checkpoint")
    return disk


def test_end_and_epoch_of_a_damaged_log_are_known_until_it_is_replaced() -> None:
    manager = started(damaged_after_a_stop())
    assert manager.at_clean_stop(WEB) == StoppedLog(0, 3, 4)

    manager.replace_damaged(WEB)
    manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)

    assert manager.at_clean_stop(WEB) is None


def test_nothing_is_known_of_a_damaged_log_after_an_unclean_stop() -> None:
    assert started(damaged_after_a_stop(epoch=None)).at_clean_stop(WEB) is None


def test_epoch_that_was_altered_since_the_stop_is_not_believed() -> None:
    disk, marker = damaged_after_a_stop(), DATA / ".kafka_cleanshutdown"
    assert b"web 0 4" in disk.read(marker)
    disk.replace(marker, disk.read(marker).replace(b"web 0 4", b"web 0 5"))

    assert started(disk).at_clean_stop(WEB) is None
