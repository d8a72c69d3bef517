"""Dumps the files of a log, and reports whether they are intact.

:func:`dump` yields a file's entries in order, interleaved with findings that state what is wrong
and where. It trusts nothing and changes nothing. A corrupt batch is skipped if its length field
leads to a valid batch.

For a directory, every file is dumped, each index is compared with its log, and each segment is
compared with the previous one. The indexes of the last segment lag behind while a broker has the
log open, so missing index entries are not reported; entries that contradict the log are.

======================================  ==========================================================
``.log``                                ``BatchItem``
``.index``, ``.timeindex``              ``OffsetPosition``, ``TimestampOffset``
``.txnindex``, ``.snapshot``            ``AbortedTransaction``, ``ProducerEntry``
``.producers``                          ``EarlierBatch``
any other                               ``TextLine``
======================================  ==========================================================
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Final

from ottla.common.runtime.files import FileSystem
from ottla.storage.directory import arrival_checkpoint
from ottla.storage.directory.checkpoints import (
    CLEAN_SHUTDOWN_FILE,
    HIGH_WATERMARK_FILE,
    LOG_START_OFFSET_FILE,
    META_PROPERTIES_FILE,
    RECOVERY_POINT_FILE,
    MetaProperties,
    decode_clean_shutdown,
    decode_offsets,
)
from ottla.storage.directory.partition_metadata import FILE_NAME as PARTITION_METADATA_FILE
from ottla.storage.directory.partition_metadata import decode_partition_metadata
from ottla.storage.dump.items import FileItem, Finding, Item, TextLine
from ottla.storage.dump.segment import SegmentDump
from ottla.storage.format import SEGMENT_SUFFIXES, parse_name
from ottla.storage.log.leader_epochs import FILE_NAME as EPOCHS_FILE
from ottla.storage.log.leader_epochs import LeaderEpochs
from ottla.storage.log.listing import Listing
from ottla.storage.log.loss_mark import FILE_NAME as LOSS_MARK_FILE
from ottla.storage.log.loss_mark import decode_loss_mark
from ottla.storage.log.truncation_note import FILE_NAME as CUT_MARK_FILE
from ottla.storage.log.truncation_note import decode_truncation_mark

_START_BYTES: Final = 512
_TEXT_BYTES_MAX: Final = 1024 * 1024
"""A file of text that is larger is none of ours."""


def dump(path: Path, *, file_system: FileSystem, records: bool = False) -> Iterator[Item]:
    """Yield what is in a file or, file by file, in a directory. Waits for the disk.

    Args:
        path: of a file, of a partition's directory, or of a directory of those.
        file_system: where it is.
        records: whether to read the records of each batch, too.

    Raises:
        OSError: there is no such file, or the disk failed.
    """
    try:
        names = file_system.list(path)
    except NotADirectoryError:
        yield from _dump_file(path, file_system=file_system, records=records)
        return
    yield from _dump_segments(path, names, file_system=file_system, records=records)
    for name in names:
        if parse_name(name) is None:
            yield from dump(path / name, file_system=file_system, records=records)


def is_dumpable(name: str) -> bool:
    """Whether a file of this name is one of a log's, rather than just any file."""
    return parse_name(name) is not None or is_checkable(name)


def is_checkable(name: str) -> bool:
    """Whether a file of this name is one of text whose content :func:`check_file` knows."""
    return name in _CHECKS


def check_file(name: str, content: bytes) -> str | None:
    """Say what is wrong with a checkpoint, or another file of text; ``None`` if nothing is."""
    try:
        _CHECKS[name](content)
    except ValueError as error:
        return str(error)
    return None


def _dump_segments(
    directory: Path, names: Sequence[str], *, file_system: FileSystem, records: bool
) -> Iterator[Item]:
    """Dump the files of segments, by segment, and compare each with its predecessor."""
    parsed = sorted(filter(None, map(parse_name, names)))
    listing = Listing.of(names)
    expected: int | None = None
    for base_offset in dict.fromkeys(offset for offset, _ in parsed):
        segment = SegmentDump(directory, base_offset, file_system=file_system, records=records)
        for suffix in SEGMENT_SUFFIXES:
            if (base_offset, suffix) in parsed:
                yield from segment.items(suffix)
        if base_offset in listing.base_offsets:
            if expected is not None and expected != base_offset:
                yield Finding(
                    directory,
                    None,
                    f"the segment at {base_offset} does not continue the previous one, which ends "
                    f"at {expected}",
                )
            expected = segment.next_offset


def _dump_file(path: Path, *, file_system: FileSystem, records: bool) -> Iterator[Item]:
    parsed = parse_name(path.name)
    if parsed is not None:
        base_offset, suffix = parsed
        segment = SegmentDump(path.parent, base_offset, file_system=file_system, records=records)
        yield from segment.items(suffix)
        return
    with closing(file_system.open(path)) as file:
        size, start = file.size, file.read_at(0, _START_BYTES)
    yield FileItem(path, size)
    if b"\0" in start and not is_checkable(path.name):
        return  # a binary file, such as a key index
    if size > _TEXT_BYTES_MAX:
        yield Finding(
            path,
            None,
            f"{size} bytes is too large for this text file; it was not written by a broker",
        )
        return
    content = file_system.read(path)
    for number, line in enumerate(content.decode("utf-8", "replace").splitlines(), start=1):
        yield TextLine(number, line)
    reason = check_file(path.name, content) if is_checkable(path.name) else None
    if reason is not None:
        yield Finding(path, None, reason)


_CHECKS: Final[dict[str, Callable[[bytes], object]]] = {
    EPOCHS_FILE: LeaderEpochs.decode,
    PARTITION_METADATA_FILE: decode_partition_metadata,
    META_PROPERTIES_FILE: MetaProperties.decode,
    CLEAN_SHUTDOWN_FILE: decode_clean_shutdown,
    RECOVERY_POINT_FILE: decode_offsets,
    LOG_START_OFFSET_FILE: decode_offsets,
    HIGH_WATERMARK_FILE: decode_offsets,
    arrival_checkpoint.FILE_NAME: arrival_checkpoint.decode_arrivals,
    CUT_MARK_FILE: decode_truncation_mark,
    LOSS_MARK_FILE: decode_loss_mark,
}
