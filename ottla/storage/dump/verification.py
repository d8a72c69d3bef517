"""Verifies a directory of logs for an operator: every batch, index and checkpoint.

Nothing is changed, and a broker may be appending, rolling and removing while we read. So a problem
in a segment that has changed meanwhile is checked again: a half-written batch is then complete, and
a removed file is gone. A problem that persists after several attempts is a finding.

Checkpoints are read before the logs that they describe, because logs grow. The checks are the same
as at startup: a log must reach its recovery point, and its first segment must not begin after the
log start offset.
"""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct, field

from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_file_around_bad_sectors
from ottla.model.ids import TopicPartition
from ottla.storage.directory.checkpoints import (
    META_PROPERTIES_FILE,
    CleanShutdownMarker,
    DirectoryCheckpoints,
    PartitionOffsets,
)
from ottla.storage.directory.journal_recovery import HeldParts
from ottla.storage.directory.partition_directories import parse_partition_directory, was_deleted
from ottla.storage.directory.partition_files import has_log, is_marked_deleted
from ottla.storage.dump.contents import check_file, is_checkable
from ottla.storage.dump.items import BatchItem, FileItem, Finding
from ottla.storage.dump.segment import SegmentDump
from ottla.storage.format import LOG_SUFFIX, SEGMENT_SUFFIXES, segment_file
from ottla.storage.journal.contents import JOURNAL_DIRECTORY, read_journal
from ottla.storage.log.listing import Listing
from ottla.storage.log.split_note import FILE_NAME as SPLIT_NOTE_FILE
from ottla.storage.log.truncation_note import FILE_NAME as CUT_MARK_FILE

VERIFICATION_ATTEMPTS_MAX: Final = 5
"""How often verification rereads a segment that looks damaged while a broker writes to it. A
half-written batch is seen now and then, but never this many times in a row.
"""

_UNKNOWN: Final = PartitionOffsets()


class Verified(Struct):
    """What was looked at, and what is wrong with it."""

    path: Path
    """A segment's log, a partition's directory, or another file."""
    partitions: int = 0
    files: int = 0
    batches: int = 0
    records: int = 0
    size_bytes: int = 0
    findings: list[Finding] = field(default_factory=list)


def verify(path: Path, *, file_system: FileSystem) -> Iterator[Verified]:
    """Check a data directory, or the directory of one partition; yield results as they come.

    Waits for the disk. Raises :exc:`OSError` if there is no such directory, or the disk failed.
    """
    names = file_system.list(path)
    if has_log(names):
        yield from _verify_partition(path, _UNKNOWN, file_system=file_system)
        return
    checkpoints = DirectoryCheckpoints(path, file_system=file_system)
    for name in names:
        if is_checkable(name):
            yield _verify_file(path / name, file_system=file_system)
    yield _verify_journal(path, file_system=file_system)
    checkpoints.read()
    names = file_system.list(path)
    present: set[TopicPartition] = set()
    for name in names:
        partition = parse_partition_directory(name)
        if partition is not None and _holds_log(path / name, file_system=file_system):
            present.add(partition)
            yield from _verify_partition(
                path / name, checkpoints.found(partition), file_system=file_system
            )
            yield from _verify_beginning(
                path, partition, checkpoints.found(partition), file_system=file_system
            )
    missing = set(checkpoints.with_records) - present
    yield Verified(
        path,
        findings=[
            Finding(path / str(partition), None, "it is missing, but it had records")
            for partition in sorted(missing)
            if not was_deleted(partition, names)
        ],
    )


def is_data_directory(path: Path, *, file_system: FileSystem) -> bool:
    """Whether there is anything in a directory that :func:`verify` would look at."""
    names = file_system.list(path)
    return META_PROPERTIES_FILE in names or has_log(names)


def _holds_log(directory: Path, *, file_system: FileSystem) -> bool:
    try:
        return has_log(file_system.list(directory))
    except NotADirectoryError, FileNotFoundError:
        return False


def _verify_journal(path: Path, *, file_system: FileSystem) -> Verified:
    """Damage counts if it is found each time: a running broker overwrites what is being read."""
    directory, reasons = path / JOURNAL_DIRECTORY, set[str | None]()
    for _ in range(VERIFICATION_ATTEMPTS_MAX):
        try:
            stopped = CleanShutdownMarker(file_system, path).read() is not None
            contents = read_journal(path, file_system=file_system, stopped_cleanly=stopped)
            damage = contents.damage or HeldParts(path, file_system=file_system).read_all()[1]
        except FileNotFoundError:
            return Verified(directory)  # the broker has stopped meanwhile
        reasons.add(damage)
        if damage is None or len(reasons) > 1:
            return Verified(directory, files=len(contents.files) + len(contents.unused))
    return Verified(directory, findings=[Finding(directory, None, str(reasons.pop()))])


