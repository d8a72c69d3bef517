"""The journal's format: entries, which contain parts of logs. All numbers are little-endian.

    entry   8 token | uint32 CRC-32C | uint32 size | uint64 number | uint64 first needed | parts
    part    16 topic id | int32 partition | int32 previous epoch | int32 last epoch |
            int64 base offset | int64 end offset | uint32 size | batches, as the segment has them

* The token is random and the same in all entries of one journal. It is used to find the next entry
  after damage, and prevents a client from forging an entry inside its records.
* The checksum covers everything after it. Entry numbers increase by one, so an old entry in reused
  space never looks new. Entries below the highest *first needed* are obsolete.
* Each write ends with an *end mark*: a header with the next number and the size 2^32 - 1. The next
  write replaces it.
"""

from collections.abc import Iterator
from struct import Struct
from typing import Final

import msgspec

from ottla.common.record.checksum import crc32c
from ottla.model.ids import TopicId

TOKEN_BYTES: Final = 8
NO_EPOCH: Final = -1

_PREFIX: Final = Struct("<8sI")
_FIELDS: Final = Struct("<IQQ")
_HEADER: Final = Struct("<8sIIQQ")
_KEY: Final = Struct("<16si")
_END_MARK: Final = 2**32 - 1

ENTRY_HEADER_BYTES: Final = _HEADER.size
PART_HEADER: Final = Struct("<20siiqqI")

type LogKey = bytes
"""Topic id and partition, as a part has them."""


class Entry(msgspec.Struct, gc=False):
    """An entry whose checksum is right."""

    number: int
    first_needed: int
    body: memoryview | None
    """``None``: it is an end mark."""
    end_position: int


class Part(msgspec.Struct, gc=False):
    """Contiguous batches of one log."""

    key: LogKey
    previous_epoch: int
    """The leader epoch of the record before them; ``NO_EPOCH`` if that is not known."""
    last_epoch: int
    base_offset: int
    end_offset: int
    batches: memoryview

    def encode(self) -> bytes:
        """Return it as it stands in an entry."""
        epochs, offsets = (
            (self.previous_epoch, self.last_epoch),
            (self.base_offset, self.end_offset),
        )
        return PART_HEADER.pack(self.key, *epochs, *offsets, len(self.batches)) + self.batches


def log_key(topic_id: TopicId, partition: int) -> LogKey:
    """Return what names a log in the journal."""
    return _KEY.pack(topic_id.bytes, partition)


def partition_of(key: LogKey) -> int:
    """Return the number of the partition that a key names."""
    return int(_KEY.unpack(key)[1])


def encode_entry(token: bytes, *, number: int, first_needed: int, body: bytes) -> list[bytes]:
    """Return the buffers of an entry and of the end mark behind it."""
    fields = _FIELDS.pack(len(body), number, first_needed)
    mark = _FIELDS.pack(_END_MARK, number + 1, first_needed)
    return [
        _PREFIX.pack(token, crc32c(body, crc32c(fields))) + fields,
        body,
        _PREFIX.pack(token, crc32c(mark)) + mark,
    ]


def entries_in(content: bytes, token: bytes) -> Iterator[Entry]:
    """Yield the sound entries of a file up to its end mark, passing over what is not sound."""
    view = memoryview(content)
    position = content.find(token)
    while 0 <= position <= len(content) - ENTRY_HEADER_BYTES:
        _, checksum, size, number, first_needed = _HEADER.unpack_from(content, position)
        start = position + ENTRY_HEADER_BYTES
        end = start if size == _END_MARK else start + size
        if end > len(content) or crc32c(view[position + _PREFIX.size : end]) != checksum:
            end = position + 1
        elif size == _END_MARK:
            yield Entry(number, first_needed, None, end)
            return
        else:
            yield Entry(number, first_needed, view[start:end], end)
        position = content.find(token, end)


def parts_in(body: memoryview) -> Iterator[Part]:
    """Yield the parts of an entry, as far as they are whole."""
    position, size = 0, len(body)
    while position + PART_HEADER.size <= size:
        key, previous, last, base, end, length = PART_HEADER.unpack_from(body, position)
        position += PART_HEADER.size + length
        if position <= size:
            yield Part(key, previous, last, base, end, body[position - length : position])
