"""The parameters of one compaction of one log, as values that can be sent to another process."""

from msgspec import Struct

from ottla.model.ids import NO_OFFSET


class SegmentToCompact(Struct, frozen=True, kw_only=True):
    """A closed segment, as it was when the compaction was planned."""

    base_offset: int
    next_offset: int
    """The exclusive end: where the next segment begins."""
    size_bytes: int


class KnownProducer(Struct, frozen=True, kw_only=True):
    """What must be left of an idempotent producer, so that its retries are still recognised."""

    producer_id: int
    epoch: int
    last_offsets: tuple[int, ...]
    """Of the batches that it may send again; none if only a transaction marker is known of it."""


class Aborted(Struct, frozen=True, kw_only=True):
    """A transaction of which nothing is kept."""

    producer_id: int
    first_offset: int
    last_offset: int
    """Of its marker."""


class CompactionRules(Struct, frozen=True, kw_only=True):
    """What stays, and what does not."""

    now_ms: int
    """Wall time."""
    delete_retention_ms: int
    """How long a tombstone, or a marker without a transaction, stays once it has been compacted."""
    removable_before: int = 0
    """Tombstones and markers from this offset on stay, whatever their delete horizon."""
    log_end_offset: int = NO_OFFSET
    """So do those of the batch that ends here: some clients cannot read to an empty last batch."""
    producers: tuple[KnownProducer, ...] = ()
    aborted: tuple[Aborted, ...] = ()


class CompactedTo(Struct, frozen=True, kw_only=True):
    """How far a log has been compacted: written down beside it."""

    offset: int = NO_OFFSET
    """Up to here each key has one record at most; ``NO_OFFSET``: not compacted yet."""
    horizon_ms: int | None = None
    """When the first of the tombstones below may go; ``None`` if there are none."""
    finished_at_ms: int | None = None
    """When the compaction ended, by the wall clock."""
