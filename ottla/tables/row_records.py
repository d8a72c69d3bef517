"""Turns the rows of a table into the parts of records, for ``write`` and ``ottla produce``.

Each row becomes a JSON object. Of the columns that a read adds, ``_key`` is the default key, and
``_deleted`` makes a tombstone. The others describe the record that was read, and are left out.
"""

import re
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from ottla.common.record import tabular
from ottla.common.record.builder import Headers
from ottla.common.record.declared_types import TYPES_HEADER
from ottla.common.schemas.codec.scalars import EXACT_FLOAT_END
from ottla.model.wording import named
from ottla.tables.json_rows import UnwritableValueError, json_texts, plain, time_texts
from ottla.tables.row_types import types_of

ROWS_AT_ONCE: Final = 8_192

_UNNAMED_INDEX: Final = re.compile(r"__index_level_\d+__")
_NOT_WRITTEN: Final = (tabular.HEADERS, tabular.RAW_VALUE, tabular.ERROR)


class Rows(NamedTuple):
    """Some rows of a table."""

    values: Any
    """JSON, as bytes; null for a tombstone."""
    keys: Any
    times: Any
    """The column of the timestamps as it is; ``None`` if there is none."""
    types: bytes | None
    """The value of the header that declares their types, if they need one."""


def headers_of(types: bytes | None) -> Headers:
    """Return the headers of a record that has a value."""
    return () if types is None else ((TYPES_HEADER, types),)


def rows_in(
    batches: Iterable[Any],
    *,
    key: str | None,
    timestamp: str | None,
    has_schema: bool,
    nan_as_null: bool,
    skipped: Collection[str] = (),
    integers: Collection[str] = (),
) -> Iterator[Rows]:
    """Yield the rows in order. Raises :exc:`UnwritableValueError`.

    In the columns ``integers``, whole floats are written without a fraction.
    """
    done = 0
    for whole in batches:
        for start in range(0, whole.num_rows, ROWS_AT_ONCE):
            batch = _with_index(whole.slice(start, ROWS_AT_ONCE), done)
            done += batch.num_rows
            names = [None if name in skipped else name for name in batch.schema.names]
            if unwritten := [name for name in _NOT_WRITTEN if name in names]:
                raise UnwritableValueError(
                    f"column {unwritten[0]!r} cannot be written; rename it or leave it out"
                )
            left_out = (None, *tabular.RECORD_COLUMNS)
            fields = batch.select([at for at, name in enumerate(names) if name not in left_out])
            values = json_texts(
                _with_integers(fields, integers), quotes_nan=has_schema, nan_as_null=nan_as_null
            )
            if rounded := _rounded_integers(fields):
                raise UnwritableValueError(
                    f"column {min(rounded)!r} has whole floats of 2**53 or more beside missing "
                    "values, so pandas may have rounded its integers; load it with the dtype "
                    "Int64, or convert it to decimals if the values are right"
                )
            if tabular.DELETED in names:
                values = pc.if_else(_is_deleted(plain(batch[tabular.DELETED])), None, values)
            key_name = key or (tabular.KEY if tabular.KEY in names else None)
            yield Rows(
                values.cast(pa.large_binary()),
                pa.nulls(batch.num_rows, pa.large_binary())
                if key_name is None
                else as_bytes(_column(batch, key_name), key_name),
                None if timestamp is None else _column(batch, timestamp),
                None if has_schema else types_of(fields),
            )


def _with_integers(batch: Any, names: Collection[str]) -> Any:
    for at, field in enumerate(batch.schema):
        if field.name in names and pa.types.is_floating(field.type):
            with suppress(pa.ArrowInvalid):  # The schema rejects the row that has a fraction.
                batch = batch.set_column(at, field.name, batch[at].cast(pa.int64()))
    return batch


def _rounded_integers(batch: Any) -> set[str]:
    """Return the columns that look like integers which a gap has turned into inexact floats."""
    return {
        name
        for name, column in zip(batch.schema.names, batch.columns, strict=True)
        if pa.types.is_float64(column.type)
        and column.null_count
        and EXACT_FLOAT_END <= (pc.max(pc.abs(column)).as_py() or 0) <= 2**64
        and pc.all(pc.equal(pc.trunc(column), column)).as_py()
    }


def _is_deleted(column: Any) -> Any:
    if not (pa.types.is_boolean(column.type) or pa.types.is_null(column.type)):
        raise UnwritableValueError(
            f"column {tabular.DELETED!r} marks tombstones, but has the type {column.type}; "
            "convert it to booleans, or rename it"
        )
    return column.cast(pa.bool_()).fill_null(fill_value=False)


def as_bytes(array: Any, name: str) -> Any:
    """Return text, whole numbers, times and UUIDs as text, and bytes as they are."""
    kind, types = array.type, pa.types
    try:
        if isinstance(kind, pa.UuidType):
            array = pa.array([each and str(each) for each in array.to_pylist()], pa.string())
        elif types.is_timestamp(kind) or types.is_date(kind):
            array = time_texts(array)
        elif types.is_integer(kind) or types.is_decimal(kind) or types.is_boolean(kind):
            array = array.cast(pa.string())
        elif types.is_floating(kind) or isinstance(kind, pa.BaseExtensionType):
            raise pa.ArrowInvalid("its text would be ambiguous")  # noqa: TRY301
        return array.cast(pa.large_binary())
    except (pa.ArrowInvalid, pa.ArrowNotImplementedError) as error:
        raise UnwritableValueError(
            f"column {name!r} of type {kind} cannot be a key or a timestamp: {error}; convert it "
            "to text or to whole numbers"
        ) from None


def _column(batch: Any, path: str) -> Any:
    """Return a column, or a field in one, such as ``customer.id``."""
    names = batch.schema.names
    first, *fields = [path] if path in names else path.split(".")
    try:
        return plain(pc.struct_field(batch[first], fields) if fields else batch[first])
    except KeyError, pa.ArrowException:
        raise UnwritableValueError(
            f"there is no column {path!r}; the columns are {named(names)}"
        ) from None


def _with_index(batch: Any, first_row: int) -> Any:
    """Make a column of a pandas index that has a name, and drop one that only numbers rows."""
    for index in (batch.schema.pandas_metadata or {}).get("index_columns", ()):
        if isinstance(index, dict) and index["name"] is not None:
            numbers = range(index["start"], index["stop"], index["step"])[first_row:]
            if len(numbers) < batch.num_rows:  # The table has changed since pandas made it.
                raise UnwritableValueError(f"index {index['name']!r} is lost; use reset_index()")
            batch = batch.append_column(str(index["name"]), pa.array(numbers[: batch.num_rows]))
    for field in batch.schema:
        if _UNNAMED_INDEX.fullmatch(field.name) and pa.types.is_integer(field.type):
            batch = batch.drop_columns(field.name)
    return batch
