"""Which transactions were aborted, and where: ``.txnindex``.

A read_committed consumer must know which producers' records to skip. When an abort marker is
appended, the segment that holds the *marker* gets an entry, so entries are in marker order.

Most segments have no such entry, and then no such file.

A wrong or missing entry would expose aborted records, or hide committed ones and let compaction
remove them. Kafka's format has no checksum, so ``.txncrc`` has one per entry. The two files are
compared when the log is opened, and rebuilt if they differ. Each entry is also checked whenever it
is used.
"""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from ottla.common.record.checksum import crc32c
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import UnreadableFileError, read_whole_file
from ottla.storage.format import (
    TRANSACTION_CHECKSUM,
    TRANSACTION_CHECKSUMS_SUFFIX,
    TRANSACTION_ENTRY,
    TRANSACTION_ENTRY_VERSION,
    TRANSACTION_INDEX_SUFFIX,
    segment_file,
)
from ottla.storage.segment.damage import Damage, DamagedLogError
from ottla.storage.segment.entry_file import EntryFile


class AbortedTransaction(NamedTuple):
    """One aborted transaction of one producer."""

    producer_id: int
    first_offset: int
    last_offset: int
    """The offset of the abort marker."""
    last_stable_offset: int
    """The log's last stable offset when the marker was appended: no open transaction began before
    it.
    """


class TransactionIndex:
    """The aborted transactions whose markers are in one segment."""

    __slots__ = ("_base_offset", "_checksums", "_entries", "_exists", "_file_system")

    def __init__(
        self,
        directory: Path,
        base_offset: int,
        *,
        file_system: FileSystem,
        exists: bool,
        name_suffix: str = "",
    ) -> None:
        """Take the file as it is.

        Args:
            directory: of the partition.
            base_offset: of the segment.
            file_system: where the directory is.
            exists: whether the segment has such a file, so that the file system is not asked.
            name_suffix: added to the file's name while it is not part of a log.
        """
        self._exists = exists
        self._base_offset = base_offset
        self._file_system = file_system
        self._entries = EntryFile(
            segment_file(directory, base_offset, TRANSACTION_INDEX_SUFFIX + name_suffix),
            TRANSACTION_ENTRY,
            file_system=file_system,
        )
        self._checksums = EntryFile(
            segment_file(directory, base_offset, TRANSACTION_CHECKSUMS_SUFFIX + name_suffix),
            TRANSACTION_CHECKSUM,
            file_system=file_system,
        )

    @property
    def exists(self) -> bool:
        """Whether the segment has such an index."""
        return self._exists

    @property
    def paths(self) -> tuple[Path, Path]:
        """Where the two files are, or would be."""
        return self._entries.path, self._checksums.path

    def unsound(self) -> Damage | None:
        """Read both files whole, and say what is wrong with them. Waits for the disk."""
        if not self._exists:
            return None
        if not all(map(self._file_system.exists, self.paths)):
            return self._damage(0, "it or its checksum file is missing")
        try:
            entries, checksums = (read_whole_file(self._file_system, path) for path in self.paths)
        except UnreadableFileError as error:
            return self._damage(0, str(error))
        if len(entries) % TRANSACTION_ENTRY.size or _checksums_of(entries) != checksums:
            return self._damage(0, "its entries do not match their checksums")
        return None

    def replace(self, transactions: Sequence[AbortedTransaction]) -> None:
        """Replace both files, durably, before they are used; a crash between them shows."""
        entries = b"".join(
            TRANSACTION_ENTRY.pack(TRANSACTION_ENTRY_VERSION, *each) for each in transactions
        )
        self._file_system.replace(self._entries.path, entries)
        self._file_system.replace(self._checksums.path, _checksums_of(entries))

    def begin(self) -> None:
        """Have files, with or without entries. Nothing is written yet."""
        if not self._exists:
            self._exists = True
            self.reset()

    def append(self, transaction: AbortedTransaction) -> None:
        """Add a transaction, in memory; never waits."""
        entry = (TRANSACTION_ENTRY_VERSION, *transaction)
        # First, because a reader on another thread goes by the number of entries.
        self._checksums.append(crc32c(TRANSACTION_ENTRY.pack(*entry)))
        self._entries.append(*entry)
        self._exists = True

    def finish(self) -> None:
        """Write everything: the segment is not appended to from here on. Does not sync."""
        for file in self._files():
            file.spill()

    def ended_from(self, offset: int, *, cached_only: bool = False) -> Iterator[AbortedTransaction]:
        """Yield the transactions whose markers are at ``offset`` or later; may wait.

        Raises:
            WouldWaitError: ``cached_only``, and it has to come from the disk.
            DamagedLogError: an entry is not what was written.
        """
        if self._exists:
            first = self._count_before(offset, cached_only=cached_only)
            for index in range(first, len(self._entries)):
                yield self._at(index, cached_only=cached_only)

    def truncate_to(self, end_offset: int) -> None:
        """Forget the transactions whose markers are at or beyond ``end_offset``."""
        if self._exists:
            count = self._count_before(end_offset, cached_only=False)
            for file in self._files():
                file.keep(count)

    def reset(self) -> None:
        """Forget everything; recovery is about to add it again."""
        for file in self._files():
            file.discard()

    def sync(self) -> None:
        """Return once the entries survive a crash."""
        for file in self._files():
            file.sync()

    def open(self) -> None:
        """Open the files now, instead of on first use."""
        for file in self._files():
            file.open()

    def close(self) -> None:
        """Give the descriptors back."""
        for file in self._files():
            file.close()

    def _files(self) -> Sequence[EntryFile]:
        return (self._entries, self._checksums) if self._exists else ()

    def _count_before(self, offset: int, *, cached_only: bool) -> int:
        return bisect_left(
            range(len(self._entries)),
            offset,
            key=lambda index: self._at(index, cached_only=cached_only).last_offset,
        )

    def _at(self, index: int, *, cached_only: bool) -> AbortedTransaction:
        entry = self._entries.at(index, cached_only=cached_only)
        if index < len(self._checksums):
            (checksum,) = self._checksums.at(index, cached_only=cached_only)
            if checksum == crc32c(TRANSACTION_ENTRY.pack(*entry)):
                return AbortedTransaction._make(entry[1:])
        raise DamagedLogError(self._damage(index, "the entry does not match its checksum"))

    def _damage(self, index: int, reason: str) -> Damage:
        return Damage(
            path=self._entries.path,
            position=index * TRANSACTION_ENTRY.size,
            offset=self._base_offset,
            reason=reason,
        )


def _checksums_of(entries: bytes) -> bytes:
    size = TRANSACTION_ENTRY.size
    return b"".join(
        TRANSACTION_CHECKSUM.pack(crc32c(entries[at : at + size]))
        for at in range(0, len(entries), size)
    )
