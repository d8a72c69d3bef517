"""The directories beside the logs that hold deleted, stray, damaged or truncated records."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from uuid import UUID

from msgspec import Struct

from ottla.common.erasing.origins import Decode
from ottla.common.runtime.files import FileSystem
from ottla.model.administration import KeptTruncation
from ottla.model.deleted_topics import DeletedTopics
from ottla.model.erasures import Erasure
from ottla.model.errors import StorageError
from ottla.model.ids import (
    Offset,
    TopicId,
    TopicPartition,
)
from ottla.storage.directory.kept_erasing import erase_kept, kept_eraser
from ottla.storage.directory.kept_records import KeptRecords, keep_records, list_kept
from ottla.storage.directory.log_removals import Removal
from ottla.storage.directory.partition_directories import (
    DirectoryListing,
    damaged_directories,
    is_kept_for,
    is_stray_directory,
    kept_partition_number,
    truncated_directory,
    unique_part,
)
from ottla.storage.directory.partition_files import remove_partition
from ottla.storage.directory.partition_metadata import read_topic_id
from ottla.storage.io_errors import storage_error
from ottla.storage.journal.journal import UNREADABLE_DIRECTORY
from ottla.storage.log.erasure_note import ErasedTo, ErasureNote
from ottla.storage.log.log import PartitionLog


class _Kept(Struct):
    topic_id: TopicId | None
    """By its files, or else by its name; ``None`` if its files are damaged."""
    is_identified: bool
    """Whether its files state the id."""
    erasures_applied: int = 0
    """It has no records of the cluster's first so many erasures."""


class Unerased(Struct, frozen=True):
    """A kept directory, and those of the cluster's first ``count`` erasures that it lacks."""

    path: Path
    count: int
    erasures: dict[tuple[TopicPartition, TopicId], list[Erasure]]
    """By the partition that it may be of."""


