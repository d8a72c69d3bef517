"""Describes the values of an Avro or Protobuf schema as columns of its newest version.

A field is followed through the newer versions by its name and aliases, or by its number. It takes
its last name, and a field that was added later takes its default.
"""

import itertools
from collections.abc import Callable, Iterator, Sequence
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from msgspec import Struct

from ottla.common.schemas.codec.avro_decoder import AvroDecoder
from ottla.common.schemas.codec.avro_types import Layout, reread
from ottla.common.schemas.codec.binding import plain_writer
from ottla.common.schemas.codec.schema_types import (
    Array,
    Field,
    Map,
    Record,
    Single,
    Symbols,
    Type,
    branches_of,
    is_null,
)
from ottla.common.schemas.codec.shapes import Convert, unchanged
from ottla.tables.column_types import DEPTH_MAX, JSON, NULL, array_of, fitter

type Native = Callable[[pa.Array], pa.Array]

TYPES_MAX: Final = 10_000
"""Named types can repeat each other exponentially. Beyond this many, a record becomes JSON text."""

_BY_NAME: Final = {
    "int": pa.int32(),
    "date": pa.date32(),
    "time-millis": pa.time32("ms"),
    "time-micros": pa.time64("us"),
    "timestamp-millis": pa.timestamp("ms", "UTC"),
    "timestamp-micros": pa.timestamp("us", "UTC"),
    "local-timestamp-millis": pa.timestamp("ms"),
    "local-timestamp-micros": pa.timestamp("us"),
    "uuid": pa.string(),
    **dict.fromkeys(("float", "google.protobuf.FloatValue"), pa.float32()),
    **dict.fromkeys(("int32", "sint32", "sfixed32"), pa.int32()),
    **dict.fromkeys(("uint64", "fixed64", "google.protobuf.UInt64Value"), pa.uint64()),
}
_BY_CLASS: Final = {
    type(None): NULL,
    bool: pa.bool_(),
    int: pa.int64(),
    float: pa.float64(),
    str: pa.string(),
    bytes: pa.binary(),
    datetime: pa.timestamp("us", "UTC"),
    timedelta: pa.duration("us"),
}


class Column(Struct):
    """How the values of one type become a column."""

    kind: pa.DataType
    plain: Convert = unchanged
    """Converts a value, other than null, that Ottla's codec has decoded."""
    native: Native | None = None
    """Converts an array of a native decoder; ``None`` if those are not tested with the type."""


def column_of(
    written: Type,
    newer: Sequence[Type],
    path: tuple[Record, ...] = (),
    count: Iterator[int] | None = None,
) -> Column:
    """Describe a type; ``newer`` has what became of it in later versions, oldest first."""
    count = count or itertools.count()
    kind, newer = required(written), list(map(required, newer))
    is_large = next(count) > TYPES_MAX or len(path) >= DEPTH_MAX
    match kind:
        case Single():
            return _single(kind)
        case Symbols():
            return _symbols(kind, _like(kind, newer))
        case Array():
            return _array(column_of(kind.item, [n.item for n in _like(kind, newer)], path, count))
        case Map():
            item = column_of(kind.value, [n.value for n in _like(kind, newer)], path, count)
            return _map(item, is_text=kind.key.python is str)
        case Record() if kind not in path and not is_large:
            path = (*path, kind)
            return _record(kind, _like(kind, newer), lambda t, n: column_of(t, n, path, count))
    return Column(JSON)


def required(kind: Type) -> Type:
    """Return an optional type without its null."""
    others = [each for each in branches_of(kind) if not is_null(each)]
    return others[0] if len(others) == 1 else kind


def _like[T](kind: T, others: Sequence[Type]) -> list[T]:
    return [each for each in others if isinstance(each, type(kind))]


def _single(kind: Single) -> Column:  # noqa: PLR0911
    if kind.python is Decimal:
        scale = -kind.load(b"\0").as_tuple().exponent
        return Column(pa.decimal128(38, scale) if scale <= 38 else JSON)  # noqa: PLR2004
    if kind.name == "uuid" and kind.size_bytes:
        return Column(pa.string(), str)
    if kind.name == "google.protobuf.Timestamp":
        return Column(_BY_CLASS[datetime], datetime.fromisoformat, unchanged)
    if kind.name == "google.protobuf.Duration":
        return Column(_BY_CLASS[timedelta], lambda text: int(Decimal(text[:-1]) * 10**6))
    result = _BY_CLASS.get(kind.python, JSON)
    result = result if kind.python is bytes else _BY_NAME.get(kind.name, result)
    if result in (JSON, NULL) or (kind.python is bytes and kind.base):
        return Column(result)
    if kind.base == "int":  # decoded as a long, because pyruhvro would truncate it
        return Column(result, native=lambda array: array.cast(pa.int32()).cast(result))
    return Column(result, native=lambda array: array.cast(result))


