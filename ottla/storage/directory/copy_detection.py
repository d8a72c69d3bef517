"""Detects whether a data directory is the one that its broker last wrote to, or a copy of it.

A copy may be stale: a restored backup, or a partial copy that a power failure interrupted. Its
files are valid, and nothing in them shows that later writes are missing. But a copied file has a
new identity in the file system. So each directory has a file that is never rewritten,
:data:`ORIGINAL_FILE`, and ``meta.properties`` records its identity::

    original.file=1442-1766300000123456789     its inode number, and when it was created
    copied.from=q83vEjRWeJCrze8SNFZ4kA         the directory that this one was copied from

A copy gets its own directory id, because it may lack the votes and acknowledged records of the
original. It counts as a copy until the broker has opened its logs and marked each as possibly
incomplete.

A block-level copy of the disk cannot be distinguished from the original.
"""

from pathlib import Path
from typing import Final
from uuid import UUID

from ottla.common.runtime.file_errors import NO_ROOM
from ottla.common.runtime.files import FileSystem
from ottla.model.ids import BrokerEpoch
from ottla.model.replacing import replace
from ottla.storage.directory.checkpoints import META_PROPERTIES_FILE, MetaProperties

ORIGINAL_FILE: Final = "original-directory"
_EXPLANATION: Final = (
    b"By this file the broker sees whether its data directory is a copy. Leave it as it is.\n"
)


def is_copy(directory: Path, meta: MetaProperties, *, file_system: FileSystem) -> bool:
    """Return whether the files were copied since ``meta`` was written by a broker."""
    path = directory / ORIGINAL_FILE
    if not meta.original_file:
        return False  # the version that made it did not look
    return not file_system.exists(path) or file_system.identity(path) != meta.original_file


def as_copy(
    directory: Path, meta: MetaProperties, new_directory_id: UUID, *, file_system: FileSystem
) -> MetaProperties:
    """Give a copy an id of its own, and remember which the cluster knows. Raises :exc:`OSError`."""
    known = meta.copied_from or meta.directory_id
    copied = replace(meta, directory_id=new_directory_id, copied_from=known)
    file_system.replace(directory / META_PROPERTIES_FILE, copied.encode())
    return copied


def as_original(
    directory: Path, meta: MetaProperties, *, file_system: FileSystem
) -> MetaProperties:
    """Note that this directory is the one to compare with from now on.

    On a full disk that has to wait for the next start. Raises :exc:`OSError`.
    """
    path = directory / ORIGINAL_FILE
    if not file_system.exists(path) and not _is_written(path, _EXPLANATION, file_system):
        return meta
    noted = replace(meta, original_file=file_system.identity(path))
    return stored_if_possible(directory, meta, noted, file_system=file_system)


def as_known(
    directory: Path, meta: MetaProperties, epoch: BrokerEpoch, *, file_system: FileSystem
) -> MetaProperties:
    """Note that the cluster knows this directory, and which broker epoch uses it.

    If the disk is full, the next start takes the logs for older ones, and others come first. Raises
    :exc:`OSError`.
    """
    known = replace(meta, broker_epoch=epoch, copied_from=None)
    return stored_if_possible(directory, meta, known, file_system=file_system)


def stored_if_possible(
    directory: Path, meta: MetaProperties, changed: MetaProperties, *, file_system: FileSystem
) -> MetaProperties:
    """Write and return ``changed``; return ``meta`` if the disk is full. Raises :exc:`OSError`."""
    written = _is_written(directory / META_PROPERTIES_FILE, changed.encode(), file_system)
    return changed if written else meta


def _is_written(path: Path, content: bytes, file_system: FileSystem) -> bool:
    try:
        file_system.replace(path, content)
    except OSError as error:
        if error.errno not in NO_ROOM:
            raise
        return False
    return True
