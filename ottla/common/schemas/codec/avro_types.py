"""Describes a parsed Avro schema for the conversions, and for fastavro.

fastavro gets a schema with the same encoding that leaves it no decisions: there are no logical
types, an enum is its index, and each branch of a union is a record that has the branch's index as
its only field. Only null and one other branch need no such records.
"""

import io
from collections.abc import Callable
from functools import cache, partial
from operator import itemgetter
from typing import Any, Final

import fastavro
from msgspec import NODEFAULT
from msgspec.structs import replace

from ottla.common.schemas.codec import scalars
from ottla.common.schemas.codec.avro_logical_types import (
    CONVERSION_ERRORS,
    LogicalType,
    logical_type,
)
from ottla.common.schemas.codec.base import SchemaMismatchError, unexpected
from ottla.common.schemas.codec.binding import plain_writer
from ottla.common.schemas.codec.schema_types import (
    MAP_BRANCH,
    Array,
    Branch,
    Field,
    Map,
    Record,
    Single,
    Symbols,
    Type,
    Union,
    branches_of,
    is_null,
)
from ottla.common.schemas.codec.shapes import Convert, unchanged

type Parsed = Any
"""An ``avro.schema.Schema``, whose attributes depend on its ``type``."""

_PRIMITIVES: Final = {
    name: Single(
        name=name,
        base=name,
        python=cls,
        raw=cls,
        store=store,
        encoding=encoding,
        is_native=name not in ("int", "float"),
    )
    for name, cls, store, encoding in (
        ("null", type(None), scalars.NULL.store, ""),
        ("boolean", bool, scalars.boolean, ""),
        ("int", int, scalars.integer(32, convert=scalars.whole), "long"),
        ("long", int, scalars.integer(64, convert=scalars.whole), "long"),
        ("float", float, scalars.single, ""),
        ("double", float, scalars.double, ""),
        ("string", str, scalars.string, ""),
        ("bytes", bytes, scalars.binary, "bytes"),
    )
}


class Layout:
    """Writes and reads the raw values of a type. Reading trusts the data's counts and depth."""

    def __init__(self, root: Type) -> None:
        # Inside a record, because fastavro parses any other schema again for each value.
        self._is_record = isinstance(root, Record)
        document, named = _document(root, defined := set[Type]()), dict[str, Any]()
        self._schema = fastavro.parse_schema(
            document if self._is_record else _record("root", "value", document), named
        )
        for kind in defined:  # fastavro reads and writes the size 0, but does not parse it.
            if isinstance(kind, Single) and kind.size_bytes == 0:
                named[_tag(kind)]["size"] = 0

    def write(self, raw: object) -> bytes:
        """Return the bytes of a raw value that a conversion has checked."""
        output = io.BytesIO()
        try:
            fastavro.schemaless_writer(
                output, self._schema, raw if self._is_record else {"value": raw}
            )
        except (ValueError, OverflowError) as error:
            raise SchemaMismatchError(str(error)) from None
        return output.getvalue()

    def read(self, body: bytes) -> object:
        """Return the raw value; raises :exc:`SchemaMismatchError`, without the field."""
        source = io.BytesIO(body)
        try:
            record: Any = fastavro.schemaless_reader(source, self._schema)
        except (EOFError, ValueError, LookupError, ArithmeticError, TypeError) as error:
            raise SchemaMismatchError(f"the data is not valid Avro ({error!r})") from None
        if source.tell() != len(body):
            raise SchemaMismatchError("the data is longer than its value")
        return record if self._is_record else record["value"]


def reread(kind: Type) -> Convert:
    """See :data:`~ottla.common.schemas.codec.schema_types.Reread`."""
    layout = Layout(kind)
    return lambda raw: layout.read(layout.write(raw))


def type_of(schema: Parsed, named: dict[str, Type]) -> Type:
    """Return the description of a schema. ``named`` collects its records, enums and fixed types."""
    match schema.type:
        case "array":
            return Array(type_of(schema.items, named))
        case "map":
            return Map(_PRIMITIVES["string"], type_of(schema.values, named))
        case "union":
            return _union([type_of(each, named) for each in schema.schemas])
        case "record" | "error" | "enum" | "fixed":
            if schema.fullname not in named:
                named[schema.fullname] = _named(schema, named)
            return named[schema.fullname]
    return _with_logical_type(_PRIMITIVES[schema.type], schema)


def _named(schema: Parsed, named: dict[str, Type]) -> Type:
    name, aliases = schema.fullname, schema.props.get("aliases", ())
    if schema.type == "enum":
        numbers = {symbol: index for index, symbol in enumerate(schema.symbols)}
        default = schema.props.get("default")
        default = default if isinstance(default, str) and default in numbers else None
        return Symbols(name=name, numbers=numbers, aliases=aliases, default=default)
    if schema.type != "fixed":
        return Record(name, lambda: [_field(each, named) for each in schema.fields], aliases)

    def store(value: object) -> bytes:
        if len(data := scalars.binary(value)) != schema.size:
            raise unexpected(f"{schema.size} bytes", len(data))
        return data

    fixed = replace(
        _PRIMITIVES["bytes"],
        name=name,
        base=name,
        store=store,
        size_bytes=schema.size,
        is_native=False,
    )
    return _with_logical_type(fixed, schema)


