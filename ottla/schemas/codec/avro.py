"""The codec of Avro's binary encoding.

The ``avro`` library parses the schema. Its reader is not used, because it allocates whatever the
data claims, and its writer does not name the field that fails. Each type of the schema becomes a
node that reads and writes it.

Values are plain: a union is the value of its branch, without the name of the type. In JSON, bytes
are base64, and logical types are strings. For a union, Avro's own ``{"string": "a"}`` is accepted
too, which selects the branch where several would fit.
"""

from __future__ import annotations

import base64
import struct
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from decimal import Decimal
from functools import cached_property
from typing import Any, Final, NamedTuple, TypeAlias
from uuid import UUID

from ottla.model.errors import InvalidRecordError
from ottla.record import varint
from ottla.schemas.codec.avro_logical_types import CONVERSION_ERRORS, LogicalType, logical_type
from ottla.schemas.codec.base import (
    VALUE_BYTES,
    Budget,
    DecodingLimitError,
    SchemaMismatchError,
    check_depth,
    json_number,
    unexpected,
)
from ottla.schemas.codec.json_schema import json_of, parse_json
from ottla.schemas.model import SchemaType

Parsed: TypeAlias = Any
"""An ``avro.schema.Schema``, whose attributes depend on its ``type``."""

FAILED_BRANCHES_MAX: Final = 1_000_000
"""Branches of unions that are tried in vain for one value. Nested unions multiply them."""

_BRANCH_ORDER: Final = (
    "null", "boolean", "int", "long", "double", "float", "enum", "string", "record", "error", "map",
)  # fmt: skip
"""The first branch that fits is written, so exact types come before those that convert."""

_NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")
_REQUIRED: Final = object()


class AvroCodec:
    """See :class:`~ottla.schemas.codec.base.Codec`."""

    type: Final = SchemaType.AVRO

    def __init__(self, schema: Parsed) -> None:
        self._root = _node(schema, {})

    def decode(self, body: bytes) -> object:
        return self._read(_Input(body, None, as_json=False))

    def to_json(self, body: bytes, size_max_bytes: int | None = None) -> bytes:
        return json_of(self._read(_Input(body, size_max_bytes, as_json=True)))

    def encode(self, value: object) -> bytes:
        output = _Output()
        self._root.write(output, value, 0)
        return bytes(output)

    def from_json(self, text: bytes) -> bytes:
        return self.encode(parse_json(text, _Fraction))

    def _read(self, source: _Input) -> object:
        value = self._root.read(source, 0)
        if source.position != len(source.data):
            raise SchemaMismatchError(
                f"the value ends after {source.position} of the data's {len(source.data)} bytes"
            )
        return value


class _Fraction(Decimal):
    """A JSON number with all its digits, which errors show as it was written."""

    def __repr__(self) -> str:
        return str(self)


class _Input(Budget):
    __slots__ = ("as_json", "data", "position")

    def __init__(self, data: bytes, size_max_bytes: int | None, *, as_json: bool) -> None:
        super().__init__(data, size_max_bytes)
        self.data = data
        self.position = 0
        self.as_json = as_json

    def long(self) -> int:
        try:
            number = varint.ONE_BYTE_DECODED[self.data[self.position]]
            if number is None:
                number, self.position = varint.read_varlong(self.data, self.position)
            else:
                self.position += 1
        except IndexError:
            raise SchemaMismatchError("the data ends too early") from None
        except InvalidRecordError as error:
            raise SchemaMismatchError(str(error)) from None
        return number

    def take(self, length: int) -> bytes:
        start = self.position
        if not 0 <= length <= len(self.data) - start:
            raise SchemaMismatchError(
                f"the length is {length}, but {len(self.data) - start} bytes are left"
            )
        self.position += length
        return self.data[start : self.position]

    def index(self, count: int, of: str) -> int:
        index = self.long()
        if not 0 <= index < count:
            raise SchemaMismatchError(f"the index is {index}, but there are {count} {of}")
        return index

    def items(self) -> Iterator[None]:
        """Yield once before each item of an array or a map."""
        while count := self.long():
            if count < 0:
                self.long()  # the block's size in bytes
            self.spend(abs(count) * VALUE_BYTES)
            for _ in range(abs(count)):
                yield


