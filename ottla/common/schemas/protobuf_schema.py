"""Parses Protobuf schemas, which Java's clients send as text and Python's as descriptors.

Both become a descriptor, and the identity of a schema is that descriptor printed as text. So the
two forms of one file are the same schema, and comments and the file's name do not count. The
positions of messages do; see :mod:`ottla.common.schemas.protobuf_positions`.
"""

import base64
from collections import defaultdict
from collections.abc import Iterable
from functools import cached_property
from itertools import chain
from typing import Final

from google.protobuf.descriptor import FileDescriptor
from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    FieldDescriptorProto,
    FileDescriptorProto,
)
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError

from ottla.common.schemas.errors import (
    InvalidSchemaError,
    SchemaLimitError,
    abbreviated,
    in_reference,
)
from ottla.common.schemas.model import ResolvedSchema
from ottla.common.schemas.protobuf_dialect import blanked, respellings
from ottla.common.schemas.protobuf_imports import built_in_import
from ottla.common.schemas.protobuf_positions import (
    declared_first,
    messages_by_name,
    with_placeholders,
    without_placeholders,
)
from ottla.common.schemas.protobuf_source import Outline, outline_of
from ottla.common.schemas.protobuf_text import print_file
from ottla.common.schemas.protoc import FILE_NAME, Runner, compile_text

_ENTRY_FIELDS: Final = [
    (1, "key", FieldDescriptorProto.LABEL_OPTIONAL),
    (2, "value", FieldDescriptorProto.LABEL_OPTIONAL),
]


class ProtobufSchema:
    """A valid Protobuf schema."""

    def __init__(self, schema: ResolvedSchema, run: Runner) -> None:
        """Parse it; raises :exc:`InvalidSchemaError`."""
        self._run = run
        self._references = {name: dependency.text for name, dependency in schema.dependencies}
        self._loading: set[str] = set()
        self._declared_entries: set[str] = set()
        """The entries of maps that the file compiled last spells out."""
        self._lost: list[str] = []
        """What the file loaded last has lost by being respelled; it still counts for identity."""
        self._pool = DescriptorPool()
        self._submitted = schema.schema.text
        self.files: dict[str, FileDescriptorProto] = {}
        """The schema's file and all that it imports, each after its own imports."""
        source = _decoded(self._submitted)
        self._source = outline_of(source) if isinstance(source, str) else None
        self._compiled = file = self._loaded(FILE_NAME, source)
        if self._source is not None and not schema.is_stored:
            file = declared_first(file, self._declared_entries)
        self.file = self._add(without_placeholders(file))
        self.descriptor: FileDescriptor = self._pool.FindFileByName(FILE_NAME)

    @cached_property
    def text(self) -> str:
        """The submitted text; printed anew for a descriptor, or if its positions are ambiguous."""
        if self._source is not None and not self._source.is_ambiguous:
            return self._submitted
        file = with_placeholders(self.file)
        text = self._printed(file, normalize=False)
        # The descriptor pool accepts more than the compiler, and this text is what gets stored.
        source = outline_of(text)
        if source.imports != list(file.dependency) or (
            _outline(self._compile(text, source).message_type) != _outline(file.message_type)
        ):
            raise InvalidSchemaError(
                "the descriptor cannot be written as a .proto file; send the schema as text"
            )
        return text

    def canonical_text(self, *, normalize: bool) -> str:
        """Return the schema in one spelling; ``normalize`` also sorts imports and fields."""
        return self._printed(self.file, normalize=normalize)

    def _printed(self, file: FileDescriptorProto, *, normalize: bool) -> str:
        comments = "".join(f"// omitted: {one!a}\n" for one in self._lost)
        return print_file(file, self._pool, normalize=normalize) + comments

    def normalized(self) -> tuple[str, str]:
        """Return the text that a request with ``normalize`` stores, and its canonical text.

        Java's serializer spells out the entries of maps, but does not count them in this case.
        """
        file = self.file
        if self._source is not None and self._source.map_entries:
            file = without_placeholders(declared_first(self._compiled))
        return (
            self._printed(with_placeholders(file), normalize=True),
            self._printed(file, normalize=True),
        )

    def former_text(self, *, normalize: bool) -> str | None:
        """Return the canonical text by the compiler's positions, if they may be different."""
        if self._source is None or not self._source.is_ambiguous:
            return None
        return self._printed(self._compiled, normalize=normalize)

    def serialized(self) -> str:
        """Return the descriptor in base64."""
        return base64.b64encode(self.file.SerializeToString()).decode()

    def _loaded(self, name: str, source: FileDescriptorProto | str) -> FileDescriptorProto:
        """Return a file's descriptor, after adding its imports."""
        self._loading.add(name)
        if isinstance(source, str):
            file = self._compile_leniently(source)
        else:
            self._import_all(source.dependency)
            file, self._lost = source, []
        self._loading.remove(name)
        file.name = name
        file.ClearField("source_code_info")
        return file

    def _import_all(self, paths: Iterable[str]) -> None:
        for path in paths:
            self._import(path)

    def _compile_leniently(self, text: str) -> FileDescriptorProto:
        """Compile the first spelling that is valid, or raise the error of the last."""
        for spelling, lost in chain([(text, list[str]())], respellings(text)):
            outline = outline_of(spelling)
            self._import_all(outline.imports)
            try:
                file, self._lost = self._compile(spelling, outline), lost
            except SchemaLimitError:
                raise
            except InvalidSchemaError as error:
                failure = error
            else:
                return file
        raise failure

    def _add(self, file: FileDescriptorProto) -> FileDescriptorProto:
        try:
            self._pool.AddSerializedFile(file.SerializeToString())
        except (TypeError, ValueError) as error:
            raise InvalidSchemaError(
                f"the schema is not valid Protobuf: {abbreviated(str(error))}"
            ) from None
        self.files[file.name] = file
        return file

    def _import(self, path: str) -> None:
        if path in self.files:
            return
        shown = abbreviated(repr(path))
        if path in self._loading:
            raise InvalidSchemaError(f"the import {shown} forms a cycle; remove it")
        if path in self._references:
            with in_reference(path):
                self._add(self._loaded(path, _decoded(self._references[path])))
        elif isinstance(path, str) and (source := built_in_import(path)) is not None:
            self._add(self._loaded(path, source))
        else:
            raise InvalidSchemaError(
                f"the import {shown} is neither built in nor a reference; register that file "
                "under a subject, and add a reference with this name"
            )

    def _compile(self, text: str, outline: Outline) -> FileDescriptorProto:
        needed = set(outline.imports)
        for file in reversed(self.files.values()):
            if file.name in needed:
                needed.update(file.dependency)
        files = [file for file in self.files.values() if file.name in needed]
        # The compiler rejects the option map_entry.
        file = compile_text(blanked(text, outline.map_entries.values()), files, self._run)
        self._declared_entries = _mark_map_entries(file, outline.map_entries)
        return file


