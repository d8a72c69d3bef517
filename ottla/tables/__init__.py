"""Topics as tables: Arrow holds the data, and DuckDB runs the SQL. See docs/tables.md.

The extra ``tables`` installs what this package needs. Read its source in this order:

* A read: ``reading.py``, ``topic.py``, ``decoding.py`` and ``evidence.py``.
* A query: ``querying.py``, ``planning.py``, ``coercion.py`` (what a column means),
  ``expressions.py`` and ``rewriting.py`` (where that applies).

**Irregular values**

* Mixed types, integers above 2^53 among fractions, recursive types and unions become JSON text.
* A JSON object may have ``NaN`` and ``Infinity`` as numbers, as Python writes them.
* An object with a few of many keys, such as article numbers, is a map if the read is typed or a
  struct would take over 4 MiB. Above 1,000 keys, it is JSON text.
* With more than 1,000 different fields, only the frequent and the named ones are columns, and
  ``value`` has the whole text.
* A topic with both text and objects is text if at most a tenth are objects. It is also text if you
  name ``value`` without ``on_error``, and no object has that field. Otherwise text is malformed.
* A topic without values or a schema is an empty table with the columns that the query names.
* In a compacted topic, the value ``null`` is a deletion if its key is a JSON object, as old
  connectors wrote it. Otherwise it is a row of nulls.
* pandas turns integers beside nulls in lists and structs into floats, unless you use
  ``to_pandas(types_mapper=pandas.ArrowDtype)``.

**Names and schemas**

* Columns are inferred from both ends of each partition. All records are read first for
  ``describe``, and for a field that this sample lacks or has only as null.
* A field that is named like a built-in column becomes ``value._offset``, but a field ``_type``
  takes precedence.
* SQL ignores case, so fields that differ only in case are numbered: ``id_1`` and ``ID_2``. Repeated
  names, as after a join, are numbered in JSON lines, in Parquet and in typed results.
* A topic takes precedence over a file; ``'./orders.csv'`` is always the file.
* A schema's fields are columns even if no record has them. Each has its newest name, and older
  records get the defaults of new fields.
* A key with a schema is decoded to JSON. Protobuf's times are truncated to microseconds.

**Natural types**

* Recognised are ``-7``, ``9.4``, ``1e-3``, ``true``, ``2026-01-31``, ``2026/01/31``,
  ``31.01.2026``, ``1/31/2026``, such a date with a time, ``02:30`` and ``PT90S``. A time without
  a zone among others is UTC.
* Fractions are doubles. They are decimals if they have too many digits, or if the keys are JSON
  objects, as in a captured table. The type ``decimal`` takes the places that the values need.
* A declared type widens if a value needs that. A decimal with NaN or more than 38 digits becomes a
  double, with a note.
* Without ``typed``, undeclared whole numbers in quotes beside numbers without quotes sort as text,
  with a note. A table from such a read declares no types when it is written.
* Even without ``typed``, a result has the natural type after a function that is not known to keep
  the text, after ``summarize`` or a ``pivot`` without ``in``, and where text would change it.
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
