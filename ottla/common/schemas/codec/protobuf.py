"""The codec of Protobuf: the body is a message path and a serialized message.

The ``protobuf`` library parses and serializes. It allocates space for all fields of every message,
however few bytes the message has, so the data is first scanned to charge that to the budget. A
reader with a class needs that only if the schema has very wide messages.

Values follow Protobuf's JSON mapping, with three differences that help to search and to convert
them: fields keep the names that the schema gives them, 64-bit integers are numbers, and a field
without presence is included even if it has its default.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property, partial
from typing import Any, Final

from google.protobuf import json_format
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.message import DecodeError, EncodeError
from google.protobuf.message_factory import GetMessageClass

from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.base import (
    DEPTH_MAX,
    VALUE_BYTES,
    Budget,
    Codec,
    Read,
    SchemaMismatchError,
    Write,
    check_depth,
    json_number,
)
from ottla.common.schemas.codec.binding import class_writer, plain_writer, tolerant_writer
from ottla.common.schemas.codec.framing import encode_message_path, split_message_path
from ottla.common.schemas.codec.json_schema import REASON_CHARACTERS_MAX, json_of, parse_json
from ottla.common.schemas.codec.loading import loader
from ottla.common.schemas.codec.protobuf_types import (
    ANY,
    LIBRARY_ERRORS,
    MAPPED_BY_LIBRARY,
    WRAPPERS,
    Descriptor,
    ProtobufTypes,
    builder,
    is_map,
)
from ottla.common.schemas.codec.scalars import JsonFraction
from ottla.common.schemas.codec.schema_types import Record, Single, Type, is_shallow, reachable
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.common.schemas.model import SchemaType
from ottla.common.schemas.protobuf_positions import declared_first, path_in

type Message = Any
type Path = tuple[int, ...]

NARROW_FIELDS_MAX: Final = 64
"""Two bytes can stand for a message. With at most this many fields, that is within the budget."""

_VARINT, _FIXED64, _LENGTH, _GROUP_START, _GROUP_END, _FIXED32 = range(6)
_FIXED_BYTES: Final = {_FIXED64: 8, _FIXED32: 4}
_TEXT_TYPES: Final = (FieldDescriptor.TYPE_STRING, FieldDescriptor.TYPE_BYTES)
_FLOAT_TYPES: Final = (FieldDescriptor.TYPE_FLOAT, FieldDescriptor.TYPE_DOUBLE)


class ProtobufCodec:
    """See :class:`~ottla.common.schemas.codec.base.Codec`."""

    type: Final = SchemaType.PROTOBUF

    def __init__(self, file: Descriptor, message: str | None = None) -> None:
        """Raise :exc:`InvalidSchemaError` if the file has no such message."""
        self._file = file
        self._messages = {
            path: each for path, each in messages_of(file) if not each.GetOptions().map_entry
        }
        self._sizes_bytes: dict[Descriptor, int] = {}
        self._types = ProtobufTypes(self._to_plain)
        self._chosen = None if message is None else self._path_of(message)

    def decode(self, body: bytes) -> object:
        return self._read(body, _Reading(Budget(body), self._sizes_bytes, as_json=False))

    def to_json(self, body: bytes, size_max_bytes: int | None = None) -> bytes:
        reading = _Reading(Budget(body, size_max_bytes), self._sizes_bytes, as_json=True)
        return json_of(self._read(body, reading))

    def encode(self, value: object) -> bytes:
        return self._plain_writer(value)

    def from_json(self, text: bytes) -> bytes:
        return self.encode(parse_json(text, JsonFraction))

    def writer(self, cls: Any, *, is_key: bool = False) -> Write:
        """A class is written as the message of its name, if there is one."""
        if hasattr(cls, "DESCRIPTOR"):
            return self._message_writer(cls.DESCRIPTOR, is_key=is_key)
        path = self._path_for(cls)
        serialize, reader = self._serializer(path, is_key=is_key), partial(self.reader, cls)
        target, reread = self._type_at(path), self._types.reread
        return class_writer(cls, target, serialize, reread, reader, is_key=is_key)

    def tolerant_writer(self, cls: Any, *, is_key: bool = False) -> Write:
        is_message = hasattr(cls, "DESCRIPTOR")
        path = self._path_of(cls.DESCRIPTOR.full_name) if is_message else self._path_for(cls)
        serialize = self._serializer(path, is_key=is_key)
        write = tolerant_writer(self._type_at(path), serialize, self._types.reread, is_key=is_key)
        if is_message:
            return lambda each: write(json_format.MessageToDict(each))
        return write if cls is not None else lambda text: write(parse_json(text, JsonFraction))

    def reader(self, kind: object, versions: Sequence[Codec] | None = ()) -> Read:
        shape, readers = shapes.shape_of(kind), dict[Sequence[int], Read]()

        def read(body: bytes) -> object:
            path, data = split_message_path(body)
            if path not in readers:
                readers[path] = self._reader_at(tuple(path), shape, versions)
            return readers[path](data)

        return read

    def check_message(self, body: bytes, expected: Descriptor) -> None:
        """Raise a mismatch if the schema has this message, but the body is another one."""
        found = self._message_at(tuple(split_message_path(body)[0]))
        if found.name != expected.name and self._named(expected.full_name) is not None:
            raise SchemaMismatchError(f"expected {expected.full_name}, but got {found.full_name}")

    def _path_for(self, cls: object) -> Path:
        name = getattr(cls, "__name__", None)
        named = (path for path, each in self._messages.items() if each.name == name)
        return self._chosen or next(named, (0,))

    def _named(self, name: str) -> Type | None:
        found = (path for path, each in self._messages.items() if each.full_name == name)
        return next(map(self._type_at, found), None)

    def _type_at(self, path: Path) -> Type:
        return self._types.of_message(self._message_at(path))

    def _reader_at(self, path: Path, shape: shapes.Shape, versions: Sequence[Codec] | None) -> Read:
        descriptor, written = self._message_at(path), self._type_at(path)
        others: list[Type] | None = None
        if versions is not None:
            same = (each for each in versions if isinstance(each, ProtobufCodec))
            others = [one for each in same if (one := each._named(descriptor.full_name))]  # noqa: SLF001
        rivals = [each.name for each in self._messages.values() if each.name != descriptor.name]
        load, parse = loader(shape, written, others, rivals), GetMessageClass(descriptor).FromString
        is_narrow = all(
            len(each.fields) <= NARROW_FIELDS_MAX
            if isinstance(each, Record)
            else not isinstance(each, Single) or each.python is not object
            for each in reachable(written)
        )

        def read(data: bytes) -> object:
            if not is_narrow:
                self._scan(descriptor, data)
            try:
                message = parse(data)
            except DecodeError, UnicodeDecodeError:
                self._scan(descriptor, data)  # which names the field
                raise _invalid(descriptor) from None
            return load(message)

        return read

    @cached_property
    def _plain_writer(self) -> Write:
        path = self._chosen or (0,)
        return plain_writer(
            self._type_at(path), self._serializer(path), self._types.reread, is_json=True
        )

    def _message_writer(self, descriptor: Descriptor, *, is_key: bool) -> Write:
        """Return the writer of a generated class, whose file may be another version."""
        path = self._path_of(descriptor.full_name)
        if _has_same_fields(descriptor, self._message_at(path), set()):
            prefix = encode_message_path(path)
            return lambda each: prefix + each.SerializeToString(deterministic=is_key)
        serialize = self._serializer(path, is_key=is_key)
        write = plain_writer(self._type_at(path), serialize, self._types.reread, is_json=True)
        return lambda each: write(json_format.MessageToDict(each))

    def _serializer(self, path: Path, *, is_key: bool = False) -> Write:
        descriptor, prefix = self._message_at(path), encode_message_path(path)
        build, may_be_deep = builder(descriptor), not is_shallow(self._type_at(path), DEPTH_MAX)

        def serialize(raw: object) -> bytes:
            try:
                message = build(raw)
                data: bytes = (
                    message.SerializeToString(deterministic=True)
                    if is_key
                    else message.SerializeToString()
                )
            except (*LIBRARY_ERRORS, EncodeError, DecodeError) as error:
                raise SchemaMismatchError(str(error)[:REASON_CHARACTERS_MAX]) from None
            if may_be_deep and len(data) > 2 * DEPTH_MAX:
                self._scan(descriptor, data)  # readers have the same limits
            return prefix + data

        return serialize

    def _scan(self, descriptor: Descriptor, data: bytes) -> None:
        reading = _Reading(Budget(data), self._sizes_bytes, as_json=False)
        reading.scan(descriptor, memoryview(data), 0, 0)

    def _to_plain(self, message: Message) -> object:
        budget = Budget(message.SerializePartialToString())
        return _Reading(budget, self._sizes_bytes, as_json=False).message(message, 0)

    def _read(self, body: bytes, reading: _Reading) -> object:
        path, data = split_message_path(body)
        return reading.parse(self._message_at(tuple(path)), data, 0)

    def _message_at(self, path: Path) -> Descriptor:
        if path not in self._messages:
            raise SchemaMismatchError(f"the schema has no message at the path {list(path)}")
        return self._messages[path]

    def _path_of(self, name: str) -> Path:
        names = {message.full_name: path for path, message in self._messages.items()}
        path = names.get(name) or names.get(f"{self._file.package}.{name}")
        if path is None:
            raise InvalidSchemaError(
                f"the schema has no message {name!r}; specify one of {', '.join(names)}"
            )
        return path


def messages_of(file: Descriptor) -> Iterator[tuple[tuple[int, ...], Descriptor]]:
    """Yield every message of a file with its path."""
    found: list[tuple[tuple[int, ...], Descriptor]] = [
        ((index,), message) for index, message in enumerate(file.message_types_by_name.values())
    ]
    for path, message in found:
        yield path, message
        found += [((*path, index), each) for index, each in enumerate(message.nested_types)]


def path_of(message: Descriptor) -> Path | None:
    """Return the path of a message in its own file; ``None`` if the file's text gives another."""
    file = FileDescriptorProto.FromString(message.file.serialized_pb)
    path = path_in(file, message.full_name)
    return tuple(path) if path == path_in(declared_first(file), message.full_name) else None


