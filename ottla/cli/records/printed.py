"""Limits the commits of ``ottla consume --group`` to the records that the command printed.

The consumer commits periodically, at a rebalance and when it stops. Each time it asks its
:class:`DeliveredRecords` which records are not processed yet, so answering that one question covers
filters, ``--max``, Ctrl-C and write errors alike.

Records in a pipe count when its reader has taken them. A reader that exits early, or that Ctrl-C
ends too, may not have processed what it took. Commits then stay where they were, and the next run
repeats the records since the last commit.
"""

from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ottla.cli.records.pipe import OutputPipe
from ottla.client.consumer.delivered import DeliveredRecords
from ottla.client.consumer.record import ConsumerRecord
from ottla.model.ids import TopicPartition


class _Write(NamedTuple):
    partition: TopicPartition
    next_offset: int
    end_bytes: int
    """How many bytes were written, up to and including this write."""


class PrintedRecords(DeliveredRecords):
    """Counts a record as processed once it, or a later one of its partition, was read."""

    def __init__(self, pipe: OutputPipe) -> None:
        super().__init__()
        self._pipe = pipe
        self._next: dict[TopicPartition, int] = {}
        """The offset after the last record that has left; before any, of the first one fetched."""
        self._unprinted: set[TopicPartition] = set()
        """Partitions with fetched records after the last printed one."""
        self._unread: deque[_Write] = deque()
        """The writes that may still be in the pipe."""
        self._written_bytes = 0
        self._at_last_commit: dict[TopicPartition, int] = {}
        self._is_reader_interrupted = False

    def many(self, records: Mapping[TopicPartition, list[ConsumerRecord]]) -> None:
        """Track records that the consumer hands out."""
        super().many(records)
        for partition, fetched in records.items():
            self._next.setdefault(partition, fetched[0].offset)
            self._at_last_commit.setdefault(partition, fetched[0].offset)
            self._unprinted.add(partition)

    def printed(
        self,
        written: Sequence[ConsumerRecord],
        *,
        size_bytes: int,
        of_fetched: Sequence[ConsumerRecord],
    ) -> None:
        """Track which of one partition's fetched records were written to the output."""
        if written:
            last = written[-1]
            self._written_bytes += size_bytes
            self._unread.append(_Write(last.topic_partition, last.offset + 1, self._written_bytes))
            self._note_reads()
            if last is of_fetched[-1]:
                self._unprinted.discard(last.topic_partition)

    def has_fetched(self, partition: TopicPartition) -> bool:
        """Return whether records were fetched since the partition was last assigned."""
        return partition in self._next

    def interrupted(self) -> None:
        """Note that a signal ends the command, and so probably the reader of its pipe."""
        self._is_reader_interrupted = self._pipe.exists

    def gone(self, partitions: Iterable[TopicPartition]) -> None:
        """Forget partitions that the group assigned to another member."""
        for partition in partitions:
            self.sought((partition,))
            self._next.pop(partition, None)
            self._at_last_commit.pop(partition, None)
            self._unprinted.discard(partition)
        self._unread = deque(each for each in self._unread if each.partition in self._next)

    def unsettled(self) -> dict[TopicPartition, int]:
        """Return the highest offset that may be committed, where that is below the position."""
        if self._is_reader_interrupted or self._pipe.is_reader_gone():
            return dict(self._at_last_commit)
        self._note_reads()
        self._at_last_commit = dict(self._next)
        behind = self._unprinted.union(each.partition for each in self._unread)
        return {partition: self._next[partition] for partition in behind}

    def returned(self) -> dict[TopicPartition, range]:
        """Return nothing: records that were not printed are given back on purpose."""
        return {}

    async def settle(self, partitions: Iterable[TopicPartition]) -> None:
        """Return at once: records that are not printed yet are left to the next member."""

    async def settle_all(self) -> None:
        """Return at once, like :meth:`settle`."""

    def _note_reads(self) -> None:
        read_bytes = self._written_bytes - self._pipe.unread_bytes()
        while self._unread and self._unread[0].end_bytes <= read_bytes:
            write = self._unread.popleft()
            self._next[write.partition] = write.next_offset
