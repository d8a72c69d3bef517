"""Writes the journal: preallocated files that are overwritten in place.

Overwriting changes no file system metadata, so an entry costs one disk write.

    in use, oldest first                     spare
    [ 1 .. 40 ][ 41 .. 95 ][ 96 .. 99 |    ]  [ obsolete entries ]
                 ^ first needed       ^ the next entry

Once the logs of some entries are synced, :meth:`Journal.release` makes the entries obsolete, and
their files become spare. The journal starts without files, and :meth:`Journal.grow` adds one at a
time. If the journal is full, :meth:`Journal.write` reports that, and the caller syncs the logs
instead. Obsolete entries stay readable until new ones or :meth:`Journal.scrub` overwrite them.

The journal's witness records how far it was written (:mod:`ottla.storage.journal.contents`). It is
removed before any file is, so that it never claims more than there is.

One thread writes and releases, while another may grow the journal and sync the witness. All of that
waits for the disk.
"""

import errno
import secrets
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec import Struct, field

from ottla.common.runtime.file_errors import NO_DESCRIPTOR, NO_ROOM
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import overwrite_bad_blocks
from ottla.common.runtime.witness import Witness
from ottla.model.limits import KIB
from ottla.storage.journal.contents import (
    JOURNAL_DIRECTORY,
    JOURNAL_FILE_BYTES,
    STATEMENT,
    WITNESS_FILE,
    JournalContents,
    file_name,
)
from ottla.storage.journal.entries import ENTRY_HEADER_BYTES, TOKEN_BYTES, encode_entry
from ottla.storage.journal.journal_file import JournalFile

JOURNAL_SHARE_OF_FREE_SPACE: Final = 16
"""A new journal file takes at most 1/N of the disk's free space."""

UNREADABLE_DIRECTORY: Final = "journal.unreadable"
"""The latest journal with a bad sector. It may have records that could not be replayed."""

REMOVED_DIRECTORY: Final = "journal.removed"

_OVERHEAD_BYTES: Final = 5 * ENTRY_HEADER_BYTES
"""The entry's header, the end mark, and room for three releases: a full file still takes those."""

_ZEROS: Final = bytes(32 * KIB)
"""The zeros that are written at a time. Linux caches a larger write in larger pages, and syncs each
page whole.
"""


class JournalSettings(Struct, frozen=True, kw_only=True):
    """How a new journal is made."""

    token: bytes = field(default_factory=lambda: secrets.token_bytes(TOKEN_BYTES))
    file_bytes: Sequence[int] = JOURNAL_FILE_BYTES
    """The sizes of its files, in the order in which they are added."""


