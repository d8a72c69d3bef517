"""Damage: bytes that were once intact on disk and no longer are, or that the disk cannot read.

A torn tail is not damage: it was never acknowledged, and recovery truncates it. Every other defect
of a log is damage, and nothing in this package skips over it.
"""

from pathlib import Path

from msgspec import Struct

from ottla.common.runtime.file_errors import is_medium_error
from ottla.common.runtime.files import BLOCK_BYTES, File
from ottla.common.runtime.unreadable import read_until_bad_sector
from ottla.model.errors import StorageError
from ottla.storage.format import parse_name


class Damage(Struct, frozen=True, kw_only=True):
    """Where a log is not what it should be, and how that shows."""

    path: Path
    position: int
    """The position of the damage in the file."""
    offset: int
    """The offset of the first record that is lost, or may be."""
    reason: str

    def __str__(self) -> str:
        return (
            f"{self.path} is damaged at position {self.position} (offset {self.offset}): "
            f"{self.reason}"
        )


class DamagedLogError(StorageError):
    """A log lost records that were safely on disk.

    What is damaged is not served. ``ottla log dump`` shows what is there.
    """

    def __init__(self, damage: Damage) -> None:
        super().__init__(
            f"{damage}; that data had been synced. If another replica is in sync, this one is "
            "rebuilt from it; otherwise restore the file"
        )
        self.damage = damage


class UnreadableError(DamagedLogError):
    """The disk fails to read a part of a segment or of an index.

    Unlike wrong bytes, this is never taken for a torn tail: the records there may be intact.
    """


def truncate(file: File, size: int) -> None:
    """Truncate a segment or an index; raises :exc:`UnreadableError` if a bad sector prevents it."""
    try:
        file.truncate(size)
    except OSError as error:
        kept_bytes = size % BLOCK_BYTES
        read_after_error(file, size - kept_bytes, kept_bytes, error, needed=kept_bytes)
        raise


def read_after_error(file: File, position: int, size: int, error: OSError, *, needed: int) -> bytes:
    """Repeat a read that raised ``error``; return what precedes the first bad sector.

    Raises:
        UnreadableError: that is less than ``needed``.
        OSError: the error is not the medium's.
    """
    if not is_medium_error(error):
        raise error
    content, failure = read_until_bad_sector(file, position, size)
    if failure is None or len(content) >= needed:
        return content
    base_offset, _ = parse_name(file.path.name) or (0, "")
    position += len(content)
    raise UnreadableError(
        Damage(path=file.path, position=position, offset=base_offset, reason=failure)
    ) from error
