"""Decodes Avro's binary encoding to plain values, within a budget.

The libraries allocate whatever the data claims, and recurse as deeply as it is nested. So brokers
and the command line read with this decoder, and clients use it to check data that could do harm.

A union is the value of its branch. Where that would lose the branch, a record is a
:class:`Branch`. In JSON, such a record has its name under ``-type``, and a value that would be
taken for a string is written in Avro's form, such as ``{"bytes": "YQ=="}``.
"""

import struct
from collections.abc import Callable, Iterator
from decimal import Decimal
from typing import Any, Final

from ottla.common.record.varint import VARLONG_BITS, read_signed
from ottla.common.schemas.codec.base import (
    VALUE_BYTES,
    Budget,
    SchemaMismatchError,
    check_depth,
    json_number,
    unexpected,
)
from ottla.common.schemas.codec.schema_types import (
    BRANCH_KEY,
    Array,
    Branch,
    Map,
    Record,
    Single,
    Symbols,
    Type,
    Union,
    labelled_branches,
    twins_of,
    type_name,
)
from ottla.common.schemas.codec.shapes import unchanged
from ottla.model.errors import InvalidRecordError

type _Node = Callable[["_Input", int], Any]
"""Reads one value, at a depth."""


class AvroDecoder:
    """Decodes the data of one schema."""

    def __init__(self, root: Type) -> None:
        self._records: dict[Record, _Node] = {}
        self._root = self._node(root)

    def decode(
        self, body: bytes, size_max_bytes: int | None = None, *, as_json: bool = False
    ) -> object:
        """Return the value; raises :exc:`SchemaMismatchError`."""
        source = _Input(body, size_max_bytes, as_json=as_json)
        value = self._root(source, 0)
        if source.position != len(body):
            raise SchemaMismatchError(
                f"the value ends after {source.position} of the data's {len(body)} bytes"
            )
        return value

    def _node(self, kind: Type) -> _Node:
        match kind:
            case Single():
                return _single(kind)
            case Symbols():
                return _enum(list(kind.numbers))
            case Array():
                return _array(self._node(kind.item))
            case Map():
                return _map(self._node(kind.value))
            case Union():
                return self._union(kind)
        if kind not in self._records:
            self._records[kind] = self._record(kind)
        return self._records[kind]

    def _record(self, kind: Record) -> _Node:
        size_bytes = sum(VALUE_BYTES + len(name) for name in kind.fields)
        fields: list[tuple[str, _Node]] | None = None

        def read(source: _Input, depth: int) -> object:
            nonlocal fields
            if fields is None:  # on first use, because a record may contain itself
                fields = [(name, self._node(field.type)) for name, field in kind.fields.items()]
            check_depth(depth)
            source.spend(size_bytes)
            values = {}
            try:
                for name, node in fields:
                    values[name] = node(source, depth + 1)
            except SchemaMismatchError as error:
                raise error.inside(name) from None
            return values

        return read

    def _union(self, kind: Union) -> _Node:
        twins, labelled = set(twins_of(kind)), set(labelled_branches(kind))
        names = set(map(type_name, kind.branches))
        nodes = []
        for branch in kind.branches:
            node = self._node(branch)
            if type_name(branch) == "float" and "double" in names:
                node = _float(struct.Struct("<f"), is_single=False)  # it is written as a double
            if branch in twins:
                node = _twin(node, type_name(branch))
            elif isinstance(branch, Single) and branch in labelled:
                node = _labelled(node, branch.base)
            nodes.append(node)
        return lambda source, depth: nodes[source.index(len(nodes), "branches")](source, depth)


class _Input(Budget):
    __slots__ = ("as_json", "data", "position")

    def __init__(self, data: bytes, size_max_bytes: int | None, *, as_json: bool) -> None:
        super().__init__(data, size_max_bytes)
        self.data = data
        self.position = 0
        self.as_json = as_json

    def long(self) -> int:
        try:
            number, self.position = read_signed(self.data, self.position, VARLONG_BITS)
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


def _twin(node: _Node, name: str) -> _Node:
    def read(source: _Input, depth: int) -> object:
        source.spend(VALUE_BYTES + len(name))
        fields = node(source, depth)
        return {BRANCH_KEY: name, **fields} if source.as_json else Branch.named(name, fields)

    return read


def _labelled(node: _Node, name: str) -> _Node:
    def read(source: _Input, depth: int) -> object:
        value = node(source, depth)
        if not source.as_json or isinstance(value, int | float):
            return value
        source.spend(VALUE_BYTES + len(name))
        return {name: value}

    return read


def _boolean(source: _Input, _: int) -> bool:
    (byte,) = source.take(1)
    if byte > 1:
        raise unexpected("the byte 0 or 1", byte)
    return bool(byte)


def _integer(bits: int) -> _Node:
    end = 1 << (bits - 1)

    def read(source: _Input, _: int) -> int:
        number = source.long()
        if not -end <= number < end:
            raise unexpected(f"an integer of {bits} bits", number)
        return number

    return read


def _float(layout: struct.Struct, *, is_single: bool) -> _Node:
    def read(source: _Input, _: int) -> object:
        (number,) = layout.unpack(source.take(layout.size))
        return json_number(number, is_single=is_single) if source.as_json else number

    return read


def _string(source: _Input, _: int) -> str:
    try:
        return source.take(source.long()).decode()
    except UnicodeDecodeError:
        raise SchemaMismatchError("the string is not valid UTF-8") from None


_PRIMITIVES: Final[dict[str, _Node]] = {
    "null": lambda _source, _depth: None,
    "boolean": _boolean,
    "int": _integer(32),
    "long": _integer(64),
    "float": _float(struct.Struct("<f"), is_single=True),
    "double": _float(struct.Struct("<d"), is_single=False),
    "string": _string,
    "bytes": lambda source, _: source.take(source.long()),
}


def _single(kind: Single) -> _Node:
    size_bytes, plain = kind.size_bytes, kind.plain
    node: _Node = (
        _PRIMITIVES[kind.base] if size_bytes is None else lambda source, _: source.take(size_bytes)
    )

    def read_logical(source: _Input, depth: int) -> object:
        value = plain(node(source, depth))
        if source.as_json and isinstance(value, Decimal):
            value = f"{value:f}"
            source.spend(len(value))
        return value

    return node if plain is unchanged else read_logical


def _enum(symbols: list[str]) -> _Node:
    def read(source: _Input, _: int) -> str:
        symbol = symbols[source.index(len(symbols), "symbols")]
        source.spend(len(symbol))
        return symbol

    return read


def _array(item: _Node) -> _Node:
    def read(source: _Input, depth: int) -> object:
        check_depth(depth)
        values: list[object] = []
        for _ in source.items():
            try:
                values.append(item(source, depth + 1))
            except SchemaMismatchError as error:
                raise error.inside(len(values)) from None
        return values

    return read


def _map(item: _Node) -> _Node:
    def read(source: _Input, depth: int) -> object:
        check_depth(depth)
        values = {}
        for _ in source.items():
            key = _string(source, depth)
            try:
                values[key] = item(source, depth + 1)
            except SchemaMismatchError as error:
                raise error.inside(key) from None
        return values

    return read
