"""Reads a file of the metadata log, of which no part may be skipped."""

from pathlib import Path

from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import UnreadableFileError, read_whole_file
from ottla.model.errors import StorageError


def read_metadata_file(file_system: FileSystem, path: Path) -> bytes:
    """Return the whole file. Raises :exc:`StorageError` for a bad sector, and :exc:`OSError`."""
    try:
        return read_whole_file(file_system, path)
    except UnreadableFileError as error:
        raise StorageError(
            f"{path} is damaged: {error}; replace the disk, and the other voters bring this broker "
            "up to date; if it is the only voter, restore a backup"
        ) from None