class _Reading:
    """Decodes one key or value."""

    def __init__(
        self, budget: Budget, sizes_bytes: dict[Descriptor, int], *, as_json: bool
    ) -> None:
        self._budget = budget
        self._sizes_bytes = sizes_bytes
        self._as_json = as_json

    def parse(self, descriptor: Descriptor, data: bytes, depth: int) -> object:
        self.scan(descriptor, memoryview(data), 0, depth)
        try:
            message = GetMessageClass(descriptor).FromString(data)
        except DecodeError, UnicodeDecodeError:
            raise _invalid(descriptor) from None
        return self.message(message, depth)

    # --- Before parsing ---------------------------------------------------------------------

    def scan(self, descriptor: Descriptor, data: memoryview, position: int, depth: int) -> int:
        """Charge for a message, or an unknown group if there is no descriptor; return its end."""
        check_depth(depth)
        self._budget.spend(VALUE_BYTES if descriptor is None else self._size_of(descriptor))
        while position < len(data):
            tag, position = _unsigned(data, position)
            if tag & 7 == _GROUP_END:
                break
            field = None if descriptor is None else _field_of(descriptor, tag >> 3)
            try:
                position = self._scan_field(field, tag & 7, data, position, depth)
            except SchemaMismatchError as error:
                raise error if field is None else error.inside(field.name) from None
        return position

    def _scan_field(
        self, field: Descriptor, wire_type: int, data: memoryview, position: int, depth: int
    ) -> int:
        self._budget.spend(VALUE_BYTES)
        inner = None if field is None else field.message_type
        if wire_type == _VARINT:
            return _unsigned(data, position)[1]
        if wire_type == _GROUP_START:
            return self.scan(inner, data, position, depth + 1)
        if wire_type == _LENGTH:
            length, position = _unsigned(data, position)
        elif wire_type in _FIXED_BYTES:
            length = _FIXED_BYTES[wire_type]
        else:
            raise SchemaMismatchError(f"the wire type {wire_type} does not exist")
        end = position + length
        if end > len(data):
            raise SchemaMismatchError(
                f"the length is {length}, but {len(data) - position} bytes are left"
            )
        if wire_type == _LENGTH and inner is not None:
            self.scan(inner, data[position:end], 0, depth + 1)
        elif wire_type == _LENGTH and field is not None and field.type not in _TEXT_TYPES:
            self._budget.spend(length * VALUE_BYTES)  # packed: up to one number per byte
        return end

    def _size_of(self, descriptor: Descriptor) -> int:
        if descriptor not in self._sizes_bytes:
            if descriptor.GetOptions().message_set_wire_format:
                raise SchemaMismatchError("the wire format of message sets is not supported")
            fields = list(descriptor.fields)
            if descriptor.GetOptions().map_entry and (value := fields[-1].message_type) is not None:
                fields += value.fields  # an entry without a value has an empty message
            self._sizes_bytes[descriptor] = VALUE_BYTES + sum(
                VALUE_BYTES + len(field.name) for field in fields
            )
        return self._sizes_bytes[descriptor]

    # --- After parsing ----------------------------------------------------------------------

    def message(self, message: Message, depth: int) -> object:
        descriptor = message.DESCRIPTOR
        if descriptor.file.name == WRAPPERS and "value" in descriptor.fields_by_name:
            return self._field(descriptor.fields_by_name["value"], message.value, depth)
        if descriptor.file.name in MAPPED_BY_LIBRARY:
            try:
                return json_format.MessageToDict(message)
            except LIBRARY_ERRORS as error:
                raise SchemaMismatchError(str(error)[:REASON_CHARACTERS_MAX]) from None
        present = dict(message.ListFields())
        values = {}
        for field in (*descriptor.fields, *(each for each in present if each.is_extension)):
            name = f"[{field.full_name}]" if field.is_extension else field.name
            try:
                if field in present:
                    values[name] = self._field(field, present[field], depth)
                elif not field.has_presence:
                    values[name] = self._absent(field, depth)
            except SchemaMismatchError as error:
                raise error.inside(name) from None
        if descriptor.full_name == ANY:
            return self._unpacked(descriptor, values, depth)
        return values

    def _unpacked(self, descriptor: Descriptor, packed: Mapping[str, Any], depth: int) -> object:
        """Return the content of an ``Any``, or its bytes if the schema does not have its type."""
        url, data = packed.get("type_url"), packed.get("value")
        if not isinstance(url, str) or not isinstance(data, bytes):
            return packed
        try:
            inner = descriptor.file.pool.FindMessageTypeByName(url.rpartition("/")[2])
        except KeyError:
            return {"@type": url, "value": data}
        self._budget.spend(len(data))
        content = self.parse(inner, data, depth + 1)
        is_mapped = inner.full_name == ANY or inner.file.name in {WRAPPERS, *MAPPED_BY_LIBRARY}
        if isinstance(content, dict) and not is_mapped:
            return {"@type": url, **content}
        return {"@type": url, "value": content}

    def _absent(self, field: Descriptor, depth: int) -> object:
        if is_map(field):
            return {}
        return [] if field.is_repeated else self._single(field, field.default_value, depth)

    def _field(self, field: Descriptor, value: Any, depth: int) -> object:
        if is_map(field):
            of_values = field.message_type.fields_by_name["value"]
            return {_key_text(key): self._single(of_values, value[key], depth) for key in value}
        if field.is_repeated:
            return [self._single(field, each, depth) for each in value]
        return self._single(field, value, depth)

    def _single(self, field: Descriptor, value: Any, depth: int) -> object:
        if field.message_type is not None:
            check_depth(depth + 1)
            return self.message(value, depth + 1)
        if field.enum_type is not None and value in field.enum_type.values_by_number:
            name = field.enum_type.values_by_number[value].name
            self._budget.spend(len(name))
            return name
        if self._as_json and field.type in _FLOAT_TYPES:
            return json_number(value, is_single=field.type == FieldDescriptor.TYPE_FLOAT)
        return value


