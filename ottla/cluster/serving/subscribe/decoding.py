"""Checks and packs records for subscriptions, in turns that leave the event loop to others."""

import asyncio
from concurrent.futures import Executor
from typing import Final

from msgspec import Struct

from ottla.common.record.batch import RecordBatch, iterate_batches
from ottla.common.record.packed import PackedRecords, Packer
from ottla.common.record.reader import RecordReader, reader_of
from ottla.common.runtime.memory import decompression_slots
from ottla.common.runtime.scheduler import give_way
from ottla.model.errors import (
    CorruptMessageError,
    InvalidRecordError,
    MessageTooLargeError,
    OttlaError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import KIB, MIB

CHUNK_BYTES_MAX: Final = 8 * MIB
"""Decoded records of one read. The rest of a batch that expands further is read again."""

_STEP_BYTES: Final = 256 * KIB
"""Packed between two looks at the time: about five hundred small records."""

INLINE_DECOMPRESSED_BYTES_MAX: Final = 1 * MIB
"""A batch that expands further is decompressed on a thread, one at a time."""


class Chunk(Struct, frozen=True, eq=False):
    """The records of a partition from ``offset`` up to ``next_offset``."""

    offset: int
    next_offset: int
    records: PackedRecords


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
        packer, failure = Packer(offset, end_offset, CHUNK_BYTES_MAX), None
        try:
            for batch in iterate_batches(batches):
                header = batch.header
                is_wanted = header.last_offset >= offset and header.base_offset < end_offset
                if is_wanted and not header.is_control:
                    await self._add(packer, batch)
                if packer.is_full():
                    break
        except OttlaError as error:
            failure = _undeliverable(topic_partition, offset, error)
        records = packer.packed()
        if failure is None and not packer.is_full():
            return Chunk(offset, end_offset, records)
        if failure is not None and not records:
            raise failure
        return Chunk(offset, records.offset_at(len(records) - 1) + 1, records)

    async def _add(self, packer: Packer, batch: RecordBatch) -> None:
        try:
            reader = reader_of(batch, decompressed_bytes_max=INLINE_DECOMPRESSED_BYTES_MAX)
        except CorruptMessageError:
            async with self._large:
                loop = asyncio.get_running_loop()
                reader = await loop.run_in_executor(self._threads, _expanded, batch)
                await give_way()
                await _add_in_steps(packer, reader)
        else:
            await _add_in_steps(packer, reader)


def _expanded(batch: RecordBatch) -> RecordReader:
    with decompression_slots():
        return reader_of(batch)


async def _add_in_steps(packer: Packer, reader: RecordReader) -> None:
    while packer.add_step(reader, _STEP_BYTES):
        await give_way()


def _undeliverable(topic_partition: TopicPartition, offset: int, error: OttlaError) -> OttlaError:
    kind = type(error) if isinstance(error, MessageTooLargeError) else InvalidRecordError
    return kind(
        f"{topic_partition} cannot be delivered from offset {offset}: {error}; continue at a later "
        "offset"
    )
