"""The wire format: how a key or value names its schema.

::

    0x00  id (4 bytes, big-endian)  [message path]  data

Only Protobuf has the message path: the number of indexes and then each index, as zigzag varints,
which lead from the file to the message. A single zero stands for the file's first message.

Alternatively the header ``__key_schema_id`` or ``__value_schema_id`` has everything before the
data, usually with ``0x01`` and a GUID of 16 bytes in place of ``0x00`` and the id.

Other data can begin with a zero, too, such as a big-endian integer. So a frame is only a claim,
which holds if the registry has the id and the data matches that schema to its last byte.
"""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Final, Literal, NamedTuple
from uuid import UUID

from ottla.common.record import varint
from ottla.common.record.builder import Headers
from ottla.common.schemas.codec.base import DEPTH_MAX, SchemaMismatchError
from ottla.model.errors import InvalidRecordError

if TYPE_CHECKING:
    from ottla.common.record.filters import Content

type SchemaId = int | UUID
type Part = Literal["key", "value"]

ID_HEADERS: Final = {"key": "__key_schema_id", "value": "__value_schema_id"}

_ID_END: Final = 5
_GUID_END: Final = 17
_ID_MAX: Final = 2**31 - 1


class Frame(NamedTuple):
    """A key or value that names a schema."""

    schema_id: SchemaId
    body: bytes
    """The data, after the message path if there is one."""


def frame_of(content: bytes | None, headers: Headers = (), part: Part = "value") -> Frame | None:
    """Return the schema id and the body of a key or value; ``None`` if it names no schema."""
    if content is None:
        return None
    for name, header in reversed(headers):
        if name == ID_HEADERS[part] and header:
            if header[0] == 1 and len(header) >= _GUID_END:
                return Frame(UUID(bytes=header[1:_GUID_END]), header[_GUID_END:] + content)
            if frame := _prefixed(header):
                return Frame(frame.schema_id, frame.body + content)
    return _prefixed(content)


def has_frames(records: Iterable[Content]) -> bool:
    """Return whether any record names a schema. This is much faster than decoding each."""
    return any(
        frame_of(record.value, record.headers) or frame_of(record.key, record.headers, "key")
        for record in records
    )


def key_form(key: bytes) -> int:
    """Return the schema id with which a key begins, or 0."""
    frame = _prefixed(key)
    return 0 if frame is None else int(frame.schema_id)


def _prefixed(content: bytes) -> Frame | None:
    if len(content) < _ID_END or content[0]:
        return None
    schema_id = int.from_bytes(content[1:_ID_END])
    return Frame(schema_id, content[_ID_END:]) if 0 < schema_id <= _ID_MAX else None


def looks_like_json(content: bytes) -> bool:
    """Return whether to try plain JSON first, although a header names a schema.

    That needs no registry, and programs that transform records often copy their headers.
    """
    return content[:1] in (b"{", b"[")


def prefix_of(schema_id: int) -> bytes:
    """Return the bytes that precede the body."""
    return schema_id.to_bytes(_ID_END)


def encode_message_path(indexes: Sequence[int]) -> bytes:
    """Return the bytes that select a Protobuf message."""
    if list(indexes) == [0]:
        return b"\0"
    return b"".join(map(varint.encode, (len(indexes), *indexes)))


def split_message_path(body: bytes) -> tuple[Sequence[int], bytes]:
    """Return the indexes of a Protobuf message, and its data."""
    if body[:1] == b"\0":
        return (0,), body[1:]
    indexes = []
    try:
        count, position = varint.read_signed(body, 0, varint.VARINT_BITS)
        for _ in range(count if count <= DEPTH_MAX else 0):
            index, position = varint.read_signed(body, position, varint.VARINT_BITS)
            indexes.append(index)
    except IndexError, InvalidRecordError:
        indexes = []
    if not indexes or min(indexes) < 0:
        raise SchemaMismatchError("the data does not begin with a valid Protobuf message path")
    return tuple(indexes), body[position:]
