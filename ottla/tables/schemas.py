"""The formats of values that name a schema.

Ottla's codecs define the result. pyruhvro and ptars decode a hundred times faster, and get only the
types that they are tested with (:mod:`ottla.tables.evolution`).
"""

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cached_property
from importlib.util import find_spec
from typing import Any, Final
from uuid import uuid4

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyruhvro
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.message import DecodeError
from google.protobuf.message_factory import GetMessageClass

from ottla.common.record import varint
from ottla.common.record.shapes import TEXT
from ottla.common.record.tabular import VALUE
from ottla.common.schemas import parsing
from ottla.common.schemas.codec.avro import AvroCodec
from ottla.common.schemas.codec.base import Codec, SchemaMismatchError
from ottla.common.schemas.codec.framing import encode_message_path, split_message_path
from ottla.common.schemas.codec.protobuf import ProtobufCodec, messages_of
from ottla.common.schemas.codec.protobuf_types import Descriptor, ProtobufTypes
from ottla.common.schemas.codec.schema_types import (
    Array,
    Map,
    Record,
    Symbols,
    Type,
    Union,
    short_name,
)
from ottla.common.schemas.codec.shapes import unchanged
from ottla.common.schemas.model import ResolvedSchema, SchemaType
from ottla.tables.column_types import JSON, NULL, fields_of, inner_types, united
from ottla.tables.evolution import column_of
from ottla.tables.formats import Format, joined, struct_of
from ottla.tables.json_schemas import DescribedJson
from ottla.tables.leaves import Path

_END: Final = 0x2F6B_91D4_07A3_C85E
"""Follows each Avro value as a further field, because pyruhvro ignores surplus bytes."""


class Versions:
    """A schema and its newer versions of the same type, oldest first."""

    def __init__(
        self, own: ResolvedSchema, newer: Sequence[ResolvedSchema], *, is_typed: bool = False
    ) -> None:
        self._is_typed = is_typed
        self.type = own.schema.type
        self._schemas = [own, *(each for each in newer if each.schema.type is self.type)]
        self._formats: dict[bytes, Format] = {}

    def path_of(self, body: bytes) -> bytes:
        """Return the start of a body that selects its Protobuf message."""
        if self.type is not SchemaType.PROTOBUF:
            return b""
        return body[: len(body) - len(split_message_path(body)[1])]

    def format(self, path: bytes) -> Format:
        """Return the format of the data after ``path``; raises :exc:`SchemaMismatchError`."""
        if path not in self._formats:
            make = {SchemaType.AVRO: self._avro, SchemaType.PROTOBUF: self._protobuf}.get(self.type)
            self._formats[path] = (
                make(path) if make else DescribedJson(self._schemas, is_typed=self._is_typed)
            )
        return self._formats[path]

    def _avro(self, path: bytes) -> Format:
        codec, *newer = (
            AvroCodec(parsing.parse_avro(each), has_bare_bytes=each.has_bare_bytes)
            for each in self._schemas
        )
        roots = [codec.root]
        for root in (each.root for each in newer):  # a subject may also have unrelated records
            if not _names(root).isdisjoint(_names(roots[-1])):
                roots.append(root)
        return _Typed(codec, path, roots, lambda: _avro_decoder(codec.root))

    @cached_property
    def _files(self) -> list[Descriptor]:
        return list(map(parsing.parse_protobuf, self._schemas))

    def _protobuf(self, path: bytes) -> Format:
        indexes = tuple(split_message_path(path)[0])
        own, *newer = (dict(messages_of(file)) for file in self._files)
        if indexes not in own:
            raise SchemaMismatchError(f"the schema has no message at the path {list(indexes)}")
        messages, names = [own[indexes]], {each.full_name for each in own.values()}
        for version in newer:
            same = (each for each in version.values() if each.full_name == messages[-1].full_name)
            renamed = version.get(indexes)
            if found := next(same, renamed if renamed and renamed.full_name not in names else None):
                messages.append(found)
        roots = list(map(ProtobufTypes(unchanged).of_message, messages))
        codec, prefix = ProtobufCodec(self._files[0]), encode_message_path(indexes)
        return _Typed(codec, prefix, roots, lambda: _protobuf_decoder(messages[0]))


_Decode = Callable[[pa.Array], pa.StructArray]


