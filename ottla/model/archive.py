"""The metadata of the archive: the old records of partitions, in an object store.

    offsets     archive start        log start       archive end   last stable offset
                │◄─────────────── archive ──────────────►│                │
                                     │◄────────────── local log ──────────────────►│

The log start offset remains the first offset on a broker's disk; clients see the archive's start.
The metadata does not grow with the data: it names one manifest per partition
(:mod:`ottla.storage.chunks.manifest`).
"""

from typing import Final, NamedTuple

from msgspec import Struct

from ottla.model.ids import LeaderEpoch, Offset

ARCHIVED_EPOCHS_MAX: Final = 64
"""Leader epochs that the metadata keeps per archive. They serve to detect truncation, and a
consumer that has missed more elections than this is told that its epoch ended with the oldest."""


class ArchiveEntry(Struct, frozen=True, kw_only=True):
    """An immutable object: a chunk, or a page with the entries of consecutive objects.

    This is a stored format. The figures of a page are those of all chunks below it.
    """

    name: str
    """Within the partition's directory."""
    size_bytes: int
    crc32c: int
    height: int
    """0 for a chunk; a page is higher than its entries."""
    start_offset: int
    end_offset: int
    records: int
    """Without aborted records and transaction markers."""
    chunk_bytes: int
    max_timestamp_ms: int
    first_record_ms: int
    """The time of the record at ``start_offset``; -1 if no stored batch begins with one there."""
    newest_ms: int
    """For retention: when its last record had arrived. Up to 0.8.0, this was its timestamp."""

    @property
    def offsets(self) -> range:
        """The offsets that it covers."""
        return range(self.start_offset, self.end_offset)

    def contains(self, other: ArchiveEntry) -> bool:
        """Whether it covers all offsets of ``other``."""
        return self.start_offset <= other.start_offset and other.end_offset <= self.end_offset

    def within(self, offsets: range) -> range:
        """Return those of ``offsets`` that it covers."""
        return range(max(self.start_offset, offsets.start), min(self.end_offset, offsets.stop))


class ArchivedEpoch(NamedTuple):
    """The first archived offset that was written in a leader epoch."""

    epoch: LeaderEpoch
    start_offset: Offset


class Archive(Struct, frozen=True, kw_only=True):
    """The archive of one partition. It outlasts its records, so that its start is not lost."""

    version: int = 0
    """Rises by one with each new manifest."""
    start_offset: Offset
    end_offset: Offset
    manifest: ArchiveEntry | None = None
    """May still have chunks below the start."""
    epochs: tuple[ArchivedEpoch, ...] = ()
    """The latest ones, oldest first."""
    erasures_applied: int = 0
    """The manifest's chunks have no record of the first so many of the cluster's erasures."""
    erasures_collected: int = 0
    """The same for all objects of the partition, including garbage."""

    @property
    def is_empty(self) -> bool:
        """Whether it covers no offsets."""
        return self.start_offset == self.end_offset

    @property
    def size_bytes(self) -> int:
        """The size of its chunks."""
        return 0 if self.manifest is None or self.is_empty else self.manifest.chunk_bytes


class ClusterArchive(Struct, frozen=True, kw_only=True):
    """The cluster's place in its store; see :mod:`ottla.cluster.replicas.archive.claims`."""

    prefix: str
    """The directory of all its objects."""
    claims: tuple[str, ...] = ()
    """The latest ones, oldest first."""
    directory_ids: tuple[bytes, ...] = ()
    """The brokers' data directories at the latest claim."""
