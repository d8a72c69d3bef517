"""A file next to a log with the offset up to which it has been compacted.

    400 -1 1690000000000               each key has at most one record below 400, and no tombstone
                                       awaits removal; the last number is when compaction finished
    400 1700000000000 1690000000000    the same, but the first tombstone may be removed at 1700...

Records below that offset are read only to drop those whose keys have been written again. So the
offset must never be too high: the file is removed before the log is truncated below it. Losing the
file only means that compaction reads more. It has Kafka's checkpoint format; Kafka ignores it.

The line ends with the CRC-32C of these numbers. With an offset that is too large, compaction would
remove a key's tombstone and keep its old value.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from ottla.common.record.checksum import crc32c
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_whole_file
from ottla.storage.compaction.rules import CompactedTo
from ottla.storage.text_checkpoint import decode_lines, encode_lines

FILE_NAME: Final = "log-compaction-checkpoint"
_NONE: Final = -1


def write_compacted_to(directory: Path, done: CompactedTo, *, file_system: FileSystem) -> None:
    """Write the note; it survives a crash when this returns."""
    horizon_ms, finished_at_ms = (
        _NONE if time_ms is None else time_ms for time_ms in (done.horizon_ms, done.finished_at_ms)
    )
    line = f"{done.offset} {horizon_ms} {finished_at_ms}"
    file_system.replace(directory / FILE_NAME, encode_lines([f"{line} {crc32c(line.encode())}"]))


def read_compacted_to(directory: Path, *, file_system: FileSystem) -> CompactedTo:
    """Read the note; without a sound one, nothing has been compacted."""
    path = directory / FILE_NAME
    if not file_system.exists(path):
        return CompactedTo()
    try:
        return decode_compacted_to(read_whole_file(file_system, path))
    except ValueError:
        return CompactedTo()


def decode_compacted_to(content: bytes) -> CompactedTo:
    """Read the file's content; :exc:`ValueError` with the reason, if it is damaged."""
    lines = decode_lines(content, _as_numbers)
    if len(lines) != 1:
        raise ValueError(f"it has {len(lines)} entries, not 1")
    offset, *times = lines[0]
    horizon_ms, finished_at_ms = (None if time_ms == _NONE else time_ms for time_ms in times)
    return CompactedTo(offset=offset, horizon_ms=horizon_ms, finished_at_ms=finished_at_ms)


def remove_compacted_to(directory: Path, *, file_system: FileSystem) -> None:
    """Remove the note if there is one. Not synced."""
    path = directory / FILE_NAME
    if file_system.exists(path):
        file_system.remove(path)


def _as_numbers(words: Sequence[str]) -> tuple[int, int, int]:
    offset, horizon_ms, finished_at_ms, checksum = map(int, words)
    if checksum != crc32c(" ".join(words[:-1]).encode()):
        raise ValueError("it does not match its checksum")
    return offset, horizon_ms, finished_at_ms
