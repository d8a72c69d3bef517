"""The SQLite database of one key index. It stores blocks, and nothing that it returns is trusted.

Its one table has the manifest under the empty name, and each block under its run's id and its end
(:mod:`ottla.storage.keys.runs`). All files of a broker are used on one thread. That thread waits
for the GIL after each row, so a statement reads or writes many blocks in a single step.

Methods wait for the disk. They raise :exc:`DamagedIndexError` if the index must be rebuilt, and
another :exc:`StorageError` if a retry may succeed.
"""

import sqlite3
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import chain, islice, product
from pathlib import Path
from typing import Final

from msgspec import DecodeError, json

from ottla.common.runtime.files import FileSystem
from ottla.model.errors import StorageError
from ottla.model.replacing import replace
from ottla.storage.directory.partition_files import KEY_INDEX_FILE, remove_key_index
from ottla.storage.keys.entries import ALL_OFFSETS, ENTRY_BYTES, Entry, bounds
from ottla.storage.keys.runs import (
    END,
    RUN_ID_BYTES,
    Block,
    Checkpoint,
    DamagedIndexError,
    Manifest,
    Run,
    verified,
    with_checksum,
)

BLOCKS_PER_READ: Final = 16
BLOCKS_PER_WRITE: Final = 128
"""The number of blocks that one statement writes, which takes about a millisecond."""

_BLOCKS_PER_LISTING: Final = 3
"""The blocks that a step of a listing reads from the largest run, besides the one it begins in."""

_FORMAT: Final = 1
_MANIFEST: Final = b""
_CREATE: Final = "CREATE TABLE IF NOT EXISTS blocks (name BLOB PRIMARY KEY, content BLOB)"
_SELECT_MANIFEST: Final = "SELECT (SELECT CAST(content AS BLOB) FROM blocks WHERE name = ?)"
_BLOCK_AFTER: Final = (
    "(SELECT CAST(content AS BLOB) FROM blocks WHERE name > ? ORDER BY name LIMIT 1 OFFSET ?)"
)
_INSERT: Final = "INSERT OR REPLACE INTO blocks VALUES "
_DELETE: Final = (
    "DELETE FROM blocks WHERE rowid IN "
    "(SELECT rowid FROM blocks WHERE name > ? AND name < ? LIMIT ?)"
)
_AFTER_ALL_NAMES: Final = b"\xff" * (RUN_ID_BYTES + ENTRY_BYTES + 1)
_NOT_DAMAGE: Final = (
    "SQLITE_BUSY",
    "SQLITE_CANTOPEN",
    "SQLITE_FULL",
    "SQLITE_IOERR_FSYNC",
    "SQLITE_IOERR_WRITE",
)
_READ_ERRORS: Final = ("SQLITE_IOERR_READ", "SQLITE_IOERR_CORRUPTFS")


class UnreadableIndexError(DamagedIndexError):
    """The disk fails to read a key index."""

    def __init__(self, path: Path, reason: str) -> None:
        super().__init__(f"the disk cannot read the database ({reason})")
        self.path = path


class Connections:
    """The open databases of a broker; the least recently used is closed to open another."""

    def __init__(self, connect: Callable[[Path], sqlite3.Connection], *, open_max: int) -> None:
        self._connect = connect
        self._open_max = open_max
        self._open: dict[Path, sqlite3.Connection] = {}

    def to(self, path: Path) -> sqlite3.Connection:
        """Return the connection to a database."""
        connection = self._open.pop(path, None)
        if connection is None:
            if len(self._open) >= self._open_max:
                self.close(next(iter(self._open)))
            connection = self._connect(path)
        self._open[path] = connection
        return connection

    def close(self, path: Path) -> None:
        """Close a database if it is open, and roll back its transaction."""
        if (connection := self._open.pop(path, None)) is not None:
            with suppress(sqlite3.Error, OSError):
                connection.close()


