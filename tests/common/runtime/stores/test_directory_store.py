"""A directory store survives power failures, and classifies the errors of its disk."""

import errno
from pathlib import Path

import pytest

from ottla.common.runtime.directory_store import DirectoryStore
from ottla.common.runtime.objects import (
    ObjectDeniedError,
    StoreRejectedError,
    StoreUnavailableError,
)
from ottla.common.runtime.stores import open_blocking_store
from simulation.machines.disk import SimulatedCrash, SimulatedDisk

ROOT = Path("/new/store")


@pytest.mark.parametrize("seed", range(5))
def test_a_crash_keeps_completed_writes_and_leaves_no_partial_object(seed):
    for operation in range(1, 100):
        disk = SimulatedDisk(seed, crash_at_operation=operation)
        store, done = DirectoryStore(ROOT, disk), set()
        try:
            store.put("a/b/one", b"1" * 2000)
            done.add("a/b/one")
            store.create("a/c/two", b"2" * 2000)
            done.add("a/c/two")
        except SimulatedCrash:
            pass
        disk.crash()
        found = {e.name: e.size_bytes for e in store.list() if not e.name.endswith(".tmp")}
        assert done <= found.keys()
        assert all(len(set(store.get(name))) == 1 and found[name] == 2000 for name in found)
    assert len(done) == 2


def test_a_deleted_object_stays_deleted_after_a_crash():
    for seed in range(10):
        disk = SimulatedDisk(seed)
        store = DirectoryStore(ROOT, disk)
        store.put("a/b", b"1")
        store.delete(["a/b"])
        disk.crash()
        assert store.list() == []


def test_delete_removes_empty_subdirectories_but_not_the_store(tmp_path):
    store = open_blocking_store(tmp_path)
    store.put("a/b/c", b"1")
    store.delete(["a/b/c"])
    assert list(tmp_path.iterdir()) == []


def test_a_full_disk_is_transient_and_leaves_no_file():
    store = DirectoryStore(ROOT, SimulatedDisk(0, capacity_bytes=10))
    with pytest.raises(StoreUnavailableError, match="is full"):
        store.put("a", b"1" * 100)
    assert store.list() == []


class DiskWithForeignFile(SimulatedDisk):
    """Another user owns the files named ``foreign``."""

    def open(self, path, *, create=False):
        return super().open(self.permitted(path), create=create)

    def read(self, path):
        return super().read(self.permitted(path))

    def remove(self, path):
        super().remove(self.permitted(path))

    def permitted(self, path):
        if path.name == "foreign":
            raise PermissionError(errno.EACCES, "Permission denied")
        return path


def test_a_denied_file_does_not_affect_the_others():
    store = DirectoryStore(ROOT, DiskWithForeignFile(0))
    for name in ("foreign", "own"):
        store.put(name, b"12")
    with pytest.raises(ObjectDeniedError, match="cannot read /new/store/foreign"):
        store.get("foreign")
    with pytest.raises(ObjectDeniedError, match="cannot delete /new/store/foreign"):
        store.delete(["foreign", "own"])
    assert [(each.name, each.size_bytes) for each in store.list()] == [("foreign", 2)]


def test_a_file_in_place_of_the_directory_is_rejected(tmp_path):
    (tmp_path / "file").touch()
    with pytest.raises(StoreRejectedError, match="Not a directory"):
        open_blocking_store(tmp_path / "file").check()
