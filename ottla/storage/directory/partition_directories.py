"""The names of partition directories, which follow Kafka's convention.

    web-0                                            a partition
    web-0.0f8fad5bd9cb469fa16570867728950e-delete    deleted, awaiting removal
    web-0.0f8fad5bd9cb469fa16570867728950e-stray     belongs to an unknown topic
    web-0.0f8fad5bd9cb469fa16570867728950e-damaged   damaged, being replicated again
    web-0.0f8fad5bd9cb469fa16570867728950e-truncated records truncated to match the leader
    web-0.0f8fad5bd9cb469fa16570867728950e-uncommitted   the same, but never acknowledged
    orders-eu-12                                     partition 12 of topic orders-eu

A deleted partition is renamed at once, so that a topic with the same name can be created before the
old files are removed. Truncated records are kept until the operator removes them, and so are stray
partitions, unless their topic is known to be deleted. A damaged partition is kept until the new
replica is in sync, or its topic is deleted.

The first file that is written and synced in a new directory holds the topic id. If a directory is
empty, or that file is incomplete, the broker crashed before it confirmed the creation. Such
directories, and those of deleted partitions, are removed at startup. Anything else is left alone,
whatever its name looks like: ``backup-2026`` may be an operator's backup.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Final, NamedTuple
from uuid import UUID

from ottla.common.runtime.files import FileSystem
from ottla.model.ids import TopicPartition
from ottla.storage.directory.partition_files import (
    TEMPORARY_SUFFIX,
    has_log,
    is_ours,
    remove_partition,
)
from ottla.storage.directory.partition_metadata import FILE_NAME as PARTITION_METADATA_FILE
from ottla.storage.format import LOG_SUFFIX

_NAME_CHARACTERS_MAX: Final = 255
_PARTITION_NUMBER_MAX: Final = 2**31 - 1
_DELETED: Final = re.compile(r"[A-Za-z0-9._-]*-[0-9]+\.[0-9a-f]{32}-delete\Z")
_DAMAGED: Final = re.compile(r"[A-Za-z0-9._-]*-[0-9]+\.[0-9a-f]{32}-damaged\Z")
_TRUNCATED: Final = re.compile(r"[A-Za-z0-9._-]*-[0-9]+\.[0-9a-f]{32}-truncated\Z")
_KEPT: Final = re.compile(
    r"[A-Za-z0-9._-]*-[0-9]+\.[0-9a-f]{32}-(stray|damaged|truncated|uncommitted)\Z"
)
_PARTITION: Final = re.compile(r"([A-Za-z0-9._-]+)-(0|[1-9][0-9]{0,9})\Z")


def parse_partition_directory(name: str) -> TopicPartition | None:
    """Return the partition whose directory has this name; ``None`` if it is something else's."""
    match = _PARTITION.match(name)
    if match is None or int(match[2]) > _PARTITION_NUMBER_MAX:
        return None
    return TopicPartition(match[1], int(match[2]))


def is_deleted_directory(name: str) -> bool:
    """Whether a directory of this name waits for its removal."""
    return _DELETED.match(name) is not None


def is_kept_directory(name: str) -> bool:
    """Whether a directory of this name holds a stray, damaged or truncated log."""
    return _KEPT.match(name) is not None


def is_stray_directory(name: str) -> bool:
    """Whether a directory of this name holds a log of an unknown topic."""
    return name.endswith("-stray") and is_kept_directory(name)


def unique_part(name: str) -> UUID:
    """Return the number in the name of a directory that was set aside; usually its topic's id."""
    return UUID(name.rpartition("-")[0][-32:])


def kept_partition_number(name: str) -> int:
    """Return the number of the partition whose records a kept directory has."""
    return int(name.rpartition(".")[0].rpartition("-")[2])


def is_kept_for(name: str, topic_partition: TopicPartition) -> bool:
    """Whether a kept directory is named after this partition."""
    return name == _set_aside(topic_partition, name.rpartition(".")[2])


def was_deleted(topic_partition: TopicPartition, names: Iterable[str]) -> bool:
    """Whether one of these directories was this partition's until it was deleted."""
    deleted = [name for name in names if is_deleted_directory(name)]
    uniques = map(unique_part, deleted)
    return any(
        name == deleted_directory(topic_partition, unique)
        for name, unique in zip(deleted, uniques, strict=True)
    )


def damaged_directories(topic_partition: TopicPartition, names: Iterable[str]) -> list[str]:
    """Return those of the names that damaged copies of this partition have."""
    damaged = [name for name in names if _DAMAGED.match(name)]
    return [
        name for name in damaged if name == damaged_directory(topic_partition, unique_part(name))
    ]


