"""Topics as tables: Arrow holds the data, and DuckDB runs the SQL. See docs/tables.md.

``pip install 'ottla[tables]'`` installs what this package needs.
"""

from importlib.util import find_spec

if missing := [name for name in ("duckdb", "numpy", "pyarrow", "pyruhvro") if not find_spec(name)]:
    raise ModuleNotFoundError(
        f"SQL, DataFrames and Parquet need {', '.join(missing)}; install them with: "
        "pip install 'ottla[tables]'",
        name=missing[0],
    )

from ottla.tables.errors import ColumnMismatchError, TableError
from ottla.tables.json_rows import UnwritableValueError
from ottla.tables.querying import sql
from ottla.tables.reading import Scan, position_of, read, scan, skipped_in
from ottla.tables.writing import IncompleteWriteError, write

__all__ = [
    "ColumnMismatchError",
    "IncompleteWriteError",
    "Scan",
    "TableError",
    "UnwritableValueError",
    "position_of",
    "read",
    "scan",
    "skipped_in",
    "sql",
    "write",
]