class KeptDirectories:
    """Names, fills and removes the directories that are set aside in a data directory."""

    def __init__(
        self,
        directory: Path,
        topic_ids: Mapping[TopicPartition, TopicId],
        *,
        file_system: FileSystem,
    ) -> None:
        """``topic_ids`` is the log manager's own mapping, which it keeps current."""
        self._directory = directory
        self._topic_ids = topic_ids
        self._file_system = file_system
        self._kept_ends = 0
        self._kept_ends_when_empty: int | None = None
        self._damaged_at_start: tuple[str, ...] = ()
        """The directories of damaged replicas that existed when the logs were opened."""
        self._kept: dict[str, _Kept] = {}
        """By name. The log thread replaces it, because the event loop iterates over it."""

    def found(self, listing: DirectoryListing) -> None:
        """Note the directories that exist when the logs are opened. Waits for the disk."""
        self._damaged_at_start = listing.damaged
        for name in listing.kept:
            self.add(self._directory / name)
            with suppress(OSError):
                (note := self._note(self._directory / name)).read()
                self._kept[name].erasures_applied = note.done.erasures_applied

    def _note(self, path: Path) -> ErasureNote:
        """The note that it had as a log has another name in its checksum, and does not count."""
        return ErasureNote(path, TopicPartition(path.name, -1), self._file_system)

    def add(self, path: Path) -> None:
        """Note a kept directory. Waits for the disk."""
        topic_id = stated = None
        with suppress(StorageError):  # an interrupted removal leaves only the id in the name
            stated = read_topic_id(path, self._file_system)
            topic_id = stated or TopicId(unique_part(path.name))
        self._kept = {**self._kept, path.name: _Kept(topic_id, is_identified=stated is not None)}

    def unerased(self, erasures: Sequence[Erasure]) -> list[Unerased]:
        """Return the directories that may have records of the cluster's ``erasures``.

        One that does not state its topic's id is taken for that of the topic with its name.
        """
        found = []
        for name, kept in self._kept.items():
            number = kept_partition_number(name)
            unerased = Unerased(self._directory / name, len(erasures), {})
            for erasure in erasures[kept.erasures_applied :]:
                for topic in erasure.topics:
                    partition = TopicPartition(topic.name, number)
                    if topic.of(number) is not None and (
                        topic.topic_id == kept.topic_id
                        or (not kept.is_identified and is_kept_for(name, partition))
                    ):
                        unerased.erasures.setdefault((partition, topic.topic_id), []).append(
                            erasure
                        )
                        break
            if unerased.erasures:
                found.append(unerased)
            else:
                kept.erasures_applied = max(kept.erasures_applied, len(erasures))
        return found

    def erase(self, unerased: Unerased, decode: Decode) -> Iterator[None]:
        """Apply erasures, in steps that wait for the disk; raises :exc:`OSError`."""
        path, kept = unerased.path, self._kept.get(unerased.path.name)
        if self._file_system.exists(path):
            for (partition, topic_id), erasures in unerased.erasures.items():
                eraser = kept_eraser(erasures, topic_id, partition.partition, decode)
                for _ in erase_kept(path, eraser, file_system=self._file_system):
                    yield
                    if self._kept.get(path.name) is not kept:
                        return  # It was removed, and another directory has its name.
            with suppress(OSError):  # Without it, the next start searches again.
                self._note(path).write(ErasedTo(erasures_applied=unerased.count))
        self._file_system.sync_directory(self._directory)  # or a crash could undo its removal
        if kept is not None:
            kept.erasures_applied = unerased.count

    def unreadable_journal(self) -> Path | None:
        """Return the journal that is kept after a bad sector, if any. Waits for the disk."""
        path = self._directory / UNREADABLE_DIRECTORY
        return path if self._file_system.exists(path) else None

    def strays(self) -> tuple[Path, ...]:
        """List the stray directories that are left for the operator; raises :exc:`OSError`."""
        paths = (self._directory / name for name in filter(is_stray_directory, self._kept))
        return tuple(sorted(filter(self._file_system.exists, paths)))

    def take_deleted(self, deleted: DeletedTopics, *, now_ms: int) -> Iterator[Removal]:
        """Yield the removals of the kept directories of deleted topics."""
        for name, kept in list(self._kept.items()):
            if kept.topic_id is not None and kept.topic_id in deleted:
                del self._kept[name]
                yield Removal(name, now_ms, partial(self._remove, name), lambda: None)

    def _remove(self, name: str) -> None:
        if self._file_system.exists(path := self._directory / name):
            remove_partition(path, file_system=self._file_system)

    def unused_name(
        self, topic_partition: TopicPartition, name: Callable[[TopicPartition, UUID], str]
    ) -> Path:
        """Return a path for the files of a partition that does not exist yet."""
        # Deterministic, and different for each topic id; counted up if a partition
        # went and came back within the delay.
        topic_id = self._topic_ids.get(topic_partition)
        number = 0 if topic_id is None else topic_id.int
        while True:  # ends: there are fewer directories than numbers
            unique = UUID(int=number % (1 << 128))
            target = self._directory / name(topic_partition, unique)
            if not self._file_system.exists(target):
                return target
            number += 1

    def keep_end(
        self,
        log: PartitionLog,
        offset: Offset,
        name: Callable[[TopicPartition, UUID], str] = truncated_directory,
    ) -> KeptRecords:
        """Copy what ``log`` has from ``offset`` on to a directory that is kept for the operator.

        Waits for the disk: when it returns, that may be truncated.

        Raises:
            StorageError: the log is damaged, or the disk is full or failed.
        """
        target = self.unused_name(log.topic_partition, name)
        topic_id = self._topic_ids.get(log.topic_partition)
        try:
            kept = keep_records(log, offset, target, topic_id, file_system=self._file_system)
        finally:
            self._kept_ends += 1
        self.add(target)
        return kept

    def truncations(self) -> tuple[KeptTruncation, ...]:
        """List what :meth:`keep_end` has left, also before the start; raises :exc:`OSError`.

        Listing thousands of directories takes milliseconds, so an empty result is remembered.
        """
        if (kept_ends := self._kept_ends) == self._kept_ends_when_empty:
            return ()
        found = tuple(list_kept(self._directory, file_system=self._file_system))
        self._kept_ends_when_empty = None if found else kept_ends
        return found

    def keeps_damaged(self, topic_partition: TopicPartition) -> bool:
        """Whether a damaged replica of the partition was set aside before the start."""
        return bool(damaged_directories(topic_partition, self._damaged_at_start))

    def forget_damaged(self, topic_partition: TopicPartition) -> None:
        """Remove the damaged replicas of a partition, because the new one is in sync.

        Waits for the disk. Does nothing if there is nothing. Raises :exc:`StorageError` if the disk
        fails; what is left then stays until this is called again.
        """
        try:
            names = self._file_system.list(self._directory)
            for name in damaged_directories(topic_partition, names):
                remove_partition(self._directory / name, file_system=self._file_system)
        except OSError as error:
            doing = f"removing the damaged replica of {topic_partition} from {self._directory}"
            raise storage_error(doing, self._directory, error) from error
