"""The codec of Avro's binary encoding.

fastavro writes the bytes, and reads them for an application. Plain values and JSON come from the
bounded decoder. In JSON, bytes are base64, and logical types are strings.

Confluent's serializers write the schema ``"bytes"`` without its length. So does this codec. Only
with an id from an earlier release (:mod:`ottla.common.schemas.bare_bytes`), data that begins with
its own length is read as release 0.3.0 wrote it, and is written that way.
"""

from collections.abc import Sequence
from functools import cache, cached_property, partial
from typing import Any, Final

from ottla.common.record import varint
from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.avro_decoder import AvroDecoder
from ottla.common.schemas.codec.avro_types import Layout, Parsed, reread, type_of
from ottla.common.schemas.codec.base import DEPTH_MAX, Codec, Read, SchemaMismatchError, Write
from ottla.common.schemas.codec.binding import class_writer, plain_writer, tolerant_writer
from ottla.common.schemas.codec.json_schema import json_of, parse_json
from ottla.common.schemas.codec.loading import loader
from ottla.common.schemas.codec.scalars import JsonFraction
from ottla.common.schemas.codec.schema_types import (
    Array,
    Record,
    Single,
    Type,
    inner_types,
    is_null,
    is_shallow,
    reachable,
    type_name,
)
from ottla.common.schemas.model import SchemaType

FREE_FIELDS_MAX: Final = 16
"""Fields of a record that take no data, such as nulls. With more, its data is checked first."""


class AvroCodec:
    """See :class:`~ottla.common.schemas.codec.base.Codec`."""

    type: Final = SchemaType.AVRO

    def __init__(self, schema: Parsed, *, has_bare_bytes: bool = False) -> None:
        self._has_bare_bytes = has_bare_bytes
        self.root = type_of(schema, {})
        self._decoder = AvroDecoder(self.root)
        self._is_bytes = isinstance(self.root, Single) and self.root.base == "bytes"

    def decode(self, body: bytes) -> object:
        return self._decoder.decode(self._complete(body))

    def to_json(self, body: bytes, size_max_bytes: int | None = None) -> bytes:
        return json_of(self._decoder.decode(self._complete(body), size_max_bytes, as_json=True))

    def encode(self, value: object) -> bytes:
        return self._plain_writer(value)

    def from_json(self, text: bytes) -> bytes:
        return self.encode(parse_json(text, JsonFraction))

    def writer(self, cls: Any, *, is_key: bool = False) -> Write:
        reader = partial(self.reader, cls)
        serialize = self._layout.write if self._is_direct else self._write
        return class_writer(cls, self.root, serialize, reread, reader, is_key=is_key)

    def tolerant_writer(self, cls: Any, *, is_key: bool = False) -> Write:
        write = tolerant_writer(self.root, self._write, reread, is_key=is_key, is_json=cls is None)
        return write if cls is not None else lambda text: write(parse_json(text, JsonFraction))

    def reader(self, kind: object, versions: Sequence[Codec] | None = ()) -> Read:
        others = [each.root for each in versions or () if isinstance(each, AvroCodec)]
        load = loader(shapes.shape_of(kind), self.root, None if versions is None else others)
        read_raw, is_direct = self._layout.read, self._is_direct

        def read(body: bytes) -> object:
            if not is_direct:
                self._decoder.decode(body := self._complete(body))
            try:
                raw = read_raw(body)
            except SchemaMismatchError:
                self._decoder.decode(body)  # which names the field
                raise
            return load(raw)

        return read

    @cached_property
    def _layout(self) -> Layout:
        return Layout(self.root)

    @cached_property
    def _plain_writer(self) -> Write:
        return plain_writer(self.root, self._write, reread, is_json=True)

    @cached_property
    def _is_harmless(self) -> bool:
        """Whether the size of any data bounds its depth and its number of values."""
        return is_shallow(self.root, DEPTH_MAX) and _costs_data(self.root)

    @property
    def _is_direct(self) -> bool:
        return self._is_harmless and not self._is_bytes

    def _write(self, raw: object) -> bytes:
        body = self._layout.write(raw)
        if not self._is_harmless:
            self._decoder.decode(body)  # readers have the same limits
        if self._is_bytes and isinstance(raw, bytes) and type_name(self.root) == "bytes":
            return body if self._has_length(raw) else raw
        return body

    def _complete(self, body: bytes) -> bytes:
        is_bare = self._is_bytes and not self._has_length(body)
        return varint.encode(len(body)) + body if is_bare else body

    def _has_length(self, data: bytes) -> bool:
        sizes = () if self._has_bare_bytes else range(1, 6)
        return any(data[:size] == varint.encode(len(data) - size) for size in sizes)


def _costs_data(root: Type) -> bool:
    """Return whether few values of a shallow type can do without data."""

    @cache
    def is_free(kind: Type) -> bool:
        if isinstance(kind, Record):
            return all(map(is_free, inner_types(kind)))
        return is_null(kind) or (isinstance(kind, Single) and kind.size_bytes == 0)

    def is_bounded(kind: Type) -> bool:
        free = list(filter(is_free, inner_types(kind)))
        if isinstance(kind, Record):
            return len(free) <= FREE_FIELDS_MAX and not any(type(each) is Record for each in free)
        return not (free and isinstance(kind, Array))

    return all(map(is_bounded, reachable(root)))
