"""Applies erasures to a directory that is kept for the operator, and keeps its other records.

Such a directory is never opened as a log, and may have any damage. So each file of records is
filtered alone: its sound batches go through the erasures' filter, and the file is replaced if that
changes it. Damaged bytes cannot be attributed to a record, so they become zeros if an erasure
reaches their offsets. Indexes are removed, as a broker rebuilds them.

Truncated records had offsets that the leader has given to other records, or not at all. So an
erasure without offsets applies to all batches of earlier leader epochs, whatever their offsets.
"""

from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Final, cast

from ottla.common.erasing.filter import Eraser
from ottla.common.erasing.origins import Decode
from ottla.common.runtime.files import Buffer, File, FileSystem
from ottla.common.runtime.unreadable import read_around_bad_sectors
from ottla.model.erasures import Erasure, ReachKind, TopicReach
from ottla.model.ids import TopicId
from ottla.model.limits import MIB
from ottla.model.replacing import replace
from ottla.storage.compaction.key_hashes import FILE_NAME as KEY_HASHES_FILE
from ottla.storage.directory.partition_files import (
    TEMPORARY_SUFFIX,
    is_ours,
    is_unfinished,
    remove_key_index,
)
from ottla.storage.format import LOG_SUFFIX, OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX, segment_file
from ottla.storage.log.restart_point import FILE_NAME as RESTART_POINT_FILE
from ottla.storage.log_config import INT64_MAX
from ottla.storage.segment.batch_scan import BatchScan
from ottla.storage.segment.intact_batches import next_sound_batch

_STEP_BYTES: Final = MIB


def kept_eraser(
    erasures: Sequence[Erasure], topic_id: TopicId, partition: int, decode: Decode
) -> Eraser:
    """Return the filter for a kept directory, from which no compaction removes what was due."""
    widened = [*erasures, *map(_for_earlier_epochs, erasures)]
    return Eraser(widened, topic_id, partition, decode, takes_due=True)


def _for_earlier_epochs(erasure: Erasure) -> Erasure:
    def widened(topic: TopicReach) -> TopicReach:
        is_whole = erasure.covers_namesakes or erasure.seems_to_have_no_offsets(topic)
        if topic.kind in {ReachKind.NAMED, ReachKind.SOURCE} and not is_whole:
            return replace(topic, kind=ReachKind.SOURCE)  # only for what was derived from it
        partitions = (
            replace(each, leader_epoch=each.leader_epoch - 1, end_offset=INT64_MAX)
            for each in topic.partitions
        )
        return replace(topic, partitions=tuple(partitions))

    return replace(erasure, topics=tuple(map(widened, erasure.topics)))


def erase_kept(directory: Path, eraser: Eraser, *, file_system: FileSystem) -> Iterator[None]:
    """Erase durably, in steps that each wait for the disk. Raises :exc:`OSError`.

    After an error or a crash, every file is whole, and the work can be repeated.
    """
    remove_key_index(directory, file_system=file_system)
    names = list(filter(is_ours, file_system.list(directory)))
    for name in names:
        if is_unfinished(name) or name in {KEY_HASHES_FILE, RESTART_POINT_FILE}:
            file_system.remove(directory / name)
    for name in names:
        if LOG_SUFFIX in Path(name).suffixes and not is_unfinished(name):
            yield from _erase_file(directory / name, eraser, file_system)
    file_system.sync_directory(directory)


def _erase_file(path: Path, eraser: Eraser, file_system: FileSystem) -> Iterator[None]:
    base_offset = int(path.name.partition(".")[0])
    temporary = segment_file(path.parent, base_offset, LOG_SUFFIX + TEMPORARY_SUFFIX)
    with closing(file_system.open(path)) as file:
        for _, is_changed in _steps(file, base_offset, eraser):
            if is_changed:
                break
            yield
        else:
            return
        try:
            with closing(file_system.open(temporary, create=True)) as output:
                for pieces, _ in _steps(file, base_offset, eraser):
                    output.append(pieces)
                    yield
                output.sync()
        except OSError:
            with suppress(OSError):  # On a full disk, its space is needed.
                file_system.remove(temporary)
            raise
    for suffix in (OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX):
        if file_system.exists(index := segment_file(path.parent, base_offset, suffix)):
            file_system.remove(index)
    file_system.rename(temporary, path)


def _steps(file: File, base_offset: int, eraser: Eraser) -> Iterator[tuple[list[Buffer], bool]]:
    """Yield what stays of a file, a step at a time, and whether anything was erased so far."""
    pieces: list[Buffer] = []
    size_bytes, is_changed = 0, False
    for piece, differs in _pieces(file, base_offset, eraser):
        pieces.append(piece)
        size_bytes, is_changed = size_bytes + len(piece), is_changed or differs
        if size_bytes >= _STEP_BYTES:
            yield pieces, is_changed
            pieces, size_bytes = [], 0
    if pieces:
        yield pieces, is_changed


def _pieces(file: File, offset: int, eraser: Eraser) -> Iterator[tuple[Buffer, bool]]:
    readable = cast("File", _ZerosForBadSectors(file))
    scan = BatchScan(readable, next_offset=offset)
    while scan.position < file.size:
        for _, batch in scan:
            kept, offset = eraser.apply(batch), batch.header.next_offset
            yield kept.view, kept is not batch
        start, size = scan.position, file.size
        end = next_sound_batch(readable, start + 1, offset_min=offset, bytes_max=size) or size
        following = next(iter(BatchScan(readable, next_offset=None, position=end)), None)
        end_offset = INT64_MAX if following is None else following[1].header.base_offset
        is_reached = eraser.may_match(offset, max(end_offset, offset + 1))
        for position in range(start, end, _STEP_BYTES):
            size = min(_STEP_BYTES, end - position)
            content, failure = read_around_bad_sectors(file, position, size)
            kept_bytes = bytes(size) if is_reached else content
            yield kept_bytes, is_reached and (failure is not None or kept_bytes != content)
        scan = BatchScan(readable, next_offset=None, position=end)


class _ZerosForBadSectors:
    """As much of a file as a scan needs."""

    def __init__(self, file: File) -> None:
        self._file = file
        self.path, self.size = file.path, file.size

    def read_at(self, position: int, size: int) -> bytes:
        return read_around_bad_sectors(self._file, position, size).content
