"""Reads the empty cells of a CSV file as null, although ``ottla produce`` sends them as text."""

from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from ottla.common.record.declared_types import CSV_ROW, TYPES_HEADER
from ottla.tables.batches import header_values
from ottla.tables.column_types import JSON

_TEXTS: Final = (pa.string(), pa.large_string(), JSON)


def with_null_cells(columns: list[pa.Array], headers: pa.Array) -> list[pa.Array]:
    """Return the fields of records, given their undecoded headers."""
    if headers.null_count == len(headers) or not any(each.type in _TEXTS for each in columns):
        return columns
    is_csv = pc.equal(header_values(headers, TYPES_HEADER), CSV_ROW).fill_null(fill_value=False)
    if not is_csv.true_count:
        return columns
    return [_with_nulls(each, is_csv) if each.type in _TEXTS else each for each in columns]


def _with_nulls(column: pa.Array, is_csv: pa.Array) -> pa.Array:
    texts, empty = (column.storage, '""') if column.type == JSON else (column, "")
    return pc.if_else(pc.and_(is_csv, pc.equal(texts, empty)), None, texts).view(column.type)
