"""Applies the limits of retention to records instead of segments, when space is wanted soon.

Ordinary retention keeps a whole segment for the sake of one record. *Exact* retention moves the log
start offset into the segment, up to the first record that one of the limits keeps. A split then
frees the bytes before it (:mod:`ottla.storage.log.splitting`). Everything here may wait for the
disk.
"""

from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.model.ids import Offset
from ottla.storage.log.log import PartitionLog
from ottla.storage.log.retention import UNLIMITED, RetentionRules
from ottla.storage.segment.reader import trusting_index_first


def first_retained(
    log: PartitionLog, rules: RetentionRules, *, start_offset: int, wall_ms: int
) -> int:
    """Return the first offset that ``rules`` keep; ``start_offset`` is where whole segments end.

    Raises:
        StorageError: a segment is damaged.
        OSError: an index cannot be read.
    """
    return max(_by_size(log, rules), _by_age(log, rules, start_offset, wall_ms))


def _by_size(log: PartitionLog, rules: RetentionRules) -> int:
    """Return the last batch from which the log still has ``retention.bytes``."""
    if rules.retention_bytes == UNLIMITED:
        return 0
    segments, wanted_bytes = log.segments.all, rules.retention_bytes
    for segment in reversed(segments):
        extent = segment.extent
        if wanted_bytes == 0:
            return extent.next_offset
        if wanted_bytes <= extent.size_bytes:
            break
        wanted_bytes -= extent.size_bytes
    else:
        return 0
    position, closed = extent.size_bytes - wanted_bytes, segment is not segments[-1]
    return trusting_index_first(segment, lambda it: it.batch_at(position), closed=closed).offset


def _by_age(log: PartitionLog, rules: RetentionRules, start_offset: int, wall_ms: int) -> int:
    """Return the first record that has not expired in the segment at ``start_offset``."""
    segment = log.segments.from_offset(start_offset)[0]
    if rules.retention_ms == UNLIMITED or not segment.extent.size_bytes:
        return 0
    since_ms = wall_ms - rules.retention_ms
    arrived_end = log.arrivals.end_before(since_ms, start_offset=start_offset)
    end_offset = Offset(min(arrived_end, segment.extent.next_offset, log.log_end_offset))
    if end_offset <= start_offset:
        return 0
    try:
        found = log.offset_for_timestamp(since_ms, start_offset=start_offset, end_offset=end_offset)
    except CorruptMessageError, InvalidRecordError:
        return 0
    return end_offset if found is None else found.offset
