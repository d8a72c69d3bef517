"""The quorum's file system retries an operation that lacked space or a descriptor."""

import errno
from pathlib import Path

import pytest

from ottla.common.runtime.retrying_files import RetryingFileSystem
from simulation.machines.disk import SimulatedDisk

ROOT = Path("/data")
OLD, NEW = ROOT / "old", ROOT / "new"
OPERATIONS = {
    "rename": (lambda files: files.rename(OLD, NEW), {"new": b"content"}),
    "remove": (lambda files: files.remove(OLD), {}),
    "truncate": (lambda files: files.open(OLD).truncate(3), {"old": b"con"}),
}


@pytest.fixture
def disk():
    disk = SimulatedDisk(seed=0)
    disk.make_directory(ROOT)
    disk.replace(OLD, b"content")
    return disk


@pytest.mark.parametrize("operation", OPERATIONS)
def test_operation_on_a_full_disk_is_retried_after_each_wait(disk, operation):
    perform, expected = OPERATIONS[operation]
    disk.fail(operation, errno.ENOSPC, times=2)
    waits = []

    perform(RetryingFileSystem(disk, wait=waits.append))

    assert [error.errno for error in waits] == [errno.ENOSPC] * 2
    assert {name: disk.read(ROOT / name) for name in disk.list(ROOT)} == expected


def test_read_without_a_descriptor_is_retried(disk):
    file = RetryingFileSystem(disk, wait=lambda _: None).open(OLD)
    disk.fail("read", errno.EMFILE)

    assert file.read_at(3, 4) == b"tent"


@pytest.mark.parametrize("operation", OPERATIONS)
def test_failure_of_the_disk_is_raised(disk, operation):
    disk.fail(operation, errno.EIO)

    with pytest.raises(OSError, match="Input/output"):
        OPERATIONS[operation][0](RetryingFileSystem(disk, wait=pytest.fail))
