"""Reads the records of failed jobs, without those that an erasure selects."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple, Protocol

from ottla.cluster.coordination.delivery.context import DeliveryContext
from ottla.cluster.coordination.delivery.windows import Window
from ottla.cluster.replicas.erasure.progress import key_of
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.erasing.filter import Eraser
from ottla.common.record.batch import split_batches
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.common.runtime.decoding import decode_off_loop
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.response_memory import Reservation
from ottla.model.errors import OffsetNotAvailableError, OttlaError
from ottla.model.limits import KIB
from ottla.model.share_delivery import AcquiredRange

RECORDS_AT_ONCE_MAX: Final = 200
"""Records that are decoded, or encoded, without serving other requests."""

_READ_BYTES: Final = 16 * KIB


class Source(Protocol):
    """The partition, as those who read its failed jobs see it."""

    async def window_at(
        self, offset: int, *, read_bytes: int, is_first: bool, reservation: Reservation | None
    ) -> Window | None:
        """Return the batches from ``offset``, if they are readable."""

    def changed(self) -> None:
        """Some records were finished."""


class Originals(NamedTuple):
    """The records at some offsets."""

    offsets: range
    records: Mapping[int, Record]
    is_complete: bool = True
    """False if retention has deleted the others, or they cannot be decoded."""


async def read_originals(
    source: Source, hosted: Partition, context: DeliveryContext, first: int, end: int
) -> Originals:
    """Read from ``first`` on, up to ``end`` at most. Repeat it if the result has no offsets."""
    end = min(end, first + RECORDS_AT_ONCE_MAX)
    if first < hosted.start_offset:
        return Originals(range(first, min(end, hosted.start_offset)), {}, is_complete=False)
    window = await source.window_at(first, read_bytes=_READ_BYTES, is_first=True, reservation=None)
    is_archived = first < hosted.local_start_offset
    if window is None and is_archived:
        await hosted.archive_reader.wait(hosted, first)
        return Originals(range(first, first), {})
    if window is None:
        raise OffsetNotAvailableError(
            f"offset {first} of {hosted.topic_partition} is not readable yet; its dead letter is "
            "written when the open transactions before it have ended"
        )
    run_first, run_end = window.run_from(first)
    if run_first > first:
        return Originals(range(first, min(end, run_first)), {})
    offsets, threads = range(first, min(end, run_end)), context.threads
    batches = await window.batches_of([AcquiredRange(first, offsets.stop, 0)], threads)
    # The window may be older than an erasure that the log has finished.
    erasures = context.metadata.erasures.to_apply(key_of(hosted), from_offset=first)
    decode = partial(_decoded, batches, offsets, erasures.eraser())
    return await decode_off_loop(sum(map(len, batches)), decode, threads)


def _decoded(batches: Sequence[Buffer], offsets: range, eraser: Eraser) -> Originals:
    records: dict[int, Record] = {}
    is_complete = True
    for piece in batches:
        for batch in split_batches(piece):
            try:
                for record in iterate_records(eraser.apply(batch)):
                    if record.offset in offsets:
                        records[record.offset] = record
            except OttlaError:
                is_complete = False
    return Originals(offsets, records, is_complete)