def _verify_file(path: Path, *, file_system: FileSystem) -> Verified:
    verified = Verified(path, files=1)
    try:
        content, failure = read_file_around_bad_sectors(file_system, path)
    except FileNotFoundError:
        return Verified(path)  # such as the note of a cut, which comes and goes
    verified.size_bytes = len(content)
    reason = failure or check_file(path.name, content)
    if reason is not None:
        verified.findings.append(Finding(path, None, reason))
    return verified


# --- One partition ------------------------------------------------------------------------


def _verify_partition(
    directory: Path, known: PartitionOffsets, *, file_system: FileSystem
) -> Iterator[Verified]:
    for name in file_system.list(directory):
        if is_checkable(name):
            yield _verify_file(directory / name, file_system=file_system)
    bases = Listing.of(file_system.list(directory)).base_offsets
    whole = Verified(directory, partitions=1)
    next_offset: int | None = None
    for base_offset in bases:
        verified, end_offset = _verify_segment(directory, base_offset, file_system=file_system)
        yield verified
        if end_offset is None:
            continue  # removed meanwhile, or not to be read to its end
        if next_offset not in {None, base_offset} and not _is_split(directory, bases, file_system):
            reason = (
                f"the segment at {base_offset} is not contiguous: offset {next_offset} was expected"
            )
            whole.findings.append(Finding(directory, None, reason))
        next_offset = end_offset
    if CUT_MARK_FILE not in file_system.list(directory):
        whole.findings += _compare(directory, known, bases, next_offset)
    yield whole


def _is_split(directory: Path, bases: Sequence[int], file_system: FileSystem) -> bool:
    """Whether a segment is being split, or was split after ``bases`` were listed."""
    names = file_system.list(directory)
    added = set(Listing.of(names).base_offsets).difference(bases)
    return SPLIT_NOTE_FILE in names or any(base_offset < bases[-1] for base_offset in added)


def _verify_beginning(
    data: Path, partition: TopicPartition, known: PartitionOffsets, *, file_system: FileSystem
) -> Iterator[Verified]:
    """Check for the first segment, which may be deleted only after the log start is stored."""
    directory = data / str(partition)
    if not file_system.exists(directory):
        return  # deleted meanwhile
    names = file_system.list(directory)
    bases = Listing.of(names).base_offsets
    if not bases or bases[0] <= known.log_start_offset:
        return
    checkpoints = DirectoryCheckpoints(data, file_system=file_system)
    checkpoints.read()
    start = checkpoints.found(partition).log_start_offset
    if (
        checkpoints.starts_are_durable
        and bases[0] > start
        and CUT_MARK_FILE not in names
        and not any(map(is_marked_deleted, names))
    ):
        reason = f"the log starts at {start}, but its first segment begins at {bases[0]}"
        yield Verified(directory, findings=[Finding(directory, None, reason)])


def _compare(
    directory: Path,
    known: PartitionOffsets,
    bases: Sequence[int],
    end_offset: int | None,
) -> Iterator[Finding]:
    """Compare the ends of a log with the checkpoints."""
    if not bases:
        if known.recovery_point > known.log_start_offset:
            reason = f"there is no segment, but everything below {known.recovery_point} was synced"
            yield Finding(directory, None, reason)
        return
    if end_offset is not None and end_offset < known.recovery_point:
        reason = f"the log ends at {end_offset}, but everything below {known.recovery_point} was"
        yield Finding(directory, None, f"{reason} synced")


def _verify_segment(
    directory: Path, base_offset: int, *, file_system: FileSystem
) -> tuple[Verified, int | None]:
    """Check the files of one segment; return where it ends, too, if that is known."""
    path = segment_file(directory, base_offset, LOG_SUFFIX)
    for attempt in range(VERIFICATION_ATTEMPTS_MAX):
        before = _size(path, file_system=file_system)
        segment = SegmentDump(directory, base_offset, file_system=file_system, records=False)
        verified = Verified(path)
        for suffix in SEGMENT_SUFFIXES:
            _count(segment, suffix, verified)
        after = _size(path, file_system=file_system)
        if after is None:
            return Verified(path), None  # removed meanwhile, and rightly so
        if not verified.findings or (attempt and before == after):
            break
    broken = any(finding.path == path for finding in verified.findings)
    return verified, None if broken else segment.next_offset


def _count(segment: SegmentDump, suffix: str, verified: Verified) -> None:
    try:
        for item in segment.items(suffix):
            if isinstance(item, BatchItem):
                verified.batches += 1
                verified.records += item.header.record_count
            elif isinstance(item, FileItem):
                verified.files += 1
                verified.size_bytes += item.size_bytes
            elif isinstance(item, Finding):
                verified.findings.append(item)
    except FileNotFoundError:
        pass  # not every segment has every file


def _size(path: Path, *, file_system: FileSystem) -> int | None:
    try:
        file = file_system.open(path)
    except FileNotFoundError:
        return None
    size = file.size
    file.close()
    return size
