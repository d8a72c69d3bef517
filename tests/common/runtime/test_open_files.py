"""Any number of files stay open with few descriptors, and no user of them notices."""

import errno
import threading
from pathlib import Path

import pytest

from ottla.common.runtime.files import File
from ottla.common.runtime.open_files import OpenFile, OpenFiles
from ottla.common.runtime.posix import PosixFileSystem
from simulation.machines.disk import SimulatedDisk

DATA = Path("/data")


class CrowdedDisk(SimulatedDisk):
    """A disk of a process that has few descriptors left for anything but open files."""

    descriptors_left = 1 << 30
    files: OpenFiles

    def _raise_fault(self, operation: str, path: Path) -> None:
        if operation in {"create", "sync_directory"} and self.files.descriptors >= (
            self.descriptors_left
        ):
            raise OSError(errno.EMFILE, "Too many open files", str(path))
        super()._raise_fault(operation, path)


@pytest.fixture
def disk() -> CrowdedDisk:
    disk = CrowdedDisk(seed=1)
    disk.make_directory(DATA / "web-0")
    return disk


@pytest.fixture
def files(disk: CrowdedDisk) -> OpenFiles:
    disk.files = OpenFiles(disk, descriptors_max=3)
    return disk.files


def written(files: OpenFiles, count: int, *, synced: bool = True) -> list[OpenFile]:
    """Open new files, each with its number in it."""
    made = []
    for number in range(count):
        file = files.open(DATA / "web-0" / f"{number}", create=True)
        file.append([b"%d" % number])
        if synced:
            file.sync()
        made.append(file)
    return made


def contents(files: list[OpenFile]) -> list[bytes]:
    return [file.read_at(0, 100) for file in files]


def without_descriptor(files: list[OpenFile]) -> OpenFile:
    return next(file for file in files if file.inner is None)


def test_files_share_descriptors(files: OpenFiles) -> None:
    many = written(files, 20)

    assert contents(many) == [b"%d" % number for number in range(20)]
    assert files.descriptors <= 4


def test_file_without_descriptor_is_appended_to_where_it_ends(files: OpenFiles) -> None:
    file = without_descriptor(written(files, 10))

    file.append([b"more"])

    assert file.read_at(1, 10) == b"more"
    assert file.size == 5


def test_file_that_is_not_synced_keeps_its_descriptor(files: OpenFiles) -> None:
    (unsynced,) = written(files, 1, synced=False)

    written(files, 10)

    assert unsynced.inner is not None


def test_many_files_that_are_not_synced_are_synced_for_their_descriptors(
    disk: CrowdedDisk, files: OpenFiles
) -> None:
    many = written(files, 10, synced=False)

    assert files.descriptors <= 4
    disk.crash()
    assert disk.counts["sync"] >= 6
    assert all(file.changes == file.changes_synced for file in many if file.inner is None)


def test_sync_that_was_not_requested_and_that_fails_is_reported_to_who_appends(
    disk: CrowdedDisk, files: OpenFiles
) -> None:
    disk.fail("sync", errno.EIO)
    many = written(files, 10, synced=False)
    failed = next(file for file in many if file.failure is not None)

    with pytest.raises(OSError, match="Input/output error"):
        failed.append([b"x"])
    with pytest.raises(OSError, match="Input/output error"):
        failed.sync()


def test_file_goes_along_with_its_name(files: OpenFiles) -> None:
    many = written(files, 10)
    file = without_descriptor(many)

    files.rename(file.path_now, DATA / "elsewhere")

    assert file.read_at(0, 10) == b"%d" % many.index(file)


def test_files_go_along_with_their_directory(files: OpenFiles) -> None:
    many = written(files, 10)

    files.rename(DATA / "web-0", DATA / "web-0.deleted")

    assert contents(many) == [b"%d" % number for number in range(10)]


def test_removed_file_is_not_taken_for_another_of_its_name(files: OpenFiles) -> None:
    file = without_descriptor(written(files, 10))
    files.remove(file.path_now)
    files.open(file.path_now, create=True).append([b"other"])

    with pytest.raises(FileNotFoundError):
        file.read_at(0, 10)


def test_removed_file_can_be_read_while_it_has_its_descriptor(files: OpenFiles) -> None:
    *_, file = written(files, 1)
    files.remove(file.path_now)

    written(files, 10)

    assert file.read_at(0, 10) == b"0"


def test_shortage_takes_descriptors_from_files_that_are_not_in_use(disk: CrowdedDisk) -> None:
    disk.files = files = OpenFiles(disk, descriptors_max=100)
    written(files, 30)
    disk.descriptors_left = 20

    files.sync_directory(DATA)

    assert files.descriptors < 20


def test_shortage_that_no_file_can_end_is_reported(disk: CrowdedDisk, files: OpenFiles) -> None:
    disk.descriptors_left = 0

    with pytest.raises(OSError, match="Too many open files"):
        files.sync_directory(DATA)


def test_closed_file_gives_its_descriptor_back(files: OpenFiles) -> None:
    for file in written(files, 3):
        file.close()

    assert files.descriptors == 0


def test_writers_and_readers_in_threads_lose_nothing(tmp_path: Path) -> None:
    files = OpenFiles(PosixFileSystem(sync=False), descriptors_max=2)
    many = [files.open(tmp_path / f"{number}", create=True) for number in range(8)]
    wrong: list[str] = []

    def write(mine: list[OpenFile]) -> None:
        for turn in range(400):
            for file in mine:
                file.append([b"%04d" % turn])
                if turn % 3 == 0:
                    file.sync()

    def read() -> None:
        while any(thread.is_alive() for thread in writers):
            wrong.extend(filter(None, map(last_is_wrong, many)))

    writers = [threading.Thread(target=write, args=(many[start::2],)) for start in range(2)]
    readers = [threading.Thread(target=read) for _ in range(2)]
    for thread in (*writers, *readers):
        thread.start()
    for thread in (*writers, *readers):
        thread.join()

    expected = b"".join(b"%04d" % turn for turn in range(400))
    assert [file.read_at(0, 10_000) == expected for file in many] == [True] * 8
    assert not wrong


def last_is_wrong(file: File) -> str | None:
    size = file.size // 4 * 4
    if size == 0:
        return None
    found = file.read_at(size - 4, 4)
    return None if found == b"%04d" % (size // 4 - 1) else f"{file} has {found!r} before {size}"
