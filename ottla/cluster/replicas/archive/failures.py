"""Remembers the archived objects that this broker could not read, for ``ottla doctor``."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from ottla.cluster.api.erasure_index import PartitionKey
from ottla.cluster.replicas.archive.owner import ArchivedPartition, key_of
from ottla.common.runtime.cache import Cache
from ottla.model.archive import ArchiveEntry

FAILURES_PER_PARTITION_MAX: Final = 16
FAILED_PARTITIONS_MAX: Final = 1_000
"""The latest are kept, in a few megabytes. A forgotten failure returns with the next read."""


class ReadFailure(NamedTuple):
    """The last attempt to read an object."""

    entry: ArchiveEntry
    message: str
    is_of_object: bool
    """Whether it is missing, damaged or denied; if not, the store or a local disk has failed."""


class ReadFailures:
    """A failure lasts until a later read or check disproves it."""

    def __init__(self) -> None:
        self._by_log: Cache[PartitionKey, list[ReadFailure]] = Cache(FAILED_PARTITIONS_MAX)
        self._has_store_failures = False

    def add(self, partition: ArchivedPartition, failure: ReadFailure) -> None:
        """Remember a failed read."""
        log = key_of(partition)
        others = [it for it in self._by_log.peek(log) or () if it.entry.name != failure.entry.name]
        self._by_log.put(log, [*others, failure][-FAILURES_PER_PARTITION_MAX:])
        self._has_store_failures |= not failure.is_of_object

    def page_loaded(self, partition: ArchivedPartition, page: ArchiveEntry) -> None:
        """Forget the failure of a page. It may have come from memory, so it proves no more."""
        if failures := self._by_log.peek(key_of(partition)):
            failures[:] = [each for each in failures if each.entry.name != page.name]

    def chunk_downloaded(self, partition: ArchivedPartition, chunk: ArchiveEntry) -> None:
        """Forget the failures of the store, and those of the objects with these offsets."""
        if self._has_store_failures:
            self._has_store_failures = False
            for each_log in self._by_log.values():
                each_log[:] = [each for each in each_log if each.is_of_object]
        if failures := self._by_log.peek(key_of(partition)):
            failures[:] = [each for each in failures if not each.entry.within(chunk.offsets)]

    def checked(
        self, partition: ArchivedPartition, offsets: range, found: Sequence[ReadFailure]
    ) -> None:
        """Replace the failures at these offsets with those that a check has found."""
        if failures := self._by_log.peek(key_of(partition)):
            failures[:] = [each for each in failures if not each.entry.within(offsets)]
        for failure in found[:FAILURES_PER_PARTITION_MAX]:
            self.add(partition, failure)

    def within(self, partition: ArchivedPartition, offsets: range) -> list[ReadFailure]:
        """Return the failures of the objects that have any of these offsets, in their order."""
        failures = self._by_log.peek(key_of(partition)) or ()
        found = (each for each in failures if each.entry.within(offsets))
        return sorted(found, key=lambda each: each.entry.start_offset)
