"""A copied data directory is not taken for the one that the broker wrote to last."""

from pathlib import Path
from uuid import UUID

import pytest

from ottla.common.runtime.posix import PosixFileSystem
from ottla.model.ids import BrokerEpoch, BrokerId, LeaderEpoch
from ottla.model.log_condition import LogCondition
from ottla.storage.directory.log_manager import LogManager
from simulation.faults import wrong_files
from simulation.machines.disk import SimulatedDisk
from tests.storage.data_directories import CONFIG, DATA, TOPIC, WALL_MS, WEB, batches, new_disk

FIRST, SECOND, THIRD = UUID(int=1), UUID(int=2), UUID(int=3)


def claim(disk: SimulatedDisk, new_directory_id: UUID) -> LogManager:
    return LogManager.claim(
        DATA,
        file_system=disk,
        cluster_id="c",
        node_id=BrokerId(1),
        new_directory_id=new_directory_id,
    )


def opened(disk: SimulatedDisk, new_directory_id: UUID) -> LogManager:
    manager = claim(disk, new_directory_id)
    manager.open_all(lambda _: CONFIG, wall_ms=WALL_MS)
    return manager


@pytest.fixture
def disk() -> SimulatedDisk:
    """A broker wrote here and was killed."""
    disk = new_disk()
    manager = opened(disk, FIRST)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    for batch in batches(30):
        log.append([batch], leader_epoch=LeaderEpoch(0), now_ms=WALL_MS)
    manager.compare_incarnation(BrokerEpoch(0), epoch=BrokerEpoch(7))
    disk.settle()
    manager.abandon()
    return disk


def copy(disk: SimulatedDisk) -> None:
    wrong_files.restore(disk, DATA, wrong_files.save(disk, DATA), whole=True)


def test_directory_that_stays_where_it_is_is_no_copy(disk: SimulatedDisk) -> None:
    manager = opened(disk, SECOND)

    assert manager.meta.directory_id == FIRST
    assert manager.condition(WEB) is LogCondition.RECOVERED


def test_copy_has_an_id_of_its_own_and_logs_that_may_lack_their_ends(disk: SimulatedDisk) -> None:
    copy(disk)

    manager = opened(disk, SECOND)

    assert (manager.meta.directory_id, manager.meta.copied_from) == (SECOND, FIRST)
    assert manager.condition(WEB) is LogCondition.SUSPECT


def test_doubt_outlasts_the_next_crash(disk: SimulatedDisk) -> None:
    copy(disk)
    opened(disk, SECOND)
    disk.crash()

    manager = opened(disk, THIRD)

    assert (manager.meta.directory_id, manager.meta.copied_from) == (SECOND, FIRST)
    assert manager.condition(WEB) is LogCondition.SUSPECT


def test_copy_stays_one_if_the_broker_dies_before_it_has_opened_the_logs(
    disk: SimulatedDisk,
) -> None:
    copy(disk)
    claim(disk, SECOND)
    disk.crash()

    manager = opened(disk, THIRD)

    assert (manager.meta.directory_id, manager.meta.copied_from) == (THIRD, FIRST)
    assert manager.condition(WEB) is LogCondition.SUSPECT


def test_copy_that_the_cluster_knows_is_an_original(disk: SimulatedDisk) -> None:
    copy(disk)
    manager = opened(disk, SECOND)
    manager.compare_incarnation(BrokerEpoch(7), epoch=BrokerEpoch(9))
    manager.abandon()

    assert claim(disk, THIRD).meta.copied_from is None


def test_logs_that_an_earlier_broker_epoch_used_last_may_lack_their_ends(
    disk: SimulatedDisk,
) -> None:
    manager = opened(disk, SECOND)
    manager.compare_incarnation(BrokerEpoch(8), epoch=BrokerEpoch(9))
    manager.abandon()

    assert opened(disk, SECOND).condition(WEB) is LogCondition.SUSPECT


def test_file_is_distinguished_from_its_copy_on_a_real_disk(tmp_path: Path) -> None:
    file_system = PosixFileSystem()
    path, other = tmp_path / "file", tmp_path / "other"
    path.write_text("same")
    before = file_system.identity(path)
    path.chmod(0o600)
    path.rename(other)
    assert file_system.identity(other) == before

    other.rename(tmp_path / "old")
    other.write_text("same")

    assert file_system.identity(other) != before
