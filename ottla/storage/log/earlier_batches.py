"""What a producer snapshot leaves out: the batches before each producer's last one.

Kafka's ``.snapshot`` has one batch per producer. A client may have five in flight, and after a
broker restart it retries the unacknowledged ones, oldest first. So the earlier batches, if there
are any, are stored next to each snapshot in a ``.producers`` file, which Kafka ignores.

    int16 version = 1 | uint32 CRC-32C of what follows
    uint32 CRC-32C of the snapshot that it belongs to
    entries, by producer and in the order of their offsets:
    int64 producer id, int32 last sequence, int64 last offset, int32 offset delta, int64 timestamp

A file that does not match its snapshot is ignored.
"""

from collections.abc import Iterable, Sequence
from struct import Struct
from typing import Final, NamedTuple

from ottla.common.record.checksum import crc32c

VERSION: Final = 1
_PREFIX: Final = Struct(">hI")
_SNAPSHOT: Final = Struct(">I")
_ENTRY: Final = Struct(">qiqiq")


class EarlierBatch(NamedTuple):
    """A batch that its producer may send again although it has sent others since."""

    producer_id: int
    last_sequence: int
    last_offset: int
    offset_delta: int
    timestamp_ms: int


def encode_earlier(batches: Iterable[EarlierBatch], *, snapshot: bytes) -> bytes:
    """Write the file's content; empty if there are no batches."""
    entries = b"".join(_ENTRY.pack(*batch) for batch in batches)
    if not entries:
        return b""
    body = _SNAPSHOT.pack(crc32c(snapshot)) + entries
    return _PREFIX.pack(VERSION, crc32c(body)) + body


def decode_earlier(content: bytes, *, snapshot: bytes | None) -> Sequence[EarlierBatch]:
    """Read the file's content; without a ``snapshot`` whatever one it belongs to.

    Raises :exc:`ValueError` with the reason, if it is damaged or belongs to another snapshot.
    """
    if not content:
        return ()
    if len(content) < _PREFIX.size + _SNAPSHOT.size:
        raise ValueError(f"{len(content)} bytes is too short for a file of producer batches")
    version, crc = _PREFIX.unpack_from(content)
    if version != VERSION:
        raise ValueError(f"version {version} is not supported, only {VERSION}")
    body = memoryview(content)[_PREFIX.size :]
    if crc32c(body) != crc:
        raise ValueError(f"the checksum is {crc32c(body):#010x}, but the file says {crc:#010x}")
    (of_snapshot,) = _SNAPSHOT.unpack_from(body)
    if snapshot is not None and crc32c(snapshot) != of_snapshot:
        raise ValueError("it does not belong to the snapshot next to it")
    entries = body[_SNAPSHOT.size :]
    if len(entries) % _ENTRY.size:
        raise ValueError(f"{len(entries)} bytes is not a multiple of the entry size, {_ENTRY.size}")
    return [EarlierBatch._make(fields) for fields in _ENTRY.iter_unpack(entries)]
