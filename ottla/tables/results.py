"""The columns of a query's result, as files and other libraries need them."""

from collections.abc import Sequence
from itertools import count
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import types

from ottla.tables.engine import evaluate
from ottla.tables.json_rows import time_texts

_DISTANT: Final = r"""
    if(isfinite(x) and x::timestamp >= '0001-01-01' and x::timestamp < '10000-01-01', null,
       regexp_replace(x::varchar, ' \(BC\)(.*)', '\1 BC'))
"""


def distinct_names(names: Sequence[str]) -> list[str]:
    """Number the repetitions of a name, as DuckDB does: ``_offset`` and ``_offset_1``."""
    result: dict[str, None] = {}
    for name in names:
        numbered = (f"{name}_{number}" for number in count(1))
        free = (each for each in numbered if each not in result and each not in names)
        result[next(free) if name in result else name] = None
    return list(result)


def with_json(field: pa.Field, source: Any) -> pa.Field:
    """Mark the strings that are JSON in DuckDB's type ``source``, at any depth."""
    kind = field.type
    if str(source) == "JSON":
        return field.with_type(pa.json_())
    if "JSON" not in str(source) or not types.is_nested(kind):
        return field
    inner = [each for _, each in source.children]
    if types.is_struct(kind):
        kind = pa.struct(map(with_json, kind, inner, strict=False))
    elif types.is_map(kind):
        kind = pa.map_(kind.key_field, with_json(kind.item_field, inner[1]))
    elif types.is_list(kind) or types.is_fixed_size_list(kind):
        kind = pa.list_(with_json(kind.value_field, inner[0]), getattr(kind, "list_size", -1))
    return field.with_type(kind)


def with_distant_times(batch: pa.RecordBatch) -> pa.RecordBatch:
    """Write the times that RFC 3339 lacks as PostgreSQL does: ``infinity``, ``0044-03-15 BC``."""
    for index, column in enumerate(batch.columns):
        if types.is_date(column.type) or types.is_timestamp(column.type):
            ends = pa.array(pc.min_max(column).values(), column.type)
            if evaluate(_DISTANT, ends).null_count < len(ends):
                distant = evaluate(_DISTANT, column)
                usual = time_texts(pc.if_else(distant.is_null(), column, None)).cast(pa.string())
                batch = batch.set_column(
                    index, batch.field(index).name, pc.coalesce(distant, usual)
                )
    return batch
