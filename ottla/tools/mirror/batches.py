"""Turns a fetch response into the batches that continue a copy. No I/O.

Only headers are read. Committed batches keep their offsets and their records' bytes, and lose their
producer, whose id may be another's in this cluster. Empty batches stand for all other offsets:
aborted records, markers, and what compaction or retention has removed.
"""

from collections.abc import Iterator, Sequence

from msgspec import Struct

from ottla.common.record.batch import BASE_BYTES, MAGIC, MAGIC_POSITION, RecordBatch, crc_matches
from ottla.model.errors import CorruptMessageError
from ottla.storage.chunks.batches import contiguous
from ottla.tools.backup.batches import without_producer
from ottla.tools.mirror.origin import Stop
from ottla.tools.mirror.source import Fetched

_LENGTH_POSITION = BASE_BYTES - 4


class Continuation(Struct, frozen=True):
    """Batches with consecutive offsets, from the copy's end up to ``end``."""

    batches: Sequence[RecordBatch]
    end: int
    is_thinned: bool
    """Whether compaction has removed some of these offsets at the source."""
    deleted_end: int
    """The batches before this offset are empty, and stand for what the source has deleted."""


def continuation(fetched: Fetched, *, copied_end: int, offset: int) -> Continuation | Stop:
    """Continue a copy with what was fetched at ``offset``.

    That is the copy's end, or the source's start if that is later.

    Raises:
        CorruptMessageError: a batch is damaged.
    """
    kept: list[RecordBatch] = []
    # As in Kafka's consumer: a producer's batches are aborted from the first offset of its listed
    # transaction up to its next marker.
    ahead, aborting = sorted(fetched.aborted, reverse=True), set[int]()
    end, is_thinned = offset, False
    for batch in _whole_batches(memoryview(fetched.content)):
        if batch is None:
            return Stop.OLD_FORMAT
        header = batch.header
        next_offset = header.next_offset
        if next_offset <= end:
            continue
        while ahead and ahead[-1].first_offset < next_offset:
            aborting.add(ahead.pop().producer_id)
        # Fewer records than offsets, within the batch or before it, are the mark of compaction.
        is_thinned |= header.record_count < next_offset - end
        end = next_offset
        if header.is_control:
            aborting.discard(header.producer_id)
        elif header.record_count and not (
            header.is_transactional and header.producer_id in aborting
        ):
            if header.base_offset < copied_end:
                return Stop.DIVERGED  # The copy ends between two batches of its source.
            kept.append(_checked_without_producer(batch))
    if end == offset < fetched.bounds.end:
        end = copied_end  # The source's start may lie within a batch that is yet to come.
    deleted_end = min(offset, kept[0].header.base_offset if kept else end)
    batches = [
        *contiguous((), range(copied_end, deleted_end)),
        *contiguous(kept, range(deleted_end, end)),
    ]
    return Continuation(batches, end, is_thinned, deleted_end)


def _whole_batches(view: memoryview) -> Iterator[RecordBatch | None]:
    """Yield ``None`` for an older format. Kafka cuts the last batch at the size limit."""
    position = 0
    while position + MAGIC_POSITION < len(view):
        length = int.from_bytes(view[position + _LENGTH_POSITION : position + BASE_BYTES])
        if position + BASE_BYTES + length > len(view):
            return
        is_old = view[position + MAGIC_POSITION] < MAGIC
        yield None if is_old else RecordBatch.at(view, position)
        position += BASE_BYTES + length


def _checked_without_producer(batch: RecordBatch) -> RecordBatch:
    if not batch.header.has_producer:
        return batch  # The broker verifies its checksum.
    if not crc_matches(batch):  # A new checksum would hide the damage.
        raise CorruptMessageError(
            f"the source's batch at offset {batch.header.base_offset} does not match its checksum; "
            "make another replica the leader there"
        )
    return without_producer(batch)