def _symbols(kind: Symbols, newer: list[Symbols]) -> Column:
    if not kind.is_numbered:
        return Column(pa.string(), native=unchanged)
    names = {n: name for each in (kind, *newer) for name, n in reversed(each.numbers.items())}

    def plain(symbol: str | int) -> str:
        number = kind.numbers[symbol] if isinstance(symbol, str) else symbol
        return names.get(number, str(number))

    def native(array: pa.Array) -> pa.Array:
        numbers = array.dictionary_encode()
        symbols = pa.array(map(plain, numbers.dictionary.to_pylist()), pa.string())
        return symbols.take(numbers.indices)

    return Column(pa.string(), plain, native if kind.is_open else None)


def _optional(convert: Convert) -> Convert:
    return convert if convert is unchanged else lambda v: None if v is None else convert(v)


def _array(item: Column) -> Column:
    each, inner = _optional(item.plain), item.native
    return Column(
        pa.list_(item.kind),
        lambda values: list(map(each, values)),
        inner
        and (lambda a: pa.ListArray.from_arrays(a.offsets, inner(a.values), mask=a.is_null())),
    )


def _map(item: Column, *, is_text: bool) -> Column:
    each, inner = _optional(item.plain), item.native

    def native(array: pa.MapArray) -> pa.Array:
        assert inner is not None
        rows = np.repeat(np.arange(len(array)), np.diff(array.offsets))
        pairs = rows << 32 | array.keys.dictionary_encode().indices.to_numpy()
        if pc.count_distinct(pairs).as_py() < len(pairs):
            raise ValueError("a map has a key twice, of which only the last counts")
        return pa.MapArray.from_arrays(
            array.offsets, array.keys, inner(array.items), mask=array.is_null()
        )

    return Column(
        pa.map_(pa.string(), item.kind),
        lambda values: {key: each(value) for key, value in values.items()},
        native if inner and is_text else None,
    )


def _record(
    kind: Record, newer: list[Record], describe: Callable[[Type, list[Type]], Column]
) -> Column:
    written: dict[str, tuple[str, Column]] = {}
    added: dict[str, tuple[pa.DataType, object]] = {}
    for name, (own, *later) in _histories(kind, newer).items():
        if kind.fields.get(own.name) is own:
            written[name] = own.name, describe(own.type, [each.type for each in later])
        else:
            newest = later[-1] if later else own
            column = describe(newest.type, [])
            added[name] = column.kind, _optional(column.plain)(_default(newest))
    result = pa.struct(
        {n: c.kind for n, (_, c) in written.items()} | {n: a[0] for n, a in added.items()}
    )
    converters = [(name, own, _optional(column.plain)) for name, (own, column) in written.items()]
    defaults = {name: default for name, (_, default) in added.items()}

    def plain(value: dict[str, Any]) -> object:
        return {name: convert(value.get(own)) for name, own, convert in converters} | defaults

    def native(array: pa.StructArray) -> pa.Array:
        columns = [
            column.native(array.field(own)) for own, column in written.values() if column.native
        ]
        first = np.zeros(len(array), np.int8)
        columns += (array_of([fitter(t)(default)], t).take(first) for t, default in added.values())
        return pa.StructArray.from_arrays(columns, fields=list(result), mask=array.is_null())

    is_tested = written and all(column.native for _, column in written.values())
    # ptars has its own types for some of Google's messages.
    return Column(
        result, plain, native if is_tested and not kind.name.startswith("google.") else None
    )


def _histories(kind: Record, newer: list[Record]) -> dict[str, list[Field]]:
    """Return the versions of each field, oldest first, by the name of its column."""
    histories: list[list[Field]] = []
    owners: dict[str, list[Field]] = {}
    for record in (kind, *newer):
        free = {each[-1].number or each[-1].name: each for each in histories}
        for field in record.fields.values():
            aliases = (each for each in field.aliases if each not in record.fields)
            keys = (field.number or field.name, *aliases)
            history = next((free.pop(key) for key in keys if key in free), [])
            if not history:
                histories.append(history)
            history.append(field)
            owners[field.name] = history
    # In Protobuf, another number may have taken over the name of a removed field.
    return {
        last.name if owners[last.name] is each else f"{last.name}_{last.number}": each
        for each in histories
        for last in each[-1:]
    }


def _default(field: Field) -> object:
    """Return a field's default as the codec would decode it; ``None`` if it has none."""
    kind = field.type
    if field.number is None:
        if field.raw_default is None:
            return None
        encoded = plain_writer(kind, Layout(kind).write, reread, is_json=True)(field.default)
        return AvroDecoder(kind).decode(encoded)
    if isinstance(kind, Single):
        return kind.python()
    empty: dict[type, object] = {Array: [], Map: {}, Symbols: 0}
    return empty.get(type(kind))