def deleted_directory(topic_partition: TopicPartition, unique: UUID) -> str:
    """Return the name for a deleted partition; a long topic's name is cut to make room."""
    return _set_aside(topic_partition, f"{unique.hex}-delete")


def stray_directory(topic_partition: TopicPartition, unique: UUID) -> str:
    """Return the name for a partition of an unknown topic, likewise cut."""
    return _set_aside(topic_partition, f"{unique.hex}-stray")


def damaged_directory(topic_partition: TopicPartition, unique: UUID) -> str:
    """Return the name for a damaged copy, likewise shortened."""
    return _set_aside(topic_partition, f"{unique.hex}-damaged")


def truncated_directory(topic_partition: TopicPartition, unique: UUID) -> str:
    """Return the name for records that were truncated and are kept, likewise shortened."""
    return _set_aside(topic_partition, f"{unique.hex}-truncated")


def uncommitted_directory(topic_partition: TopicPartition, unique: UUID) -> str:
    """Return the name for truncated records that are kept as a precaution, likewise shortened."""
    return _set_aside(topic_partition, f"{unique.hex}-uncommitted")


def truncated_partition(name: str) -> str | None:
    """Return whose truncated records a directory of this name keeps, likewise shortened.

    ``None``: it is no such directory.
    """
    return (
        name.rpartition(".")[0] if name.endswith("-truncated") and _TRUNCATED.match(name) else None
    )


def _set_aside(topic_partition: TopicPartition, why: str) -> str:
    suffix = f"-{topic_partition.partition}.{why}"
    return topic_partition.topic[: _NAME_CHARACTERS_MAX - len(suffix)] + suffix


class DirectoryListing(NamedTuple):
    """What is in a data directory."""

    partitions: dict[TopicPartition, Path]
    removed: tuple[str, ...]
    """Directories that were there and are not any more."""
    ignored: tuple[str, ...]
    """What has the name of a partition, or of a deleted one, and holds something else."""
    damaged: tuple[str, ...]
    """Directories of damaged copies."""
    kept: tuple[str, ...]
    """These, and the directories of stray partitions and truncated records."""
    deleted: tuple[str, ...]
    """Directories of deleted partitions; see :func:`remove_deleted_directories`."""


def tidy_data_directory(directory: Path, *, file_system: FileSystem) -> DirectoryListing:
    """Remove partitions that were never quite created; return what is left.

    Waits for the disk, perhaps long. Raises :exc:`OSError`.
    """
    partitions: dict[TopicPartition, Path] = {}
    removed: list[str] = []
    ignored: list[str] = []
    damaged: list[str] = []
    deleted: list[str] = []
    names = file_system.list(directory)
    for name in names:
        path = directory / name
        topic_partition = parse_partition_directory(name)
        if _DAMAGED.match(name):
            damaged.append(name)
        if topic_partition is None and not is_deleted_directory(name):
            continue
        try:
            files = file_system.list(path)
        except NotADirectoryError:
            ignored.append(name)
            continue
        if topic_partition is None:
            deleted.append(name)
        elif has_log(files):
            partitions[topic_partition] = path
        elif _was_never_created(files) and remove_partition(path, file_system=file_system):
            removed.append(name)
        else:
            ignored.append(name)
    kept = tuple(filter(is_kept_directory, names))
    return DirectoryListing(
        partitions, tuple(removed), tuple(ignored), tuple(damaged), kept, tuple(deleted)
    )


def remove_deleted_directories(
    directory: Path, names: Sequence[str], forget: Callable[[], None], *, file_system: FileSystem
) -> list[str]:
    """Remove the directories of deleted partitions; return those that held nothing else.

    ``forget`` must remove the partitions from the checkpoints first: without its directory, a
    deleted partition looks like a lost one. The segments go before that, because on a full disk it
    needs their space. Waits for the disk. Raises :exc:`OSError`; trying again goes on.
    """
    paths = [path for name in names if file_system.exists(path := directory / name)]
    if not paths:
        return []
    # Otherwise a crash could undo the renaming, and bring back a log that lacks segments.
    file_system.sync_directory(directory)
    for path in paths:
        for name in file_system.list(path):
            if name.endswith(LOG_SUFFIX) and is_ours(name):
                file_system.remove(path / name)
    forget()
    return [path.name for path in paths if remove_partition(path, file_system=file_system)]


def _was_never_created(files: Sequence[str]) -> bool:
    return set(files) <= {PARTITION_METADATA_FILE + TEMPORARY_SUFFIX}
