"""Prints a Protobuf descriptor as a ``.proto`` file that compiles to the same descriptor.

A record names its message by position, so messages keep their order, even in the normal form. That
includes the messages which the compiler creates for maps and groups where their fields stand.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import groupby
from typing import Any, Final

from google.protobuf import message_factory, text_encoding, text_format
from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    Edition,
    EnumDescriptorProto,
    FieldDescriptorProto,
    FileDescriptorProto,
    ServiceDescriptorProto,
)
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError, Message

from ottla.common.schemas.errors import InvalidSchemaError

_Field: Final = FieldDescriptorProto
_VISIBILITIES: Final = {1: "local ", 2: "export "}


def print_file(file: FileDescriptorProto, pool: DescriptorPool, *, normalize: bool) -> str:
    """Return the text of ``file``. ``pool`` has the file and its imports."""
    return "\n".join(_Printer(file, pool, normalize=normalize).lines()) + "\n"


def type_name(field: FieldDescriptorProto) -> str:
    """Return a field's scalar type, or the full name of its message or enum."""
    return field.type_name or _Field.Type.Name(field.type).removeprefix("TYPE_").lower()


def oneof_of(field: FieldDescriptorProto) -> int | None:
    """Return the index of a field's oneof, except the implicit one of proto3's ``optional``."""
    is_member = field.HasField("oneof_index") and not field.proto3_optional
    return field.oneof_index if is_member else None


def _string(value: str | bytes) -> str:
    data = value.encode() if isinstance(value, str) else value
    return f'"{text_encoding.CEscape(data, as_utf8=False)}"'


def _block(head: str, body: Iterable[str]) -> list[str]:
    return [f"{head} {{", *(f"  {line}" for line in body), "}"]


def _range(first: int, last: int) -> str:
    return str(first) if first == last else f"{first} to {last}"


def _default_json_name(name: str) -> str:
    first, *others = name.split("_")
    return first + "".join(word[:1].upper() + word[1:] for word in others)


def _visibility(declaration: Message) -> str:
    return _VISIBILITIES.get(getattr(declaration, "visibility", 0), "")


class _Scope:
    """The messages of a file or message: declared ones, and those that its fields imply."""

    def __init__(
        self, messages: Sequence[DescriptorProto], fields: Iterable[FieldDescriptorProto], name: str
    ) -> None:
        self.name = name
        groups = {field.type_name for field in fields if field.type == _Field.TYPE_GROUP}
        self._implied = {
            f"{name}.{message.name}": message
            for message in messages
            if message.options.map_entry or f"{name}.{message.name}" in groups
        }
        self._unprinted = deque(messages)

    def implied_by(self, field: FieldDescriptorProto) -> DescriptorProto | None:
        message = self._implied.get(field.type_name)
        if message is not None and (message.options.map_entry or field.type == _Field.TYPE_GROUP):
            return message
        return None

    def take_before(self, fields: Iterable[FieldDescriptorProto]) -> Iterator[DescriptorProto]:
        """Yield the declared messages that precede the positions which these fields will fill."""
        count = sum(self.implied_by(field) is not None for field in fields)
        while count and self._unprinted:
            message = self._unprinted.popleft()
            if f"{self.name}.{message.name}" in self._implied:
                count -= 1
            else:
                yield message

    def take_rest(self) -> list[DescriptorProto]:
        return [one for one in self._unprinted if f"{self.name}.{one.name}" not in self._implied]