class _Typed(Format):
    """See :class:`~ottla.tables.formats.Format`."""

    def __init__(
        self, codec: Codec, path: bytes, roots: list[Type], decoder: Callable[[], _Decode | None]
    ) -> None:
        self._codec, self._path = codec, path
        self._column = column = column_of(roots[0], roots[1:])
        self._has_fields = pa.types.is_struct(column.kind)
        self.kind = column.kind if self._has_fields else pa.struct({VALUE: column.kind})
        self._decode = decoder() if column.native and isinstance(roots[0], Record) else None
        self.name = roots[-1].name if isinstance(roots[-1], Record) else None

    def declared(self, _: Path) -> str:
        return TEXT

    def row(self, body: bytes) -> dict[str, Any]:
        value = self._codec.decode(self._path + body)
        plain = None if value is None else self._column.plain(value)
        return (plain or {}) if self._has_fields else {VALUE: plain}

    def rows(
        self, bodies: pa.Array, wanted: pa.StructType, known: pa.StructType | None
    ) -> pa.StructArray | None:
        if self._decode is None or self._column.native is None:
            return None
        own = fields_of(self.kind)
        if known is not None and united(known, self.kind) != known:
            return None
        for field in wanted:  # Arrow's casts only widen then
            kind = own.get(field.name, NULL)
            is_wider = united(field.type, kind) == field.type and JSON not in inner_types(
                field.type
            )
            if not is_wider and kind not in (NULL, field.type):
                return None
        with suppress(ValueError, DecodeError, pa.ArrowException):
            decoded = self._decode(bodies)
            decoded.validate(full=True)
            rows = self._column.native(decoded)
            columns = [
                rows.field(f.name).cast(f.type) if f.name in own else pa.nulls(len(rows), f.type)
                for f in wanted
            ]
            result = struct_of(columns, wanted, len(bodies))
            result.validate(full=True)
            return result
        return None


def _names(root: Type) -> set[str]:
    return set(map(short_name, (root.name, *root.aliases))) if isinstance(root, Record) else {""}


def _avro_decoder(root: Type) -> _Decode:
    document = _document(root, iter(range(2**31)))
    end = "_".join(["end", *(field["name"] for field in document["fields"])])
    document["fields"].append({"name": end, "type": "long"})
    text = json.dumps(document)

    def decode(bodies: pa.Array) -> pa.StructArray:
        ended = pc.binary_replace_slice(bodies, 2**62, 2**62, varint.encode(_END))
        rows = pyruhvro.deserialize_array(ended.to_numpy(zero_copy_only=False).tolist(), text)
        if (rows[end].to_numpy() != _END).any():
            raise ValueError("the data is longer than its value")
        return rows.to_struct_array()

    return decode


def _document(kind: Any, numbers: Iterator[int]) -> Any:
    """Return a schema with the same encoding, but without logical types, ints and references."""
    match kind:
        case Array():
            return {"type": "array", "items": _document(kind.item, numbers)}
        case Map():
            return {"type": "map", "values": _document(kind.value, numbers)}
        case Union():
            return [_document(each, numbers) for each in kind.branches]
        case Symbols():
            return {"type": "enum", "name": f"t{next(numbers)}", "symbols": list(kind.numbers)}
        case Record():
            fields = [
                {"name": n, "type": _document(f.type, numbers)} for n, f in kind.fields.items()
            ]
            return {"type": "record", "name": f"t{next(numbers)}", "fields": fields}
    return "long" if kind.base == "int" else kind.base


def _protobuf_decoder(message: Descriptor) -> _Decode | None:
    if not find_spec("ptars"):
        return None
    import ptars  # noqa: PLC0415 -- not available for every Python

    # ptars accepts some invalid data, and does not merge a field that occurs twice. So Protobuf's
    # own parser normalizes the values first: all at once, as the repeated field of one message.
    name, pool = f"OttlaRows{uuid4().hex}", message.file.pool
    file = FileDescriptorProto(name=name, syntax="proto3", dependency=[message.file.name])
    file.message_type.add(name=name).field.add(
        name="rows", number=1, label="LABEL_REPEATED", type_name=f".{message.full_name}"
    )
    pool.Add(file)
    rows = pool.FindMessageTypeByName(name)
    handlers = ptars.HandlerPool([rows.file], ptars.PtarsConfig(timestamp_unit="us"))
    handler, parse = handlers.get_for_message(rows), GetMessageClass(rows).FromString

    def decode(bodies: pa.Array) -> pa.StructArray:
        starts = np.full((len(bodies), 6), 0x0A, np.uint8)  # the tag, and a length of five bytes
        starts[:, 1:] = pc.binary_length(bodies).to_numpy()[:, None] >> np.arange(0, 35, 7) & 0x7F
        starts[:, 1:5] |= 0x80
        prefixes = pa.Array.from_buffers(pa.binary(6), len(bodies), [None, pa.py_buffer(starts)])
        parsed = parse(joined(prefixes.cast(bodies.type), bodies).to_pybytes())
        parsed.DiscardUnknownFields()
        normal = pa.array([parsed.SerializePartialToString()], pa.binary())
        return handler.array_to_record_batch(normal)["rows"].values

    return decode
