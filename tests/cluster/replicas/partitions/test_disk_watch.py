"""A disk is stalled when one operation misses its deadline, and only then."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.disk_watch import CHECKS_PER_TIMEOUT, DiskWatch
from ottla.common.runtime.disk_waits import DiskWait
from ottla.common.runtime.open_files import OpenFiles
from ottla.model.errors import DiskStalledError
from simulation.machines.disk import SimulatedDisk
from tests.cluster.world import until

SYNC = DiskWait("a sync", 0)


class Watched:
    def __init__(self):
        self.directory = DataDirectory(Path("/data"))
        self.waits = []
        self.watch = DiskWatch(self.directory, lambda: self.waits, timeout_ms=20_000)

    def check(self, *waits, times=1):
        self.waits = waits
        for _ in range(times):
            self.watch.check()


def test_operation_is_overdue_only_after_the_whole_timeout():
    disk = Watched()
    disk.check(SYNC, times=CHECKS_PER_TIMEOUT)
    disk.directory.check_writable()

    disk.check(SYNC)

    with pytest.raises(DiskStalledError, match="a sync has not returned within 20000 ms"):
        disk.directory.check_writable()


def test_slow_disk_that_is_always_busy_is_not_stalled():
    disk = Watched()
    for serial in range(5):
        disk.check(DiskWait("a sync", serial), times=CHECKS_PER_TIMEOUT)
        assert disk.directory.stall is None


def test_progress_of_other_operations_does_not_hide_one_that_hangs():
    disk = Watched()
    for serial in range(CHECKS_PER_TIMEOUT + 1):
        disk.check(DiskWait("a read", serial), SYNC)

    assert disk.directory.stall is not None


def test_stall_ends_with_the_operation_and_the_next_one_gets_the_whole_timeout():
    disk = Watched()
    disk.check(SYNC, times=CHECKS_PER_TIMEOUT + 1)

    disk.check(DiskWait("a sync", 1), times=CHECKS_PER_TIMEOUT)
    assert disk.directory.trouble is None

    disk.check(DiskWait("a sync", 1))
    assert disk.directory.stall is not None


def test_copy_that_a_stall_interrupted_is_resumed_only_afterwards():
    disk = Watched()
    disk.check(SYNC, times=CHECKS_PER_TIMEOUT + 1)
    disk.directory.fail(disk.directory.stall)
    assert not disk.directory.take_unfinished()

    disk.check()

    assert disk.directory.take_unfinished()


class BlockingDisk(SimulatedDisk):
    """Blocks in opening a file until it is released."""

    def __post_init__(self):
        super().__post_init__()
        self.released = threading.Event()

    def open(self, path, *, create=False):
        assert self.released.wait(60)
        return super().open(path, create=create)


async def test_open_is_listed_for_as_long_as_it_blocks_its_thread():
    disk, path = BlockingDisk(seed=0), Path("/file")
    files = OpenFiles(disk, descriptors_max=4)
    with ThreadPoolExecutor(1) as thread:
        opening = thread.submit(files.open, path, create=True)
        await until(files.calls.waits)
        (wait,) = files.calls.waits()
        disk.released.set()
        await asyncio.wrap_future(opening)

    assert (wait.operation, wait.path) == ("opening a file", path)
    assert files.calls.waits() == []
