"""Hashes of the keys in the compacted part of a log, so that each key is read only once.

Compaction searches the old part of a log for records whose keys have been written again. Reading
every key there would take time proportional to the whole log, however few records are new. So each
compaction leaves a file next to the log for the next one, with an entry for each batch that it
examined, in log order::

    int64 base offset | uint32 CRC-32C in the batch's header | uint32 number of records
    | uint8 whether one is a tombstone | uint32 CRC-32C of the rest of the entry
    | for each record: uint32 CRC-32 of its key

An entry applies only to the batch with its offset and checksum, so it is harmless if segments have
since been deleted, truncated or not swapped. The keys of a batch without an entry are read, and so
are those whose hash matches, because different keys may share a hash. So a compaction
without the space for a new file leaves the old one.
"""

import sys
from array import array
from collections.abc import Sequence
from pathlib import Path
from struct import Struct
from typing import Final, NamedTuple, cast
from zlib import crc32

from ottla.common.record.batch import BatchHeader
from ottla.common.record.checksum import crc32c
from ottla.common.runtime.files import File, FileSystem
from ottla.common.runtime.unreadable import read_around_bad_sectors
from ottla.model.limits import MIB
from ottla.storage.compaction.space import AskForSpace, WritePlanned, unlimited

FILE_NAME: Final = "log-compaction-keys"
_UNFINISHED: Final = FILE_NAME + ".tmp"
_BUFFER_BYTES: Final = 1 * MIB
"""Read or written at a time."""
_BATCH: Final = Struct(">qIIB")
_CHECK: Final = Struct(">I")
_PREFIX_BYTES: Final = _BATCH.size + _CHECK.size
_HASH_BYTES: Final = 4


class KnownKeys(NamedTuple):
    """What an entry says."""

    hashes: Sequence[int]
    has_tombstones: bool
    entry: bytes


class _Found(NamedTuple):
    base_offset: int
    crc: int
    has_tombstones: bool
    entry: bytes


class KeyHashes:
    """Reads the file of the compaction before, and writes the next one, in the order of the log."""

    def __init__(
        self, directory: Path, *, file_system: FileSystem, ask: AskForSpace = unlimited
    ) -> None:
        """Open the file if there is one."""
        self._path: Final = directory / FILE_NAME
        self._file_system = file_system
        self._ask = ask
        self._has_space = True
        self._old: File | None = None
        if file_system.exists(self._path):
            self._old = file_system.open(self._path)
        self._position = 0
        self._content = b""
        self._inside = 0
        self._next: _Found | None = None
        self._new: File | None = None
        self._waiting: list[bytes] = []
        self._waiting_bytes = 0

    def of(self, header: BatchHeader) -> KnownKeys | None:
        """Return what is known of a batch that lies behind those that were asked for before."""
        found = self._next
        while found is None or found.base_offset < header.base_offset:
            found = self._next = self._read_entry()
            if found is None:
                return None
        if found.base_offset != header.base_offset or found.crc != header.crc:
            return None
        hashes = array("I", found.entry[_PREFIX_BYTES:])
        if sys.byteorder == "little":
            hashes.byteswap()
        return KnownKeys(hashes, found.has_tombstones, found.entry)

    def keep(self, known: KnownKeys) -> None:
        """Take note of a batch that stays as it was."""
        self._write(known.entry)

    def add(
        self, header: BatchHeader, keys: Sequence[bytes | None], *, has_tombstones: bool
    ) -> None:
        """Take note of a batch whose keys have been read; without a key, a record has no hash."""
        if None in keys:
            return
        hashes = array("I", map(crc32, cast("Sequence[bytes]", keys)))
        if sys.byteorder == "little":
            hashes.byteswap()
        batch = _BATCH.pack(header.base_offset, header.crc, len(keys), has_tombstones)
        content = hashes.tobytes()
        self._write(batch + _CHECK.pack(crc32c(content, crc32c(batch))) + content)

    def finish(self) -> None:
        """Let the next compaction have the new file. Waits for the disk."""
        if self._waiting:
            self._flush()
        if self._new is None:
            return  # No batch was looked at, so there is nothing new to say.
        self.close()
        self._file_system.rename(self._path.with_name(_UNFINISHED), self._path)
        self._file_system.sync_directory(self._path.parent)

    def close(self) -> None:
        """Close the files; a new one that is not finished is left for the next compaction."""
        for file in (self._old, self._new):
            if file is not None:
                file.close()
        self._old = self._new = None

    # --- Reading ---

    def _read_entry(self) -> _Found | None:
        prefix = self._take(_PREFIX_BYTES)
        if prefix is None:
            return None
        base_offset, crc, count, has_tombstones = _BATCH.unpack_from(prefix)
        (check,) = _CHECK.unpack_from(prefix, _BATCH.size)
        content = self._take(count * _HASH_BYTES)
        if content is None or crc32c(content, crc32c(prefix[: _BATCH.size])) != check:
            self._end()
            return None
        return _Found(base_offset, crc, bool(has_tombstones), prefix + content)

    def _take(self, size: int) -> bytes | None:
        """Return the next ``size`` bytes; ``None`` if there are not so many."""
        if self._inside + size > len(self._content):
            if self._old is None or self._position + size > self._old.size:
                self._end()
                return None
            wanted = max(size, _BUFFER_BYTES)
            self._content, _ = read_around_bad_sectors(self._old, self._position, wanted)
            self._inside = 0
        taken = self._content[self._inside : self._inside + size]
        self._inside += size
        self._position += size
        return taken

    def _end(self) -> None:
        """Read no further: this is the end, or damage."""
        if self._old is not None:
            self._old.close()
            self._old = None
        self._content = b""
        self._inside = 0

    # --- Writing ---

    def _write(self, entry: bytes) -> None:
        if not self._has_space:
            return
        self._waiting.append(entry)
        self._waiting_bytes += len(entry)
        if self._waiting_bytes >= _BUFFER_BYTES:
            self._flush()

    def _flush(self) -> None:
        unfinished = self._path.with_name(_UNFINISHED)
        self._has_space = self._ask(WritePlanned(size_bytes=self._waiting_bytes))
        if self._has_space:
            if self._new is None:
                self._new = self._file_system.open(unfinished, create=True)
                self._new.truncate(0)  # of a process that was killed
            self._new.append(self._waiting)
            self._new.sync()
        elif self._new is not None:
            self._new.close()
            self._new = None
            self._file_system.remove(unfinished)
        self._waiting = []
        self._waiting_bytes = 0
