"""Limits the commits of ``ottla consume --group`` to the records that the command printed.

The consumer commits periodically, at a rebalance and when it stops. Each time it asks its
:class:`DeliveredRecords` which records are not processed yet, so answering that one question covers
filters, ``--max``, Ctrl-C and write errors alike.

A pipe does not reveal how much its reader processed before it exited. After the reader has gone,
commits therefore stay where they were, and the next run repeats the records since the last commit.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence

from ottla.client.consumer.delivered import DeliveredRecords
from ottla.client.consumer.record import ConsumerRecord
from ottla.model.ids import TopicPartition


class PrintedRecords(DeliveredRecords):
    """Counts a record as processed once it, or a later one of its partition, is printed."""

    def __init__(self, is_reader_gone: Callable[[], bool]) -> None:
        super().__init__()
        self._is_reader_gone = is_reader_gone
        self._next: dict[TopicPartition, int] = {}
        """The offset after the last printed record; before any, that of the first one fetched."""
        self._unprinted: set[TopicPartition] = set()
        """Partitions with fetched records after the last printed one."""
        self._at_last_commit: dict[TopicPartition, int] = {}
        self._is_finished = False

    def many(self, records: Mapping[TopicPartition, list[ConsumerRecord]]) -> None:
        """Track records that the consumer hands out."""
        super().many(records)
        for partition, fetched in records.items():
            self._next.setdefault(partition, fetched[0].offset)
            self._at_last_commit.setdefault(partition, fetched[0].offset)
            self._unprinted.add(partition)

    def printed(
        self, written: Sequence[ConsumerRecord], *, of_fetched: Sequence[ConsumerRecord]
    ) -> None:
        """Track which of one partition's fetched records were written to the output."""
        if written:
            last = written[-1]
            self._next[last.topic_partition] = last.offset + 1
            if last is of_fetched[-1]:
                self._unprinted.discard(last.topic_partition)

    def has_fetched(self, partition: TopicPartition) -> bool:
        """Return whether records were fetched since the partition was last assigned."""
        return partition in self._next

    def finish(self) -> None:
        """Allow a last commit even if the reader has exited: ``--max`` or Ctrl-C ends both."""
        self._is_finished = True

    def gone(self, partitions: Iterable[TopicPartition]) -> None:
        """Forget partitions that the group assigned to another member."""
        for partition in partitions:
            self._next.pop(partition, None)
            self._at_last_commit.pop(partition, None)
            self._unprinted.discard(partition)

    def unsettled(self) -> dict[TopicPartition, int]:
        """Return the highest offset that may be committed, where that is below the position."""
        if not self._is_finished and self._is_reader_gone():
            return dict(self._at_last_commit)
        self._at_last_commit = dict(self._next)
        return {partition: self._next[partition] for partition in self._unprinted}

    async def settle(self, partitions: Iterable[TopicPartition]) -> None:
        """Return at once: records that are not printed yet are left to the next member."""

    async def settle_all(self) -> None:
        """Return at once, like :meth:`settle`."""
