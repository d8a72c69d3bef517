"""Reads and erases the blocks of a real file directly, without the page cache.

A drive can take seconds to fail a read, and the kernel tries several times for each read through
the page cache. So a block that has failed is remembered, and is not read again for a while.
"""

import errno
import mmap
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from ottla.common.runtime.file_errors import is_medium_error
from ottla.common.runtime.files import BLOCK_BYTES

RETRY_S: Final = 30
"""The time after which a bad block is read again, because its error may have been transient."""

NEAR_BYTES: Final = 8 << 20
"""A read through the page cache may reach a block this far away, by reading ahead."""

_BLOCKS_MAX: Final = 64
"""The latest bad blocks that are remembered of one file."""

_READS_BEFORE_ERASING: Final = 3


class BadBlocks:
    """The known bad blocks of one open file. Any thread may use it."""

    __slots__ = ("_failed_at_s",)

    def __init__(self) -> None:
        self._failed_at_s: dict[int, float] = {}
        """When each block last failed, by its position. It is replaced, and never changed."""

    def are_near(self, position: int, size: int) -> bool:
        """Whether a read of this range through the page cache could touch a bad block."""
        near = range(position - NEAR_BYTES, position + size + NEAR_BYTES)
        return any(block in near for block in self._failed_at_s)

    def read(self, descriptor: int, position: int, size: int) -> bytes:
        """Read the blocks that hold a range of the file, and return that range."""
        start = position - position % BLOCK_BYTES
        blocks, now_s = range(start, position + size, BLOCK_BYTES), time.monotonic()
        if any(
            at in blocks and now_s < then_s + RETRY_S for at, then_s in self._failed_at_s.items()
        ):
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        try:
            with _direct(descriptor, os.O_RDONLY) as direct:
                content = _read_blocks(direct, blocks)
        except OSError as error:
            if len(blocks) == 1 and is_medium_error(error):
                latest = list(self._failed_at_s.items())[1 - _BLOCKS_MAX :]
                self._failed_at_s = dict([*latest, (start, time.monotonic())])
            raise
        if len(content) < position + size - start:  # A direct read may stop at a bad block.
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        self._forget(blocks)
        return content[position - start :][:size]

    def erase(self, descriptor: int, position: int, *, file_bytes: int) -> bool:
        """Do :meth:`ottla.common.runtime.files.File.erase_bad_block` for a file of this size.

        The write is direct, too, so that it fails if the whole disk is unavailable.
        """
        start = position - position % BLOCK_BYTES
        block = range(start, start + BLOCK_BYTES, BLOCK_BYTES)
        with _direct(descriptor, os.O_RDWR | os.O_DSYNC) as direct:
            if any(_is_readable(direct, block) for _ in range(_READS_BEFORE_ERASING)):
                return False
            os.pwrite(direct, mmap.mmap(-1, BLOCK_BYTES), start)
        if file_bytes < block.stop:
            os.ftruncate(descriptor, file_bytes)
        self._forget(block)
        return True

    def _forget(self, positions: range) -> None:
        """Forget the blocks that begin at these positions."""
        known = self._failed_at_s
        self._failed_at_s = {at: then_s for at, then_s in known.items() if at not in positions}


@contextmanager
def _direct(descriptor: int, flags: int) -> Iterator[int]:
    """Open the file again, whatever its name is by now; with the page cache only if it must be."""
    try:
        path = f"/proc/self/fd/{descriptor}"
        direct = os.open(path, flags | os.O_CLOEXEC | getattr(os, "O_DIRECT", 0))
    except OSError as error:
        if error.errno not in {errno.ENOENT, errno.EINVAL}:  # macOS, and some file systems
            raise
        direct = os.dup(descriptor)
    try:
        yield direct
    finally:
        os.close(direct)


def _read_blocks(direct: int, blocks: range) -> bytes:
    aligned = mmap.mmap(-1, len(blocks) * BLOCK_BYTES)
    return aligned[: os.preadv(direct, [aligned], blocks.start)]


def _is_readable(direct: int, blocks: range) -> bool:
    try:
        _read_blocks(direct, blocks)
    except OSError as error:
        if not is_medium_error(error):
            raise
        return False
    return True
