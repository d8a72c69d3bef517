"""Chooses where a read ends in each partition, so that it has all of a transaction or none.

The *stable* offsets do not suffice. They are looked up at different moments, a commit reaches its
partitions one by one, and an open transaction hides the later ones in its own partitions only. With
several producers, no offsets may exist that divide no transaction. So a read has the records below
the stable offsets, and also some committed transactions in the *tails* that follow them.

The tails are read twice, each time to their ends and until no transaction in them awaits a marker
of a commit that is decided:

1. A transaction with records below a stable offset was committed before. So afterwards, its other
   records and their markers have been seen. The read gets every commit that has been seen.
2. Those may have records that the first round missed. All markers of a transaction have the same
   timestamp, by which the second round recognizes them.

Unlike the cut of a backup, this holds up no producer, and needs only the right to read the topics.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa

from ottla.client.admin.lists import from_all_coordinators
from ottla.client.backoff import Retries
from ottla.client.offset_lookup import LATEST
from ottla.common.record.batch import RecordBatch, split_batches
from ottla.common.record.tabular import OFFSET
from ottla.common.record.transaction_markers import read_marker
from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import RequestTimedOutError, UnsupportedVersionError
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB
from ottla.model.topic_names import TRANSACTION_STATE
from ottla.model.wording import named
from ottla.tables.cluster import Cluster, Log
from ottla.v1.transactions_pb2 import ListCommitsRequest

_FETCH_BYTES: Final = MIB
_FETCHES_AT_ONCE: Final = 16


class Commit(NamedTuple):
    """The part of a committed transaction that is in one tail."""

    producer_id: int
    decided_ms: int
    batches: Sequence[range]


class End(NamedTuple):
    """Where a read ends in one partition."""

    stable: int
    commits: Sequence[Commit]
    """What the read also has, after the stable offset."""
    hidden: int
    """The most records that were written before the read began, and that it lacks."""

    @property
    def offset(self) -> int:
        """The offset after the last record."""
        return max((each.batches[-1].stop for each in self.commits), default=self.stable)

    def ahead(self, offset: int) -> dict[int, int]:
        """Return how far each producer's transactions are read by a read that ends at an offset."""
        begun = (each for each in self.commits if each.batches[0].start < offset)
        return {each.producer_id: min(offset, each.batches[-1].stop) for each in begun}


class Filter:
    """Selects the records of one partition. ``ahead`` is :meth:`End.ahead` of the last read."""

    def __init__(self, end: End, ahead: Mapping[int, int]) -> None:
        self._stable, self._ahead = end.stable, ahead
        self._later = {batch.start for each in end.commits for batch in each.batches}

    def apply(self, raw: pa.Table, content: bytes) -> pa.Table:
        """Return the selected rows of a table that was made of these batches."""
        offsets = raw[OFFSET].to_numpy()
        is_in_tail = self._later and offsets[-1] >= self._stable
        if not is_in_tail and offsets[0] >= max(self._ahead.values(), default=0):
            return raw
        edges = np.fromiter(self._omitted(content), np.int64)
        return raw.filter(edges.searchsorted(offsets, side="right") % 2 == 0)

    def _omitted(self, content: bytes) -> Iterator[int]:
        """Yield the start and the end of each range that is left out."""
        for batch in split_batches(content):
            header = batch.header
            start, stop = header.base_offset, header.next_offset
            if self._later and start >= self._stable and start not in self._later:
                yield from (start, stop)
            elif header.is_transactional and start < self._ahead.get(header.producer_id, 0):
                yield from (start, min(stop, self._ahead[header.producer_id]))