class _Output(bytearray):
    failed_branches = 0


class _Node(ABC):
    @abstractmethod
    def read(self, source: _Input, depth: int) -> object: ...

    @abstractmethod
    def write(self, output: _Output, value: object, depth: int) -> None: ...


class _Null(_Node):
    def read(self, source: _Input, depth: int) -> None:
        pass

    def write(self, output: _Output, value: object, depth: int) -> None:
        if value is not None:
            raise unexpected("null", value)


class _Boolean(_Node):
    def read(self, source: _Input, depth: int) -> bool:
        (byte,) = source.take(1)
        if byte > 1:
            raise unexpected("the byte 0 or 1", byte)
        return bool(byte)

    def write(self, output: _Output, value: object, depth: int) -> None:
        if not isinstance(value, bool):
            raise unexpected("true or false", value)
        output.append(value)


class _Integer(_Node):
    def __init__(self, bits: int) -> None:
        self._end = 1 << (bits - 1)
        self._expected = f"an integer of {bits} bits"

    def read(self, source: _Input, depth: int) -> int:
        number = source.long()
        if not -self._end <= number < self._end:
            raise unexpected(self._expected, number)
        return number

    def write(self, output: _Output, value: object, depth: int) -> None:
        if type(value) is not int or not -self._end <= value < self._end:
            raise unexpected(self._expected, value)
        output += varint.encode(value)


class _Float(_Node):
    def __init__(self, *, is_single: bool) -> None:
        self._is_single = is_single
        self._layout = struct.Struct("<f" if is_single else "<d")

    def read(self, source: _Input, depth: int) -> object:
        (number,) = self._layout.unpack(source.take(self._layout.size))
        return json_number(number, is_single=self._is_single) if source.as_json else number

    def write(self, output: _Output, value: Any, depth: int) -> None:
        is_number = isinstance(value, int | float | Decimal) and not isinstance(value, bool)
        if not is_number and value not in _NOT_FINITE:
            raise unexpected("a number", value)
        try:
            output += self._layout.pack(float(value))
        except OverflowError:
            raise unexpected(f"a number of {8 * self._layout.size} bits", value) from None


class _String(_Node):
    def read(self, source: _Input, depth: int) -> str:
        try:
            return source.take(source.long()).decode()
        except UnicodeDecodeError:
            raise SchemaMismatchError("the string is not valid UTF-8") from None

    def write(self, output: _Output, value: object, depth: int) -> None:
        if not isinstance(value, str | UUID):
            raise unexpected("a string", value)
        try:
            data = str(value).encode()
        except UnicodeEncodeError:
            raise unexpected("a string without unpaired surrogates", value) from None
        output += varint.encode(len(data))
        output += data


class _Bytes(_Node):
    """``bytes``, or with a size ``fixed``."""

    def __init__(self, size_bytes: int | None = None) -> None:
        self._size_bytes = size_bytes

    def read(self, source: _Input, depth: int) -> bytes:
        return source.take(source.long() if self._size_bytes is None else self._size_bytes)

    def write(self, output: _Output, value: Any, depth: int) -> None:
        try:
            is_text = isinstance(value, str)
            data = base64.b64decode(value, validate=True) if is_text else bytes(memoryview(value))
        except (ValueError, TypeError):
            raise unexpected("bytes, or base64 in JSON", value) from None
        if self._size_bytes is None:
            output += varint.encode(len(data))
        elif len(data) != self._size_bytes:
            raise unexpected(f"{self._size_bytes} bytes", len(data))
        output += data


