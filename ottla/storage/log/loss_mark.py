"""Marks a log that may lack durable records, until it has been refilled.

Recovery truncates a torn tail, and the log then looks intact, even at the next start. If that was
damage and not a torn write, this must be remembered, or the log would be trusted like a complete
one. So before anything suspicious is truncated, the log records

    50 100    the records in [50, 100) may have been lost

If the log's former end is unknown, the range covers only the next record.

The file is in the partition's directory and has Kafka's checkpoint format; Kafka ignores it. Any
further records come from a leader that was elected since. So the mark no longer applies once the
log reaches the second number, or the replica is in sync.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_whole_file
from ottla.storage.log_config import INT64_MAX
from ottla.storage.text_checkpoint import decode_lines, encode_lines

FILE_NAME: Final = "log-loss-checkpoint"


class LossMark(NamedTuple):
    """What may have been lost."""

    start_offset: int
    end_offset: int
    """Exclusive, as far as is known."""

    @property
    def is_known(self) -> bool:
        """Whether the range is that of records which were seen."""
        return self.end_offset < INT64_MAX and self.end_offset > self.start_offset + 1

    def together_with(self, older: LossMark | None) -> LossMark:
        """Return the note that covers both."""
        if older is None:
            return self
        return LossMark(
            min(self.start_offset, older.start_offset), max(self.end_offset, older.end_offset)
        )


def write_loss_mark(directory: Path, mark: LossMark, *, file_system: FileSystem) -> None:
    """Write the note down; it survives a crash when this returns."""
    line = f"{mark.start_offset} {mark.end_offset}"
    file_system.replace(directory / FILE_NAME, encode_lines([line]))


def doubt_end(directory: Path, end_offset: int, *, file_system: FileSystem) -> None:
    """Note that a log may have gone on where it ends now, and how far is not known."""
    older = read_loss_mark(directory, file_system=file_system)
    mark = LossMark(end_offset, end_offset + 1).together_with(older)
    write_loss_mark(directory, mark, file_system=file_system)


def read_loss_mark(directory: Path, *, file_system: FileSystem) -> LossMark | None:
    """Read the note, if there is one. After a damaged one, anything may have been lost."""
    path = directory / FILE_NAME
    if not file_system.exists(path):
        return None
    try:
        return decode_loss_mark(read_whole_file(file_system, path))
    except ValueError:
        return LossMark(0, INT64_MAX)


def decode_loss_mark(content: bytes) -> LossMark:
    """Read the file's content; :exc:`ValueError` with the reason, if it is damaged."""
    lines = decode_lines(content, _as_mark)
    if len(lines) != 1:
        raise ValueError(f"it has {len(lines)} entries, not 1")
    return lines[0]


def remove_loss_mark(directory: Path, *, file_system: FileSystem) -> None:
    """Remove the note if there is one. Not synced: if it comes back, it is void still."""
    path = directory / FILE_NAME
    if file_system.exists(path):
        file_system.remove(path)


def _as_mark(words: Sequence[str]) -> LossMark:
    start_offset, end_offset = map(int, words)
    return LossMark(start_offset, end_offset)
