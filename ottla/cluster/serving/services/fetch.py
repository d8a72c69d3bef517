"""Fetch: reads once, and waits until there is enough data to respond.

A long poll first reads the available data. If that is less than ``min_bytes``, it waits until some
of its partitions change (:mod:`ottla.cluster.replicas.partitions.readers`), reads only those, and
checks again. It keeps the batches that it has read, so each is read once. It responds as soon as it
has enough data (:mod:`ottla.cluster.serving.services.fetch_minimum`), its wait time expires, or the
broker stops.

A session keeps its cursors from one poll to the next. A poll then starts with the partitions whose
offsets the client moved, that changed, or that returned records, an error or a redirect last time.
A fetch without a session is a session of one poll.
"""

import time
from collections.abc import Callable, Sequence
from concurrent.futures import Executor

from ottla.cluster.api.gate import Gate
from ottla.cluster.api.request_errors import check_partitions
from ottla.cluster.api.services import (
    FetchFailed,
    FetchLimits,
    PartitionFetched,
    PartitionToFetch,
    RequestOrder,
)
from ottla.cluster.replicas.partitions.readers import Readers, Watchlist
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.reads.reading import (
    ConsumerReader,
    Cursor,
    ReadReplicas,
)
from ottla.cluster.serving.services.fetch_minimum import is_enough, is_held_back
from ottla.cluster.serving.services.fetch_pace import Pace
from ottla.cluster.serving.services.fetch_stream import BrokerFetchStream, Fetched
from ottla.common.record.batch import without_inner_empty_batches
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.files import Buffer
from ottla.model.errors import OffsetNotAvailableError, OttlaError, ThrottlingQuotaExceededError
from ottla.model.ids import TopicPartition
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.model.replacing import replace


class BrokerFetchService:
    """Reads from the partitions that this broker hosts; a ``FetchService``."""

    def __init__(
        self,
        partitions: ReplicaManager,
        *,
        reads: Readers,
        readers: Executor,
        clock: Clock,
        gate: Gate,
        replicas: ReadReplicas | None = None,
        holds_lease: Callable[[], bool],
    ) -> None:
        """Wait in ``reads``.

        ``readers`` are the threads for reads that wait for the disk.
        ``replicas`` says where else a reader might read; ``None``: nowhere.
        """
        self._reader = ConsumerReader(
            partitions, readers=readers, replicas=replicas, holds_lease=holds_lease
        )
        self._reads = reads
        self._clock = clock
        self._gate = gate

    async def fetch(
        self, partitions: Sequence[PartitionToFetch], limits: FetchLimits
    ) -> list[PartitionFetched | FetchFailed]:
        """Read once; see :class:`ottla.cluster.api.services.FetchService`.

        Raises:
            InvalidRequestError: too many partitions, one named twice, a number out of range.
            ThrottlingQuotaExceededError: too many requests are waiting, or no memory became free.
        """
        check_partitions([requested.topic_partition for requested in partitions])
        session = self.open_session()
        try:
            session.update(partitions)
            return _without_session(await session.fetch(limits), limits)
        finally:
            session.close()

    def open_session(self) -> BrokerFetchSession:
        """Open a session without partitions; the caller must close it."""
        return BrokerFetchSession(self._reader, self._reads, clock=self._clock, gate=self._gate)

    def open_stream(self, limits: FetchLimits) -> BrokerFetchStream:
        """Open a continuous read; :exc:`InvalidRequestError` for a number out of range."""
        return BrokerFetchStream(
            self._reader, limits.checked(), reads=self._reads, clock=self._clock, gate=self._gate
        )


