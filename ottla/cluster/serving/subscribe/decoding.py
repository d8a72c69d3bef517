"""Decodes batches into records for subscriptions, in turns that leave the event loop to others."""

import asyncio
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from concurrent.futures import Executor
from itertools import accumulate
from operator import itemgetter
from typing import Final

from ottla.common.record.batch import RecordBatch, iterate_batches
from ottla.common.record.records import Record, iterate_records
from ottla.common.runtime.memory import decompression_slots
from ottla.common.runtime.scheduler import give_way
from ottla.model.errors import (
    CorruptMessageError,
    InvalidRecordError,
    MessageTooLargeError,
    OttlaError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import DECODED_RECORD_BYTES_MAX, KIB, MIB

CHUNK_BYTES_MAX: Final = 8 * MIB
"""Decoded records of one read. The rest of a batch that expands further is read again."""

_STEP_BYTES: Final = 32 * KIB
"""Decoded between two looks at the time: about a hundred small records."""

INLINE_DECOMPRESSED_BYTES_MAX: Final = 1 * MIB
"""A batch that expands further is decompressed on a thread, one at a time."""


_RECORD_OVERHEAD_BYTES: Final = 200
_HEADER_OVERHEAD_BYTES: Final = 128
"""Both cover the memory of the decoded objects, and exceed their size in any response."""

_OFFSET: Final = itemgetter(0)


def size_of(record: Record) -> int:
    """Return how much a record counts towards the limits of memory and of a response."""
    size_bytes = _RECORD_OVERHEAD_BYTES + len(record.key or b"") + len(record.value or b"")
    for name, header_value in record.headers:
        size_bytes += _HEADER_OVERHEAD_BYTES + len(name.encode()) + len(header_value or b"")
    return size_bytes


class Chunk:
    """The records of a partition from ``offset`` up to ``next_offset``."""

    __slots__ = ("_sizes", "next_offset", "offset", "records")

    def __init__(self, offset: int) -> None:
        self.offset: Final = offset
        self.next_offset = offset
        self.records: Final[list[Record]] = []
        self._sizes = array("q", (0,))
        """The size of all records before each index."""

    @property
    def size_bytes(self) -> int:
        """The size of all records."""
        return self._sizes[-1]

    def extend(self, records: list[Record], sizes: list[int]) -> None:
        """Append records, each with its size."""
        if records:
            self.records.extend(records)
            self._sizes.extend(accumulate(sizes, initial=self._sizes.pop()))
            self.next_offset = records[-1].offset + 1

    def index_of(self, offset: int) -> int:
        """Return the index of the first record at or after an offset."""
        return bisect_left(self.records, offset, key=_OFFSET)

    def bytes_between(self, first_index: int, end_index: int) -> int:
        """Return the size of some records."""
        return self._sizes[end_index] - self._sizes[first_index]

    def end_within(self, first_index: int, *, max_records: int, max_bytes: int) -> int:
        """Return the end index of the records from ``first_index`` on that fit both limits."""
        fitting = bisect_right(self._sizes, self._sizes[first_index] + max_bytes) - 1
        return max(first_index, min(fitting, first_index + max_records))


class Decoder:
    """One for a broker."""

    def __init__(self, threads: Executor) -> None:
        self._threads = threads
        self._large = asyncio.Lock()

    async def decode(
        self, topic_partition: TopicPartition, batches: bytes, offset: int, end_offset: int
    ) -> Chunk:
        """Decode the records between two offsets, or the first of them if they are too large.

        Raises :exc:`InvalidRecordError` or :exc:`MessageTooLargeError` if the first one cannot be
        delivered. A later one only ends the chunk.
        """
        decoding = _Decoding(Chunk(offset), end_offset)
        chunk = decoding.chunk
        try:
            for batch in iterate_batches(batches):
                header = batch.header
                is_wanted = header.base_offset + header.last_offset_delta >= offset
                if is_wanted and not header.is_control and not await self._add(decoding, batch):
                    return chunk
        except OttlaError as error:
            if chunk.records:
                return chunk
            kind = type(error) if isinstance(error, MessageTooLargeError) else InvalidRecordError
            raise kind(
                f"{topic_partition} cannot be delivered from offset {offset}: {error}; continue "
                "at a later offset"
            ) from None
        chunk.next_offset = end_offset
        return chunk

    async def _add(self, decoding: _Decoding, batch: RecordBatch) -> bool:
        if batch.header.base_offset >= decoding.end_offset:
            return True
        try:
            records = iterate_records(batch, decompressed_bytes_max=INLINE_DECOMPRESSED_BYTES_MAX)
        except CorruptMessageError:
            async with self._large:
                loop = asyncio.get_running_loop()
                records = await loop.run_in_executor(self._threads, _expanded, batch)
                await give_way()
                return await decoding.add(records)
        return await decoding.add(records)


def _expanded(batch: RecordBatch) -> Iterator[Record]:
    with decompression_slots():
        return iterate_records(batch)


class _Decoding:
    """One chunk that is being filled."""

    def __init__(self, chunk: Chunk, end_offset: int) -> None:
        self.chunk: Final = chunk
        self.end_offset: Final = end_offset
        self._step_bytes = 0

    async def add(self, records: Iterator[Record]) -> bool:
        """Add the wanted records of one batch; return whether the chunk has room for more."""
        chunk, end_offset = self.chunk, self.end_offset
        offset, room_bytes = chunk.offset, CHUNK_BYTES_MAX - chunk.size_bytes
        wanted: list[Record] = []
        sizes: list[int] = []
        try:
            for record in records:
                if record.offset >= end_offset:
                    break
                size_bytes = size_of(record)
                if record.offset >= offset:
                    if size_bytes > DECODED_RECORD_BYTES_MAX:
                        raise MessageTooLargeError(
                            f"the record at offset {record.offset} has {size_bytes} bytes, and the "
                            f"limit is {DECODED_RECORD_BYTES_MAX}"
                        )
                    wanted.append(record)
                    sizes.append(size_bytes)
                    room_bytes -= size_bytes
                    if room_bytes <= 0:
                        return False
                self._step_bytes += size_bytes
                if self._step_bytes >= _STEP_BYTES:
                    self._step_bytes = 0
                    await give_way()
        finally:
            chunk.extend(wanted, sizes)
        return True
