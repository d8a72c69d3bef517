"""A round as a ``FollowResponse``; ``replication.proto`` defines the layout.

Its parts are in the journal's format, so neither the leader nor a follower converts them.
"""

from collections.abc import Iterator
from struct import Struct
from struct import error as StructError  # noqa: N812
from typing import Final

from ottla.common.record.checksum import crc32c
from ottla.common.runtime.files import Buffer
from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.varint import put_uvarint, read_uvarint
from ottla.model.errors import CorruptMessageError
from ottla.model.ids import Offset
from ottla.v1.replication_pb2 import FollowResponse

ROUND_ROW: Final = Struct("<IIq")
"""Handle, generation, high watermark."""

type RoundRow = tuple[int, int, Offset]

WITH_LENGTH: Final = 2
"""Protobuf's wire type of a field of bytes."""

_ROUND: Final = Struct("<QI")
_CHECKSUM: Final = Struct("<I")
_ROUND_TAG: Final = FollowResponse.ROUND_FIELD_NUMBER << 3 | WITH_LENGTH


def bytes_field(tag: int, buffers: list[Buffer]) -> list[Buffer]:
    """Return the buffers of a protobuf field of bytes."""
    start = bytearray((tag,))
    put_uvarint(start, sum(map(len, buffers)))
    return [start, *buffers]


def encode_round(number: int, rows: list[bytes], body: bytes) -> bytes:
    """Return the ``FollowResponse`` of a round, from rows of ``ROUND_ROW`` and its parts."""
    table = b"".join([_ROUND.pack(number, len(rows)), *rows])
    checksum = _CHECKSUM.pack(crc32c(body, crc32c(table)))
    return b"".join(bytes_field(_ROUND_TAG, [checksum, table, body]))


def is_round(message: Buffer) -> bool:
    """Whether a response is a round."""
    return bool(message) and message[0] == _ROUND_TAG


def decode_round(message: Buffer) -> tuple[int, Iterator[RoundRow], memoryview]:
    """Return a round's number, rows and parts; :exc:`CorruptMessageError` if it is damaged."""
    view = memoryview(message)
    try:
        _, position = read_uvarint(view, 1)
        (checksum,) = _CHECKSUM.unpack_from(view, position)
        content = view[position + _CHECKSUM.size :]
        number, count = _ROUND.unpack_from(content)
    except (MalformedError, StructError, IndexError) as error:
        raise CorruptMessageError(f"the leader's round cannot be parsed: {error}") from None
    body_at = _ROUND.size + count * ROUND_ROW.size
    if crc32c(content) != checksum or body_at > len(content):
        raise CorruptMessageError("the leader's round does not match its checksum")
    # A copy: Python can crash when it collects a cycle with such an iterator over a view.
    table = bytes(content[_ROUND.size : body_at])
    return number, ROUND_ROW.iter_unpack(table), content[body_at:]
