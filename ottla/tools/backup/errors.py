"""Failures of backups and restores. They are never sent to a client, so they have no code."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from ottla.common.runtime.file_errors import NO_ROOM
from ottla.model.errors import OttlaError


class BackupError(OttlaError):
    """A backup or a restore cannot be carried out."""


class DamagedBackupError(BackupError):
    """A file of a backup is missing, or does not match its checksum."""


class MissingFileError(DamagedBackupError):
    """A file of a backup does not exist."""


class DeniedFileError(DamagedBackupError):
    """A file of a backup may not be read. It may be intact, so nothing is removed because of it."""


class DoubtfulErasureError(BackupError):
    """It is unknown whether erasures apply to some records of a backup."""

    def __init__(self, message: str, erasure_ids: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.erasure_ids = erasure_ids


class MissingBackupError(BackupError):
    """There is no backup of that number; it may have been pruned a moment ago."""


class LocationBusyError(BackupError):
    """Another process is writing to the location, or has just completed the same backup."""


class WrongLocationError(BackupError):
    """A directory or bucket has other contents than this cluster's backups, or cannot hold them."""


class DeniedWriteError(WrongLocationError):
    """A file may not be written or removed."""


@contextmanager
def using_files(directory: Path) -> Iterator[None]:
    """Turn the :exc:`OSError` of an operation in ``directory`` into a :exc:`BackupError`."""
    try:
        yield
    except OSError as error:
        if error.errno in NO_ROOM:
            raise BackupError(
                f"the disk that holds {directory} is full; free some space and retry"
            ) from error
        raise BackupError(
            f"cannot use {error.filename or directory}: {error.strerror}; check the path, its "
            "permissions and its disk"
        ) from error