class Tail:
    """The transactions of one partition from its stable offset on."""

    def __init__(self, stable: int) -> None:
        self.stable = self.offset = stable
        self.open: defaultdict[int, list[range]] = defaultdict(list)
        """The batches that have no marker yet, by producer id."""
        self.commits: list[Commit] = []

    def add(self, batch: RecordBatch) -> None:
        """Take note of the next batch."""
        header = batch.header
        if header.is_control and header.producer_id in self.open:
            batches = self.open.pop(header.producer_id)
            if not read_marker(batch).aborted:
                self.commits.append(Commit(header.producer_id, header.max_timestamp, batches))
        elif header.is_transactional and not header.is_control:
            self.open[header.producer_id].append(range(header.base_offset, header.next_offset))

    def end(self, newest_ms: Mapping[int, int], written: int) -> End:
        """Return the end with each producer's commits up to a time."""
        commits = [c for c in self.commits if c.decided_ms <= newest_ms.get(c.producer_id, -1)]
        shown = sum(len(each) for c in commits for each in c.batches if each.stop <= written)
        return End(self.stable, commits, max(0, written - self.stable - shown - len(commits)))


async def take_cut(
    cluster: Cluster, topic_ids: Mapping[TopicPartition, bytes]
) -> dict[TopicPartition, End]:
    """Return the ends of these partitions."""
    written = await cluster.offsets_of(topic_ids, LATEST, is_committed=False)
    stable = await cluster.offsets_of(topic_ids, LATEST)
    tails = {each: Tail(stable[each]) for each in topic_ids}
    reader = _TailReader(cluster, topic_ids, tails)
    await reader.complete_commits()
    newest_ms = {c.producer_id: c.decided_ms for c in _by_time(tails.values())}
    if newest_ms:
        await reader.complete_commits()
    return {each: tail.end(newest_ms, written[each]) for each, tail in tails.items()}


def _by_time(tails: Collection[Tail]) -> list[Commit]:
    return sorted((each for tail in tails for each in tail.commits), key=lambda c: c.decided_ms)


class _TailReader:
    def __init__(
        self,
        cluster: Cluster,
        topic_ids: Mapping[TopicPartition, bytes],
        tails: Mapping[TopicPartition, Tail],
    ) -> None:
        self._cluster, self._topic_ids, self._tails = cluster, topic_ids, tails

    async def complete_commits(self) -> None:
        """Read on until the tails have all records and markers of the commits so far."""
        session = self._cluster.session
        retries = Retries(session.connections, session.settings.request_timeout_ms)
        await self._read()
        awaited = self._open()
        while awaited:
            committing = await self._committing()
            await self._read()
            awaited = {each for each in awaited & self._open() if each[0] in committing}
            if awaited and not await retries.wait():
                raise RequestTimedOutError(
                    f"a committed transaction is not yet complete in "
                    f"{named(sorted({str(each[1]) for each in awaited}))}; start the brokers "
                    "that are down, and retry"
                )

    def _open(self) -> set[tuple[int, TopicPartition, int]]:
        """Return the producer id, the partition and the first offset of the open transactions."""
        return {
            (producer_id, partition, batches[0].start)
            for partition, tail in self._tails.items()
            for producer_id, batches in tail.open.items()
        }

    async def _committing(self) -> set[int]:
        request = ListCommitsRequest(topics=sorted({each.topic for each in self._tails}))
        try:
            responses = await from_all_coordinators(
                self._cluster.session,
                lambda to: to.transactions.ListCommits,
                request,
                topic=TRANSACTION_STATE,
                on_incomplete=None,
            )
        except UnsupportedVersionError:  # a broker of 0.8.0
            return set()
        return {producer_id for each in responses for producer_id in each.producer_ids}

    async def _read(self) -> None:
        ends = await self._cluster.offsets_of(self._tails, LATEST, is_committed=False)

        async def read(partition: TopicPartition) -> None:
            tail = self._tails[partition]
            log = Log(
                self._cluster, partition, self._topic_ids[partition], tail.offset, tail.offset
            )
            while tail.offset < ends[partition]:
                fetched = await log.fetch(tail.offset, _FETCH_BYTES, is_committed=False)
                for batch in split_batches(fetched.content):
                    tail.add(batch)
                tail.offset = fetched.next_offset

        behind = [each for each, tail in self._tails.items() if tail.offset < ends[each]]
        await for_each(behind, read, at_once=_FETCHES_AT_ONCE)
