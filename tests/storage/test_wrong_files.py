"""Whatever is wrong with the files of a directory, a start refuses with a message, or is right.

Each case is one file that was cut, altered, removed or brought back from an earlier day. Afterwards
a partition is offline, or says that it may lack records, or gives an error to readers, or has
exactly the records that it had.
"""

from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from ottla.common.record.batch import crc_matches
from ottla.model.errors import OttlaError
from ottla.model.ids import LeaderEpoch, Offset
from ottla.model.log_condition import LogCondition
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.log.log import PartitionLog
from simulation.machines.disk import SimulatedDisk
from tests.storage.data_directories import (
    CONFIG,
    DATA,
    TOPIC,
    WALL_MS,
    WEB,
    batches,
    new_disk,
    start,
    started,
    stop,
)
from tests.storage.world import batch, batches_in

RECORDS = 24
START = 2
CASES_PER_FILE = 4
Tree = dict[Path, bytes]


def write(manager: LogManager, count: int) -> None:
    log = manager.logs[WEB]
    for number in range(count):
        epoch = LeaderEpoch(log.log_end_offset // 10)
        plain = batches(1) if number % 2 else [batch(b"x" * 90, producer=7, sequence=number // 2)]
        log.append(plain, leader_epoch=epoch, now_ms=WALL_MS)
    log.flush()


def files_in(disk: SimulatedDisk, directory: Path) -> Iterator[Path]:
    for name in disk.list(directory):
        try:
            yield from files_in(disk, directory / name)
        except NotADirectoryError:
            yield directory / name


def saved(disk: SimulatedDisk) -> Tree:
    return {path: disk.read(path) for path in files_in(disk, DATA)}


def restored(tree: Tree) -> SimulatedDisk:
    disk = new_disk()
    for path, content in tree.items():
        disk.make_directory(path.parent)
        disk.open(path, create=True).append([content])
    disk.settle()
    return disk


def written(*, clean: bool) -> Tree:
    disk = new_disk()
    manager = started(disk)
    manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    write(manager, RECORDS)
    manager.logs[WEB].delete_records_before(Offset(START))
    if clean:
        stop(manager, web=RECORDS)
    else:
        manager.checkpoint({WEB: Offset(RECORDS)})
        manager.abandon()
    return saved(disk)


def is_refused_or_right(disk: SimulatedDisk) -> bool:
    try:
        manager, report = start(disk)
    except OttlaError:
        return True  # the whole directory, with a sentence
    log = manager.logs.get(WEB)
    if log is None:
        return WEB in manager.offline
    told = (
        report.damaged_checkpoints
        or log.recovery.condition is LogCondition.SUSPECT
        or manager.topic_id(WEB) != TOPIC
    )
    return bool(told) or is_right(log)


def is_right(log: PartitionLog) -> bool:
    try:
        read = list(batches_in(log))
    except OttlaError:
        return True
    if not all(map(crc_matches, read)):
        return True  # serving them checks the checksums
    epochs = [(entry.epoch, entry.start_offset) for entry in log.leader_epochs.entries]
    return (log.log_start_offset, log.log_end_offset, epochs) == (
        START,
        RECORDS,
        [(0, START), (1, 10), (2, 20)],
    )


CLEAN, KILLED = written(clean=True), written(clean=False)
FILES = sorted({path.relative_to(DATA) for path in (*CLEAN, *KILLED)} - {Path(".lock")})
TEXT_WITHOUT_CHECKSUM = {"log-start-offset-checkpoint", "leader-epoch-checkpoint"}


def trees_with(name: Path) -> list[Tree]:
    return [tree for tree in (CLEAN, KILLED) if DATA / name in tree]


@pytest.mark.parametrize("name", FILES, ids=str)
def test_missing_file(name: Path) -> None:
    for tree in trees_with(name):
        rest = {path: content for path, content in tree.items() if path != DATA / name}

        assert is_refused_or_right(restored(rest))


@pytest.mark.parametrize("name", FILES, ids=str)
def test_file_that_was_cut(name: Path) -> None:
    random = Random(str(name))
    for tree in trees_with(name):
        content = tree[DATA / name]
        for _ in range(CASES_PER_FILE if content else 0):
            size = random.randrange(len(content))

            assert is_refused_or_right(restored(tree | {DATA / name: content[:size]})), size


@pytest.mark.parametrize("name", FILES, ids=str)
def test_file_with_a_flipped_bit(name: Path) -> None:
    random = Random(str(name))
    for tree in trees_with(name):
        if tree is KILLED and name.name in TEXT_WITHOUT_CHECKSUM:
            continue  # a digit that became another one: only a clean stop has checksums
        content = tree[DATA / name]
        for _ in range(CASES_PER_FILE if content else 0):
            altered = bytearray(content)
            position = random.randrange(len(content))
            altered[position] ^= 1 << random.randrange(8)

            assert is_refused_or_right(restored(tree | {DATA / name: bytes(altered)})), position


def test_log_that_was_cut_between_batches_is_refused() -> None:
    last = max(path for path in CLEAN if path.suffix == ".log")
    first_batch = 12 + int.from_bytes(CLEAN[last][8:12], "big")

    for tree in (CLEAN, KILLED):
        manager = started(restored(tree | {last: tree[last][:first_batch]}))

        assert "below 24 was synced" in str(manager.offline[WEB])


def test_older_directory_is_known_by_the_epoch_of_its_stop() -> None:
    """What it lacks only the controller can know, which remembers the broker's later epoch."""
    disk = new_disk()
    manager = started(disk)
    manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    write(manager, 5)
    stop(manager, epoch=3)
    yesterday = saved(disk)
    manager = started(disk)
    write(manager, 5)
    stop(manager, epoch=4)

    manager, report = start(restored(yesterday))

    assert (report.stopped_broker_epoch, manager.logs[WEB].log_end_offset) == (3, 5)


def test_older_log_among_newer_checkpoints_is_refused() -> None:
    disk = new_disk()
    manager = started(disk)
    manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    write(manager, 5)
    stop(manager)
    yesterday = {path: content for path, content in saved(disk).items() if path.parent != DATA}
    manager = started(disk)
    write(manager, 5)
    stop(manager)

    today = {path: content for path, content in saved(disk).items() if path.parent == DATA}

    assert WEB in started(restored(today | yesterday)).offline
