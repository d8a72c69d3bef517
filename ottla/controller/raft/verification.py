"""Verifies the files of a metadata log for an operator: the journal and the snapshots.

Nothing is changed, and the node may be running: the journal is replaced as a whole or grows by
groups, of which the last may be half written; a snapshot gets its name when it is complete.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple, NoReturn

from ottla.common.runtime.files import FileSystem
from ottla.controller.raft.engine import JOURNAL_FILE, SNAPSHOT_DIRECTORY
from ottla.controller.raft.journal import Journal
from ottla.controller.raft.snapshots import SNAPSHOT_SUFFIX, Snapshot
from ottla.model.errors import StorageError


class VerifiedFile(NamedTuple):
    """A file that was looked at, and what is wrong with it, if anything is."""

    path: Path
    size_bytes: int
    reason: str | None


def verify_metadata(directory: Path, *, file_system: FileSystem) -> Iterator[VerifiedFile]:
    """Check the files in ``directory``, if there are any. Waits; raises :exc:`OSError`."""
    snapshots = directory / SNAPSHOT_DIRECTORY
    if file_system.exists(snapshots):
        for name in file_system.list(snapshots):
            if name.endswith(SNAPSHOT_SUFFIX):
                yield from _verify_snapshot(snapshots / name, file_system=file_system)
    path = directory / JOURNAL_FILE
    try:
        if size_bytes := Journal(path, file_system=file_system, fatal=_never).load():
            yield VerifiedFile(path, size_bytes, None)
    except StorageError as error:
        yield VerifiedFile(path, 0, str(error))


def read_journal(directory: Path, *, file_system: FileSystem) -> Journal:
    """Return the journal in ``directory``, which cannot be changed; an empty one if there is none.

    Waits for the disk. Raises :exc:`StorageError` if it is damaged, and :exc:`OSError`.
    """
    path = directory / JOURNAL_FILE
    journal = Journal(path, file_system=file_system, fatal=_never)
    journal.load()
    return journal


def _verify_snapshot(path: Path, *, file_system: FileSystem) -> Iterator[VerifiedFile]:
    try:
        content = file_system.read(path)
    except FileNotFoundError:
        return  # a newer one has replaced it
    reason = None
    try:
        Snapshot.parse(content)
    except StorageError as error:
        reason = str(error)
    yield VerifiedFile(path, len(content), reason)


def _never(reason: str) -> NoReturn:
    raise AssertionError(f"this file system is read-only: {reason}")