def _with_logical_type(underlying: Single, schema: Parsed) -> Single:
    if (logical := logical_type(schema.type, schema.props)) is None:
        return underlying
    load = unchanged if logical.python is str else logical.to_python
    return replace(
        underlying,
        name=schema.props["logicalType"],
        python=logical.python,
        is_native=False,
        store=_logical_store(logical, underlying.store),
        load=load,
        plain=load if load is unchanged else partial(_load_if_possible, load),
    )


def _logical_store(logical: LogicalType, underlying: Convert) -> Convert:
    to_avro = logical.to_avro

    def store(value: object) -> object:
        try:
            stored = to_avro(value)
        except CONVERSION_ERRORS:
            raise unexpected(logical.expected, value) from None
        return underlying(stored)

    return store


def _load_if_possible(load: Convert, raw: object) -> object:
    try:
        return load(raw)
    except CONVERSION_ERRORS:
        return raw


def _union(branches: list[Type]) -> Union:
    union = Union(branches, [])
    if len(branches) == 2 and any(map(is_null, branches)):  # noqa: PLR2004
        union.joins = [unchanged if is_null(each) else _pair(_tag(each)) for each in branches]
    else:
        union.joins = [_wrapped(_tag(union, index), str(index)) for index in range(len(branches))]
        union.split = _split
    return union


def _pair(tag: str) -> Convert:
    return lambda raw: (tag, raw)


def _wrapped(tag: str, key: str) -> Convert:
    return lambda raw: (tag, {key: raw})


def _split(raw: dict[str, object]) -> tuple[int, object]:
    ((key, inner),) = raw.items()
    return int(key), inner


def _tag(kind: Type, index: int | None = None) -> str:
    """Return fastavro's name of a type, or of the record around a branch of a union."""
    if isinstance(kind, Single) and kind.size_bytes is None:
        return kind.base
    if isinstance(kind, Symbols | Array | Map):
        return "int" if isinstance(kind, Symbols) else type(kind).__name__.lower()
    return f"t{id(kind)}_{index}"


def _record(name: str, field: str, kind: object) -> dict[str, object]:
    return {"type": "record", "name": name, "fields": [{"name": field, "type": kind}]}


def _document(kind: Type, defined: set[Type]) -> Any:  # noqa: PLR0911
    match kind:
        case Array():
            return {"type": "array", "items": _document(kind.item, defined)}
        case Map():
            return {"type": "map", "values": _document(kind.value, defined)}
        case Union(split=None):
            return [_document(each, defined) for each in kind.branches]
        case Union():
            return [
                _record(_tag(kind, index), str(index), _document(each, defined))
                for index, each in enumerate(kind.branches)
            ]
        case Record() if kind not in defined:
            defined.add(kind)
            fields = [
                {"name": name, "type": _document(field.type, defined)}
                for name, field in kind.fields.items()
            ]
            return {"type": "record", "name": _tag(kind), "fields": fields}
        case Single() if kind.size_bytes is not None and kind not in defined:
            defined.add(kind)
            return {"type": "fixed", "name": _tag(kind), "size": kind.size_bytes or 1}
    return _tag(kind)


def _field(field: Parsed, named: dict[str, Type]) -> Field:
    kind = type_of(field.type, named)
    default = _from_default(field.type, field.default) if field.has_default else NODEFAULT
    may_be_null = any(map(is_null, branches_of(kind)))
    return Field(
        name=field.name,
        type=kind,
        get=itemgetter(field.name),
        aliases=field.props.get("aliases", ()),
        default=None if default is NODEFAULT and may_be_null else default,
        raw_default=_raw_default(kind, default) if field.has_default else None,
    )


def _raw_default(kind: Type, default: object) -> Callable[[], object]:
    @cache
    def encoded() -> tuple[Layout, bytes]:
        layout = Layout(kind)
        return layout, plain_writer(kind, layout.write, reread, is_json=True)(default)

    return lambda: Layout.read(*encoded())


def _from_default(schema: Parsed, default: object) -> object:
    """Convert the bytes in a default, which Avro spells as one character each."""
    match schema.type, default:
        case "bytes" | "fixed", str():
            return default.encode("latin-1", errors="replace")
        case "union", _ if schema.schemas:
            return _from_default(schema.schemas[0], default)
        case "array", list():
            return [_from_default(schema.items, item) for item in default]
        case "map", dict():
            values = {key: _from_default(schema.values, item) for key, item in default.items()}
            return Branch.named(MAP_BRANCH, values)
        case "record" | "error", dict():
            fields = (field for field in schema.fields if field.name in default)
            values = {each.name: _from_default(each.type, default[each.name]) for each in fields}
            return Branch.named(schema.fullname, values)
    return default
