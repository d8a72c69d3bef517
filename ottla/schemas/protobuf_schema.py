"""Parses Protobuf schemas, which Java's clients send as text and Python's as descriptors.

Both become a descriptor, and the identity of a schema is that descriptor printed as text. So the
two forms of one file are the same schema, and comments and the file's name do not count.
"""

from __future__ import annotations

import base64
from collections.abc import Iterable
from functools import cached_property

from google.protobuf.descriptor import FileDescriptor
from google.protobuf.descriptor_pb2 import DescriptorProto, FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError

from ottla.schemas.errors import InvalidSchemaError, abbreviated, in_reference
from ottla.schemas.model import ResolvedSchema
from ottla.schemas.protobuf_imports import built_in_import
from ottla.schemas.protobuf_text import print_file
from ottla.schemas.protoc import FILE_NAME, Runner, compile_text, imports_of


class ProtobufSchema:
    """A valid Protobuf schema."""

    def __init__(self, schema: ResolvedSchema, run: Runner) -> None:
        """Parse it; raises :exc:`InvalidSchemaError`."""
        self._run = run
        self._references = {name: dependency.text for name, dependency in schema.dependencies}
        self._loading: set[str] = set()
        self._pool = DescriptorPool()
        self._submitted = schema.schema.text
        self.files: dict[str, FileDescriptorProto] = {}
        """The schema's file and all that it imports, each after its own imports."""
        source = _decoded(self._submitted)
        self._is_text = isinstance(source, str)
        self.file = self._add(FILE_NAME, source)
        self.descriptor: FileDescriptor = self._pool.FindFileByName(FILE_NAME)

    @cached_property
    def text(self) -> str:
        """The submitted text, or the text of the submitted descriptor."""
        if self._is_text:
            return self._submitted
        text = self.canonical_text(normalize=False)
        # The descriptor pool accepts more than the compiler, and this text is what gets stored.
        if imports_of(text) != list(self.file.dependency) or (
            _outline(self._compile(text, self.file.dependency).message_type)
            != _outline(self.file.message_type)
        ):
            raise InvalidSchemaError(
                "the descriptor cannot be written as a .proto file; send the schema as text"
            )
        return text

    def canonical_text(self, *, normalize: bool) -> str:
        """Return the schema in one spelling; ``normalize`` also sorts imports and fields."""
        return print_file(self.file, self._pool, normalize=normalize)

    def serialized(self) -> str:
        """Return the descriptor in base64."""
        return base64.b64encode(self.file.SerializeToString()).decode()

    def _add(self, name: str, source: FileDescriptorProto | str) -> FileDescriptorProto:
        imports = imports_of(source) if isinstance(source, str) else list(source.dependency)
        self._loading.add(name)
        for path in imports:
            self._import(path)
        self._loading.remove(name)
        file = self._compile(source, imports) if isinstance(source, str) else source
        file.name = name
        file.ClearField("source_code_info")
        try:
            self._pool.AddSerializedFile(file.SerializeToString())
        except (TypeError, ValueError) as error:
            raise InvalidSchemaError(
                f"the schema is not valid Protobuf: {abbreviated(str(error))}"
            ) from None
        self.files[name] = file
        return file

    def _import(self, path: str) -> None:
        if path in self.files:
            return
        shown = abbreviated(repr(path))
        if path in self._loading:
            raise InvalidSchemaError(f"the import {shown} forms a cycle; remove it")
        if path in self._references:
            with in_reference(path):
                self._add(path, _decoded(self._references[path]))
        elif isinstance(path, str) and (source := built_in_import(path)) is not None:
            self._add(path, source)
        else:
            raise InvalidSchemaError(
                f"the import {shown} is neither built in nor a reference; register that file "
                "under a subject, and add a reference with this name"
            )

    def _compile(self, text: str, imports: Iterable[str]) -> FileDescriptorProto:
        needed = set(imports)
        for file in reversed(self.files.values()):
            if file.name in needed:
                needed.update(file.dependency)
        files = [file for file in self.files.values() if file.name in needed]
        return compile_text(text, files, self._run)


def _decoded(text: str) -> FileDescriptorProto | str:
    """Return the descriptor that ``text`` holds, or ``text`` itself if it is not base64."""
    if not text.strip():
        raise InvalidSchemaError("the schema is empty; send the text of a .proto file")
    try:
        data = base64.b64decode(text.strip().replace("\r", "").replace("\n", ""), validate=True)
    except ValueError:
        return text
    try:
        return FileDescriptorProto.FromString(data)
    except (DecodeError, UnicodeDecodeError):
        raise InvalidSchemaError(
            "the schema is not valid Protobuf; send the text of a .proto file, or a "
            "FileDescriptorProto in base64"
        ) from None


def _outline(messages: Iterable[DescriptorProto]) -> list[object]:
    """Return what records depend on: the positions of messages, and the numbers of fields."""
    return [
        (one.name, {field.number: field.name for field in one.field}, _outline(one.nested_type))
        for one in messages
    ]
