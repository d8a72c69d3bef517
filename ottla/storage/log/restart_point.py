"""A position in the active segment from which recovery can scan, instead of from its start.

Recovery rebuilds indexes and producer state from the batches that it scans, so it would have to
read up to ``segment.bytes`` of every log. At a *restart point* the log saves that state, as for a
clean shutdown, and continues. A note records each file's size and CRC-32C at that moment:

    0 4711 9c3f...         base offset of the segment, offset of the point, checksum of the note
    .log 5242880 1a2b...   for the log, the checksum covers only the last bytes
    .index 10232 77d0...
    ...

None of this is synced. The note is used only if the beginning of every file still matches it, and
the restart point is not after the recovery point. So a note that is torn, or older than a
truncation, only makes recovery read more. It has Kafka's checkpoint format; Kafka ignores it.
"""

from collections.abc import Collection, Mapping
from contextlib import closing
from pathlib import Path
from typing import Final, NamedTuple

from ottla.common.record.checksum import crc32c
from ottla.common.runtime.file_errors import is_medium_error
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_whole_file
from ottla.model.limits import KIB
from ottla.storage.format import (
    LOG_SUFFIX,
    OFFSET_INDEX_SUFFIX,
    PRODUCERS_SUFFIX,
    SNAPSHOT_SUFFIX,
    TIME_INDEX_SUFFIX,
    TRANSACTION_SUFFIXES,
    segment_file,
)
from ottla.storage.text_checkpoint import decode_lines, encode_lines

FILE_NAME: Final = "log-restart-checkpoint"

INDEX_SUFFIXES: Final = (OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX, *TRANSACTION_SUFFIXES)
SNAPSHOT_SUFFIXES: Final = (SNAPSHOT_SUFFIX, PRODUCERS_SUFFIX)
_LOG_BYTES_CHECKED: Final = 4096

VERIFIED_BY_HEADERS_BYTES: Final = 64 * KIB
"""If more of the active segment follows its largest timestamp, a clean shutdown writes a restart
point. The next start then verifies the time index by its checksum, and not by these batches."""


class Prefix(NamedTuple):
    """The first bytes of a file."""

    size_bytes: int = 0
    checksum: int = 0


class RestartPoint(NamedTuple):
    """A position in the active segment from which recovery can scan, instead of from its start."""

    base_offset: int
    offset: int
    files: Mapping[str, Prefix]
    """The beginning of each of the segment's files that must still match, by the file's suffix."""

    @property
    def position(self) -> int:
        """Where the batch with ``offset`` begins."""
        return self.files[LOG_SUFFIX].size_bytes

    def path(self, directory: Path, suffix: str) -> Path:
        """Return where one of its files is."""
        named_after = self.offset if suffix in SNAPSHOT_SUFFIXES else self.base_offset
        return segment_file(directory, named_after, suffix)


def with_checksums(
    point: RestartPoint,
    directory: Path,
    *,
    file_system: FileSystem,
    earlier: RestartPoint | None = None,
) -> RestartPoint:
    """Return the point with the checksums that its files have. Waits for the disk.

    What an ``earlier`` point of the same segment covers of the indexes is not read again.

    Raises:
        ValueError: a file is shorter than it says.
        OSError: a file is missing, or the disk failed.
    """
    files = {}
    for suffix, (size_bytes, _) in point.files.items():
        known = Prefix()
        if suffix == LOG_SUFFIX:
            known = Prefix(max(0, size_bytes - _LOG_BYTES_CHECKED))
        elif earlier is not None and suffix in INDEX_SUFFIXES:
            known = earlier.files[suffix]
        rest = b""
        if size_bytes > known.size_bytes:
            with closing(file_system.open(point.path(directory, suffix))) as file:
                rest = file.read_at(known.size_bytes, size_bytes - known.size_bytes)
        if known.size_bytes + len(rest) != size_bytes:
            raise ValueError(f"{point.path(directory, suffix)} does not have {size_bytes} bytes")
        files[suffix] = Prefix(size_bytes, crc32c(rest, known.checksum))
    return point._replace(files=files)


def write_restart_point(directory: Path, point: RestartPoint, *, file_system: FileSystem) -> None:
    """Write the note, in place of any other. Not synced."""
    with closing(file_system.open(directory / FILE_NAME, create=True)) as file:
        file.truncate(0)
        file.append([_encode(point)])


def read_restart_point(
    directory: Path, *, file_system: FileSystem, only: Collection[str] = ()
) -> RestartPoint | None:
    """Return the point of the note, if there is a sound one and all files agree with it.

    ``only`` restricts it to the files with these suffixes.
    """
    try:
        content = read_whole_file(file_system, directory / FILE_NAME)
        (base_offset, offset, _), *lines = decode_lines(content, tuple)
        files = {suffix: Prefix(int(size), int(checksum, 16)) for suffix, size, checksum in lines}
        point = RestartPoint(int(base_offset), int(offset), files)
        if _encode(point) != content:
            return None
        if only:
            point = point._replace(files={suffix: files[suffix] for suffix in only})
        return point if with_checksums(point, directory, file_system=file_system) == point else None
    except FileNotFoundError, ValueError:
        return None
    except OSError as error:
        if not is_medium_error(error):
            raise
        return None  # Recovery then scans the segment, and rebuilds the other files.


def cut_indexes(directory: Path, point: RestartPoint, *, file_system: FileSystem) -> None:
    """Take off the indexes what was written after the point, and may be torn. Not synced."""
    for suffix in INDEX_SUFFIXES:
        path = point.path(directory, suffix)
        if file_system.exists(path):
            with closing(file_system.open(path)) as file:
                file.truncate(point.files[suffix].size_bytes)


def _encode(point: RestartPoint) -> bytes:
    first = f"{point.base_offset} {point.offset}"
    lines = [f"{suffix} {size} {checksum:08x}" for suffix, (size, checksum) in point.files.items()]
    checksum = crc32c("\n".join((first, *lines)).encode())
    return encode_lines([f"{first} {checksum:08x}", *lines])
