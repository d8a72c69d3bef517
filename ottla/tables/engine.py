"""Connections to DuckDB: in UTC, and without extensions or access to Python's variables."""

import os
import threading
from functools import cache
from typing import Any, Final

import duckdb
import pyarrow as pa

_CONFIG: Final[dict[str, Any]] = {
    "autoinstall_known_extensions": False,
    "autoload_known_extensions": False,
    "python_enable_replacements": False,
}


def connect(**settings: str | int) -> Any:
    """Return a connection to a new database in memory."""
    database = duckdb.connect(config=_CONFIG | settings)
    database.execute("set TimeZone = 'UTC'; set enable_progress_bar = false")
    return database


def evaluate(expression: str, values: pa.Array) -> pa.Array:
    """Return the result of an SQL expression for each value, which it calls ``x``."""
    lock, database = _calculator(os.getpid())
    with lock:
        result = database.from_arrow(pa.table({"x": values})).select(expression).to_arrow_table()
    return result[0].combine_chunks()


@cache
def _calculator(_process_id: int) -> tuple[threading.Lock, Any]:
    """Connecting takes longer than most expressions, so each process does it once."""
    return threading.Lock(), connect(threads=1)
