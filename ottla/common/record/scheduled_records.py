"""Scheduled records as ``__scheduled_records`` stores them.

The broker rewrites each request (:mod:`ottla.common.record.schedule_headers`) before it appends
it::

    key      target topic, "/", schedule id
    value    version (1 byte), due time (8 bytes), then as a MessagePack array:
             topic id, partition or nil, key, value, headers, and the delay if there is one

The key includes the target, so a request can only replace or cancel records for a topic that its
sender may write to. A tombstone means cancelled or delivered.
"""

import struct
from collections.abc import Sequence
from typing import Final

import msgspec
from msgspec import Struct

from ottla.common.record import schedule_headers
from ottla.common.record.builder import Headers

_VERSION: Final = 0
_PREFIX: Final = struct.Struct(">BQ")


class Payload(Struct, frozen=True, array_like=True):
    """What is delivered, and where."""

    topic_id: bytes
    partition: int | None
    key: bytes | None
    value: bytes | None
    headers: Sequence[tuple[str, bytes | None]]
    delay_ms: int | None = None
    """The requested delay, if no due time was specified."""

    def delivered_headers(self, stored_key: bytes) -> Headers:
        """Return the headers with the schedule's id, by which consumers recognise a duplicate."""
        return [*self.headers, (schedule_headers.ID, stored_key.partition(b"/")[2])]


_DECODER: Final = msgspec.msgpack.Decoder(Payload)


def stored_key(topic: str, schedule_id: bytes) -> bytes:
    """Return the key of a scheduled record. No topic's name contains the separator."""
    return b"%s/%s" % (topic.encode(), schedule_id)


def stored_value(due_ms: int, payload: Payload) -> bytes:
    """Return the value of a scheduled record."""
    fields = payload if payload.delay_ms is not None else msgspec.structs.astuple(payload)[:-1]
    return _PREFIX.pack(_VERSION, due_ms) + msgspec.msgpack.encode(fields)


def due_ms_of(value: bytes | None) -> int | None:
    """Return when a stored record is due; ``None`` for a tombstone, or a value of another kind."""
    if value is None or len(value) < _PREFIX.size or value[0] != _VERSION:
        return None
    return int(_PREFIX.unpack_from(value)[1])


def payload_of(value: bytes | None) -> Payload | None:
    """Return what a stored record delivers; ``None`` if it is not a scheduled record."""
    try:
        return _DECODER.decode(memoryview(value or b"")[_PREFIX.size :])
    except msgspec.DecodeError, UnicodeDecodeError:
        return None
