"""Topics as tables: Arrow holds the data, and DuckDB runs the SQL. See docs/tables.md.

The extra ``tables`` installs what this package needs. Read its source in this order:

* A read: ``reading.py``, ``topic.py``, ``cut.py``, ``decoding.py`` and ``evidence.py``.
* A query: ``querying.py``, ``planning.py``, ``coercion.py`` (what a column means),
  ``expressions.py`` and ``rewriting.py`` (where that applies).
"""

from importlib.util import find_spec

from ottla.model.extras import how_to_install as _how_to_install

if missing := [name for name in ("duckdb", "numpy", "pyarrow", "pyruhvro") if not find_spec(name)]:
    raise ModuleNotFoundError(
        f"SQL, DataFrames and Parquet need {', '.join(missing)}; {_how_to_install('tables')}",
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
