"""Whether one Protobuf schema can read the data of another.

Fields are matched by number, and messages by name. Every message of the writer's file is compared,
because a record can hold any of them, and so is every imported message that their fields reach.
"""

from collections import deque
from collections.abc import Iterable, Iterator
from typing import Final

from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    EnumDescriptorProto,
    FeatureSet,
    FieldDescriptorProto,
    FileDescriptorProto,
)

from ottla.common.schemas.direction import Direction
from ottla.common.schemas.errors import abbreviated
from ottla.common.schemas.model import Incompatibility
from ottla.common.schemas.protobuf_schema import ProtobufSchema
from ottla.common.schemas.protobuf_text import oneof_of, type_name

_Field: Final = FieldDescriptorProto
_VARINTS: Final = ("int32", "int64", "uint32", "uint64", "bool", "enum")
_SAME_ENCODING: Final = (
    _VARINTS,
    ("sint32", "sint64"),
    ("fixed32", "sfixed32"),
    ("fixed64", "sfixed64"),
)
_LENGTH_DELIMITED: Final = ("string", "bytes", "message", "group", "map")
_NEW_NUMBER: Final = "add a field with a new number"


def incompatibilities(
    reader: ProtobufSchema, writer: ProtobufSchema, direction: Direction
) -> Iterator[Incompatibility]:
    """Yield the reasons why ``reader`` cannot read everything that ``writer`` allows."""
    if reader.file.package != writer.file.package:
        old, new = direction.old_and_new(repr(reader.file.package), repr(writer.file.package))
        reason = abbreviated(f"the package changed from {old} to {new}")
        yield direction.problem("package", reason, "keep the package, or use a new subject")
    else:
        yield from _Comparison(_Types(reader), _Types(writer), direction).run()


class _Types:
    """The messages and enums of a schema and its imports, by full name with a leading dot."""

    def __init__(self, schema: ProtobufSchema) -> None:
        self.messages: dict[str, DescriptorProto] = {}
        self.enums: dict[str, EnumDescriptorProto] = {}
        self.extensions: dict[str, list[FieldDescriptorProto]] = {}
        self.files: dict[str, FileDescriptorProto] = {}
        for file in schema.files.values():
            package = f".{file.package}".rstrip(".")
            self._add(file, package, file.message_type, file)
        self.own = [
            name
            for name, message in self.messages.items()
            if self.files[name] is schema.file and not message.options.map_entry
        ]

    def _add(
        self,
        file: FileDescriptorProto,
        name: str,
        messages: Iterable[DescriptorProto],
        scope: FileDescriptorProto | DescriptorProto,
    ) -> None:
        self.enums |= {f"{name}.{enum.name}": enum for enum in scope.enum_type}
        for extension in scope.extension:
            self.extensions.setdefault(extension.extendee, []).append(extension)
        for message in messages:
            full_name = f"{name}.{message.name}"
            self.messages[full_name] = message
            self.files[full_name] = file
            self._add(file, full_name, message.nested_type, message)

    def fields(self, message: str) -> dict[int, FieldDescriptorProto]:
        fields = [*self.messages[message].field, *self.extensions.get(message, ())]
        return {field.number: field for field in fields}

    def kind(self, message: str, field: FieldDescriptorProto) -> str:
        """Return a scalar type, or one of enum, message, group and map."""
        if field.type_name in self.enums:
            return "enum"
        if field.type_name not in self.messages:
            return type_name(field)
        if self.messages[field.type_name].options.map_entry:
            return "map"
        encoding = (
            field.options.features.message_encoding
            or self.files[message].options.features.message_encoding
        )
        is_group = field.type == _Field.TYPE_GROUP or encoding == FeatureSet.DELIMITED
        return "group" if is_group and not self.messages[message].options.map_entry else "message"

    def described(self, message: str, field: FieldDescriptorProto) -> str:
        kind = self.kind(message, field)
        if kind == "map" or not field.type_name:
            return kind
        return abbreviated(f"{kind} {field.type_name.removeprefix('.')}")


def _is_required(field: FieldDescriptorProto | None) -> bool:
    return field is not None and (
        field.label == _Field.LABEL_REQUIRED
        or field.options.features.field_presence == FeatureSet.LEGACY_REQUIRED
    )


def _readable_as(kind: str) -> tuple[str, ...]:
    if kind == "string":  # Not the reverse: parsers reject a string that is not UTF-8.
        return ("string", "bytes")
    return next((group for group in _SAME_ENCODING if kind in group), (kind,))


def _oneofs(message: DescriptorProto) -> dict[str, set[int]]:
    members: dict[str, set[int]] = {}
    for field in message.field:
        if (index := oneof_of(field)) is not None:
            members.setdefault(message.oneof_decl[index].name, set()).add(field.number)
    return members