class BrokerFetchSession:
    """See :class:`ottla.cluster.api.services.FetchSession`."""

    def __init__(self, reader: ConsumerReader, reads: Readers, *, clock: Clock, gate: Gate) -> None:
        self._reader = reader
        self._clock = clock
        self._gate = gate
        self._watchlist: Watchlist[Cursor] = Watchlist(reads)
        self._cursors: dict[TopicPartition, Cursor] = {}
        self._has_rack = False
        self._placement = reader.placement

    def update(
        self, partitions: Sequence[PartitionToFetch], forgotten: Sequence[TopicPartition] = ()
    ) -> None:
        """Add or move ``partitions``, then remove ``forgotten``."""
        cursors, watchlist = self._cursors, self._watchlist
        for requested in partitions:
            if requested.rack:
                self._has_rack = True
            if requested.topic_partition in cursors:
                cursor = cursors[requested.topic_partition]
                if replace(cursor.requested, offset=requested.offset) == requested:
                    cursor.requested, cursor.offset = requested, requested.offset
                    watchlist.due[cursor] = None
                    is_at_end = requested.offset == cursor.end_offset and not cursor.has_news
                    if is_at_end and requested.last_fetched_epoch is None:
                        del watchlist.due[cursor]  # A read would only repeat the last offsets.
                    continue
                watchlist.remove((cursor,))
                del cursors[requested.topic_partition]
            cursors[requested.topic_partition] = cursor = Cursor(requested, watchlist)
            watchlist.due[cursor] = None
        if forgotten:
            watchlist.remove([cursors.pop(each) for each in forgotten if each in cursors])

    async def fetch(self, limits: FetchLimits, order: RequestOrder | None = None) -> list[Fetched]:
        """Read the partitions that are due; raises as :meth:`BrokerFetchService.fetch`."""
        cursors, watchlist = self._cursors, self._watchlist
        try:
            if len(cursors) > PARTITIONS_PER_REQUEST_MAX:
                check_partitions(list(cursors))
            self._arrange_due(order)
            limits = limits.checked()
            poll = _LongPoll(self._reader, watchlist, limits)
            deadline_ms = self._clock.now_ms() + limits.max_wait_ms
            if watchlist.due or watchlist.is_woken:
                await poll.read()
            while not is_enough(limits, poll.size_bytes, is_urgent=poll.is_urgent):
                has_room = len(poll.full) < len(cursors)
                if not has_room or self._gate.is_closing or self._clock.now_ms() >= deadline_ms:
                    break
                if not watchlist.is_woken:
                    began = time.perf_counter()
                    try:
                        await watchlist.wait(deadline_ms=deadline_ms)
                    finally:
                        limits.waited(time.perf_counter() - began)
                if cursors and (watchlist.due or watchlist.is_woken):  # A closed session has none.
                    await poll.read()
        except BaseException:
            self._make_all_due()  # The client does not get what was read.
            raise
        return poll.finish() if order is None else _without_session(poll.finish(), limits)

    def close(self) -> None:
        """Forget all partitions; a fetch that waits returns."""
        self._watchlist.remove(self._cursors.values())
        self._cursors.clear()
        self._watchlist.wake()

    def _arrange_due(self, order: RequestOrder | None) -> None:
        watchlist = self._watchlist
        if self._has_rack and self._reader.placement is not self._placement:
            self._placement = self._reader.placement
            self._make_all_due()
        if order is not None and len(watchlist.due) > 1:
            due = {cursor.topic_partition: cursor for cursor in watchlist.due}
            watchlist.due = {due[each]: None for each in order(due)}

    def _make_all_due(self) -> None:
        for cursor in self._cursors.values():
            cursor.has_news = True
            self._watchlist.due[cursor] = None


