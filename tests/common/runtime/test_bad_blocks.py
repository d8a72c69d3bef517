"""Direct reads of real files return the right bytes, and do not repeat a failing read."""

import ctypes
import mmap
import os
import sys

import pytest

from ottla.common.runtime.bad_blocks import NEAR_BYTES, BadBlocks
from ottla.common.runtime.files import BLOCK_BYTES
from ottla.common.runtime.posix import PosixFileSystem

CONTENT = bytes(range(251)) * 40


@pytest.fixture
def file(tmp_path):
    file = PosixFileSystem().open(tmp_path / "file", create=True)
    file.append([CONTENT])
    yield file
    file.close()


@pytest.mark.parametrize(
    ("position", "size"), [(0, 1), (4_000, 200), (BLOCK_BYTES, BLOCK_BYTES), (9_000, 5_000)]
)
def test_direct_read_returns_unsynced_bytes_of_a_renamed_file(file, position, size):
    file.path.rename(file.path.with_name("renamed"))

    assert file.read_direct(position, size) == CONTENT[position : position + size]


def test_readable_block_is_not_erased(file):
    assert not file.erase_bad_block(9_000)
    assert file.path.read_bytes() == CONTENT


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
def test_block_that_has_failed_is_not_read_again_at_once(file):
    """A mapped page beyond the end of its file fails with ``EIO``, like a bad sector."""
    with file.path.open("r+b") as backing, open("/proc/self/mem", "rb") as memory:  # noqa: PTH123
        page = mmap.mmap(backing.fileno(), BLOCK_BYTES)
        position = ctypes.addressof(ctypes.c_char.from_buffer(page))
        blocks = BadBlocks()
        os.ftruncate(backing.fileno(), 0)
        with pytest.raises(OSError, match="Input/output error"):
            blocks.read(memory.fileno(), position, 10)
        os.ftruncate(backing.fileno(), BLOCK_BYTES)

        with pytest.raises(OSError, match="Input/output error"):
            blocks.read(memory.fileno(), position, 10)
        assert BadBlocks().read(memory.fileno(), position, 10) == bytes(10)
    assert blocks.are_near(position + NEAR_BYTES, 1)
    assert not blocks.are_near(position + 2 * NEAR_BYTES, 1)
