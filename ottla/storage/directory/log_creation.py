"""Creates the directories of new partitions, many at a time.

A new directory must survive a crash before the broker responds, and must not look damaged if the
crash comes first. So its ``partition.metadata`` is written under a temporary name, synced and
renamed, and the directory's own name is synced last. The empty first segment is created here too,
so that its name needs no sync of its own.

Each step is done for all partitions before the next begins. A journaling file system persists the
changes of all of them at the first sync, so most later syncs have nothing to do, and the data
directory is synced once.
"""

from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Final

from msgspec import Struct

from ottla.common.runtime.files import File, FileSystem
from ottla.model.ids import TopicId, TopicPartition
from ottla.storage.directory.partition_metadata import FILE_NAME as PARTITION_METADATA_FILE
from ottla.storage.directory.partition_metadata import encode_partition_metadata
from ottla.storage.format import LOG_SUFFIX, segment_file
from ottla.storage.log_config import LogConfig

_UNFINISHED: Final = PARTITION_METADATA_FILE + ".tmp"


class NewLog(Struct, frozen=True):
    """A log to be made."""

    topic_partition: TopicPartition
    topic_id: TopicId
    config: LogConfig


def make_partition_directories(
    wanted: Mapping[Path, TopicId], *, parent: Path, file_system: FileSystem
) -> dict[Path, OSError]:
    """Make the directories with their topic's ids, durably. Waits for the disk.

    Returns those that could not be made, and why; the others are there. ``parent`` holds them all.
    """
    files: dict[Path, File] = {}
    failed: dict[Path, OSError] = {}

    def write(directory: Path) -> None:
        file_system.make_directory(directory)
        files[directory] = file = file_system.open(directory / _UNFINISHED, create=True)
        file.truncate(0)
        file.append([encode_partition_metadata(wanted[directory])])

    def publish(directory: Path) -> None:
        file_system.rename(directory / _UNFINISHED, directory / PARTITION_METADATA_FILE)
        file_system.open(segment_file(directory, 0, LOG_SUFFIX), create=True).close()

    try:
        _each(write, wanted, failed)
        _each(lambda directory: files[directory].sync(), wanted, failed)
    finally:
        for file in files.values():
            file.close()
    _each(publish, wanted, failed)
    _each(file_system.sync_directory, wanted, failed)
    try:
        file_system.sync_directory(parent)
    except OSError as error:
        return dict.fromkeys(wanted, error) | failed
    return failed


def _each(
    step: Callable[[Path], None], directories: Iterable[Path], failed: dict[Path, OSError]
) -> None:
    """Take a step for all directories for which none has failed."""
    for directory in directories:
        if directory not in failed:
            try:
                step(directory)
            except OSError as error:
                failed[directory] = error