def _mark_map_entries(file: FileDescriptorProto, names: Iterable[str]) -> set[str]:
    """Make these messages what the compiler would create for a map; return their new names."""
    messages, package = messages_by_name(file), f".{file.package}".rstrip(".")
    users, marked = defaultdict(list), set()
    for owner, message in messages.items():
        for field in message.field:
            users[field.type_name].append((owner, field))
    for name in names:
        entry, used = messages.get(name, DescriptorProto()), users[package + name]
        shape = sorted((one.number, one.name, one.label) for one in entry.field)
        if shape != _ENTRY_FIELDS or [(owner, one.label) for owner, one in used] != [
            (name.rpartition(".")[0], FieldDescriptorProto.LABEL_REPEATED)
        ]:
            raise InvalidSchemaError(
                f"{abbreviated(name[1:] or 'the file')} has the option map_entry, but is not a "
                "nested message with key = 1 and value = 2 that one repeated field uses; remove "
                "the option, or write map<KEY, VALUE>"
            )
        owner, field = used[0]
        entry.name = "".join(w[:1].upper() + w[1:] for w in field.name.split("_")) + "Entry"
        field.type_name = f"{package}{owner}.{entry.name}"
        marked.add(f"{owner}.{entry.name}")
        entry.options.map_entry = True
        entry.field.sort(key=lambda one: one.number)
    return marked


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
    except DecodeError, UnicodeDecodeError:
        raise InvalidSchemaError(
            "the schema is not valid Protobuf; send the text of a .proto file, or a "
            "FileDescriptorProto in base64"
        ) from None


def _outline(messages: Iterable[DescriptorProto]) -> list[object]:
    """Return what records depend on: the positions of messages, and the numbers of fields."""
    return [
        None
        if one.options.map_entry
        else (one.name, {each.number: each.name for each in one.field}, _outline(one.nested_type))
        for one in messages
    ]
