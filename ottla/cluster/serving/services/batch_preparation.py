"""Checks single records before an append, and recompresses them, where a topic requires that.

:func:`checks_records` decides which batches are concerned. A few records are checked at once, so
that their request needs no task. More are checked on the event loop, in slices: on a thread they
would hold the GIL, and delay every wake-up of the loop. The codecs release the GIL, so large
batches use them on a thread.
"""

import asyncio
from collections.abc import Generator, Iterable
from functools import partial
from typing import Final

from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.common.record.batch import CODEC_MASK, BatchHeader, RecordBatch, crc_matches
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record, rejecting_undecodable
from ottla.common.record.rewriting import recompressed
from ottla.common.record.validation import RecordCheck, checking_records, need_records, run_to_end
from ottla.common.runtime.clock import BrokerClock
from ottla.common.runtime.decoding import INLINE_BYTES_MAX, decode_on_thread
from ottla.common.runtime.memory import memory_budget
from ottla.common.runtime.scheduler import in_slices
from ottla.model.errors import CorruptMessageError
from ottla.model.limits import KIB

RECORDS_CHECKED_AT_ONCE_MAX: Final = 64
"""Records of one request that are checked without a task: less than a slice of the scheduler."""

BYTES_CHECKED_AT_ONCE_MAX: Final = 16 * KIB
"""The most decompressed bytes of one request that are checked without a task. This bounds the
number of record headers."""


def checks_records(
    header: BatchHeader, settings: PartitionSettings, wall_ms: int, *, trusts_keys: bool = False
) -> bool:
    """Whether the records of a batch must be decoded; ``trusts_keys`` if a broker checked those."""
    return (
        settings.checks_values
        or (settings.checks_keys and not trusts_keys)
        or need_records(header, settings.rules, now_ms=wall_ms)
    )


def must_recompress(header: BatchHeader, settings: PartitionSettings) -> bool:
    """Whether the topic's ``compression.type`` differs from the codec of a batch."""
    return settings.codec is not None and header.attributes & CODEC_MASK != settings.codec


class BatchPreparation:
    """Prepares the batches of one produce service."""

    def __init__(self, clock: BrokerClock) -> None:
        self._clock = clock
        self._large = asyncio.Semaphore(memory_budget().decompressions)
        """Bounds the memory of the decompressed batches that are being checked."""

    async def prepared(
        self,
        batch: RecordBatch,
        settings: PartitionSettings,
        check: RecordCheck | None,
        wall_ms: int,
    ) -> RecordBatch:
        """Return the batch to append. Raises the errors of :func:`checked_records`.

        The checksum is validated later, on the result. So a corrupt batch is returned unchanged:
        rewriting would give it a valid checksum.
        """
        if not crc_matches(batch):
            return batch
        with rejecting_undecodable():
            if checks_records(batch.header, settings, wall_ms):
                batch = await self._checked(batch, settings, check)
            if settings.codec is None or batch.header.codec is settings.codec:
                return batch
            return await decode_on_thread(partial(recompressed, batch, settings.codec))

    def prepared_at_once(
        self,
        batch: RecordBatch,
        settings: PartitionSettings,
        check: RecordCheck | None,
        *,
        batch_count: int,
    ) -> RecordBatch | None:
        """Prepare a batch like :meth:`prepared`, or return ``None`` if that would take long.

        ``batch_count`` is the number of batches in the request.
        """
        header = batch.header
        is_large = header.record_count * batch_count > RECORDS_CHECKED_AT_ONCE_MAX
        if is_large or must_recompress(header, settings):
            return None
        bytes_max = BYTES_CHECKED_AT_ONCE_MAX // batch_count
        if batch.view.nbytes > bytes_max:
            return None
        if not crc_matches(batch):
            return batch
        try:
            records = iterate_records(batch, decompressed_bytes_max=bytes_max)
        except CorruptMessageError:
            return None  # It is larger, or ``prepared`` finds the same error.
        return run_to_end(self._checking(batch, settings, check, records))

    async def _checked(
        self, batch: RecordBatch, settings: PartitionSettings, check: RecordCheck | None
    ) -> RecordBatch:
        try:
            records = iterate_records(batch, decompressed_bytes_max=INLINE_BYTES_MAX)
        except CorruptMessageError:
            pass  # It is larger, or the thread finds the same error.
        else:
            return await in_slices(self._checking(batch, settings, check, records))
        async with self._large:
            bytes_max = memory_budget().checked_batch_bytes
            read = partial(iterate_records, batch, decompressed_bytes_max=bytes_max)
            records = await decode_on_thread(read)
            return await in_slices(self._checking(batch, settings, check, records))

    def _checking(
        self,
        batch: RecordBatch,
        settings: PartitionSettings,
        check: RecordCheck | None,
        records: Iterable[Record],
    ) -> Generator[None, None, RecordBatch]:
        return checking_records(
            batch,
            settings.rules,
            records,
            key_required=settings.is_compacted,
            times_ms=self._clock.possible_times_ms(),
            check=check,
        )
