"""A sorted file of fixed-size entries: the basis of every index.

Entries are appended, and found by binary search *in the file*. Indexes are not held in memory: a
partition has two per segment, and together they can easily exceed the machine's memory. A search
reads one block, and caches the first entry of each block that it passed. In addition, up to
``TAIL_ENTRIES`` of the newest entries are buffered and written together, because an entry is added
every few kilobytes of log and must not cost a system call each time.

A crash loses the buffered entries. That is harmless: recovery rereads the log after the recovery
point, and rebuilds its indexes.

A bad sector in the last block fails the next write. A *sparse* index then drops the entries of that
block, which only makes lookups there read more of the log. Any other index has checksums, and keeps
zeros in their place.

One thread writes while any number of threads read. So the count of written entries and the buffered
tail are replaced together, as one tuple.
"""

from bisect import bisect_right
from collections.abc import Callable
from pathlib import Path
from struct import Struct
from typing import Final

from ottla.common.runtime.file_errors import is_medium_error
from ottla.common.runtime.files import BLOCK_BYTES, File, FileSystem
from ottla.common.runtime.unreadable import erase_bad_blocks, read_until_bad_sector
from ottla.model.errors import CorruptMessageError
from ottla.storage.segment.damage import read_after_error, truncate

TAIL_ENTRIES: Final = 512
"""Entries waiting in memory: at most 6 KiB of a time index for each partition."""

_BLOCK_ENTRIES: Final = 512
"""Read with one system call."""

Entry = tuple[int, ...]


class WouldWaitError(Exception):
    """The bytes are not in the page cache, and the caller asked not to wait for the disk.

    Never leaves the storage package: a read turns it into ``None``.
    """


