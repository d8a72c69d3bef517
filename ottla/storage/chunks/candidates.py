"""What a chunk's name and content tell when its entry is lost. No I/O."""

from bisect import bisect_right
from collections.abc import Container, Generator, Sequence
from operator import attrgetter

from msgspec import Struct

from ottla.common.record.batch import BatchHeader, crc_matches
from ottla.common.record.checksum import crc32c
from ottla.common.runtime.files import Buffer
from ottla.model.archive import ArchivedEpoch, ArchiveEntry
from ottla.model.errors import CorruptMessageError
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.storage.chunks.batches import batches_in, first_record_ms
from ottla.storage.chunks.names import arrival_of


class Candidate(Struct, frozen=True, kw_only=True):
    """An intact chunk that may be part of the log."""

    entry: ArchiveEntry
    """With the offsets of its batches. The lost entry also covered aborted ones around them."""
    named_offset: int
    first_offset: int
    """Where its batches begin, even after ``entry`` is extended to the aborted offsets."""
    crc_sum: int
    """Of its batches, so equal records have equal sums however they are divided into chunks."""
    prefix_sums: tuple[int, ...]
    """The same sum for each prefix that has the size of a rival."""


def examine(
    name: str,
    named_offset: int,
    content: Buffer,
    epochs: Sequence[ArchivedEpoch],
    *,
    wall_ms: int,
    rival_sizes: Container[int] = (),
) -> Generator[None, None, Candidate | None]:
    """Return ``None`` for damage, or for a batch of another leader epoch than the log had there.

    ``rival_sizes`` are those of the objects at the same offset. It yields after each batch, for
    :func:`ottla.common.runtime.scheduler.in_slices`.
    """
    first: BatchHeader | None = None
    end_offset = records = checksum = crc_sum = size_bytes = 0
    prefix_sums = []
    max_timestamp_ms = NO_TIMESTAMP_MS
    try:
        for batch in batches_in(content):
            header = batch.header
            is_in_order = end_offset <= header.base_offset <= header.last_offset
            if not (is_in_order and crc_matches(batch) and _has_epoch(header, epochs)):
                return None
            first, end_offset = first or header, header.next_offset
            records += 0 if header.is_control else header.record_count
            checksum, crc_sum = crc32c(batch.view, checksum), crc_sum + header.crc
            max_timestamp_ms = max(max_timestamp_ms, header.max_timestamp)
            size_bytes += header.size_bytes
            if size_bytes in rival_sizes:
                prefix_sums.append(crc_sum)
            yield
    except CorruptMessageError:
        return None
    start_offset = named_offset
    if first is not None and not first.base_offset <= named_offset < first.next_offset:
        start_offset = first.base_offset
    if (arrived_ms := arrival_of(name)) is None:
        arrived_ms = wall_ms if max_timestamp_ms == NO_TIMESTAMP_MS else max_timestamp_ms
    entry = ArchiveEntry(
        name=name,
        size_bytes=len(content),
        crc32c=checksum,
        height=0,
        start_offset=start_offset,
        end_offset=max(start_offset, end_offset),
        records=records,
        chunk_bytes=len(content),
        max_timestamp_ms=max_timestamp_ms,
        first_record_ms=first_record_ms(first, start_offset),
        newest_ms=arrived_ms,
    )
    return Candidate(
        entry=entry,
        named_offset=named_offset,
        first_offset=start_offset,
        crc_sum=crc_sum,
        prefix_sums=tuple(prefix_sums),
    )


def _has_epoch(header: BatchHeader, epochs: Sequence[ArchivedEpoch]) -> bool:
    begun = bisect_right(epochs, header.last_offset, key=attrgetter("start_offset"))
    return not begun or epochs[begun - 1].epoch == header.partition_leader_epoch
