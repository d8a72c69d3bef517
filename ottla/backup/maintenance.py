"""Verifies and prunes backups. Neither needs a cluster."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from ottla.backup.errors import BackupError, DamagedBackupError, MissingBackupError
from ottla.backup.store import BackupStore, writer_of
from ottla.storage.chunks.chunk import StoredFile

Advance = Callable[[int, int], None]
"""Called with the records and the bytes that were processed since the last call."""

HOUR_MS: Final = 3_600_000
DAY_MS: Final = 24 * HOUR_MS


def verify(store: BackupStore, numbers: Iterable[int], advance: Advance) -> dict[int, list[str]]:
    """Read every file of some backups once; return the problems of each that is not pruned."""
    checked: dict[StoredFile, str] = {}
    problems: dict[int, list[str]] = {}
    for number in numbers:
        try:
            files = store.manifest(number).contents()
        except (DamagedBackupError, MissingBackupError) as error:
            problems[number] = [str(error)]
            continue
        for file in files:
            if file not in checked:
                checked[file] = store.problem_of(file)
                advance(0, file.size_bytes)
        problems[number] = [f"{checked[file]} ({files[file]})" for file in files if checked[file]]
    existing = store.numbers()
    return {number: its for number, its in problems.items() if number in existing}


def kept_backups(
    times_ms: Mapping[int, int], *, keep: int, since_ms: int | None, thins: bool = False
) -> set[int]:
    """Return the newest ``keep`` of some backups, and those since ``since_ms``.

    With ``thins``, of those that are over an hour older than the newest, only the first of each
    hour counts, and after a day only the first of each day.
    """
    assert keep >= 1, keep
    numbers = sorted(times_ms)
    firsts: dict[tuple[int, int], int] = {}
    for number in numbers:
        if since_ms is not None and (time_ms := times_ms[number]) >= since_ms:
            age_ms = times_ms[numbers[-1]] - time_ms if thins else 0
            period_ms = DAY_MS if age_ms > DAY_MS else HOUR_MS if age_ms > HOUR_MS else 0
            firsts.setdefault((period_ms, time_ms // period_ms if period_ms else number), number)
    return {*numbers[-keep:], *firsts.values()}


class _Summary(NamedTuple):
    time_ms: int
    file_names: tuple[str, ...]


class Pruner:
    """Prunes one location. It remembers manifests, which never change, between calls."""

    def __init__(self, store: BackupStore, *, keep: int, thins: bool = False) -> None:
        """See :func:`kept_backups`."""
        self._store = store
        self._keep = keep
        self._thins = thins
        self._summaries: dict[int, _Summary] = {}

    def prunable(self, since_ms: int | None) -> list[int]:
        """Return the backups that are not kept, including those with a damaged manifest."""
        return self._prunable(self._store.numbers(), since_ms)

    def prune(self, since_ms: int | None, verifying: Advance | None = None) -> list[int]:
        """Remove the prunable backups and unused files, provided that the newest is intact.

        Its files are read if ``verifying`` is given; otherwise only their sizes are compared.
        """
        store = self._store
        store.numbers()  # before a lock file is made in some other directory
        with store.directory_locked():
            # Later backups need no file that is removed here: see ottla.backup.attempt.
            numbers, sizes = store.numbers(), store.sizes()
            removed, newest = self._prunable(numbers, since_ms), max(numbers, default=0)
            if removed and (problem := self._problem_of(newest, sizes, verifying)):
                raise BackupError(
                    f"nothing was removed, because the newest backup is damaged ({problem}); "
                    "first create another one with --full"
                )
            unused = {name for name in sizes if store.is_directory or writer_of(name) <= newest}
            for number in set(numbers).difference(removed):
                unused.difference_update(self._summaries[number].file_names)
            store.remove_backups(removed)
            store.remove_files(unused)
        return removed

    def _prunable(self, numbers: Sequence[int], since_ms: int | None) -> list[int]:
        known = {number: self._summaries[number] for number in numbers if number in self._summaries}
        # The location may have been emptied and filled again.
        if known and self._read([max(known)]) != {max(known): known[max(known)]}:
            known = {}
        self._summaries = known | self._read([each for each in numbers if each not in known])
        times_ms = {number: summary.time_ms for number, summary in self._summaries.items()}
        kept = kept_backups(times_ms, keep=self._keep, since_ms=since_ms, thins=self._thins)
        return [number for number in numbers if number not in kept]

    def _read(self, numbers: Sequence[int]) -> dict[int, _Summary]:
        return {
            each.number: _Summary(each.time_ms, tuple(sys.intern(f.name) for f in each.files()))
            for each in self._store.newest_first(numbers)
        }

    def _problem_of(self, number: int, sizes: Mapping[str, int], verifying: Advance | None) -> str:
        store = self._store
        try:
            files = store.manifest(number).contents()
        except DamagedBackupError as error:
            return str(error)
        for file, contents in files.items():
            problem = store.problem_of_size(file, sizes.get(file.name))
            if verifying and not problem:
                problem = store.problem_of(file)
                verifying(0, file.size_bytes)
            if problem:
                return f"{problem} ({contents})"
        return ""


def prune(store: BackupStore, *, keep: int, since_ms: int | None, advance: Advance) -> list[int]:
    """Prune once. The newest backup is read first, unless that would download it from a bucket."""
    return Pruner(store, keep=keep).prune(since_ms, advance if store.is_directory else None)