class IndexFile:
    """The SQLite database of one key index. It is created by the first write."""

    def __init__(
        self, directory: Path, owner: str, connections: Connections, file_system: FileSystem
    ) -> None:
        """``owner`` distinguishes the partition from all others, also in other clusters."""
        self.manifest = Manifest(owner=f"{_FORMAT} {owner}")
        self.size_bytes = 0
        """Other threads may read these two."""
        self._path = directory / KEY_INDEX_FILE
        self._connections = connections
        self._file_system = file_system
        self._is_closed = False

    def open(self, *, discard: bool) -> None:
        """Read the manifest; or, with ``discard``, remove the database."""
        with self._translated_errors():
            if discard or not self._file_system.exists(self._path):
                remove_key_index(self._path.parent, file_system=self._file_system)
                return
            connection = self._connections.to(self._path)
            [(stored,)] = connection.execute(_SELECT_MANIFEST, (_MANIFEST,))
            manifest = json.decode(verified(stored), type=Manifest)
            if manifest.owner != self.manifest.owner:
                raise DamagedIndexError("it belongs to another partition or version")
            self.manifest, self.size_bytes = manifest, _size_bytes(connection)

    def close(self) -> None:
        """Close the database, whose path may then be given to another object."""
        if not self._is_closed:
            self._is_closed = True
            self._connections.close(self._path)

    # --- Reading ---

    def latest(self, digests: Sequence[bytes]) -> dict[bytes, Entry]:
        """Return the last entries of those keys that have one."""
        found: dict[bytes, Entry] = {}
        keys = [(each, *bounds(each, ALL_OFFSETS)) for each in digests]
        searches = product(keys, reversed(self.manifest.runs))
        while some := list(islice(searches, BLOCKS_PER_READ)):
            stored = self._select([(run.run_id + end, 0) for (_, _, end), run in some])
            for ((key_digest, start, end), run), content in zip(some, stored, strict=True):
                if key_digest not in found and (
                    entry := Block.decode(content, run, end).last_between(start, end)
                ):
                    found[key_digest] = Entry.unpack(entry)
        return found

    def history(
        self, key_digest: bytes, offsets: range, *, limit: int, backwards: bool
    ) -> list[bytes]:
        """Return the first entries of a key at ``offsets``, in the given direction."""
        start, end = bounds(key_digest, offsets)
        order = -1 if backwards else 1
        entries = (
            entry
            for run in self.manifest.runs[::order]
            if max(run.start_offset, offsets.start) < min(run.end_offset, offsets.stop)
            for block in self._blocks_between(run, start, end, backwards=backwards)
            for entry in block.entries()[::order]
            if start <= entry < end
        )
        return list(islice(entries, limit))

    def blocks_from(self, run: Run, start: bytes, count: int = BLOCKS_PER_READ) -> list[Block]:
        """Return consecutive blocks, from the one that covers the entry ``start``."""
        blocks: list[Block] = []
        for stored in self._select([(run.run_id + start, number) for number in range(count)]):
            blocks.append(Block.decode(stored, run, start))
            if (start := blocks[-1].end) == END:
                break
        return blocks

    def blocks_of_all_runs(self, start: bytes) -> list[list[Block]]:
        """Return some blocks of each run from the entry ``start``, which end about equally far."""
        runs = self.manifest.runs
        largest = max((run.entry_count for run in runs), default=0) or 1
        return [
            self.blocks_from(run, start, 2 + (_BLOCKS_PER_LISTING - 1) * run.entry_count // largest)
            for run in runs
        ]

    def _blocks_between(
        self, run: Run, start: bytes, end: bytes, *, backwards: bool
    ) -> Iterator[Block]:
        while start < end:
            last = (int.from_bytes(end) - 1).to_bytes(ENTRY_BYTES)
            [block] = self.blocks_from(run, last if backwards else start, 1)
            yield block
            start, end = (start, block.start) if backwards else (block.end, end)

    def _select(self, places: Sequence[tuple[bytes, int]]) -> Sequence[bytes | None]:
        """Return a row for each name: the next after it, when so many have been skipped."""
        query = "SELECT " + ",".join([_BLOCK_AFTER] * len(places))
        with self._translated_errors():
            [row] = self._connections.to(self._path).execute(query, list(chain(*places)))
            return tuple(row)

    # --- Writing ---

    def append(self, run: Run, blocks: Sequence[Block], checkpoint: Checkpoint) -> None:
        """Add the newest run, which ends at ``checkpoint``."""
        self._commit(blocks, (*self.manifest.runs, run), checkpoint)

    def stage(self, blocks: Sequence[Block]) -> None:
        """Store blocks of a run that :meth:`substitute` will finish."""
        self._commit(blocks, self.manifest.runs, self.manifest.checkpoint)

    def substitute(
        self, old: Sequence[Run], run: Run, blocks: Sequence[Block], *, start_offset: int
    ) -> None:
        """Replace consecutive runs with one that lacks their entries below ``start_offset``."""
        runs = list(self.manifest.runs)
        first = runs.index(old[0])
        runs[first : first + len(old)] = [run] if run.entry_count else []
        self._commit(blocks, runs, replace(self.manifest.checkpoint, start_offset=start_offset))

    def delete_unused(self) -> bool:
        """Delete some replaced or staged blocks; return whether there were any."""
        ids = sorted(run.run_id for run in self.manifest.runs)
        ends = [_MANIFEST, *(run_id + END for run_id in ids)]
        with self._translated_errors():
            connection = self._connections.to(self._path)
            has_deleted = any(
                connection.execute(_DELETE, (*gap, BLOCKS_PER_WRITE)).rowcount
                for gap in zip(ends, [*ids, _AFTER_ALL_NAMES], strict=True)
            )
            connection.commit()
        return has_deleted

    def unused_bytes(self) -> int:
        """Return the size of the pages that writes fill before the file grows."""
        with self._translated_errors():
            [(size_bytes,)] = self._connections.to(self._path).execute(
                "SELECT freelist_count * page_size FROM pragma_freelist_count, pragma_page_size"
            )
        return int(size_bytes)

    def _commit(self, blocks: Sequence[Block], runs: Sequence[Run], checkpoint: Checkpoint) -> None:
        start_offset = max(checkpoint.start_offset, self.manifest.checkpoint.start_offset)
        checkpoint = replace(checkpoint, start_offset=start_offset)
        manifest = replace(self.manifest, runs=tuple(runs), checkpoint=checkpoint)
        rows = chain(
            ((block.run_id + block.end, block.encode()) for block in blocks),
            [(_MANIFEST, with_checksum(json.encode(manifest)))],
        )
        with self._translated_errors():
            connection = self._connections.to(self._path)
            connection.execute("BEGIN")
            if not self.size_bytes:
                connection.execute(_CREATE)
            while some := list(islice(rows, BLOCKS_PER_WRITE)):
                connection.execute(_INSERT + ",".join(["(?, ?)"] * len(some)), list(chain(*some)))
            size_bytes = _size_bytes(connection)
            connection.commit()
        self.manifest, self.size_bytes = manifest, size_bytes

    @contextmanager
    def _translated_errors(self) -> Iterator[None]:
        if self._is_closed:
            raise StorageError(f"{self._path} has been closed; retry")
        try:
            yield
        # SQLite quotes a damaged schema in its message, and allocates what a damaged size says.
        except (sqlite3.Error, OSError, DecodeError, UnicodeDecodeError, MemoryError) as error:
            self._connections.close(self._path)
            name = getattr(error, "sqlite_errorname", "")
            if isinstance(error, OSError) or name.startswith(_NOT_DAMAGE):
                raise StorageError(
                    f"{self._path} cannot be used ({error}); check the disk, its free space, and "
                    "the broker's limit of open files"
                ) from error
            if name in _READ_ERRORS:
                raise UnreadableIndexError(self._path, str(error)) from error
            raise DamagedIndexError(f"the database is damaged ({error})") from error


def _size_bytes(connection: sqlite3.Connection) -> int:
    [(size_bytes,)] = connection.execute(
        "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"
    )
    return int(size_bytes)
