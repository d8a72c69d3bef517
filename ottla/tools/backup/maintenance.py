"""Verifies and prunes backups. Neither needs a cluster."""

import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec import Struct

from ottla.model.ids import TopicPartition
from ottla.storage.chunks.chunk import StoredFile
from ottla.tools.backup.ages import kept_backups
from ottla.tools.backup.errors import (
    BackupError,
    DamagedBackupError,
    DeniedFileError,
    MissingBackupError,
    MissingFileError,
)
from ottla.tools.backup.manifest import Manifest
from ottla.tools.backup.store import BackupStore, damage_of, writer_of

Advance = Callable[[int, int], None]
"""Called with the records and the bytes that were processed since the last call."""


class Verdict(Struct, frozen=True, kw_only=True):
    """What a verification has found in one backup."""

    problems: Sequence[str]
    """Its files that are missing, damaged or denied."""
    loses_records: bool
    """Whether a restore needs one of them."""
    lacks: Sequence[str] = ()
    """What the cluster could not serve when it was created."""
    lacks_spare: bool = False
    """Whether the manifest's spare copy is missing, because the backup was interrupted."""


class Verification:
    """Reads every file of some backups once."""

    def __init__(self, store: BackupStore, advance: Advance) -> None:
        self._store = store
        self._advance = advance
        self._checked: dict[StoredFile, str] = {}

    def run(self, numbers: Iterable[int]) -> dict[int, Verdict]:
        """Return the verdict on each backup that is not pruned."""
        verdicts: dict[int, Verdict] = {}
        for number in numbers:
            try:
                verdicts[number] = self._verdict(self._store.manifest(number))
            except DamagedBackupError as error:
                verdicts[number] = Verdict(problems=[str(error)], loses_records=True)
            except MissingBackupError:
                continue
        existing = self._store.numbers()
        return {number: its for number, its in verdicts.items() if number in existing}

    def mark(self, writable: BackupStore) -> None:
        """Record which files are damaged, and which no longer are."""
        damaged = {file.name for file, problem in self._checked.items() if problem}
        writable.mark(
            damaged=damaged and damaged & writable.sizes().keys(),
            cleared={file.name for file in self._checked} - damaged,
        )

    def _verdict(self, manifest: Manifest) -> Verdict:
        store, checked, files = self._store, self._checked, manifest.contents()
        for file in files:
            if file not in checked:
                checked[file] = store.problem_of(file)
                self._advance(0, file.size_bytes)
        lost = {file for file in files if checked[file]}
        problems = [f"{checked[file]} ({files[file]})" for file in files if file in lost]
        lacks_spare = False
        if manifest.has_spare:
            problems += filter(None, [damage_of(partial(store.original, manifest.number))])
            try:
                store.spare(manifest.number)
                lost.discard(manifest.metadata)
            except MissingFileError:
                lacks_spare = True
            except DamagedBackupError as error:
                problems.append(str(error))
        return Verdict(
            problems=problems,
            loses_records=bool(lost),
            lacks=[gap.described(partition) for partition, gap in manifest.gaps()],
            lacks_spare=lacks_spare,
        )


def verify(store: BackupStore, numbers: Iterable[int], advance: Advance) -> dict[int, list[str]]:
    """Return the problems and gaps of each backup that is not pruned."""
    verdicts = Verification(store, advance).run(numbers)
    return {number: [*its.problems, *its.lacks] for number, its in verdicts.items()}


class _Summary(NamedTuple):
    time_ms: int
    file_names: tuple[str, ...]
    incomplete: frozenset[TopicPartition]


def _last_complete(summaries: Mapping[int, _Summary]) -> set[int]:
    """Return the last complete backup, and the last with each partition that later ones lack."""
    kept: set[int] = set()
    lacking = summaries[max(summaries)].incomplete if summaries else frozenset()
    for number in sorted(summaries, reverse=True):
        incomplete = summaries[number].incomplete
        if not incomplete:
            return {*kept, number}
        if lacking - incomplete:
            kept.add(number)
            lacking &= incomplete
    return kept