class Journal:
    """Writes entries to preallocated files, which it overwrites in place."""

    def __init__(
        self, data_directory: Path, *, file_system: FileSystem, settings: JournalSettings
    ) -> None:
        """Begin without files; touches nothing."""
        self.directory: Final = data_directory / JOURNAL_DIRECTORY
        self._file_system = file_system
        self._token = settings.token
        self.file_bytes: Final = settings.file_bytes
        self._used: deque[JournalFile] = deque()
        self._spare: deque[JournalFile] = deque()
        self._first_needed = 0
        self._files = 0
        self._size_bytes = 0
        self._witness: Witness | None = None
        self.is_pinned = False
        self.next_number = 0
        self.wants_file = True
        """Whether it is time to :meth:`grow`."""
        self.is_half_full = False
        """Whether it is time to sync logs and :meth:`release` their entries."""

    def __repr__(self) -> str:
        return f"<Journal [{self._first_needed},{self.next_number}) in {self._files} files>"

    def resume(self, contents: JournalContents) -> None:
        """Go on behind the entries that a crash has left. Raises :exc:`OSError`."""
        assert contents.files, contents
        assert contents.damage is None, contents.damage
        for found in contents.files:
            file = self._file_system.open(found.path)
            self._used.append(used := JournalFile(file))
            used.end_number, used.position = found.end_number, found.end_position
            used.add_left_over(file.size)
            file.sync()  # the last entry of a killed process may be in the page cache only
            self._size_bytes += file.size
        self._remove_witness()
        for path in contents.unused:  # replaying may need the room
            self._file_system.remove(path)
        self._file_system.sync_directory(self.directory)  # or their obsolete entries could return
        self._token = contents.token
        self._first_needed = contents.first_needed
        self._files = len(self._used)
        self.next_number = self._used[-1].end_number
        self._measure()
        self.sync_witness()

    def record_end(self) -> None:
        """Record in the witness that the entries so far are durable. Does not sync, or raise."""
        if self._witness is not None:
            self._witness.record(STATEMENT.pack(self._token, self.next_number, 0))

    def sync_witness(self) -> None:
        """Durably record the journal's end and size, if the disk has space for that.

        Raises :exc:`OSError`.
        """
        try:
            if self._witness is None and self._size_bytes:
                path = self.directory.with_name(WITNESS_FILE)
                self._witness = Witness(path, file_system=self._file_system)
            if self._witness is not None:
                statement = STATEMENT.pack(self._token, self.next_number, self._size_bytes)
                self._witness.record_durably(statement)
        except OSError as error:
            if error.errno not in NO_ROOM | NO_DESCRIPTOR:
                raise

    def _remove_witness(self) -> None:
        path = self.directory.with_name(WITNESS_FILE)
        if self._file_system.exists(path):
            self._file_system.remove(path)
        self._file_system.sync_directory(path.parent)  # a killed process may have removed it

    def pin(self) -> None:
        """Keep the journal as it is, because a full disk has no other copy of some of its parts."""
        self.is_pinned = True

    def unpin(self) -> None:
        """Allow writes and releases again, because those parts are now held elsewhere."""
        self.is_pinned = False

    def write(self, body: bytes) -> bool:
        """Make an entry durable; ``False``: there is no room for it.

        Raises :exc:`OSError`; the entry may be there all the same, until the next one replaces it.
        """
        if self.is_pinned:
            return False
        size_bytes = len(body) + _OVERHEAD_BYTES
        if not self._used or self._used[-1].position + size_bytes > self._used[-1].file.size:
            spare = next((each for each in list(self._spare) if each.file.size >= size_bytes), None)
            if spare is None:
                self.wants_file = self._files < len(self.file_bytes)
                self.is_half_full = not self.wants_file and len(self._used) > 1
                return False
            self._spare.remove(spare)
            spare.begin_pass(self.next_number)
            self._used.append(spare)
            self._measure()
        self._append(body, self._first_needed)
        return True

    def release(self, number: int) -> None:
        """Make the entries below ``number`` void, durably. Raises :exc:`OSError`."""
        assert self._first_needed <= number <= self.next_number, (number, self)
        if self.is_pinned:
            raise OSError(errno.ENOSPC, "there was no free space at startup")
        self._append(b"", number)
        self._first_needed = number
        for used in self._used:
            used.release(number)
        while self._used[0].end_number <= number:
            self._spare.append(self._used.popleft())
        self._measure()

    def scrub(self, number: int) -> bool:
        """Zero a part of what ``release(number)`` and earlier releases have made obsolete.

        Returns ``False`` once nothing is left. Raises :exc:`OSError`.
        """
        return any(each.scrub(number) for each in (*self._used, *self._spare))

    def _append(self, body: bytes, first_needed: int) -> None:
        used, number = self._used[-1], self.next_number
        buffers = encode_entry(self._token, number=number, first_needed=first_needed, body=body)
        try:
            overwrite_bad_blocks(used.file, used.position, buffers)
        except OSError:
            used.add_left_over(used.position + sum(map(len, buffers)))
            raise
        used.starts.append(used.position)
        used.position += ENTRY_HEADER_BYTES + len(body)
        used.end_number = self.next_number = number + 1
        if not self._spare and 2 * used.position > used.file.size:
            self.wants_file = self._files < len(self.file_bytes)

    def _measure(self) -> None:
        filled_bytes = sum(used.position for used in self._used)
        is_last_file = self._files >= len(self.file_bytes) and not self._spare
        self.is_half_full = len(self._used) > 1 and (
            is_last_file or 2 * filled_bytes > sum(self.file_bytes)
        )
        self.wants_file = False

    def grow(self) -> bool:
        """Add a file; ``False``: the disk has too little room, or failed."""
        if self._files >= len(self.file_bytes):
            self.wants_file = False
            return True
        file_system, size_bytes = self._file_system, self.file_bytes[self._files]
        file = None
        try:
            free_bytes, _ = file_system.usable_bytes(self.directory.parent)
            if size_bytes > free_bytes // JOURNAL_SHARE_OF_FREE_SPACE:
                return False
            file_system.make_directory(self.directory)
            file = file_system.open(self._unused_path(), create=True)
            while file.size < size_bytes:
                file.append([_ZEROS[: size_bytes - file.size]])
            file.sync()
            file_system.sync_directory(self.directory)
            file_system.sync_directory(self.directory.parent)
        except OSError:
            if file is not None:
                file.close()
                with suppress(OSError):
                    file_system.remove(file.path)
            return False
        self._size_bytes += size_bytes
        with suppress(OSError):  # the next checkpoint reports a disk that has failed
            self.sync_witness()
        self._files += 1
        self._spare.append(JournalFile(file))
        self.wants_file = False
        return True

    def _unused_path(self) -> Path:
        names = self._file_system.list(self.directory)
        candidates = (file_name(self._token, index) for index in range(len(names) + 1))
        return self.directory / next(name for name in candidates if name not in names)

    def close(self) -> None:
        """Give the descriptors back."""
        for each in (*self._used, *self._spare):
            each.file.close()
        if self._witness is not None:
            self._witness.close()
        self._witness, self._size_bytes = None, 0

    def remove(self, *, keeps_files: bool = False) -> None:
        """Remove all files at once, because every log is synced. Raises :exc:`OSError`.

        A part of the files could show void entries as needed, so the directory is renamed first.
        With ``keeps_files`` it stays, as :data:`UNREADABLE_DIRECTORY`.
        """
        self.close()
        if self.is_pinned:
            return
        file_system = self._file_system
        name = UNREADABLE_DIRECTORY if keeps_files else REMOVED_DIRECTORY
        removed = self.directory.with_name(name)
        witness = self.directory.with_name(WITNESS_FILE)
        if file_system.exists(removed):
            file_system.remove(removed)
        if file_system.exists(self.directory) or file_system.exists(witness):
            self._remove_witness()
        if file_system.exists(self.directory):
            file_system.rename(self.directory, removed)
            file_system.sync_directory(self.directory.parent)
            if not keeps_files:
                file_system.remove(removed)
