"""Verifies and prunes the backups in a directory. Neither needs a cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from ottla.backup.errors import BackupError, DamagedBackupError
from ottla.backup.store import BackupStore
from ottla.storage.chunks.chunk import StoredFile

Advance = Callable[[int, int], None]
"""Called with the records and the bytes that were processed since the last call."""


def verify(store: BackupStore, numbers: Iterable[int], advance: Advance) -> dict[int, list[str]]:
    """Read every file of some backups once, and return the problems of each backup."""
    checked: dict[StoredFile, str] = {}
    problems: dict[int, list[str]] = {}
    for number in numbers:
        try:
            files = store.manifest(number).contents()
        except DamagedBackupError as error:
            problems[number] = [str(error)]
            continue
        for file in files:
            if file not in checked:
                checked[file] = store.problem_of(file)
                advance(0, file.size_bytes)
        problems[number] = [f"{checked[file]} ({files[file]})" for file in files if checked[file]]
    return problems


def prunable(store: BackupStore, *, keep: int, since_ms: int | None) -> list[int]:
    """Return the backups that are older than the newest ``keep``, and than ``since_ms``.

    A backup with a damaged manifest does not count as kept, and is returned too.
    """
    assert keep >= 1, keep
    kept = {
        manifest.number
        for rank, manifest in enumerate(store.newest_first())
        if rank < keep or (since_ms is not None and manifest.time_ms >= since_ms)
    }
    return [number for number in store.numbers() if number not in kept]


def prune(store: BackupStore, *, keep: int, since_ms: int | None, advance: Advance) -> list[int]:
    """Remove the :func:`prunable` backups and return them, provided that the newest is intact."""
    with store.locked():
        removed = prunable(store, keep=keep, since_ms=since_ms)
        if removed:
            newest = store.numbers()[-1]
            if problems := verify(store, [newest], advance)[newest]:
                raise BackupError(
                    f"nothing was removed, because the newest backup is damaged ({problems[0]}); "
                    "first create another one with --full"
                )
        store.remove(removed)
    return removed