class Pruner:
    """Prunes one location. It remembers manifests, which never change, between calls."""

    def __init__(
        self, store: BackupStore, *, keep: int, period_ms: int | None = None, thins: bool = False
    ) -> None:
        """See :func:`~ottla.tools.backup.ages.kept_backups`."""
        self.location: Final = store.location
        self.period_ms: Final = period_ms
        self._store = store
        self._keep = keep
        self._thins = thins
        self._summaries: dict[int, _Summary] = {}
        self.kept_as_complete: Sequence[int] = ()
        """The backups that the last call kept only because later ones are incomplete."""
        self.kept_in_doubt: Sequence[int] = ()
        """Those before ``since_ms`` that it kept, because a clock may have been wrong."""
        self.oldest_ms: int | None = None
        """The time of the oldest backup that the last pruning has left."""

    def prunable(self, since_ms: int | None) -> list[int]:
        """Return the backups that are not kept, including those with a damaged manifest."""
        return self._prunable(self._store.numbers(), since_ms)

    def prune(self, since_ms: int | None, verifying: Advance | None = None) -> list[int]:
        """Remove the prunable backups and unused files, provided that the newest is intact.

        Its files are read if ``verifying`` is given, or if they are marked as damaged; otherwise
        only their sizes are compared. The last complete backup is checked before an older one goes.
        """
        store = self._store
        store.numbers()  # before a lock file is made in some other directory
        with store.directory_locked():
            # Later backups need no file that is removed here: see ottla.tools.backup.attempt.
            numbers, sizes = store.numbers(), store.sizes()
            removed, newest = self._prunable(numbers, since_ms), max(numbers, default=0)
            complete = [each for each, its in self._summaries.items() if not its.incomplete]
            relied_on = {max(complete): "last complete"} if set(complete) & set(removed) else {}
            for number, title in (relied_on | {newest: "newest"}).items():
                if removed and (problem := self._problem_of(number, sizes, verifying)):
                    raise BackupError(
                        f"nothing was removed, because the {title} backup is damaged ({problem}); "
                        "first create another one with --full"
                    )
            unused = {name for name in sizes if store.is_directory or writer_of(name) <= newest}
            for number in set(numbers).difference(removed):
                unused.difference_update(self._summaries[number].file_names)
            store.remove_backups(removed)
            store.remove_files(unused)
            store.mark(cleared=unused)
        left = (its.time_ms for each, its in self._summaries.items() if each not in removed)
        self.oldest_ms = min(left, default=None)
        return removed

    def prune_once(self, since_ms: int | None, advance: Advance) -> list[int]:
        """Prune. The newest backup is read first, unless that would download it from a bucket."""
        return self.prune(since_ms, advance if self._store.is_directory else None)

    def _prunable(self, numbers: Sequence[int], since_ms: int | None) -> list[int]:
        known = {number: self._summaries[number] for number in numbers if number in self._summaries}
        # The location may have been emptied and filled again.
        if known and self._read([max(known)]) != {max(known): known[max(known)]}:
            known = {}
        self._summaries = known | self._read([each for each in numbers if each not in known])
        times_ms = {number: summary.time_ms for number, summary in self._summaries.items()}
        keep, period_ms = self._keep, self.period_ms
        kept = kept_backups(
            times_ms, keep=keep, since_ms=since_ms, period_ms=period_ms, thins=self._thins
        )
        by_age = kept.difference(sorted(times_ms)[-keep:])
        self.kept_in_doubt = sorted(each for each in by_age if times_ms[each] < (since_ms or 0))
        last_complete = _last_complete(self._summaries)
        self.kept_as_complete = sorted(last_complete - kept)
        kept |= last_complete
        return [number for number in numbers if number not in kept]

    def _read(self, numbers: Sequence[int]) -> dict[int, _Summary]:
        summaries = {}
        for number in reversed(numbers):
            try:
                manifest = self._store.manifest(number)
            except DeniedFileError as error:
                raise BackupError(
                    f"nothing was removed, because the files of backup {number} are unknown: "
                    f"{error}"
                ) from error
            except DamagedBackupError, MissingBackupError:
                continue
            summaries[number] = _Summary(
                manifest.time_ms,
                tuple(sys.intern(file.name) for file in manifest.files()),
                frozenset(partition for partition, _ in manifest.gaps()),
            )
        return summaries

    def _problem_of(self, number: int, sizes: Mapping[str, int], verifying: Advance | None) -> str:
        store = self._store
        try:
            files = store.manifest(number).contents()
        except DamagedBackupError as error:
            return str(error)
        marked = store.marked()
        for file, contents in files.items():
            problem = store.problem_of_size(file, sizes.get(file.name))
            if not problem and (verifying or file.name in marked):
                problem = store.problem_of(file)
            if verifying:
                verifying(0, file.size_bytes)
            if problem:
                return f"{problem} ({contents})"
        return ""


def prune(store: BackupStore, *, keep: int, since_ms: int | None, advance: Advance) -> list[int]:
    """See :meth:`Pruner.prune_once`."""
    return Pruner(store, keep=keep).prune_once(since_ms, advance)
