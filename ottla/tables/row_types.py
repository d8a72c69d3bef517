"""Declares the types of a table's columns in the header ``ottla.types``.

Rows get no header if a reader could not mistake any of their values without it.
"""

from collections.abc import Iterable
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc

from ottla.common.record import tabular
from ottla.common.record.declared_types import Declared, types_header
from ottla.tables.json_rows import is_list, items_of, plain

_MISTAKABLE: Final = r"(?i)^\s*([-+.]*\d|(true|false|nan|[-+]?inf(inity)?)\s*$|[0-9a-f]{8}-)"
"""Text that may look like a number, a time, a boolean or a UUID."""

_HIDDEN_BY_JSON: Final = {
    pa.types.is_float16: "float",
    pa.types.is_float32: "float",
    pa.types.is_date: "date",
    pa.types.is_time: "time",
    pa.types.is_duration: "interval",
    pa.types.is_interval: "interval",
    pa.types.is_binary: "blob",
    pa.types.is_large_binary: "blob",
    pa.types.is_fixed_size_binary: "blob",
    pa.uuid().equals: "uuid",
}
_SHOWN_BY_JSON: Final = {
    pa.types.is_string: "text",
    pa.types.is_large_string: "text",
    pa.types.is_boolean: "boolean",
    pa.types.is_integer: "bigint",
    pa.types.is_float64: "double",
}


def types_of(batch: Any) -> bytes | None:
    """Return the value of the header for these rows, or ``None`` if they need none."""
    is_partial = tabular.UNTYPED in (batch.schema.metadata or {})  # its text may be numbers
    fields = _fields(batch.schema.names, batch.columns, declares_text=not is_partial)
    return types_header(fields, is_partial=is_partial)[1] if fields else None


def _fields(
    names: Iterable[str], columns: Iterable[Any], *, declares_text: bool
) -> dict[str, Declared]:
    pairs = zip(
        names, (_declared(each, declares_text=declares_text) for each in columns), strict=True
    )
    return {name: declared for name, declared in pairs if declared}


def _declared(array: Any, *, declares_text: bool) -> Declared | None:
    array = plain(array)
    kind = array.type
    if pa.types.is_struct(kind):
        return _fields(kind.names, array.flatten(), declares_text=declares_text)
    if is_list(kind):
        item = _declared(items_of(array), declares_text=declares_text)
        return [item] if item and not isinstance(item, list) else item
    if pa.types.is_decimal(kind):
        is_usual = 0 <= kind.scale <= kind.precision
        return f"decimal({kind.precision},{kind.scale})" if is_usual else "decimal"
    if pa.types.is_timestamp(kind):
        return "timestamp" + "tz" * bool(kind.tz) + "_ns" * bool(kind.unit == "ns")
    name = next((name for is_a, name in _SHOWN_BY_JSON.items() if is_a(kind)), None)
    if name is None:
        return next((name for is_a, name in _HIDDEN_BY_JSON.items() if is_a(kind)), None)
    is_mistakable = name == "text" and pc.match_substring_regex(array, _MISTAKABLE).true_count
    is_needed = is_mistakable or array.null_count == len(array)
    return name if is_needed and (declares_text or name != "text") else None
