"""The interface of a format of values, and the formats that need no schema.

A format decodes one value at a time, which defines the result. It may also decode many at once with
a native library, but only where that is known to give the same.
"""

import json
import re
from abc import ABC, abstractmethod
from collections.abc import Collection
from contextlib import suppress
from decimal import Decimal
from typing import Any, Final

import msgspec
import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.json
from pyarrow import types

from ottla.common.record.tabular import VALUE
from ottla.common.schemas.codec.base import SchemaMismatchError
from ottla.model.wording import why_invalid
from ottla.tables.column_types import EXACT_FLOAT_MAX, NULL, inner_types
from ottla.tables.leaves import Path

NO_FIELDS: Final = pa.struct([])

TYPE: Final = "_type"
"""The column with the name of a value's record or message, unless it has such a field."""

_NATIVE: Final = (NULL, pa.bool_(), pa.int32(), pa.int64(), pa.float64(), pa.string())
_NOT_FINITE: Final = re.compile(rb"NaN|Infinity")
_parse_strictly: Final = msgspec.json.Decoder(float_hook=Decimal).decode


class Format(ABC):
    """Decodes values that have the same schema, or none."""

    kind: pa.StructType = NO_FIELDS
    """The fields that the schema declares."""
    name: str | None = None
    """The name of the schema's record or message."""

    def declared(self, path: Path) -> str | None:  # noqa: ARG002
        """Return the type that the schema declares for the text of a field."""
        return None

    @abstractmethod
    def row(self, body: bytes) -> dict[str, Any]:
        """Return the fields of a value; raises :exc:`SchemaMismatchError` if it is malformed."""

    @abstractmethod
    def rows(
        self, bodies: pa.Array, wanted: pa.StructType, known: pa.StructType | None
    ) -> pa.StructArray | None:
        """Return the ``wanted`` fields of all values, or ``None`` if they need :meth:`row`.

        Fields that are not ``known`` must not be lost, unless that is ``None``.
        """


class Json(Format):
    """Reads JSON values. Arrow always gets the types, because it would infer times from text."""

    def row(self, body: bytes) -> dict[str, Any]:
        try:
            value = _parse(body)
        except (ValueError, ArithmeticError, RecursionError) as error:
            raise SchemaMismatchError(
                f"the value is not valid JSON ({why_invalid(error)})"
            ) from None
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


class Text(Format):
    """The format of values that are not parsed."""

    kind = pa.struct({VALUE: pa.string()})

    def row(self, body: bytes) -> dict[str, Any]:
        with suppress(UnicodeDecodeError):
            return {VALUE: body.decode()}
        return {VALUE: body}

    def rows(self, bodies: pa.Array, wanted: pa.StructType, _: object) -> pa.StructArray | None:
        if all(f.name == VALUE and f.type in (pa.string(), pa.binary()) for f in wanted):
            with suppress(pa.ArrowInvalid):
                return struct_of([bodies.cast(f.type) for f in wanted], wanted, len(bodies))
        return None


class Malformed(Format):
    """The format of values whose schema cannot be used."""

    def __init__(self, reason: str) -> None:
        self._reason = reason

    def row(self, _: bytes) -> dict[str, Any]:
        raise SchemaMismatchError(self._reason)

    def rows(self, *_: object, **__: object) -> None:
        return None


class WideJson(Json):
    """JSON with too many different fields: the ``kept`` ones, and all its text as ``value``."""

    kind = Text.kind

    def __init__(self, kept: Collection[str]) -> None:
        self._kept = kept

    def row(self, body: bytes) -> dict[str, Any]:
        fields = {}
        with suppress(SchemaMismatchError):
            fields = super().row(body)
        return {n: v for n, v in fields.items() if n.lower() in self._kept} | Text().row(body)

    def rows(
        self, bodies: pa.Array, wanted: pa.StructType, known: pa.StructType | None
    ) -> pa.StructArray | None:
        if known is not None:
            return None
        return (Text() if VALUE in wanted.names else Json()).rows(bodies, wanted, None)


class Named(Format):
    """A format with the further field :data:`TYPE`."""

    def __init__(self, inner: Format) -> None:
        self._inner = inner
        self.kind = pa.struct([*inner.kind, pa.field(TYPE, pa.string())])

    def declared(self, path: Path) -> str | None:
        return self._inner.declared(path)

    def row(self, body: bytes) -> dict[str, Any]:
        return {TYPE: self._inner.name} | self._inner.row(body)

    def rows(
        self, bodies: pa.Array, wanted: pa.StructType, known: pa.StructType | None
    ) -> pa.StructArray | None:
        rows = self._inner.rows(bodies, wanted, known)
        if rows is None or (index := wanted.get_field_index(TYPE)) < 0:
            return rows
        columns = rows.flatten()
        if columns[index].type != pa.string():
            return None
        columns[index] = columns[index].fill_null(self._inner.name)
        return struct_of(columns, wanted, len(bodies))


def joined(one: pa.Array, other: pa.Array | pa.Scalar) -> pa.Buffer:
    """Return all values of two large arrays in one buffer, alternating."""
    pairs = pc.binary_join_element_wise(one, other, pa.scalar("", one.type))
    _, offsets, data = pairs.buffers()
    return data[: np.frombuffer(offsets, np.int64)[len(pairs)]]


def struct_of(columns: list[pa.Array], kind: pa.StructType, length: int) -> pa.StructArray:
    """Return columns as one array, which has this length even without a column."""
    return pa.Array.from_buffers(kind, length, [None], children=columns)


def _parse(body: bytes) -> Any:
    """An object may have NaN and Infinity, which Python writes and ``ottla produce`` accepts."""
    try:
        return _parse_strictly(body)
    except msgspec.DecodeError:
        if not body.lstrip().startswith(b"{") or not _NOT_FINITE.search(body):
            raise
    _parse_strictly(_NOT_FINITE.sub(b"0", body))  # Python's parser also accepts invalid Unicode
    return json.loads(body, parse_float=Decimal)


def _may_be_rounded(column: pa.Array) -> bool:
    if types.is_struct(column.type):
        return any(map(_may_be_rounded, column.flatten()))
    if types.is_list(column.type):
        return _may_be_rounded(column.values)
    return (
        types.is_floating(column.type) and (pc.max(pc.abs(column)).as_py() or 0) >= EXACT_FLOAT_MAX
    )
