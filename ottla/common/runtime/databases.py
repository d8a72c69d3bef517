"""Opens SQLite databases for derived data. The library is imported at its first use."""

from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    import sqlite3

_PRAGMAS: Final = (
    "locking_mode = EXCLUSIVE",  # so the write-ahead log needs no shared memory
    "synchronous = NORMAL",  # a power failure may lose the last transactions
    "page_size = 4096",
    "journal_mode = WAL",
    "wal_autocheckpoint = 512",  # pages; queries wait while these are synced
    "journal_size_limit = 4194304",
    "cache_size = -256",  # KiB; the page cache of the operating system has the rest
    "temp_store = MEMORY",
    "secure_delete = OFF",
    "cell_size_check = ON",
)
_STATEMENTS_CACHED: Final = 8


def open_database(path: Path) -> sqlite3.Connection:
    """Open or create a database for the calling thread alone. Waits for the disk."""
    import sqlite3  # noqa: PLC0415

    connection = sqlite3.connect(path, timeout=0, cached_statements=_STATEMENTS_CACHED)
    try:
        for pragma in _PRAGMAS:
            connection.execute(f"PRAGMA {pragma}").fetchall()
    except BaseException:
        connection.close()
        raise
    return connection
