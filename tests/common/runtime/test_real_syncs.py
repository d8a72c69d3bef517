"""The real file system asks the kernel for every sync that the simulated disk models."""

from contextlib import closing

import pytest

from ottla.common.runtime.posix import PosixFileSystem
from tests.common.runtime.system_calls import ON_LINUX, syncs_and_renames

pytestmark = ON_LINUX


def test_replaced_file_is_synced_before_its_rename_and_its_directory_afterwards(tmp_path):
    with syncs_and_renames(lambda: [each.read_bytes() for each in tmp_path.iterdir()]) as calls:
        PosixFileSystem().replace(tmp_path / "file", b"new")

    assert calls == [("sync", [b"new"]), ("rename", [b"new"]), ("sync", [b"new"])]


@pytest.mark.parametrize(("sync", "count"), [(True, 2), (False, 0)])
def test_file_and_directory_are_synced_unless_syncs_are_off(tmp_path, sync, count):
    file_system = PosixFileSystem(sync=sync)
    with closing(file_system.open(tmp_path / "file", create=True)) as file:
        file.append([b"new"])

        with syncs_and_renames() as calls:
            file.sync()
            file_system.sync_directory(tmp_path)

    assert len(calls) == count