class _Printer:
    def __init__(self, file: FileDescriptorProto, pool: DescriptorPool, *, normalize: bool) -> None:
        self._file = file
        self._pool = pool
        self._normalize = normalize
        self._syntax = file.syntax or "proto2"

    def lines(self) -> Iterator[str]:
        file = self._file
        if self._syntax == "editions":
            yield f'edition = "{Edition.Name(file.edition).removeprefix("EDITION_")}";'
        else:
            yield f"syntax = {_string(self._syntax)};"
        if file.package:
            yield f"package {file.package};"
        scope = _Scope(file.message_type, file.extension, f".{file.package}".rstrip("."))
        sections = [
            self._imports(),
            self._option_statements(file),
            self._extensions(file.extension, scope),
            *(self._message(message, scope) for message in scope.take_rest()),
            *self._sorted([self._enum(enum) for enum in file.enum_type]),
            *self._sorted([self._service(service) for service in file.service]),
        ]
        for section in filter(None, sections):
            yield ""
            yield from section

    def _sorted(self, items: list[Any]) -> list[Any]:
        return sorted(items) if self._normalize else items

    def _imports(self) -> list[str]:
        file = self._file
        if getattr(file, "option_dependency", None):
            raise InvalidSchemaError('"import option" is not supported; use a plain import')
        kinds = dict.fromkeys(file.public_dependency, "public ")
        kinds |= dict.fromkeys(file.weak_dependency, "weak ")
        imports = enumerate(file.dependency)
        return self._sorted([f"import {kinds.get(i, '')}{_string(path)};" for i, path in imports])

    def _message(self, message: DescriptorProto, scope: _Scope) -> list[str]:
        head = f"{_visibility(message)}message {message.name}"
        return _block(head, self._body(message, scope))

    def _body(self, message: DescriptorProto, outer: _Scope) -> Iterator[str]:
        name = f"{outer.name}.{message.name}"
        scope = _Scope(message.nested_type, [*message.field, *message.extension], name)
        yield from self._option_statements(message)
        fields = list(message.field)
        if self._normalize:
            fields.sort(key=lambda field: field.number)
        members: dict[tuple[int | None, int], list[FieldDescriptorProto]] = {}
        for field in fields:
            oneof = oneof_of(field)
            members.setdefault((oneof, field.number if oneof is None else 0), []).append(field)
        for (oneof, _), group in members.items():
            for nested in scope.take_before(group):
                yield from self._message(nested, scope)
            lines = [line for field in group for line in self._field(field, scope)]
            if oneof is not None:
                declaration = message.oneof_decl[oneof]
                options = self._option_statements(declaration)
                lines = _block(f"oneof {declaration.name}", options + lines)
            yield from lines
        yield from self._extensions(message.extension, scope)
        for nested in scope.take_rest():
            yield from self._message(nested, scope)
        for lines in self._sorted([self._enum(enum) for enum in message.enum_type]):
            yield from lines
        for one in message.extension_range:
            yield f"extensions {_range(one.start, one.end - 1)}{self._option_list(one)};"
        ranges = [(one.start, one.end - 1) for one in message.reserved_range]
        yield from self._reserved(ranges, message.reserved_name)

    def _reserved(self, ranges: list[tuple[int, int]], names: Iterable[str]) -> Iterator[str]:
        if ranges:
            yield f"reserved {', '.join(_range(*one) for one in self._sorted(ranges))};"
        if shown := [name if self._syntax == "editions" else _string(name) for name in names]:
            yield f"reserved {', '.join(map(str, self._sorted(shown)))};"

    def _extensions(self, fields: Sequence[FieldDescriptorProto], scope: _Scope) -> list[str]:
        lines: list[str] = []
        for extendee, run in groupby(fields, key=lambda field: field.extendee):
            body: list[str] = []
            for field in run:
                if preceding := list(scope.take_before([field])):
                    lines += _block(f"extend {extendee}", body) if body else []
                    lines += [line for one in preceding for line in self._message(one, scope)]
                    body = []
                body += self._field(field, scope)
            lines += _block(f"extend {extendee}", body)
        return lines

    def _field(self, field: FieldDescriptorProto, scope: _Scope) -> list[str]:
        settings = []
        if field.HasField("default_value"):
            value = field.default_value
            if field.type == _Field.TYPE_STRING:
                value = _string(value)
            elif field.type == _Field.TYPE_BYTES:
                value = f'"{value}"'  # A descriptor holds it escaped.
            settings.append(f"default = {value}")
        if field.HasField("json_name") and field.json_name != _default_json_name(field.name):
            settings.append(f"json_name = {_string(field.json_name)}")
        tail = f"= {field.number}{self._option_list(field, settings)}"
        implied = scope.implied_by(field)
        if implied is None:
            return [f"{self._label(field)}{type_name(field)} {field.name} {tail};"]
        if implied.options.map_entry:
            return [f"map<{', '.join(map(type_name, implied.field))}> {field.name} {tail};"]
        head = f"{self._label(field)}group {implied.name} {tail}"
        return _block(head, self._body(implied, scope))

    def _label(self, field: FieldDescriptorProto) -> str:
        if field.label == _Field.LABEL_REPEATED:
            return "repeated "
        if field.label == _Field.LABEL_REQUIRED:
            return "required "
        is_explicit = self._syntax == "proto2" and oneof_of(field) is None
        return "optional " if is_explicit or field.proto3_optional else ""

    def _enum(self, enum: EnumDescriptorProto) -> list[str]:
        values = list(enum.value)
        if self._normalize:  # The first value is the default, so it stays first.
            values[1:] = sorted(values[1:], key=lambda value: value.number)
        ranges = [(one.start, one.end) for one in enum.reserved_range]
        body = [
            *self._option_statements(enum),
            *(f"{value.name} = {value.number}{self._option_list(value)};" for value in values),
            *self._reserved(ranges, enum.reserved_name),
        ]
        return _block(f"{_visibility(enum)}enum {enum.name}", body)

    def _service(self, service: ServiceDescriptorProto) -> list[str]:
        body = self._option_statements(service)
        for method in service.method:
            request = "stream " * method.client_streaming + method.input_type
            response = "stream " * method.server_streaming + method.output_type
            head = f"rpc {method.name}({request}) returns ({response})"
            options = self._option_statements(method)
            body += _block(head, options) if options else [f"{head};"]
        return _block(f"service {service.name}", body)

    def _option_statements(self, declaration: Message) -> list[str]:
        return [f"option {option};" for option in self._options(declaration)]

    def _option_list(self, declaration: Message, settings: Sequence[str] = ()) -> str:
        options = [*settings, *self._options(declaration)]
        return f" [{', '.join(options)}]" if options else ""

    def _options(self, declaration: Any) -> Iterator[str]:  # noqa: ANN401 -- any descriptor
        if not (data := declaration.options.SerializePartialToString()):
            return
        kind = declaration.options.DESCRIPTOR
        with suppress(KeyError):  # The schema's pool has it if the schema can have custom options.
            kind = self._pool.FindMessageTypeByName(kind.full_name)
        options = message_factory.GetMessageClass(kind)()
        try:
            options.MergeFromString(data)
        except DecodeError:
            raise _undefined_option(declaration) from None
        size_bytes = len(options.SerializePartialToString())
        options.DiscardUnknownFields()
        if len(options.SerializePartialToString()) != size_bytes:
            raise _undefined_option(declaration)
        for field, content in sorted(options.ListFields(), key=lambda pair: pair[0].number):
            name = f"(.{field.full_name})" if field.is_extension else field.name
            is_single = isinstance(content, Message | str | bytes | int | float)
            for value in [content] if is_single else content:
                yield f"{name} = {self._value(field, value)}"

    def _value(self, field: Any, value: object) -> str:  # noqa: ANN401 -- of any implementation
        if isinstance(value, Message):
            text = text_format.MessageToString(
                value, as_one_line=True, as_utf8=False, descriptor_pool=self._pool
            )
            return f"{{ {text} }}"
        if isinstance(value, str | bytes):
            return _string(value)
        if field.enum_type is not None and value in field.enum_type.values_by_number:
            return str(field.enum_type.values_by_number[value].name)
        return repr(value).lower()


def _undefined_option(declaration: object) -> InvalidSchemaError:
    name = getattr(declaration, "name", "an extension range")
    return InvalidSchemaError(
        f"an option of {name} does not match any definition; import the file that defines it"
    )
