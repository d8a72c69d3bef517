"""Saves records that are about to be truncated, in a directory next to their log.

    web-0.0f8fad5bd9cb469fa16570867728950e-truncated/
        00000000000000000080.log                          whole batches, as they were in the log
        00000000000000524288.log                          more of them
        partition.metadata                                the id of their topic

A follower truncates what its leader lacks. If the leader was elected while this replica was
unavailable, those records may have been acknowledged, and no other replica has them. So an operator
decides what to do with them; ``ottla log dump --records`` shows them. A broker applies erasures
to these files, and removes them with their topic. The name ends in ``-uncommitted`` instead if the
copy is only a precaution, and :func:`list_kept` omits those.
"""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from ottla.common.record.batch import iterate_batches
from ottla.common.runtime.files import File, FileSystem
from ottla.model.administration import KeptTruncation
from ottla.model.ids import NO_PRODUCER_ID, Offset, TopicId
from ottla.model.limits import MIB
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.storage.directory.partition_directories import truncated_partition
from ottla.storage.directory.partition_metadata import FILE_NAME, encode_partition_metadata
from ottla.storage.format import LOG_SUFFIX, segment_file
from ottla.storage.io_errors import storage_error
from ottla.storage.log.log import PartitionLog
from ottla.storage.segment.reader import LogRead

_READ_BYTES: Final = MIB
_FILE_BYTES_MAX: Final = 1024 * MIB


class KeptRecords(NamedTuple):
    """What was kept."""

    directory: Path
    first_offset: Offset
    end_offset: Offset


def keep_records(
    log: PartitionLog,
    offset: Offset,
    directory: Path,
    topic_id: TopicId | None,
    *,
    file_system: FileSystem,
) -> KeptRecords:
    """Copy all batches from the one with ``offset`` to the end of ``log`` into a new ``directory``.

    Waits for the disk: when it returns, they are there after a crash. A failed copy is removed, so
    that retries do not fill the disk.

    Raises:
        StorageError: the log is damaged, or the disk is full or failed.
    """
    try:
        file_system.make_directory(directory)
        if topic_id is not None:
            file_system.replace(directory / FILE_NAME, encode_partition_metadata(topic_id))
        return _copy(log, offset, directory, file_system)
    except OSError as error:
        with suppress(OSError):
            file_system.remove(directory)
        doing = f"saving the records to be truncated from {log.topic_partition}"
        raise storage_error(doing, directory.parent, error) from error


def size_to_keep(log: PartitionLog, offset: Offset) -> int:
    """Return the bytes that :func:`keep_records` would write; raises as that does."""
    return sum(len(read.records) for read in _reads(log, offset))


def awaited_commits(log: PartitionLog, offset: Offset) -> bool:
    """Return whether all batches from ``offset`` on were acknowledged only if committed.

    A log does not store ``acks``. But idempotent producers need ``acks=all``, and so do the
    coordinators that write the internal topics. Raises as :func:`keep_records` does.
    """
    batches = (batch for read in _reads(log, offset) for batch in iterate_batches(read.records))
    return log.topic_partition.topic in INTERNAL_TOPICS or all(
        batch.header.producer_id != NO_PRODUCER_ID for batch in batches
    )


def list_kept(directory: Path, *, file_system: FileSystem) -> Iterator[KeptTruncation]:
    """Yield what is kept in a data directory. Raises :exc:`OSError`."""
    names = file_system.list(directory)
    for name, partition in sorted((it, of) for it in names if (of := truncated_partition(it))):
        paths = [directory / name / each for each in sorted(file_system.list(directory / name))]
        logs = [path for path in paths if path.suffix == LOG_SUFFIX and path.stem.isdecimal()]
        yield KeptTruncation(
            path=str(directory / name),
            partition=partition,
            first_offset=int(logs[0].stem) if logs else 0,
            size_bytes=sum(_size_of(path, file_system) for path in logs),
        )


def _size_of(path: Path, file_system: FileSystem) -> int:
    file = file_system.open(path)
    try:
        return file.size
    finally:
        file.close()


def _copy(
    log: PartitionLog, offset: Offset, directory: Path, file_system: FileSystem
) -> KeptRecords:
    first_offset = next_offset = offset
    file: File | None = None
    try:
        for read in _reads(log, offset):
            if file is None:
                first_offset = Offset(read.base_offset)
            if file is None or file.size + len(read.records) > _FILE_BYTES_MAX:
                _finish(file)
                path = segment_file(directory, read.base_offset, LOG_SUFFIX)
                file = file_system.open(path, create=True)
            file.append([read.records])
            next_offset = Offset(read.next_offset)
        _finish(file)
    finally:
        if file is not None:
            file.close()  # An open file would keep its space.
    file_system.sync_directory(directory)
    file_system.sync_directory(directory.parent)
    return KeptRecords(directory, first_offset, next_offset)


def _reads(log: PartitionLog, offset: Offset) -> Iterator[LogRead]:
    while offset < log.log_end_offset:
        read = log.read(offset, max_bytes=_READ_BYTES, end_offset=log.log_end_offset)
        assert read is not None, log
        yield read
        offset = Offset(read.next_offset)


def _finish(file: File | None) -> None:
    if file is not None:
        file.sync()
        file.close()
