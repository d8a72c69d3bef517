"""Checks single records before an append, and recompresses them, where a topic requires that.

Records are checked on the event loop, in slices: on a thread they would hold the GIL, and delay
every wake-up of the loop. The codecs release the GIL, so large batches use them on a thread.
"""

from __future__ import annotations

import asyncio
from functools import partial

from ottla.cluster.partitions.settings import PartitionSettings
from ottla.model.errors import CorruptMessageError
from ottla.record.batch import RecordBatch, crc_matches
from ottla.record.records import iterate_records
from ottla.record.rewriting import recompressed
from ottla.record.validation import RecordCheck, checking_records, need_records
from ottla.runtime.clock import BrokerClock
from ottla.runtime.decoding import INLINE_BYTES_MAX, decode_on_thread
from ottla.runtime.memory import memory_budget
from ottla.runtime.scheduler import in_slices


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
        """Return the batch to append; raises as :func:`~ottla.record.validation.checked_records`.

        The checksum is validated later, on the result. So a corrupt batch is returned unchanged:
        rewriting would give it a valid checksum.
        """
        if not crc_matches(batch):
            return batch
        rules, codec = settings.rules, settings.codec
        if check or settings.is_compacted or need_records(batch.header, rules, now_ms=wall_ms):
            batch = await self._checked(batch, settings, check)
        if codec is None or batch.header.codec is codec:
            return batch
        return await decode_on_thread(partial(recompressed, batch, codec))

    async def _checked(
        self, batch: RecordBatch, settings: PartitionSettings, check: RecordCheck | None
    ) -> RecordBatch:
        checking = partial(
            checking_records,
            batch,
            settings.rules,
            key_required=settings.is_compacted,
            times_ms=self._clock.possible_times_ms(),
            check=check,
        )
        try:
            records = iterate_records(batch, decompressed_bytes_max=INLINE_BYTES_MAX)
        except CorruptMessageError:
            pass  # It is larger, or the thread finds the same error.
        else:
            return await in_slices(checking(records))
        async with self._large:
            records = await decode_on_thread(partial(iterate_records, batch))
            return await in_slices(checking(records))