class _Enum(_Node):
    def __init__(self, symbols: list[str]) -> None:
        self._symbols = symbols
        self._indexes = {symbol: index for index, symbol in enumerate(symbols)}

    def read(self, source: _Input, depth: int) -> str:
        symbol = self._symbols[source.index(len(self._symbols), "symbols")]
        source.spend(len(symbol))
        return symbol

    def write(self, output: _Output, value: object, depth: int) -> None:
        if not isinstance(value, str) or value not in self._indexes:
            raise unexpected(f"one of {_listed(self._symbols)}", value)
        output += varint.encode(self._indexes[value])


class _Logical(_Node):
    def __init__(self, underlying: _Node, logical: LogicalType) -> None:
        self._underlying = underlying
        self._logical = logical

    def read(self, source: _Input, depth: int) -> object:
        stored = self._underlying.read(source, depth)
        try:
            value = self._logical.to_python(stored)
        except CONVERSION_ERRORS:
            return stored
        if source.as_json and isinstance(value, Decimal):
            value = f"{value:f}"
            source.spend(len(value))
        return value

    def write(self, output: _Output, value: object, depth: int) -> None:
        try:
            stored = self._logical.to_avro(value)
        except CONVERSION_ERRORS:
            raise unexpected(self._logical.expected, value) from None
        self._underlying.write(output, stored, depth)


class _Array(_Node):
    def __init__(self, items: _Node) -> None:
        self._items = items

    def read(self, source: _Input, depth: int) -> list[object]:
        check_depth(depth)
        values: list[object] = []
        for _ in source.items():
            try:
                values.append(self._items.read(source, depth + 1))
            except SchemaMismatchError as error:
                raise error.inside(len(values)) from None
        return values

    def write(self, output: _Output, value: object, depth: int) -> None:
        check_depth(depth)
        if not isinstance(value, list | tuple | set | frozenset):
            raise unexpected("an array", value)
        if value:
            output += varint.encode(len(value))
        for index, item in enumerate(value):
            try:
                self._items.write(output, item, depth + 1)
            except SchemaMismatchError as error:
                raise error.inside(index) from None
        output.append(0)


class _Map(_Node):
    def __init__(self, values: _Node) -> None:
        self._values = values

    def read(self, source: _Input, depth: int) -> dict[str, object]:
        check_depth(depth)
        values = {}
        for _ in source.items():
            key = _STRING.read(source, depth)
            try:
                values[key] = self._values.read(source, depth + 1)
            except SchemaMismatchError as error:
                raise error.inside(key) from None
        return values

    def write(self, output: _Output, value: object, depth: int) -> None:
        check_depth(depth)
        if not isinstance(value, Mapping):
            raise unexpected("an object", value)
        if value:
            output += varint.encode(len(value))
        for key, item in value.items():
            try:
                _STRING.write(output, key, depth)
                self._values.write(output, item, depth + 1)
            except SchemaMismatchError as error:
                raise error.inside(str(key)) from None
        output.append(0)


class _Field(NamedTuple):
    name: str
    node: _Node
    default: object


class _Record(_Node):
    def __init__(self, schema: Parsed, named: dict[str, _Node]) -> None:
        self._schema = schema
        self._named = named
        self._names = dict.fromkeys(field.name for field in schema.fields)
        self._size_bytes = sum(VALUE_BYTES + len(name) for name in self._names)

    @cached_property
    def _fields(self) -> list[_Field]:
        """Built on first use, because a record may contain itself."""
        return [
            _Field(field.name, _node(field.type, self._named), _default_of(field))
            for field in self._schema.fields
        ]

    def read(self, source: _Input, depth: int) -> dict[str, object]:
        check_depth(depth)
        source.spend(self._size_bytes)
        values = {}
        for name, node, _ in self._fields:
            try:
                values[name] = node.read(source, depth + 1)
            except SchemaMismatchError as error:
                raise error.inside(name) from None
        return values

    def write(self, output: _Output, value: object, depth: int) -> None:
        check_depth(depth)
        if not isinstance(value, Mapping):
            raise unexpected(f"an object ({self._schema.name})", value)
        if not value.keys() <= self._names.keys():
            raise SchemaMismatchError(
                f"{self._schema.name} has no such field; it has {_listed(list(self._names))}",
                str(next(name for name in value if name not in self._names)),
            )
        for name, node, default in self._fields:
            item = value.get(name, default)
            if item is _REQUIRED:
                raise SchemaMismatchError("it is missing, and has no default", name)
            try:
                node.write(output, item, depth + 1)
            except SchemaMismatchError as error:
                raise error.inside(name) from None


