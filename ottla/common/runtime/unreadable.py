"""Reads and writes files with bad sectors.

A read fails as a whole if a bad sector is in or near its range, and may fail once for a transient
reason. So a read that the medium has failed is repeated without the page cache, in steps, and a
step that fails is repeated block by block. Only a block that fails then counts as unreadable. Any
other error, such as ``EMFILE``, ``ENOMEM`` or ``ENOENT``, is raised unchanged.

A write fails if it changes a part of an unreadable block. That is no failure of the disk: the block
is erased, which makes the drive replace the sector, and the write is repeated.

All functions wait for the disk.
"""

from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Final, NamedTuple

from ottla.common.runtime.file_errors import is_medium_error
from ottla.common.runtime.files import BLOCK_BYTES, Buffer, File, FileSystem

_STEP_BYTES: Final = 32 * BLOCK_BYTES


class Readable(NamedTuple):
    """What could be read of a range."""

    content: bytes
    failure: str | None = None
    """Describes the first unreadable block, if there is one."""


class UnreadableFileError(ValueError):
    """A small file has a bad sector. Its reader handles that like content that is not valid."""


def read_until_bad_sector(file: File, position: int, size: int) -> Readable:
    """Read up to the first block that fails."""
    contents: list[bytes] = []
    for content, failure in _pieces(file, position, size):
        if failure is not None:
            return Readable(b"".join(contents), failure)
        contents.append(content)
    return Readable(b"".join(contents))


def read_around_bad_sectors(file: File, position: int, size: int) -> Readable:
    """Read with zeros in place of bad blocks; only for content that has checksums."""
    try:
        return Readable(file.read_at(position, size))
    except OSError as error:
        if not is_medium_error(error):
            raise
    pieces = list(_pieces(file, position, size))
    failure = next((each.failure for each in pieces if each.failure is not None), None)
    return Readable(b"".join(each.content for each in pieces), failure)


def read_file_around_bad_sectors(file_system: FileSystem, path: Path) -> Readable:
    """Read a whole file as :func:`read_around_bad_sectors` does."""
    try:
        return Readable(file_system.read(path))
    except OSError as error:
        if not is_medium_error(error):
            raise
    with closing(file_system.open(path)) as file:
        return read_around_bad_sectors(file, 0, file.size)


def read_whole_file(file_system: FileSystem, path: Path) -> bytes:
    """Read a small file; raises :exc:`UnreadableFileError` if it has a bad sector."""
    content, failure = read_file_around_bad_sectors(file_system, path)
    if failure is not None:
        raise UnreadableFileError(failure)
    return content


def erase_bad_blocks(file: File, error: OSError, *, written: range) -> None:
    """Make a write possible that raised ``error``, or raise that if no bad sector has caused it.

    The blocks at both ends of the write become zeros if they are unreadable. So this is only for
    content that has checksums.
    """
    ends = {at - at % BLOCK_BYTES for at in (written.start, written.stop) if at % BLOCK_BYTES}
    blocks = sorted(at for at in ends if at < file.size)
    if not is_medium_error(error) or not sum(map(file.erase_bad_block, blocks)):
        raise error


def overwrite_bad_blocks(file: File, position: int, buffers: Sequence[Buffer]) -> None:
    """Do :meth:`File.overwrite`, and erase the bad blocks that are in its way."""
    try:
        file.overwrite(position, buffers)
    except OSError as error:
        erase_bad_blocks(file, error, written=range(position, position + sum(map(len, buffers))))
        file.overwrite(position, buffers)


def _pieces(file: File, position: int, size: int, step: int = _STEP_BYTES) -> Iterator[Readable]:
    """Yield a range in pieces, with zeros for each block that fails."""
    end = min(position + size, file.size)
    while position < end:
        size = min(step - position % step, end - position)
        try:
            yield Readable(file.read_direct(position, size))
        except OSError as error:
            if not is_medium_error(error):
                raise
            if step > BLOCK_BYTES:
                yield from _pieces(file, position, size, BLOCK_BYTES)
            else:
                failure = f"the disk cannot read byte {position} ({error.strerror})"
                yield Readable(bytes(size), failure)
        position += size
