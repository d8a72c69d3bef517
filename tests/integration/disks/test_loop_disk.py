"""The disks of the fault tests lose unsynced data in a power cut, and can be filled."""

import os
import subprocess

import pytest

from tests.support.loop_disk import FILE_SYSTEMS, MIB, LoopDisk
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.faults]


@pytest.fixture(params=FILE_SYSTEMS)
def disk(request, tmp_path):
    with LoopDisk(tmp_path / "disk", request.param) as disk:
        yield disk


def sync(path):
    descriptor = os.open(path, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


def test_power_cut_keeps_synced_data_and_loses_the_rest(disk):
    log, renamed = disk.directory / "log", disk.directory / "renamed"
    log.write_bytes(b"synced")
    sync(log)
    sync(disk.directory)
    with log.open("ab") as file:
        file.write(b" and not synced" * 10_000)
    log.rename(renamed)

    disk.cut_power()
    disk.restore_power()

    assert log.read_bytes() == b"synced"
    assert not renamed.exists()


def test_power_cut_is_rejected_while_the_disk_is_not_mounted(tmp_path):
    """The directory then belongs to the file system around it, here a second disk."""
    with (
        LoopDisk(tmp_path / "outer") as outer,
        LoopDisk(outer.directory / "inner", free_bytes=MIB) as inner,
    ):
        inner.unmount()

        with pytest.raises(RuntimeError, match="is not a mount of"):
            inner.cut_power()

        (outer.directory / "still-writable").touch()


def test_disk_has_the_requested_space_until_it_is_filled(disk):
    assert disk.free_bytes == pytest.approx(100 * MIB, abs=MIB)

    disk.fill()
    with pytest.raises(OSError, match="No space left"):
        (disk.directory / "more").write_bytes(bytes(MIB))

    disk.clear()
    wait_until(lambda: disk.free_bytes > 98 * MIB)


@pytest.mark.parametrize("kind", FILE_SYSTEMS)
def test_disk_without_power_is_unmounted_and_detached_at_the_end(kind, tmp_path):
    with LoopDisk(tmp_path / "disk", kind) as disk:
        disk.cut_power()

    assert not disk.directory.is_mount()
    wait_until(lambda: str(tmp_path) not in subprocess.check_output(["losetup", "-l"], text=True))
