"""A note that a log was truncated below the broker's checkpoints.

Recovery trusts everything below the recovery point, which the broker checkpoints periodically for
all its logs. If a log is truncated to offset 50 while the checkpoint says 100, and new records
replace the old ones, recovery must not find 100 and trust records that were never synced. So before
anything is truncated, the log records how far the checkpoints may be trusted. The second line is
for a log that restarts before its old start:

    50 100    the recovery point counts as 50, until everything below 100 is durable again
    20 30     the log start counts as 20 at most, unless the checkpoint has one above 30

The file is in the partition's directory and has Kafka's checkpoint format; Kafka ignores it. It is
removed once the log is durable up to the highest offset that the checkpoint may hold. The second
line stops applying earlier, as soon as the log's current start offset has been checkpointed.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_whole_file
from ottla.storage.log_config import INT64_MAX
from ottla.storage.text_checkpoint import decode_lines, encode_lines

FILE_NAME: Final = "log-cut-checkpoint"
_LINES: Final = 2


class TruncationMark(NamedTuple):
    """How far the checkpoints may be trusted."""

    recovery_point_max: int
    until: int
    """The note is void once everything below this offset is durable."""
    log_start_offset_max: int
    log_start_offset_before: int
    """A checkpoint with a larger one was written after the cut."""

    def recovery_point(self, checkpoint: int) -> int:
        """Return what to take for the recovery point."""
        return min(checkpoint, self.recovery_point_max)

    def log_start_offset(self, checkpoint: int) -> int:
        """Return what to take for the log start offset."""
        if checkpoint > self.log_start_offset_before:
            return checkpoint
        return min(checkpoint, self.log_start_offset_max)

    def doubts_log_start(self, checkpoint: int) -> bool:
        """Whether a crash would bring back what lies before ``checkpoint``."""
        return self.log_start_offset(checkpoint) < checkpoint

    def trusting_log_start(self) -> TruncationMark:
        """Return the note for when the checkpoint was written after the cut."""
        return self._replace(log_start_offset_max=INT64_MAX, log_start_offset_before=-1)

    def together_with(self, older: TruncationMark) -> TruncationMark:
        """Return the note that is as careful as both."""
        return TruncationMark(
            min(self.recovery_point_max, older.recovery_point_max),
            max(self.until, older.until),
            min(self.log_start_offset_max, older.log_start_offset_max),
            max(self.log_start_offset_before, older.log_start_offset_before),
        )


def write_truncation_mark(
    directory: Path, mark: TruncationMark, *, file_system: FileSystem
) -> None:
    """Write the note down; it survives a crash when this returns."""
    lines = [
        f"{mark.recovery_point_max} {mark.until}",
        f"{mark.log_start_offset_max} {mark.log_start_offset_before}",
    ]
    file_system.replace(directory / FILE_NAME, encode_lines(lines))


def read_truncation_mark(directory: Path, *, file_system: FileSystem) -> TruncationMark | None:
    """Read the note, if there is one.

    Raises:
        ValueError: the file is not what :func:`write_truncation_mark` writes.
    """
    path = directory / FILE_NAME
    if not file_system.exists(path):
        return None
    return decode_truncation_mark(read_whole_file(file_system, path))


def decode_truncation_mark(content: bytes) -> TruncationMark:
    """Read the file's content; :exc:`ValueError` with the reason, if it is damaged."""
    lines = decode_lines(content, _as_pair)
    if len(lines) != _LINES:
        raise ValueError(f"it has {len(lines)} entries, not {_LINES}")
    return TruncationMark(*lines[0], *lines[1])


def remove_truncation_mark(directory: Path, *, file_system: FileSystem) -> None:
    """Remove the note. Not synced: if it comes back, recovery reads more than it had to."""
    file_system.remove(directory / FILE_NAME)


def _as_pair(words: Sequence[str]) -> tuple[int, int]:
    first, second = map(int, words)
    return first, second
