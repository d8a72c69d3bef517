"""Lists the files in a partition's directory, and finds leftovers.

Leftovers are files whose creation a crash interrupted (``.tmp``, ``.cleaned``), and indexes whose
log is gone. They are reported, and removed before the log is opened. Files that are not Ottla's are
kept (:mod:`ottla.storage.directory.partition_files`).

Files that await removal (``.deleted``), and segments older than such a file, are not part of the
log. They are kept until the log start offset is checkpointed (:mod:`ottla.storage.log.removal`).
"""

from collections.abc import Iterable, Sequence
from pathlib import Path

from msgspec import Struct

from ottla.common.runtime.files import FileSystem
from ottla.storage.directory.partition_files import (
    is_compacted,
    is_marked_deleted,
    is_unfinished,
)
from ottla.storage.format import (
    DELETED_SUFFIX,
    LOG_SUFFIX,
    PRODUCERS_SUFFIX,
    SNAPSHOT_SUFFIX,
    TRANSACTION_SUFFIXES,
    parse_name,
)
from ottla.storage.log.split_note import finish_interrupted_split
from ottla.storage.log.swapping import finish_interrupted


class Listing(Struct, frozen=True, kw_only=True):
    """The files of one log."""

    base_offsets: tuple[int, ...]
    """Of the segments, in order."""
    snapshot_offsets: tuple[int, ...]
    transaction_index_offsets: frozenset[int]
    """Base offsets of the segments that have a transaction index, or its checksums."""
    removed: tuple[str, ...] = ()
    """Leftovers that were there and are not any more."""
    deleted: tuple[str, ...] = ()
    """Files of deleted segments, in the order in which they are to be removed."""

    @classmethod
    def of(
        cls, names: Iterable[str], *, removed: Iterable[str] = (), deleted: Iterable[str] = ()
    ) -> Listing:
        """Sort ``names`` out; those that no log uses are ignored."""
        found: dict[str, set[int]] = {}
        for name in names:
            parsed = parse_name(name)
            if parsed is not None:
                found.setdefault(parsed[1], set()).add(parsed[0])
        return cls(
            base_offsets=tuple(sorted(found.get(LOG_SUFFIX, ()))),
            snapshot_offsets=tuple(sorted(found.get(SNAPSHOT_SUFFIX, ()))),
            transaction_index_offsets=frozenset(
                offset for suffix in TRANSACTION_SUFFIXES for offset in found.get(suffix, ())
            ),
            removed=tuple(removed),
            deleted=tuple(deleted),
        )


def tidy_directory(directory: Path, *, file_system: FileSystem) -> Listing:
    """Remove the leftovers in a partition's directory, and return what is there besides.

    Raises:
        OSError: the disk failed.
    """
    names = file_system.list(directory)
    names = finish_interrupted(directory, names, file_system=file_system)
    names = finish_interrupted_split(directory, names, file_system=file_system)
    older = _older_than_deleted(names)
    marked = {name for name in names if is_marked_deleted(name)}
    names = [name for name in names if name not in older | marked]
    leftovers = _leftovers(names)
    for name in leftovers:
        file_system.remove(directory / name)
    return Listing.of(
        (name for name in names if name not in leftovers),
        removed=sorted(leftovers),
        # The marks go last, because they say why the others may.
        deleted=(*sorted(older), *sorted(marked)),
    )


def _older_than_deleted(names: Sequence[str]) -> set[str]:
    """Return the files of segments before one whose log is marked as deleted."""
    marked = (name for name in names if is_marked_deleted(name))
    files = filter(None, (parse_name(name.removesuffix(DELETED_SUFFIX)) for name in marked))
    bases = [base_offset for base_offset, suffix in files if suffix == LOG_SUFFIX]
    newest = max(bases, default=-1)
    parsed = {name: parse_name(name) for name in names}
    return {name for name, found in parsed.items() if found is not None and found[0] <= newest}


def _leftovers(names: Sequence[str]) -> set[str]:
    """Return the files that no log uses: half made, or without their log."""
    listing = Listing.of(names)
    logs, snapshots = listing.base_offsets, listing.snapshot_offsets
    leftovers = set()
    for name in names:
        found = parse_name(name)
        if found is None:
            if is_unfinished(name) or is_compacted(name):
                leftovers.add(name)
        elif found[1] == PRODUCERS_SUFFIX:
            if found[0] not in snapshots:
                leftovers.add(name)
        elif found[1] != SNAPSHOT_SUFFIX and found[0] not in logs:
            leftovers.add(name)
    return leftovers
