"""Key indexes on a simulated disk, with limits that a few records reach.

SQLite works on a copy in memory, and each commit rewrites the whole file. So a crash or a full disk
can tear the file, which is harsher than SQLite's own log.
"""

import sqlite3
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from random import Random
from typing import cast

from ottla.cluster.serving.keys.leader import LeaderLimits
from ottla.cluster.serving.keys.sizes import KeyIndexSizes
from simulation.machines.disk import SimulatedDisk, SimulatedFile


def small_limits(seed: int) -> tuple[KeyIndexSizes, LeaderLimits]:
    """Return the limits of one seed's indexes and leaders."""
    choice = Random(seed).choice  # noqa: S311 -- a seed must give the same again
    sizes = KeyIndexSizes(
        flush_entries=choice((4, 12, 24)),
        memory_entries=choice((12, 1_000)),
        lag_offsets=choice((8, 1_000)),
        block_entries=choice((2, 8)),
        open_files=choice((1, 4)),
        behind_max_ms=10_000,
    )
    return sizes, LeaderLimits(
        tail_records_max=choice((0, 2, 5, 50)), group_linger_ms=choice((0, 20, 60))
    )


def open_database(disk: SimulatedDisk, counts: Counter[str], path: Path) -> sqlite3.Connection:
    """Open or create a database, whose queries and commits are counted."""
    file = disk.open(path, create=True)
    disk.sync_directory(path.parent)
    return cast("sqlite3.Connection", _Database(file, counts))


class _Database:
    """A database without a cache: between transactions, it sees any damage to its file at once."""

    def __init__(self, file: SimulatedFile, counts: Counter[str]) -> None:
        self._file = file
        self._counts = counts
        self._load(b"")

    def _load(self, content: bytes) -> None:
        # Always a new connection: SQLite can crash after deserializing into one that has been used.
        self._copy, self._content = sqlite3.connect(":memory:", check_same_thread=False), content
        # In small pages, a flipped bit more often hits data.
        self._copy.executescript("PRAGMA page_size = 512; PRAGMA cell_size_check = ON")
        if content:
            self._copy.deserialize(content)

    def execute(self, sql: str, parameters: Sequence[object] = ()) -> sqlite3.Cursor:
        if not self._copy.in_transaction:
            self._counts["index queries"] += sql.startswith("SELECT")
            if (content := self._read()) != self._content:
                self.close()
                self._load(content)
        return self._copy.execute(sql, parameters)

    def _read(self) -> bytes:
        try:
            return self._file.read_at(0, self._file.size)
        except OSError as error:
            failure = sqlite3.OperationalError("disk I/O error")
            failure.sqlite_errorname = "SQLITE_IOERR_READ"
            raise failure from error

    def commit(self) -> None:
        self._copy.commit()
        self._content = self._copy.serialize()
        self._file.truncate(0)
        self._file.append([self._content])
        self._file.sync()
        self._counts["index commits"] += 1

    def close(self) -> None:
        self._copy.close()

    __del__ = close  # A killed broker closes nothing.
