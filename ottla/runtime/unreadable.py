"""Reads files with bad sectors.

A read fails as a whole if it touches one bad sector, and may fail once for a transient reason. So a
read that the medium has failed is repeated sector by sector, and only what fails again counts as
unreadable. Any other error, such as ``EMFILE``, ``ENOMEM`` or ``ENOENT``, is raised unchanged.

All functions wait for the disk.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Final, NamedTuple

from ottla.runtime.file_errors import is_medium_error
from ottla.runtime.files import File, FileSystem

SECTOR_BYTES: Final = 512


class Readable(NamedTuple):
    """What could be read of a range."""

    content: bytes
    failure: str | None = None
    """Describes the first unreadable sector, if there is one."""


class UnreadableFileError(ValueError):
    """A small file has a bad sector. Its reader handles that like content that is not valid."""


def read_until_bad_sector(file: File, position: int, size: int) -> Readable:
    """Read sector by sector, and stop at the first one that fails."""
    sectors: list[bytes] = []
    for sector in _sectors(file, position, size):
        if sector.failure is not None:
            return Readable(b"".join(sectors), sector.failure)
        sectors.append(sector.content)
    return Readable(b"".join(sectors))


def read_around_bad_sectors(file: File, position: int, size: int) -> Readable:
    """Read with zeros in place of bad sectors; only for content that has checksums."""
    try:
        return Readable(file.read_at(position, size))
    except OSError as error:
        if not is_medium_error(error):
            raise
    sectors = list(_sectors(file, position, size))
    failure = next((each.failure for each in sectors if each.failure is not None), None)
    return Readable(b"".join(each.content for each in sectors), failure)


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


def _sectors(file: File, position: int, size: int) -> Iterator[Readable]:
    """Yield the sectors of a range, with zeros for those that fail."""
    end = min(position + size, file.size)
    while position < end:
        size = min(SECTOR_BYTES - position % SECTOR_BYTES, end - position)
        try:
            yield Readable(file.read_at(position, size))
        except OSError as error:
            if not is_medium_error(error):
                raise
            yield Readable(bytes(size), f"the disk cannot read byte {position} ({error.strerror})")
        position += size