class _LongPoll:
    """One fetch request on its way to a response."""

    def __init__(
        self, reader: ConsumerReader, watchlist: Watchlist[Cursor], limits: FetchLimits
    ) -> None:
        self._reader = reader
        self._watchlist = watchlist
        self._limits = limits
        self._reservation = limits.reservation
        self._pace = Pace()
        self.size_bytes = 0
        self._results: dict[Cursor, Fetched] = {}
        """In the order of the first reads."""
        self._pieces: dict[Cursor, list[PartitionFetched]] = {}
        """The reads of partitions whose result is more than one plain read."""
        self.full: dict[Cursor, None] = {}
        """The partitions that have reached their own limit."""
        self.is_urgent = False

    async def read(self) -> None:
        """Read the partitions that are due, in order; also without room, for their offsets."""
        for cursor in self._watchlist.take():
            if cursor not in self._results:
                cursor.offset, cursor.room_bytes = cursor.requested.offset, cursor.max_bytes
            if (pause := self._pace.before(cursor, self.size_bytes)) is not None:
                await pause
            try:
                read = self._reader.read(
                    cursor.requested,
                    cursor.offset,
                    min(cursor.room_bytes, self._limits.max_bytes - self.size_bytes),
                    minimum_one=self.size_bytes == 0,
                    reservation=self._reservation,
                    shares=cursor.has_company,
                )
                self._add(cursor, read if isinstance(read, PartitionFetched) else await read)
            except ThrottlingQuotaExceededError:
                raise
            except OttlaError as error:
                self._results[cursor] = FetchFailed(cursor.topic_partition, error)
                self._pieces.pop(cursor, None)
                self.is_urgent = cursor.has_news = True

    def _add(self, cursor: Cursor, read: PartitionFetched) -> None:
        requested = cursor.requested
        if read.has_empty_batches or cursor.offset != requested.offset:
            self._add_piece(cursor, read)
        self._results[cursor] = read
        # Also without records: those of aborted transactions were left out.
        cursor.offset = read.next_offset
        cursor.end_offset = (
            read.last_stable_offset if cursor.read_committed else read.high_watermark
        )
        if read.diverging is not None or (
            read.preferred_read_replica is not None and requested.goes_to_preferred
        ):
            self.is_urgent = cursor.has_news = True
        has_more = cursor.end_offset > cursor.offset
        if not read.records:
            if has_more and is_held_back(read):
                self.is_urgent = True
            return
        size_bytes = len(read.records)
        self.size_bytes += size_bytes
        cursor.room_bytes -= size_bytes
        if cursor.room_bytes <= 0:
            self.full[cursor] = None
            self.is_urgent |= has_more
        elif has_more:
            self._watchlist.due[cursor] = None
            self._watchlist.is_woken = True

    def _add_piece(self, cursor: Cursor, read: PartitionFetched) -> None:
        pieces = self._pieces.get(cursor)
        if pieces is None:
            first = self._results.get(cursor)
            pieces = self._pieces[cursor] = [first] if isinstance(first, PartitionFetched) else []
        if pieces and not pieces[-1].records:
            pieces.pop()
        pieces.append(read)

    def finish(self) -> list[Fetched]:
        """Return the results, and leave due what the next poll has to read again.

        The partitions that gave no records come first then, and those that did come last.
        """
        results, watchlist = self._results, self._watchlist
        for cursor, pieces in self._pieces.items():
            results[cursor] = _joined(cursor.requested, pieces)
        due: dict[Cursor, None] = {}
        served: dict[Cursor, None] = {}
        for cursor in results:
            requested = cursor.requested
            if requested.rack and self._reader.may_redirect(requested):
                cursor.has_news = True
            if cursor.offset != requested.offset:
                served[cursor] = None
            elif cursor.has_news or cursor.end_offset > requested.offset:
                due[cursor] = None
        for cursor in watchlist.due:
            if cursor not in served:
                due[cursor] = None
        watchlist.due = due | served
        return list(results.values())


def _without_session(results: list[Fetched], limits: FetchLimits) -> list[Fetched]:
    return results if limits.max_wait_ms else list(map(_unless_downloading, results))


def _unless_downloading(result: Fetched) -> Fetched:
    """A client that does not wait would take an empty result for the end of the log."""
    if isinstance(result, FetchFailed) or result.records or not result.is_downloading:
        return result
    error = OffsetNotAvailableError(
        f"offset {result.offset} of {result.topic_partition} is being downloaded from the archive; "
        "retry, or specify a time to wait"
    )
    return FetchFailed(result.topic_partition, error)


def _joined(requested: PartitionToFetch, reads: Sequence[PartitionFetched]) -> PartitionFetched:
    """Return consecutive reads of a partition as one."""
    aborted = {transaction for read in reads for transaction in read.aborted}
    records: Buffer = b"".join([read.records for read in reads])
    if any(read.has_empty_batches for read in reads):
        records = without_inner_empty_batches(records)
    return replace(
        reads[-1],
        offset=requested.offset,
        records=records,
        encodings=None,
        aborted=sorted(aborted, key=lambda transaction: transaction.first_offset),
    )
