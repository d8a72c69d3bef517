"""Marks a data directory that ``ottla restore`` has not finished writing.

The mark is made before anything else and removed last, and no broker starts while it exists. It is
a directory, so that it appears in one step and can hold the lock of the running restore.
"""

from pathlib import Path
from typing import Final

from ottla.common.runtime.files import FileSystem
from ottla.storage.directory.claim import DataDirectoryError

RESTORE_MARK: Final = "restore-incomplete"


def check_not_being_restored(directory: Path, *, file_system: FileSystem) -> None:
    """Raise :exc:`DataDirectoryError` if a restore into ``directory`` runs or was interrupted."""
    try:
        is_marked = file_system.exists(directory / RESTORE_MARK)
    except OSError:
        return  # claiming the directory reports why it cannot be used
    if is_marked:
        raise DataDirectoryError(
            f"the restore into {directory} is incomplete; wait for it to finish or, if it was "
            "interrupted, run it again"
        )
