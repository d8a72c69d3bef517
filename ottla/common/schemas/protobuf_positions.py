"""The positions of messages in a Protobuf file, by which a record names its message.

A map or a group implies a message. In a descriptor it has a position like any other, and clients
that register descriptors count it. Clients that register text count only the messages that the text
declares. The two agree if implied messages come last. So compiled text is rearranged that way, and
a descriptor is printed that way, with an empty placeholder wherever an implied message was.
"""

from collections.abc import Container, Iterable, Iterator
from typing import Any, Final

from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    FieldDescriptorProto,
    FileDescriptorProto,
)

PLACEHOLDER_SUFFIX: Final = "_Placeholder"

type _Messages = Any
"""The repeated field with the messages of a file or message."""


def declared_first(file: FileDescriptorProto, declared: Container[str] = ()) -> FileDescriptorProto:
    """Return the file with implied messages last. ``declared`` names entries that stay in place."""
    arranged = _copy(file)
    for scope, messages, implied in _scopes(arranged):
        last = {name for name in implied if f"{scope}.{name}" not in declared}
        messages.sort(key=lambda message: message.name in last)
    return arranged


def with_placeholders(file: FileDescriptorProto) -> FileDescriptorProto:
    """Return the file with implied messages last, and every other message at its position."""
    arranged = _copy(file)
    for _, messages, implied in _scopes(arranged):
        end = max((i for i, one in enumerate(messages) if one.name not in implied), default=0)
        if held := {one.name for one in messages[:end]} & implied:
            early = [
                DescriptorProto(name=one.name + PLACEHOLDER_SUFFIX) if one.name in held else one
                for one in messages[: end + 1]
            ]
            _replace(messages, [*early, *(one for one in messages if one.name in implied)])
    return arranged


def without_placeholders(file: FileDescriptorProto) -> FileDescriptorProto:
    """The reverse of :func:`with_placeholders`."""
    arranged = _copy(file)
    for _, messages, implied in _scopes(arranged):
        meant = {one.name + PLACEHOLDER_SUFFIX: one for one in messages if one.name in implied}
        empty = {one.name for one in messages if one == DescriptorProto(name=one.name)}
        if held := {name: meant[name] for name in meant.keys() & empty}:
            moved = {one.name for one in held.values()}
            _replace(messages, (held.get(m.name, m) for m in messages if m.name not in moved))
    return arranged


def path_in(file: FileDescriptorProto, full_name: str) -> list[int]:
    """Return the positions that lead from a file to one of its messages."""
    path, messages = [], file.message_type
    for name in f".{full_name}".removeprefix(f".{file.package}".rstrip(".")).split(".")[1:]:
        path.append([one.name for one in messages].index(name))
        messages = messages[path[-1]].nested_type
    return path


def messages_by_name(file: FileDescriptorProto) -> dict[str, DescriptorProto]:
    """Return all messages by their names below the package, with a leading dot."""
    return {f"{scope}.{one.name}": one for scope, messages, _ in _scopes(file) for one in messages}


def _scopes(file: FileDescriptorProto) -> Iterator[tuple[str, _Messages, set[str]]]:
    """Yield the name of each scope, its messages, and the names of the implied ones."""
    package = f".{file.package}".rstrip(".")
    pending: list[tuple[str, _Messages, list[FieldDescriptorProto]]] = [
        ("", file.message_type, list(file.extension))
    ]
    for scope, messages, fields in pending:
        groups = {one.type_name for one in fields if one.type == FieldDescriptorProto.TYPE_GROUP}
        implied = {
            one.name
            for one in messages
            if one.options.map_entry or f"{package}{scope}.{one.name}" in groups
        }
        yield scope, messages, implied
        pending += [
            (f"{scope}.{one.name}", one.nested_type, [*one.field, *one.extension])
            for one in messages
        ]


def _copy(file: FileDescriptorProto) -> FileDescriptorProto:
    copy = FileDescriptorProto()
    copy.CopyFrom(file)
    return copy


def _replace(messages: _Messages, others: Iterable[DescriptorProto]) -> None:
    copies = DescriptorProto(nested_type=others).nested_type
    del messages[:]
    messages.extend(copies)
