"""Identifies Ottla's files in a partition directory; no other file is ever removed from one.

An operator may keep notes or a backup next to a log, or create a directory that is named like a
partition. So every removal first checks with this module. Files are matched by their whole name,
not just by their suffix:

    00000000000000000000.log  .index  .timeindex  .txnindex  .snapshot    segment files
    00000000000000000000.log.deleted                                      awaiting removal
    partition.metadata  leader-epoch-checkpoint                           one per log
    log-cut-checkpoint  log-loss-checkpoint                               per log, usually absent
    log-compaction-checkpoint  log-compaction-keys                        per log, usually absent
    log-erasure-checkpoint                                                after an erasure
    log-restart-checkpoint                                                per log, unless small
    log-split-checkpoint                                                  during a split
    key-index.sqlite  key-index.sqlite-wal                                with key.index
    00000000000000000000.log.cleaned  .log.swap                           compaction output
    00000000000000000000.log.swap.cleaned                                 replaced by compaction
    leader-epoch-checkpoint.tmp                                           an interrupted write
"""

from collections.abc import Iterable
from pathlib import Path
from typing import Final

from ottla.common.runtime.files import FileSystem
from ottla.storage.compaction.key_hashes import FILE_NAME as KEY_HASHES_FILE
from ottla.storage.directory.partition_metadata import FILE_NAME as PARTITION_METADATA_FILE
from ottla.storage.format import (
    CLEANED_SUFFIX,
    DELETED_SUFFIX,
    LOG_SUFFIX,
    SWAP_SUFFIX,
    parse_name,
)
from ottla.storage.log.compaction_note import FILE_NAME as COMPACTION_FILE
from ottla.storage.log.erasure_note import FILE_NAME as ERASURE_FILE
from ottla.storage.log.leader_epochs import FILE_NAME as EPOCHS_FILE
from ottla.storage.log.loss_mark import FILE_NAME as LOSS_MARK_FILE
from ottla.storage.log.restart_point import FILE_NAME as RESTART_POINT_FILE
from ottla.storage.log.split_note import FILE_NAME as SPLIT_NOTE_FILE
from ottla.storage.log.truncation_note import FILE_NAME as CUT_MARK_FILE

TEMPORARY_SUFFIX: Final = ".tmp"
"""What :meth:`~ottla.common.runtime.files.FileSystem.replace` adds to a name until the file is
whole."""

FILES_OF_LOGS: Final = frozenset(
    {
        PARTITION_METADATA_FILE,
        EPOCHS_FILE,
        CUT_MARK_FILE,
        LOSS_MARK_FILE,
        COMPACTION_FILE,
        ERASURE_FILE,
        KEY_HASHES_FILE,
        RESTART_POINT_FILE,
        SPLIT_NOTE_FILE,
    }
)
"""The files that a log has once, each replaced as a whole."""

KEY_INDEX_FILE: Final = "key-index.sqlite"
_KEY_INDEX_FILES: Final = tuple(KEY_INDEX_FILE + each for each in ("", "-wal", "-shm", "-journal"))


def has_log(names: Iterable[str]) -> bool:
    """Whether a directory with these files is that of a partition."""
    names = list(names)
    parsed = filter(None, map(parse_name, names))
    return PARTITION_METADATA_FILE in names or any(suffix == LOG_SUFFIX for _, suffix in parsed)


def is_unfinished(name: str) -> bool:
    """Whether this is a file of ours that a crash interrupted in the making."""
    stem = name.removesuffix(TEMPORARY_SUFFIX)
    return stem != name and (stem in FILES_OF_LOGS or parse_name(stem) is not None)


def is_marked_deleted(name: str) -> bool:
    """Whether this is a file of a segment that waits for its removal."""
    return (
        name.endswith(DELETED_SUFFIX) and parse_name(name.removesuffix(DELETED_SUFFIX)) is not None
    )


def is_compacted(name: str) -> bool:
    """Whether this is a file that compaction has made or replaced, and not part of the log."""
    stem = name.removesuffix(CLEANED_SUFFIX).removesuffix(SWAP_SUFFIX)
    return stem != name and parse_name(stem) is not None


def is_ours(name: str) -> bool:
    """Whether a file of this name in a partition's directory belongs to the partition."""
    return (
        parse_name(name) is not None
        or name in FILES_OF_LOGS
        or name in _KEY_INDEX_FILES
        or is_marked_deleted(name)
        or is_compacted(name)
        or is_unfinished(name)
    )


def remove_key_index(directory: Path, *, file_system: FileSystem) -> None:
    """Remove a partition's key index durably, if it has one. Raises :exc:`OSError`."""
    paths = [path for name in _KEY_INDEX_FILES if file_system.exists(path := directory / name)]
    for path in paths:
        file_system.remove(path)
    if paths:
        file_system.sync_directory(directory)


def remove_partition(directory: Path, *, file_system: FileSystem) -> bool:
    """Remove a partition's files, and its directory if nothing is left in it; return whether so.

    Waits for the disk. Not synced. Raises :exc:`OSError`; trying again goes on.
    """
    names = file_system.list(directory)
    for name in filter(is_ours, names):
        file_system.remove(directory / name)
    if not all(map(is_ours, names)):
        return False
    file_system.remove(directory)
    return True