def _invalid(descriptor: Descriptor) -> SchemaMismatchError:
    return SchemaMismatchError(f"the data is not a valid {descriptor.full_name}")


def _has_same_fields(first: Descriptor, second: Descriptor, seen: set[tuple[str, str]]) -> bool:
    """Return whether two versions of a message have the same encoding and meaning."""

    def outline(field: Descriptor) -> object:
        symbols = field.enum_type and [(each.name, each.number) for each in field.enum_type.values]
        oneof = field.containing_oneof and field.containing_oneof.name
        return field.name, field.number, field.type, field.is_repeated, oneof, symbols

    if (pair := (first.full_name, second.full_name)) in seen:
        return True
    seen.add(pair)
    return list(map(outline, first.fields)) == list(map(outline, second.fields)) and all(
        _has_same_fields(one.message_type, other.message_type, seen)
        for one, other in zip(first.fields, second.fields, strict=True)
        if one.message_type is not None
    )


def _unsigned(data: memoryview, position: int) -> tuple[int, int]:
    """Read a varint without zigzag; return it with the position after it."""
    number = 0
    for index, byte in enumerate(data[position : position + 10]):
        number |= (byte & 0x7F) << 7 * index
        if not byte & 0x80:
            return number, position + index + 1
    raise SchemaMismatchError("a number in the data does not end")


def _field_of(descriptor: Descriptor, number: int) -> Descriptor:
    if number >= 2**29:
        raise SchemaMismatchError(f"the field number {number} is too large")
    field = descriptor.fields_by_number.get(number)
    if field is None and descriptor.is_extendable:
        try:
            return descriptor.file.pool.FindExtensionByNumber(descriptor, number)
        except KeyError:
            return None
    return field


def _key_text(key: object) -> str:
    return str(key).lower() if isinstance(key, bool) else str(key)