class _Comparison:
    """Visits each pair of messages once, so recursive messages terminate."""

    def __init__(self, reader: _Types, writer: _Types, direction: Direction) -> None:
        self._reader = reader
        self._writer = writer
        self._direction = direction
        self._pending = deque((name, name, name.removeprefix(".")) for name in writer.own)

    def run(self) -> Iterator[Incompatibility]:
        direction = self._direction
        visited: set[tuple[str, str]] = set()
        while self._pending:
            read, written, path = self._pending.popleft()
            if (read, written) in visited:
                continue
            visited.add((read, written))
            if read in self._reader.messages:
                yield from self._fields(read, written, path)
                yield from self._oneofs(read, written, path)
            else:
                yield direction.problem(
                    path,
                    f"the message is missing in {direction.reader}, but records may contain it",
                    "keep the message, even if no field uses it",
                    "define the message in a separate schema, and import that",
                )

    def _fields(self, read: str, written: str, path: str) -> Iterator[Incompatibility]:
        direction = self._direction
        readers, writers = self._reader.fields(read), self._writer.fields(written)
        for number, field in sorted((writers | readers).items()):
            reader, writer = readers.get(number), writers.get(number)
            place = f"{path}.{field.name}"
            if _is_required(reader) != _is_required(writer):
                requiring = direction.reader if _is_required(reader) else direction.writer
                is_new = requiring == Direction.BACKWARD.reader
                yield direction.problem(
                    place,
                    f"field {number} is required only in {requiring}",
                    "make it optional" if is_new else "keep it as a required field",
                )
            elif reader is not None and writer is not None:
                yield from self._field(read, reader, written, writer, path=place)

    def _field(
        self,
        read: str,
        reader: FieldDescriptorProto,
        written: str,
        writer: FieldDescriptorProto,
        *,
        path: str,
    ) -> Iterator[Incompatibility]:
        direction = self._direction
        kind, written_kind = self._reader.kind(read, reader), self._writer.kind(written, writer)
        is_renamed = kind == written_kind != "map" and reader.type_name != writer.type_name
        if kind not in _readable_as(written_kind) or is_renamed:
            old, new = direction.old_and_new(
                self._reader.described(read, reader), self._writer.described(written, writer)
            )
            remedy = f"keep {old}, and {_NEW_NUMBER} for {new}"
            others = [one for one in _readable_as(written_kind) if one != written_kind]
            yield direction.problem(
                path,
                f"the type of field {reader.number} changed from {old} to {new}",
                f"{remedy}, or use {' or '.join(others)}" if others else remedy,
                remedy,
            )
        elif kind in ("message", "group", "map"):
            place = path if kind == "map" else reader.type_name.removeprefix(".")
            self._pending.append((reader.type_name, writer.type_name, place))
        elif kind not in _LENGTH_DELIMITED and reader.label != writer.label:
            yield direction.problem(
                path,
                f"field {reader.number} is repeated in only one of the schemas, and repeated "
                "numbers have a different encoding",
                f"keep its label, and {_NEW_NUMBER}",
            )
        elif kind == "enum" and _is_required(reader) and not self._has_all_values(reader, writer):
            yield direction.problem(
                path,
                f"required field {reader.number} can have values in {direction.writer} that its "
                f"enum lacks in {direction.reader}",
                f"keep its type and values, and {_NEW_NUMBER}",
            )

    def _has_all_values(self, reader: FieldDescriptorProto, writer: FieldDescriptorProto) -> bool:
        written = self._writer.enums.get(writer.type_name)
        known = {value.number for value in self._reader.enums[reader.type_name].value}
        return written is not None and all(value.number in known for value in written.value)

    def _oneofs(self, read: str, written: str, path: str) -> Iterator[Incompatibility]:
        direction = self._direction
        names = {field.number: field.name for field in self._writer.messages[written].field}
        written_oneofs = _oneofs(self._writer.messages[written])
        kept = self._reader.fields(read)
        oneof_names = {number: name for name, one in written_oneofs.items() for number in one}
        removed = {name: [n for n in one if n not in kept] for name, one in written_oneofs.items()}
        for name, members in _oneofs(self._reader.messages[read]).items():
            shared = {number for number in members if number in names}
            related = {oneof_names.get(number) for number in shared}
            if len(shared) > 1 and (len(related) > 1 or None in related):
                listed = abbreviated(", ".join(names[number] for number in sorted(shared)))
                yield direction.problem(
                    f"{path}.{name}",
                    f"the fields {listed} share a oneof in {direction.reader}, but "
                    f"{direction.writer} can set several of them, and only one would be read",
                    "add only new fields to a oneof, or move a single field into a new oneof",
                    "keep these fields in the oneof",
                )
                continue
            for written_name in sorted(filter(None, related | {name})):
                for number in sorted(removed.pop(written_name, ())):
                    yield direction.problem(
                        f"{path}.{names[number]}",
                        f"field {number} is not in the oneof {abbreviated(name)} in "
                        f"{direction.reader}, where the oneof would appear to be unset",
                        "keep the field in the oneof, and mark it as deprecated",
                        "add the field outside the oneof",
                    )
