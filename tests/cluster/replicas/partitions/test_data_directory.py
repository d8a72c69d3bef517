"""A directory refuses records before its disk is full, and takes them again when there is room."""

from pathlib import Path

import pytest

from ottla.cluster.replicas.partitions.data_directory import DataDirectory, Use
from ottla.model.errors import DiskFullError, OutOfDescriptorsError, StorageError
from ottla.model.limits import MIB
from tests.support.outcomes import error_of


class Disk:
    """A directory on a disk of 1000 MiB, of which 80 are its reserve."""

    def __init__(self) -> None:
        self.free_mib = 500
        self.looks = 0
        self.changes: list[bool] = []
        self.directory = DataDirectory(
            Path("/data"),
            space=self._space,
            reserve_bytes=80 * MIB,
            changed=lambda: self.changes.append(self.directory.trouble is None),
        )

    def _space(self) -> tuple[int, int]:
        self.looks += 1
        return self.free_mib * MIB, 1000 * MIB


@pytest.fixture
def disk() -> Disk:
    return Disk()


def test_records_are_refused_that_would_take_the_reserve(disk: Disk) -> None:
    disk.free_mib = 81
    disk.directory.check_writable(1 * MIB)
    disk.free_mib = 80

    with pytest.raises(
        DiskFullError, match=r"has 80\.0 MiB left, 80\.0 MiB are reserved .* 100\.0 "
    ):
        disk.directory.check_writable(1 * MIB)


@pytest.mark.parametrize(
    ("use", "left_mib"),
    [(Use.RESULTS, 40), (Use.COPIES, 30), (Use.COORDINATION, 20), (Use.RELIEF, 10)],
)
def test_each_use_leaves_its_part_of_the_reserve_free(disk: Disk, use: Use, left_mib: int) -> None:
    disk.free_mib = 70

    assert disk.directory.available_bytes(use) == (70 - left_mib) * MIB
    for _ in range(70 - left_mib):
        disk.directory.check_writable(1 * MIB, use)
    with pytest.raises(DiskFullError):
        disk.directory.check_writable(1, use)
    assert disk.directory.rejected_uses == use + 1


def test_rejected_producers_take_nothing_of_the_reserve(disk: Disk) -> None:
    disk.free_mib = 40
    for _ in range(100):
        with pytest.raises(DiskFullError):
            disk.directory.check_writable(1 * MIB)

    disk.directory.check_writable(20 * MIB, Use.COORDINATION)


def test_space_that_is_freed_within_the_reserve_is_used_again(disk: Disk) -> None:
    disk.free_mib = 15
    disk.directory.look()
    disk.free_mib = 40
    disk.directory.look()

    assert error_of(disk.directory.check_writable, 1 * MIB, Use.COORDINATION) is None


def test_reserve_is_closed_from_a_failed_write_until_a_probe_succeeds(disk: Disk) -> None:
    disk.free_mib = 40
    disk.directory.fail(DiskFullError("no space left on device"))
    wants_probe = disk.directory.look()
    before = disk.directory.rejected_uses, disk.directory.take_unfinished()

    disk.directory.has_room()

    assert wants_probe
    assert before == (len(Use), False)
    assert (disk.directory.rejected_uses, disk.directory.take_unfinished()) == (2, True)


def test_disk_is_not_asked_for_every_batch(disk: Disk) -> None:
    for _ in range(400):
        disk.directory.check_writable(1 * MIB)

    assert disk.looks == 1


def test_full_directory_takes_records_again_after_something_could_be_written(disk: Disk) -> None:
    disk.free_mib = 10
    disk.directory.look()
    disk.free_mib = 500

    may_have_room = disk.directory.look()
    disk.directory.has_room()

    assert may_have_room
    disk.directory.check_writable(1 * MIB)
    assert disk.changes == [False, True]


def test_a_little_room_is_not_enough(disk: Disk) -> None:
    disk.free_mib = 10
    disk.directory.look()
    disk.free_mib = 99

    assert not disk.directory.look()


def test_reserve_is_a_tenth_of_a_small_disk() -> None:
    directory = DataDirectory(
        Path("/data"), space=lambda: (11 * MIB, 100 * MIB), reserve_bytes=80 * MIB
    )

    assert error_of(directory.check_writable, 1 * MIB) is None


def test_want_of_descriptors_stops_no_writes(disk: Disk) -> None:
    disk.directory.fail(OutOfDescriptorsError("too many"))

    disk.directory.check_writable(1)
    assert disk.directory.take_unfinished()


def test_what_had_no_room_waits_until_there_is_some(disk: Disk) -> None:
    disk.directory.fail(DiskFullError("full"))
    early = disk.directory.take_unfinished()
    disk.directory.has_room()

    assert (early, disk.directory.take_unfinished()) == (False, True)


def test_failed_directory_stays_failed(disk: Disk) -> None:
    disk.directory.fail(StorageError("broken"))
    disk.directory.has_room()

    with pytest.raises(StorageError, match="broken"):
        disk.directory.check_writable()


def test_directory_that_is_not_full_needs_no_probe(disk: Disk) -> None:
    assert not disk.directory.look()


def test_growth_is_measured_from_the_free_space(disk: Disk) -> None:
    for minute in range(6 * 60 + 1):
        disk.free_mib = 900 - minute
        disk.directory.measure_growth(minute * 60_000)

    assert disk.directory.growth_bytes_per_hour == 60 * MIB