class _Union(_Node):
    def __init__(self, schemas: list[Parsed], named: dict[str, _Node]) -> None:
        self._branches = [_node(schema, named) for schema in schemas]
        self._by_name = {
            getattr(schema, "fullname", schema.type): index for index, schema in enumerate(schemas)
        }
        self._null = self._by_name.get("null")
        self._order = sorted(
            (index for index in range(len(schemas)) if index != self._null),
            key=lambda index: _rank(schemas[index]),
        )

    def read(self, source: _Input, depth: int) -> object:
        return self._branches[source.index(len(self._branches), "branches")].read(source, depth)

    def write(self, output: _Output, value: object, depth: int) -> None:
        if value is None and self._null is not None:
            output += varint.encode(self._null)
            return
        attempts = [(index, value) for index in self._order]
        if isinstance(value, Mapping) and len(value) == 1:
            attempts += [
                (self._by_name[name], item) for name, item in value.items() if name in self._by_name
            ]
        start = len(output)
        errors = []
        for index, item in attempts:
            output += varint.encode(index)
            try:
                self._branches[index].write(output, item, depth)
            except DecodingLimitError:
                raise
            except SchemaMismatchError as error:
                errors.append(error)
                del output[start:]
                output.failed_branches += 1
                if output.failed_branches > FAILED_BRANCHES_MAX:
                    raise DecodingLimitError("too many branches of unions do not fit") from None
            else:
                return
        if len(errors) == 1 or any(error.field for error in errors):
            raise max(errors, key=lambda error: (error.field.count("."), bool(error.field)))
        raise unexpected(f"one of the types {_listed(list(self._by_name))}", value)


_STRING: Final = _String()
_PRIMITIVES: Final[Mapping[str, _Node]] = {
    "null": _Null(),
    "boolean": _Boolean(),
    "int": _Integer(32),
    "long": _Integer(64),
    "float": _Float(is_single=True),
    "double": _Float(is_single=False),
    "string": _STRING,
    "bytes": _Bytes(),
}


def _node(schema: Parsed, named: dict[str, _Node]) -> _Node:
    match schema.type:
        case "record" | "error" | "enum":
            if schema.fullname not in named:
                is_enum = schema.type == "enum"
                named[schema.fullname] = (
                    _Enum(schema.symbols) if is_enum else _Record(schema, named)
                )
            return named[schema.fullname]
        case "array":
            return _Array(_node(schema.items, named))
        case "map":
            return _Map(_node(schema.values, named))
        case "union":
            return _Union(schema.schemas, named)
    node = _Bytes(schema.size) if schema.type == "fixed" else _PRIMITIVES[schema.type]
    logical = logical_type(schema.type, schema.props)
    return node if logical is None else _Logical(node, logical)


def _rank(schema: Parsed) -> int:
    if schema.type in _BRANCH_ORDER and "logicalType" not in schema.props:
        return _BRANCH_ORDER.index(schema.type)
    return len(_BRANCH_ORDER) + ("logicalType" not in schema.props)


def _default_of(field: Parsed) -> object:
    """Return the value of a field that is omitted. One that may be null needs no default."""
    if field.has_default:
        return _from_default(field.type, field.default)
    branches = field.type.schemas if field.type.type == "union" else (field.type,)
    return None if any(branch.type == "null" for branch in branches) else _REQUIRED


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
            return {key: _from_default(schema.values, item) for key, item in default.items()}
        case "record" | "error", dict():
            fields = (field for field in schema.fields if field.name in default)
            return {field.name: _from_default(field.type, default[field.name]) for field in fields}
    return default


def _listed(names: list[str], count_max: int = 20) -> str:
    return ", ".join(names[:count_max]) + (", ..." if len(names) > count_max else "")
