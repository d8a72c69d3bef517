"""The interface of a format of values, and the format JSON.

A format decodes one value at a time, which defines the result. It may also decode many at once with
a native library, but only where that is known to give the same.
"""

from __future__ import annotations

from decimal import Decimal
from typing import Any, Final, Protocol

import msgspec
import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.json
from pyarrow import types

from ottla.record.tabular import VALUE
from ottla.schemas.codec.base import SchemaMismatchError
from ottla.tables.column_types import EXACT_FLOAT_MAX, NULL, inner_types

NO_FIELDS: Final = pa.struct([])

_NATIVE: Final = (NULL, pa.bool_(), pa.int32(), pa.int64(), pa.float64(), pa.string())
_parse: Final = msgspec.json.Decoder(float_hook=Decimal).decode


class Format(Protocol):
    """Decodes values that have the same schema, or none."""

    kind: pa.StructType
    """The fields that the schema declares."""

    def row(self, body: bytes) -> dict[str, Any]:
        """Return the fields of a value; raises :exc:`SchemaMismatchError` if it is malformed."""

    def rows(
        self, bodies: pa.Array, wanted: pa.StructType, known: pa.StructType | None
    ) -> pa.StructArray | None:
        """Return the ``wanted`` fields of all values, or ``None`` if they need :meth:`row`.

        Fields that are not ``known`` must not be lost, unless that is ``None``.
        """


class Json:
    """See :class:`Format`. Arrow always gets the types, because it would infer times from text."""

    kind = NO_FIELDS

    def row(self, body: bytes) -> dict[str, Any]:
        try:
            value = _parse(body)
        except (ValueError, ArithmeticError, RecursionError) as error:
            raise SchemaMismatchError(f"the value is not valid JSON ({error})") from None
        return value if isinstance(value, dict) else {VALUE: value}

    def rows(
        self, bodies: pa.Array, wanted: pa.StructType, known: pa.StructType | None
    ) -> pa.StructArray | None:
        parsed = wanted if known is None else known
        if not all(
            t in _NATIVE or types.is_struct(t) or types.is_list(t) for t in inner_types(parsed)
        ):
            return None
        options = pyarrow.json.ParseOptions(
            explicit_schema=pa.schema(parsed),
            unexpected_field_behavior="ignore" if known is None else "error",
        )
        try:
            texts = pc.ascii_trim(bodies.cast(pa.large_string()), " \t\r\n")
            # A closing brace, a line break and an opening brace never follow each other inside one
            # value. So no two values merge, and an equal number of rows proves that none has split.
            if not pc.all(pc.and_(pc.starts_with(texts, "{"), pc.ends_with(texts, "}"))).as_py():
                return None
            data = joined(texts, pa.scalar("\n", texts.type))
            whole = pyarrow.json.ReadOptions(use_threads=False, block_size=data.size + 1)
            table = pyarrow.json.read_json(pa.BufferReader(data), whole, options)
            table.validate(full=True)
        except pa.ArrowException:
            return None
        columns = [table[field.name].combine_chunks() for field in wanted]
        if len(table) != len(bodies) or any(map(_may_be_rounded, columns)):
            return None
        return struct_of(columns, wanted, len(bodies))


def joined(one: pa.Array, other: pa.Array | pa.Scalar) -> pa.Buffer:
    """Return all values of two large arrays in one buffer, alternating."""
    pairs = pc.binary_join_element_wise(one, other, pa.scalar("", one.type))
    _, offsets, data = pairs.buffers()
    return data[: np.frombuffer(offsets, np.int64)[len(pairs)]]


def struct_of(columns: list[pa.Array], kind: pa.StructType, length: int) -> pa.StructArray:
    """Return columns as one array, which has this length even without a column."""
    return pa.Array.from_buffers(kind, length, [None], children=columns)


def _may_be_rounded(column: pa.Array) -> bool:
    if types.is_struct(column.type):
        return any(map(_may_be_rounded, column.flatten()))
    if types.is_list(column.type):
        return _may_be_rounded(column.values)
    return (
        types.is_floating(column.type) and (pc.max(pc.abs(column)).as_py() or 0) >= EXACT_FLOAT_MAX
    )