class EntryFile:
    """An append-only sequence of fixed-size entries, backed by the file at ``path``."""

    __slots__ = (
        "_discarded",
        "_entry",
        "_file_system",
        "_is_sparse",
        "_opened",
        "_probed",
        "_state",
        "path",
    )

    def __init__(
        self, path: Path, entry: Struct, *, file_system: FileSystem, is_sparse: bool = False
    ) -> None:
        """Take the file as it is; one that is missing is an empty index and made when needed."""
        self.path = path
        self._entry = entry
        self._is_sparse = is_sparse
        self._file_system = file_system
        self._opened: dict[str, File] = {}
        self._state: tuple[int, bytearray] | None = None
        self._discarded = False
        self._probed: bytearray | None = None
        """The first entries of blocks, packed; zeros where no search has read one."""

    def __len__(self) -> int:
        written, tail = self._loaded()
        return written + len(tail) // self._entry.size

    @property
    def size_bytes(self) -> int:
        """What the file has, or will have once everything is written."""
        written, tail = self._state or self._loaded()
        return written * self._entry.size + len(tail)

    @property
    def has_unwritten(self) -> bool:
        """Whether the file is not what it should be until :meth:`spill`. Does not open the file."""
        return self._discarded or (self._state is not None and bool(self._state[1]))

    def is_whole(self) -> bool:
        """Whether the file exists and is made of whole entries. May wait for the disk."""
        if self._discarded:
            return True
        if not self._file_system.exists(self.path):
            return False
        return self._file().size % self._entry.size == 0

    def at(self, index: int, *, cached_only: bool = False) -> Entry:
        """Return the entry number ``index``.

        Raises:
            WouldWaitError: ``cached_only``, and it has to come from the disk.
        """
        content = self._read(index, index + 1, cached_only=cached_only)
        if len(content) != self._entry.size:  # dropped since the caller counted the entries
            raise CorruptMessageError(f"{self.path} has no entry {index}")
        return self._entry.unpack(content)

    def _read(self, start: int, end: int, *, cached_only: bool) -> bytes:
        """Return the entries from number ``start`` to before ``end``, as the file has them."""
        written, tail = self._loaded()
        size = self._entry.size
        content: bytes | None = b""
        if start < written:
            file = self._file()
            read = file.read_cached if cached_only else file.read_at
            position, wanted = start * size, (min(end, written) - start) * size
            try:
                content = read(position, wanted)
            except OSError as error:
                if cached_only and is_medium_error(error):
                    raise WouldWaitError from None
                content = read_after_error(file, position, wanted, error, needed=wanted)
        if content is None:
            raise WouldWaitError
        if end <= written:
            return content
        return content + tail[max(0, start - written) * size : max(0, end - written) * size]

    def last(self) -> Entry | None:
        """Return the last entry; ``None`` if there are none."""
        count = len(self)
        return self.at(count - 1) if count else None

    def count_at_most(
        self, key: Callable[[Entry], int], bound: int, *, cached_only: bool = False
    ) -> int:
        """Return how many entries have a ``key`` of at most ``bound``; keys must not decrease."""
        return self._search(key, bound, cached_only=cached_only)[0]

    def last_at_most(
        self, key: Callable[[Entry], int], bound: int, *, cached_only: bool = False
    ) -> Entry | None:
        """Return the last entry whose ``key`` is at most ``bound``; keys must not decrease."""
        return self._search(key, bound, cached_only=cached_only)[1]

    def _search(
        self, key: Callable[[Entry], int], bound: int, *, cached_only: bool
    ) -> tuple[int, Entry | None]:
        count = len(self)
        low = 0
        if count > _BLOCK_ENTRIES:
            starts, size = range(_BLOCK_ENTRIES, count, _BLOCK_ENTRIES), self._entry.size
            probed = self._probed or bytearray()
            if (missing_bytes := len(starts) * size - len(probed)) > 0:
                probed = self._probed = probed + bytes(missing_bytes)

            def first_key(start: int) -> int:
                at = (start // _BLOCK_ENTRIES - 1) * size
                first = self._entry.unpack_from(probed, at)
                if not any(first):
                    first = self.at(start, cached_only=cached_only)
                    probed[at : at + size] = self._entry.pack(*first)
                return key(first)

            low = bisect_right(starts, bound, key=first_key) * _BLOCK_ENTRIES
        high = min(low + _BLOCK_ENTRIES, count)
        block, entry = self._read(low, high, cached_only=cached_only), self._entry
        positions = range(0, len(block), entry.size)
        found = bisect_right(positions, bound, key=lambda at: key(entry.unpack_from(block, at)))
        return low + found, entry.unpack_from(block, positions[found - 1]) if found else None

    # --- Writing --------------------------------------------------------------------

    def append(self, *entry: int) -> None:
        """Add an entry, in memory; never waits."""
        _, tail = self._state or self._loaded()
        tail += self._entry.pack(*entry)

    def spill(self) -> None:
        """Write what waits in memory. :exc:`OSError` leaves it there."""
        written, tail = self._loaded()
        if tail or self._discarded:
            file = self._file(create=True)
            if self._discarded:
                file.truncate(0)
                self._discarded = False
            if tail:
                try:
                    file.append([tail])
                except OSError as error:
                    written = self._erase_bad_end(error)
                    file.append([tail])
            self._state = (written + len(tail) // self._entry.size, bytearray())

    def _erase_bad_end(self, error: OSError) -> int:
        """Return how many entries the file still has; raise ``error`` if it had another cause."""
        file, (written, tail) = self._file(), self._loaded()
        end, size = file.size, self._entry.size
        if not self._is_sparse:
            erase_bad_blocks(file, error, written=range(end, end))
            return written
        start = end - end % BLOCK_BYTES
        if (
            not is_medium_error(error)
            or not read_until_bad_sector(file, start, BLOCK_BYTES).failure
        ):
            raise error
        written = start // size
        file.truncate(written * size)
        self._state, self._probed = (written, tail), None
        return written

    def create(self) -> None:
        """Make the file if it is missing."""
        self._file(create=True)

    def keep(self, count: int) -> None:
        """Forget every entry but the first ``count``."""
        written, tail = self._loaded()
        if count < written:
            truncate(self._file(), count * self._entry.size)
            self._state = (count, bytearray())
        else:
            self._state = (written, tail[: (count - written) * self._entry.size])
        self._probed = None

    def discard(self) -> None:
        """Empty the file, without touching the file until the next write."""
        self._state = (0, bytearray())
        self._probed = None
        self._discarded = True

    def sync(self) -> None:
        """Return once what was written survives a crash."""
        self._file(create=True).sync()

    def open(self) -> None:
        """Open the file now, if it exists, so that it stays readable under another name."""
        written, _ = self._loaded()
        if written:
            self._file()

    def close(self) -> None:
        """Give the descriptor back; later calls open the file again."""
        file = self._opened.pop("file", None)
        if file is not None:
            file.close()

    # --- The file, opened when first needed -------------------------------------------

    def _loaded(self) -> tuple[int, bytearray]:
        state = self._state
        if state is None:
            exists = self._file_system.exists(self.path)
            count = self._file().size // self._entry.size if exists else 0
            state = self._state = (count, bytearray())
        return state

    def _file(self, *, create: bool = False) -> File:
        file = self._opened.get("file")
        if file is None:
            opened = self._file_system.open(self.path, create=create)
            # Two readers may get here at once; the one that comes second uses the first's.
            file = self._opened.setdefault("file", opened)
            if file is not opened:
                opened.close()
        return file
