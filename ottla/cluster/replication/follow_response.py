"""A ``FollowResponse`` as bytes, without passing its batches through protobuf.

protobuf would copy them three times on their way out and twice on their way in; here they are
copied once. The bytes are ordinary protobuf, which allows fields in any order: ``records`` comes
first in each partition. Whatever is laid out otherwise, as by 0.1.0, is left to protobuf.
"""

from __future__ import annotations

from typing import Final, TypeAlias

from google.protobuf.message import DecodeError

from ottla.cluster.partitions.recent_appends import Scattered
from ottla.model.errors import CorruptMessageError
from ottla.v1.replication_pb2 import FollowedPartition, FollowResponse
from ottla.wire.malformed import MalformedError
from ottla.wire.varint import put_uvarint, read_uvarint

Response: TypeAlias = list[tuple[FollowedPartition, bytes | memoryview | Scattered]]
"""For each partition the other fields, and the batches."""
Received: TypeAlias = list[tuple[FollowedPartition, bytes | memoryview]]

_WITH_LENGTH: Final = 2
_PARTITION_TAG: Final = FollowResponse.PARTITIONS_FIELD_NUMBER << 3 | _WITH_LENGTH
_RECORDS_TAG: Final = FollowedPartition.RECORDS_FIELD_NUMBER << 3 | _WITH_LENGTH


def encode(response: Response) -> bytes:
    """Return the message."""
    parts: list[bytes | bytearray | memoryview] = []
    for followed, records in response:
        rest = followed.SerializeToString()
        size_bytes = len(records)
        inner = _field_start(_RECORDS_TAG, size_bytes)
        outer = _field_start(_PARTITION_TAG, len(inner) + size_bytes + len(rest))
        buffers = records.buffers if isinstance(records, Scattered) else (records,)
        parts += (outer, inner, *buffers, rest)
    return b"".join(parts)


def decode(message: bytes) -> Received:
    """Take a message apart; :exc:`CorruptMessageError` if it is none."""
    try:
        try:
            return _split(memoryview(message))
        except (MalformedError, IndexError):
            return [(each, each.records) for each in FollowResponse.FromString(message).partitions]
    except DecodeError as error:
        raise CorruptMessageError(f"the leader's message cannot be read: {error}") from None


def _split(message: memoryview) -> Received:
    response: Received = []
    while message:
        partition, message = _first_field(_PARTITION_TAG, message)
        records, rest = _first_field(_RECORDS_TAG, partition)
        response.append((FollowedPartition.FromString(bytes(rest)), records))
    return response


def _field_start(tag: int, size_bytes: int) -> bytearray:
    start = bytearray((tag,))
    put_uvarint(start, size_bytes)
    return start


def _first_field(tag: int, message: memoryview) -> tuple[memoryview, memoryview]:
    """Return its content, and what follows it."""
    size_bytes, start = read_uvarint(message, 1)
    end = start + size_bytes
    if message[0] != tag or end > len(message):
        raise MalformedError("the message is laid out in another way")
    return message[start:end], message[end:]
