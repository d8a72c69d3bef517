"""The three offsets of each partition that a directory keeps in files of its own.

They are read once, at the start, and written from time to time and at the stop. What they had at
the start is kept for partitions of which nothing newer is known: those that could not be opened,
and those whose high watermark is not known yet.

Segments are removed only when they are below the log start in the file. Earlier
versions wrote that file from time to time, so one of this version is marked: it has an
entry for a topic that cannot exist. They and Kafka pass over it, and leave it out when they write.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path
from types import MappingProxyType
from typing import Final, NamedTuple

from ottla.model.ids import Offset, TopicPartition
from ottla.runtime.files import FileSystem
from ottla.storage.directory.checkpoints import (
    HIGH_WATERMARK_FILE,
    LOG_START_OFFSET_FILE,
    RECOVERY_POINT_FILE,
    DamagedCheckpointError,
    OffsetCheckpoint,
)

_ZERO = Offset(0)

_WRITTEN_BEFORE_REMOVALS: Final = TopicPartition(":written-before-removals", 0)


class PartitionOffsets(NamedTuple):
    """The offsets of one partition in the three files; 0 where one is missing."""

    recovery_point: Offset = _ZERO
    log_start_offset: Offset = _ZERO
    high_watermark: Offset = _ZERO


class DirectoryCheckpoints:
    """The three files of one directory."""

    def __init__(self, directory: Path, *, file_system: FileSystem) -> None:
        names = (RECOVERY_POINT_FILE, LOG_START_OFFSET_FILE, HIGH_WATERMARK_FILE)
        self._files = [OffsetCheckpoint(file_system, directory / name) for name in names]
        self._found: dict[TopicPartition, PartitionOffsets] = {}
        self._durable: frozenset[TopicPartition] = frozenset()
        self._is_blank = False
        self.whole = True
        """Whether all three files were there when they were read, and sound."""
        self.lost = False
        """Whether it is no longer known up to where the logs were durable."""
        self.starts_are_durable = False
        """Whether no segment was removed before the log start was written down."""

    def checksums(self) -> dict[str, int]:
        """Return the checksums of the files that were written here, by name."""
        return {file.path.name: file.checksum for file in self._files if file.checksum is not None}

    def read(
        self, checksums: Mapping[str, int] = MappingProxyType({})
    ) -> list[DamagedCheckpointError]:
        """Read the files; return what is wrong with those that had to be done without.

        The ``checksums`` are those of the last clean stop, as far as they are known.

        Raises :exc:`OSError`.
        """
        damaged: list[DamagedCheckpointError] = []
        self._found.clear()
        self.starts_are_durable = False
        present = [file.exists() for file in self._files]
        for file, field in zip(self._files, PartitionOffsets._fields, strict=True):
            if any(present) and not file.exists():
                damaged.append(DamagedCheckpointError(file.path, "it is missing", "look for it"))
                continue
            try:
                offsets = file.read(checksums.get(file.path.name))
            except DamagedCheckpointError as error:
                damaged.append(error)
                continue
            if offsets.pop(_WRITTEN_BEFORE_REMOVALS, None) is not None:
                self.starts_are_durable = True
            for partition, offset in offsets.items():
                self._found[partition] = self.found(partition)._replace(**{field: offset})
            if file is self._files[0]:
                self._durable = frozenset(offsets)
        self._is_blank = not any(present)
        self.whole = all(present) and not damaged
        self.lost = any(error.path == self._files[0].path for error in damaged)
        return damaged

    def has_recovery_point(self, topic_partition: TopicPartition) -> bool:
        """Whether it was written down up to where this log was durable."""
        return topic_partition in self._durable

    def found(self, topic_partition: TopicPartition) -> PartitionOffsets:
        """Return the offsets in the files when they were read."""
        return self._found.get(topic_partition, PartitionOffsets())

    @property
    def with_records(self) -> list[TopicPartition]:
        """The partitions that had durable or committed records when the files were written."""
        return [
            partition
            for partition, found in self._found.items()
            if found.recovery_point > 0 or found.high_watermark > 0
        ]

    def forget(self, topic_partition: TopicPartition) -> None:
        """Let nothing of this partition live on in one that comes to have its name."""
        self._found.pop(topic_partition, None)

    def erase(self, topic_partition: TopicPartition) -> None:
        """Forget a partition, and take it out of the files, durably, where they name it.

        A new log gets its name. A crash must not find the old offsets and take the new log for
        damaged, or for deleted up to there. Waits for the disk if there is something to erase;
        raises :exc:`OSError`.
        """
        self.forget(topic_partition)
        for file in self._files:
            file.forget(topic_partition)

    def write(
        self, present: Mapping[TopicPartition, PartitionOffsets], *, kept: Iterable[TopicPartition]
    ) -> None:
        """Replace the files by what is known at ``present``, and what was found of the ``kept``.

        Waits for the disk; raises :exc:`OSError`, and each of the files is the old one or the new
        then.
        """
        offsets = {partition: self.found(partition) for partition in kept} | dict(present)
        recovery_points, _, high_watermarks = self._files
        recovery_points.write({p: each.recovery_point for p, each in offsets.items()})
        self._is_blank = False
        self.write_log_starts({p: each.log_start_offset for p, each in present.items()}, kept=kept)
        high_watermarks.write({p: each.high_watermark for p, each in offsets.items()})

    def write_log_starts(
        self, present: Mapping[TopicPartition, Offset], *, kept: Iterable[TopicPartition]
    ) -> None:
        """Replace the file of the log starts only, as :meth:`write` does.

        A log start of 0 is not written. Nothing is written if nothing has changed.
        """
        starts = {partition: self.found(partition).log_start_offset for partition in kept}
        starts |= present
        recovery_points, file, high_watermarks = self._files
        if self._is_blank:
            # Beside this file alone, the next start would take the other two for lost.
            recovery_points.write({})
            high_watermarks.write({})
            self._is_blank = False
        known = {partition: start for partition, start in starts.items() if start}
        file.write({_WRITTEN_BEFORE_REMOVALS: _ZERO, **known})
