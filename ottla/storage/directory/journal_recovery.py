"""Replays the journal into the logs at startup, without dropping any part unnoticed.

If a log cannot be opened, its parts in the journal may contain acknowledged records that its
segments lack, and the journal will be overwritten. So those parts are *held* in a separate file,
``journal.held/<key>``, until the log is opened, replaced or deleted.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from ottla.common.runtime.file_errors import NO_ROOM
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_file_around_bad_sectors
from ottla.model.ids import TopicId, TopicPartition
from ottla.storage.journal.contents import read_journal
from ottla.storage.journal.entries import PART_HEADER, LogKey, Part, log_key, partition_of, parts_in
from ottla.storage.journal.journal import Journal
from ottla.storage.log.log import PartitionLog
from ottla.storage.log.loss_mark import LossMark, write_loss_mark
from ottla.storage.log_config import INT64_MAX

HELD_DIRECTORY: Final = "journal.held"

_HELD_NAME: Final = re.compile(r"[0-9a-f]{40}")


class HeldParts:
    """The held parts of one data directory. All methods raise :exc:`OSError`."""

    def __init__(self, data_directory: Path, *, file_system: FileSystem) -> None:
        self._directory = data_directory / HELD_DIRECTORY
        self._file_system = file_system
        self.postponed: Final[dict[LogKey, Sequence[Part]]] = {}
        """Parts that did not fit on a full disk. Only the pinned journal has them."""

    def hold_postponed(self) -> None:
        """Hold the parts that did not fit earlier."""
        for key, parts in list(self.postponed.items()):
            self.hold(key, parts)
            del self.postponed[key]

    def read_all(self) -> tuple[dict[LogKey, list[Part]], str | None]:
        """Return the parts of each log, and a description of the damage if a file is incomplete."""
        held: dict[LogKey, list[Part]] = {}
        damage = None
        directory, file_system = self._directory, self._file_system
        names = file_system.list(directory) if file_system.exists(directory) else ()
        for name in filter(_HELD_NAME.fullmatch, names):
            key = bytes.fromhex(name)
            content, failure = read_file_around_bad_sectors(file_system, directory / name)
            held[key] = parts = [part for part in parts_in(memoryview(content)) if part.key == key]
            size_bytes = sum(PART_HEADER.size + len(part.batches) for part in parts)
            if failure or not parts or size_bytes != len(content):
                damage = f"{directory / name} is truncated or damaged"
        return held, damage

    def read(self, key: LogKey) -> list[Part]:
        """Return the parts of one log."""
        path = self._directory / key.hex()
        if not self._file_system.exists(path):
            return []
        parts = parts_in(memoryview(read_file_around_bad_sectors(self._file_system, path).content))
        return [part for part in parts if part.key == key]

    def hold(self, key: LogKey, parts: Sequence[Part]) -> None:
        """Keep the parts of a log, durably, in place of those that were kept."""
        self._file_system.make_directory(self._directory)
        self._file_system.sync_directory(self._directory.parent)
        encoded = dict.fromkeys(part.encode() for part in parts)
        self._file_system.replace(self._directory / key.hex(), b"".join(encoded))

    def drop(self, key: LogKey) -> None:
        """Remove the parts of a log, durably, if there are any."""
        if self._file_system.exists(self._directory / key.hex()):
            self._file_system.remove(self._directory / key.hex())
            self._file_system.sync_directory(self._directory)


class JournalRecovery:
    """One start. All methods raise :exc:`OSError`."""

    def __init__(
        self, journal: Journal, held: HeldParts, *, file_system: FileSystem, stopped_cleanly: bool
    ) -> None:
        """Read what is there; unless it is damaged, ``journal`` goes on behind it."""
        self._journal = journal
        self._held = held
        self._file_system = file_system
        self._held_parts, held_damage = held.read_all()
        contents = read_journal(
            journal.directory.parent,
            file_system=file_system,
            file_bytes=journal.file_bytes,
            stopped_cleanly=stopped_cleanly,
        )
        self._parts = contents.parts
        self._has_bad_sectors = contents.has_bad_sectors
        self.damage: Final = contents.damage or held_damage
        """If so, any log may lack acknowledged records."""
        if self.damage is None and contents.parts:
            journal.resume(contents)
        elif self.damage is None:
            journal.remove()

    def parts_of(self, key: LogKey) -> list[Part]:
        """Return what may continue a log."""
        return self._held_parts.get(key, []) + self._parts.get(key, [])

    def finish(
        self,
        logs: Mapping[TopicPartition, PartitionLog],
        offline: Collection[TopicPartition],
        topic_ids: Mapping[TopicPartition, TopicId],
    ) -> list[PartitionLog | None]:
        """Hold what could not be replayed; return the logs that have entries in the journal.

        ``None`` stands for a log that is not open. Raises :exc:`StorageError`, too.
        """
        keys = {log_key(topic_id, name.partition): name for name, topic_id in topic_ids.items()}
        unidentified = {name.partition for name in (*logs, *offline) if name not in topic_ids}
        journaled: list[PartitionLog | None] = []
        if self.damage is not None:
            self._mark_suspect(offline)
        for key in self._held_parts | self._parts:
            name = keys.get(key)
            log = None if name is None else logs.get(name)
            if log is None and (name is not None or partition_of(key) in unidentified):
                if not self.parts_of(key):
                    self._held.drop(key)
                elif key in self._parts or self.damage is not None:
                    self._hold(key)
            elif key in self._held_parts or self.damage is not None:
                if log is not None:
                    log.flush()
                self._held.drop(key)
            if key in self._parts:
                journaled.append(log)
        if self.damage is None:
            return journaled
        self._journal.remove(keeps_files=self._has_bad_sectors)
        return []

    def _mark_suspect(self, offline: Collection[TopicPartition]) -> None:
        """Keep the suspicion for logs that open at a later start, when the journal is gone."""
        for name in offline:
            directory = self._journal.directory.with_name(str(name))
            with suppress(OSError):  # it may be offline because it is missing, or not writable
                write_loss_mark(directory, LossMark(0, INT64_MAX), file_system=self._file_system)

    def _hold(self, key: LogKey) -> None:
        try:
            self._held.hold(key, self.parts_of(key))
        except OSError as error:
            if error.errno not in NO_ROOM or self.damage is not None:
                raise
            self._held.postponed[key] = self.parts_of(key)
            self._journal.pin()  # the other logs are served, and retention can make room
