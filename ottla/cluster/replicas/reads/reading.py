"""One read of one partition's committed batches for a consumer, from memory or disk.

Data in the page cache is read on the event loop, which takes microseconds. Reading other data there
would stall all clients until the disk responds, so the log reports that it would block, and the
read is repeated on a thread. So a consumer of old data does not slow down consumers of new data.

The usual read, of a few batches from memory, is a plain function call. Only a read that needs more
(the disk, memory for a large batch, reading ahead, skipping batches) continues as a coroutine.

Consumers that follow the end of a log ask for the same batches. Each passes all checks itself, and
if these give the same offsets, it gets the result of the first one, with its encoded forms.

Offsets below the local log start are read from the archive
(:mod:`ottla.cluster.replicas.archive.reader`).

A consumer that allows it may read from a follower (KIP-392), up to the follower's high watermark.
The only difference is that this lags slightly behind the leader's:

=========================  ====================================================================
the requested offset is    a follower's response
=========================  ====================================================================
below the start            OFFSET_OUT_OF_RANGE; the leader's log may start earlier or later
not known to be committed  no records yet, as at the end of a leader's log
beyond the end of the log  OFFSET_NOT_AVAILABLE: this follower lags behind the previous replica
=========================  ====================================================================
"""

import asyncio
from collections.abc import Awaitable, Callable, Hashable, Sequence
from concurrent.futures import Executor
from functools import partial
from typing import Final

from msgspec import Struct

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import PartitionFetched, PartitionToFetch
from ottla.cluster.replicas.archive.reader import ArchiveRead
from ottla.cluster.replicas.partitions.lookups import leader_epochs
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.readers import Watch, Watchlist
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.partitions.settings import incomplete_restore
from ottla.cluster.replicas.reads.aborted_records import without_aborted
from ottla.cluster.replicas.reads.brief_reads import completed
from ottla.cluster.replicas.reads.read_ahead import ReadAhead
from ottla.cluster.replicas.replication.divergence import epoch_divergence
from ottla.common.record.batch import HEADER_BYTES, without_inner_empty_batches
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.scheduler import give_way
from ottla.common.runtime.sharing import Recent
from ottla.model.errors import (
    FencedLeaderEpochError,
    InvalidRequestError,
    OffsetNotAvailableError,
    OffsetOutOfRangeError,
    UnknownLeaderEpochError,
    UnknownTopicIdError,
)
from ottla.model.ids import BrokerId, LeaderEpoch, Offset
from ottla.model.image import ClusterImage
from ottla.model.limits import (
    FETCH_PARTITION_BYTES_DEFAULT,
    MIB,
    READ_AHEAD_BYTES_MIN,
)
from ottla.model.replacing import replace
from ottla.storage.log.leader_epochs import EpochEnd
from ottla.storage.segment.damage import DamagedLogError
from ottla.storage.segment.reader import LogRead
from ottla.storage.segment.transaction_index import AbortedTransaction

FETCH_EMPTY_READS_MAX: Final = 100
"""Consecutive reads of a partition that find only empty batches, before the consumer is sent the
last of them. Compaction merges emptied segments, so there are rarely more than a few.
"""

SHARED_READS_BYTES_MAX: Final = 4 * MIB
"""Records that a broker keeps for further consumers at the same offsets."""


class ReadLimits(Struct, frozen=True):
    """How much one read may return."""

    max_bytes: int
    minimum_one: bool
    """Return a batch even if it is larger than ``max_bytes``."""
    reservation: Reservation | None = None
    """The memory of the response, which may allow less, or make its first batch wait."""

    def available_bytes(self) -> int:
        """Return how much may be read without waiting for memory."""
        return self.reservation.available(self.max_bytes) if self.reservation else self.max_bytes


class _Position(Struct, frozen=True):
    """A partition that may be read, and what is known before the log is read."""

    partition: Partition
    empty: PartitionFetched
    """The result if nothing is read."""
    end_offset: Offset
    """Up to where the consumer may read."""
    is_readable: bool
    """Whether the log has to be read, be it only for the error of an offset outside of it."""

    def fetched(
        self, read: LogRead, size_bytes: int, aborted: Sequence[AbortedTransaction]
    ) -> PartitionFetched:
        """Count the ``size_bytes`` of a read, and return its result."""
        empty = self.empty
        if size_bytes:
            self.partition.instruments.fetched(size_bytes)
        return PartitionFetched(
            empty.topic_partition,
            empty.offset,
            read.records,
            Offset(read.next_offset) if read.next_offset > empty.offset else empty.offset,
            empty.high_watermark,
            empty.last_stable_offset,
            empty.log_start_offset,
            empty.timestamp_type,
            empty.preferred_read_replica,
            None,
            aborted,
            read.has_empty_batches,
            type(read) is ArchiveRead and read.is_downloading,
        )


class ConsumerReader:
    """Reads from the partitions that this broker leads, or follows."""

    def __init__(
        self,
        partitions: ReplicaManager,
        *,
        readers: Executor,
        replicas: ReadReplicas | None = None,
        holds_lease: Callable[[], bool] = lambda: True,
    ) -> None:
        """Read on the threads of ``readers`` what has to wait for the disk.

        ``replicas`` says where else a reader might read; ``None``: nowhere.
        """
        self._partitions = partitions
        self._hosted = partitions.partitions
        self._readers = readers
        self._ahead = ReadAhead()
        self._shared: Recent[Hashable, PartitionFetched] = Recent(SHARED_READS_BYTES_MAX)
        self._replicas = replicas
        self._holds_lease = holds_lease

    @property
    def placement(self) -> ClusterImage | None:
        """The metadata by which readers are sent to other replicas."""
        return None if self._replicas is None else self._replicas.image

    def may_redirect(self, requested: PartitionToFetch) -> bool:
        """Whether the progress of a follower alone can make it the reader's preferred replica."""
        partition = self._hosted.get(requested.topic_partition)
        if self._replicas is None or partition is None or not partition.is_leader:
            return False
        return bool(self._replicas.nearby(partition, requested.rack))

    def read(
        self,
        requested: PartitionToFetch,
        offset: Offset,
        max_bytes: int,
        *,
        minimum_one: bool,
        reservation: Reservation | None = None,
        shares: bool = False,
    ) -> PartitionFetched | Awaitable[PartitionFetched]:
        """Read committed batches from ``offset``; the limits are those of :class:`ReadLimits`.

        ``max_bytes`` below 1 means that there is no room. Returns the result, or an awaitable for
        it that the caller must await at once. Nothing committed at ``offset`` yet gives an empty
        result. ``shares`` says that other consumers probably read the same.

        Raises:
            UnknownTopicOrPartitionError, UnknownTopicIdError, NotLeaderOrFollowerError: not here.
            FencedLeaderEpochError, UnknownLeaderEpochError: the leader epoch is not ours.
            OffsetNotAvailableError: a new leader does not know yet what is committed, a leader
                may have been replaced, or a follower does not have what is committed.
            OffsetOutOfRangeError: ``offset`` is outside the log and its archive.
            StorageError: the disk failed, or the archive cannot be read.
            ThrottlingQuotaExceededError: no memory for the first batch became free in time.

        Where the reader's records differ from the log, or another replica is preferred and the
        reader goes there, the result has that and is empty.
        """
        position = self._position(requested, offset, has_room=minimum_one or max_bytes > 0)
        if not position.is_readable:
            return position.empty
        partition, limits = position.partition, ReadLimits(max_bytes, minimum_one, reservation)
        has_grant = reservation is not None and minimum_one and reservation.held_bytes
        is_local = partition.archive is None or _is_local(partition, offset)
        if not is_local or has_grant or (partition, offset) in self._ahead.places:
            return self._continue_read(requested, position, limits, None)
        # Compaction changes closed segments without changing any offset.
        if shares and offset >= partition.log.closed_end_offset:
            return self._read_shared(requested, position, limits)
        return self._read_at_once(requested, position, limits)

    def _read_shared(
        self, requested: PartitionToFetch, position: _Position, limits: ReadLimits
    ) -> PartitionFetched | Awaitable[PartitionFetched]:
        """Share a read that reaches the end, for that does not depend on the reader's limits."""
        partition, reservation = position.partition, limits.reservation
        isolation = requested.read_committed, requested.without_aborted
        key = partition, partition.log.cuts, isolation, position.empty
        if (shared := self._shared.get(key)) is not None:
            size_bytes = len(shared.records)
            if size_bytes <= limits.available_bytes():
                partition.instruments.fetched(size_bytes)
                if reservation is not None:
                    reservation.add(_allocated_bytes(shared.records))
                return shared
        read = self._read_at_once(requested, position, limits)
        if isinstance(read, PartitionFetched) and read.next_offset == position.end_offset:
            read = replace(read, encodings={})
            self._shared.put(key, read, _allocated_bytes(read.records))
        return read

    def _read_at_once(
        self, requested: PartitionToFetch, position: _Position, limits: ReadLimits
    ) -> PartitionFetched | Awaitable[PartitionFetched]:
        partition, offset = position.partition, position.empty.offset
        try:
            read = partition.log.read(
                offset,
                max_bytes=limits.available_bytes(),
                minimum_one=limits.minimum_one and limits.reservation is None,
                end_offset=position.end_offset,
                cached_only=True,
            )
        except DamagedLogError as error:
            partition.damage_found(error)
            raise
        if (
            read is not None
            and not (read.has_empty_batches or read.is_cut_short)
            and (size_bytes := len(read.records))
            and (size_bytes < READ_AHEAD_BYTES_MIN or read.next_offset == position.end_offset)
        ):
            aborted: Sequence[AbortedTransaction] | None = ()
            if requested.read_committed:
                aborted = partition.log.cached_aborted_transactions(
                    start_offset=offset, end_offset=Offset(read.next_offset)
                )
            if aborted is not None and not (aborted and requested.without_aborted):
                if limits.reservation is not None:
                    limits.reservation.add(_allocated_bytes(read.records))
                return position.fetched(read, size_bytes, aborted)
        return self._continue_read(requested, position, limits, read)

    def _position(
        self, requested: PartitionToFetch, offset: Offset, *, has_room: bool
    ) -> _Position:
        """Make all checks of :meth:`read`."""
        partition = self._hosted.get(requested.topic_partition)
        is_leader = partition is not None and partition.is_leader
        if partition is None or not is_leader:
            partition = self._followed(requested)
        # As numbers, for a UUID is compared in Python.
        if requested.topic_id is not None and partition.topic_id.int != requested.topic_id.int:
            raise _created_again(requested, partition)
        if partition.settings.is_being_restored:
            topic = partition.topic_partition.topic
            raise OffsetNotAvailableError(incomplete_restore(topic, partition.settings))
        preferred: BrokerId | None = None
        if is_leader:
            leader = partition.leader
            if requested.leader_epoch is not None and requested.leader_epoch != leader.leader_epoch:
                partition.check_leader_epoch(requested.leader_epoch)
            high_watermark = leader.served_high_watermark
            if high_watermark is None:
                high_watermark = partition.served_high_watermark  # raises the reason
            if offset > high_watermark and not self._holds_lease():
                # The offset may be from a successor, and out of range would reset the consumer.
                raise OffsetNotAvailableError(
                    f"this broker may no longer lead {partition.topic_partition}, and has not "
                    f"committed offset {offset}; refresh the metadata, and retry"
                )
            if requested.rack and self._replicas is not None:
                preferred = self._replicas.preferred(partition, rack=requested.rack, offset=offset)
        else:
            _check_follower(partition, requested.leader_epoch, offset)
            high_watermark = partition.high_watermark
        log = partition.log
        last_stable_offset = log.last_stable_offset(high_watermark)
        log_start_offset = partition.start_offset
        diverging: EpochEnd | None = None
        if requested.last_fetched_epoch is not None and offset == requested.offset:
            diverging = _divergence(partition, offset, requested.last_fetched_epoch)
        empty = PartitionFetched(
            partition.topic_partition,
            offset,
            b"",
            offset,
            high_watermark,
            last_stable_offset,
            log_start_offset,
            partition.settings.log.timestamp_type,
            preferred,
            diverging,
        )
        end = last_stable_offset if requested.read_committed else high_watermark
        stays = preferred is None or not requested.goes_to_preferred
        gets_nothing = log_start_offset <= offset <= end and (offset == end or not has_room)
        return _Position(partition, empty, end, diverging is None and stays and not gets_nothing)

    async def _continue_read(
        self,
        requested: PartitionToFetch,
        position: _Position,
        limits: ReadLimits,
        first: LogRead | None,
    ) -> PartitionFetched:
        """Finish a read that may have to wait; ``first`` is what the log gave without waiting."""
        offset, reservation = position.empty.offset, limits.reservation
        read, aborted = await self._read_reserved(requested, position, limits, first)
        if not (read.oversized_bytes and limits.minimum_one and reservation is not None):
            return position.fetched(read, len(read.records), aborted)
        try:
            while read.oversized_bytes:
                await reservation.wait(read.oversized_bytes)
                # With all checks again: the leader may have changed meanwhile.
                position = self._position(requested, Offset(read.next_offset), has_room=True)
                if not position.is_readable:
                    return replace(position.empty, offset=offset)
                read, aborted = await self._read_reserved(requested, position, limits, None)
        finally:
            if not read.records:
                reservation.release()
        return replace(position.fetched(read, len(read.records), aborted), offset=offset)

    async def _read_reserved(
        self,
        requested: PartitionToFetch,
        position: _Position,
        limits: ReadLimits,
        first: LogRead | None,
    ) -> tuple[LogRead, Sequence[AbortedTransaction]]:
        """Read as much as there is memory for without waiting, and reserve what was read."""
        partition, offset = position.partition, position.empty.offset
        reservation, held_bytes = limits.reservation, 0
        if reservation is not None:
            # What a response without records holds has been granted for its first batch.
            granted_bytes = reservation.held_bytes if limits.minimum_one else 0
            held_bytes = reservation.held_bytes - granted_bytes
            max_bytes = granted_bytes + reservation.take(limits.max_bytes - granted_bytes)
            limits = ReadLimits(max_bytes, minimum_one=False)
        aborted: Sequence[AbortedTransaction] = ()
        try:
            if requested.read_committed:
                read, aborted = await self._read_committed(requested, position, limits, first)
            else:
                read = await self._read_log(partition, offset, limits, position.end_offset, first)
            held_bytes += _allocated_bytes(read.records)
        except DamagedLogError as error:
            partition.damage_found(error)
            raise
        finally:
            if reservation is not None:
                reservation.keep(held_bytes)
        return read, aborted

    async def _read_committed(
        self,
        requested: PartitionToFetch,
        position: _Position,
        limits: ReadLimits,
        first: LogRead | None,
    ) -> tuple[LogRead, Sequence[AbortedTransaction]]:
        """Read below the last stable offset, and find the aborted transactions in it.

        If they are to be left out and nothing else is there, read on.
        """
        partition, offset = position.partition, position.empty.offset
        log = partition.log
        while True:
            read = await self._read_log(partition, offset, limits, position.end_offset, first)
            if not read.records or type(read) is ArchiveRead:
                return read, ()
            end = Offset(read.next_offset)
            aborted = log.cached_aborted_transactions(start_offset=offset, end_offset=end)
            if aborted is None:
                aborted = await self._on_reader_thread(
                    partition,
                    partial(log.aborted_transactions, start_offset=offset, end_offset=end),
                )
            if max(offset, read.base_offset) < partition.local_start_offset:
                first = None  # The transaction index may have gone with the segment.
                continue
            if not requested.without_aborted:
                return read, aborted
            records = without_aborted(read.records, aborted)
            if records:
                return replace(read, records=records), ()
            offset, first = Offset(read.next_offset), None
            await give_way()

    async def _read_log(
        self,
        partition: Partition,
        offset: Offset,
        limits: ReadLimits,
        end_offset: Offset,
        first: LogRead | None,
    ) -> LogRead:
        """Read past what compaction has emptied: kafka-go does not advance by empty batches."""
        read = await self._read_segment(partition, offset, limits, end_offset, first)
        reads = 1
        while (
            read.has_empty_batches
            and read.next_offset < end_offset
            and reads < FETCH_EMPTY_READS_MAX
            and len(without_inner_empty_batches(read.records)) == HEADER_BYTES
        ):
            later = await self._read_segment(
                partition, Offset(read.next_offset), limits, end_offset, None
            )
            if not later.records:
                break
            read, reads = later, reads + 1
        return read

    async def _read_segment(
        self,
        partition: Partition,
        offset: Offset,
        limits: ReadLimits,
        end_offset: Offset,
        first: LogRead | None,
    ) -> LogRead:
        if partition.archive is None or _is_local(partition, offset):
            try:
                return await self._read_local(partition, offset, limits, end_offset, first)
            except OffsetOutOfRangeError:
                if partition.archive is None or _is_local(partition, offset):
                    raise
        if offset < partition.start_offset:
            raise OffsetOutOfRangeError(
                f"offset {offset} of {partition.topic_partition} is out of range; the log covers "
                f"offsets {partition.start_offset} to {partition.log.log_end_offset}"
            )
        return await _read_archive(partition, offset, limits, end_offset)

    async def _read_local(
        self,
        partition: Partition,
        offset: Offset,
        limits: ReadLimits,
        end_offset: Offset,
        first: LogRead | None,
    ) -> LogRead:
        read_log = partial(
            partition.log.read,
            offset,
            max_bytes=limits.max_bytes,
            minimum_one=limits.minimum_one,
            end_offset=end_offset,
            brief=True,
        )
        threads, cuts = None, partition.log.cuts
        if (reading := self._ahead.on_thread(partition, offset)) is not None:
            threads = self._readers
            if not reading.done():
                await partition.directory.unless_stalled(
                    asyncio.create_task(asyncio.wait((reading,)))
                )
        read = self._ahead.take(partition, offset, max_bytes=limits.max_bytes, end=end_offset)
        read = first or read or read_log(cached_only=True)
        if read is None:
            threads = self._readers
            read = await self._on_reader_thread(partition, read_log)
            assert read is not None, "a read that may wait does not give up"
        if read.is_cut_short:
            read_on = partial(self._read_on, partition, end_offset)
            read = await completed(partition, read, read_on, max_bytes=limits.max_bytes, cuts=cuts)
        self._ahead.go_on(
            partition, read, max_bytes=limits.max_bytes, end=end_offset, threads=threads
        )
        return read

    async def _read_on(
        self, partition: Partition, end: Offset, offset: Offset, max_bytes: int
    ) -> LogRead | None:
        read_log = partial(
            partition.log.read, offset, max_bytes=max_bytes, end_offset=end, minimum_one=False
        )
        read = read_log(cached_only=True)
        return read or await self._on_reader_thread(partition, partial(read_log, brief=True))

    async def _on_reader_thread[T](self, partition: Partition, read: Callable[[], T]) -> T:
        reading = asyncio.get_running_loop().run_in_executor(self._readers, read)
        return await partition.directory.unless_stalled(reading)

    def _followed(self, requested: PartitionToFetch) -> Partition:
        """Return a partition that is not led here, if the consumer may read from this follower."""
        partition = self._hosted.get(requested.topic_partition)
        if requested.from_follower and partition is not None and partition.following is not None:
            partition.following.serve_readers()
            return partition
        return self._partitions.led(requested.topic_partition)  # raises the reason


async def _read_archive(
    partition: Partition, offset: Offset, limits: ReadLimits, end_offset: Offset
) -> LogRead:
    read_chunk = partial(partition.archive_reader.read, partition, end_offset=end_offset)

    async def read_on(offset: Offset, max_bytes: int) -> LogRead | None:
        if not partition.start_offset <= offset < min(end_offset, partition.local_start_offset):
            return None
        return await read_chunk(offset, max_bytes=max_bytes, minimum_one=False)

    cuts = partition.log.cuts
    read = await read_chunk(offset, max_bytes=limits.max_bytes, minimum_one=limits.minimum_one)
    if not read.is_cut_short:
        return read
    return await completed(partition, read, read_on, max_bytes=limits.max_bytes, cuts=cuts)


def _is_local(partition: Partition, offset: Offset) -> bool:
    return offset >= partition.local_start_offset and offset >= partition.start_offset


def _divergence(partition: Partition, offset: Offset, last_epoch: LeaderEpoch) -> EpochEnd | None:
    if offset < partition.start_offset:
        return None  # The read reports it.
    return epoch_divergence(
        leader_epochs(partition), partition.log.log_end_offset, offset, last_epoch
    )


def _created_again(requested: PartitionToFetch, partition: Partition) -> UnknownTopicIdError:
    return UnknownTopicIdError(
        f"no topic has the id {requested.topic_id}: topic {requested.topic_partition.topic!r} was "
        f"recreated and now has the id {partition.topic_id}; refresh the metadata"
    )


def _allocated_bytes(records: Buffer) -> int:
    """Return the memory that records take: a view keeps all of what was read."""
    return memoryview(records.obj).nbytes if type(records) is memoryview else len(records)


def _check_follower(partition: Partition, leader_epoch: LeaderEpoch | None, offset: Offset) -> None:
    """Raise unless a follower follows the leader that is meant, and can say what is at ``offset``.

    As :meth:`ConsumerReader.read` does.
    """
    following = partition.following
    assert following is not None, partition
    log_end_offset = partition.log.log_end_offset
    if leader_epoch is not None and leader_epoch < following.leader_epoch:
        raise FencedLeaderEpochError(
            f"this follower of {partition.topic_partition} is at leader epoch "
            f"{following.leader_epoch}, but the request has the older epoch {leader_epoch}; "
            "refresh the metadata"
        )
    if leader_epoch is not None and leader_epoch > following.leader_epoch:
        raise UnknownLeaderEpochError(
            f"this follower of {partition.topic_partition} is at leader epoch "
            f"{following.leader_epoch}, but the request has the newer epoch {leader_epoch}; retry"
        )
    if offset < partition.start_offset and not partition.knows_start:
        raise OffsetNotAvailableError(
            f"this follower of {partition.topic_partition} has no metadata of its archive yet; "
            "retry, or fetch from the leader"
        )
    if partition.is_truncating or offset > log_end_offset:
        raise OffsetNotAvailableError(
            f"this follower of {partition.topic_partition} has records below offset "
            f"{log_end_offset} only, and offset {offset} was requested; retry, or fetch from the "
            "leader"
        )


class Cursor(Watch):
    """Where a fetch or a stream is in one partition."""

    __slots__ = ("end_offset", "is_ready", "is_removed", "max_bytes", "requested", "room_bytes")

    def __init__(self, requested: PartitionToFetch, watchlist: Watchlist[Cursor]) -> None:
        """Raises :exc:`InvalidRequestError` if the partition's ``max_bytes`` is negative."""
        if requested.max_bytes < 0:
            raise InvalidRequestError(
                f"a partition's max_bytes is {requested.max_bytes}; use 0 (which means "
                f"{FETCH_PARTITION_BYTES_DEFAULT}) or more"
            )
        self.watchlist = watchlist
        self.requested = requested
        self.topic_partition = requested.topic_partition
        self.read_committed = requested.read_committed
        self.offset = requested.offset
        self.has_news = True
        self.has_company = False
        self.max_bytes = requested.max_bytes or FETCH_PARTITION_BYTES_DEFAULT
        self.room_bytes = 0
        """In a fetch: how much more the response may hold of this partition."""
        self.end_offset = requested.offset
        """Up to where the partition was readable at the last read."""
        self.is_ready = False
        """In a stream: whether the cursor is queued to be read."""
        self.is_removed = False
        """In a stream: whether the partition has failed, or the client has moved or removed it."""


class ReadReplicas:
    """Which replica a reader should use: one in its rack, so that records cross racks once.

    The leader decides, because it alone knows which replicas are in sync and how far. A reader in
    the leader's own rack stays, and so does one in whose rack no replica in sync has what it asks
    for. Of several, the one that is furthest is named (KIP-392).
    """

    def __init__(self, metadata: MetadataCache, *, broker_id: BrokerId) -> None:
        """Decide for the partitions that this broker leads."""
        self._metadata = metadata
        self._broker_id = broker_id

    @property
    def image(self) -> ClusterImage:
        """The metadata that decisions are based on."""
        return self._metadata.image

    def nearby(self, partition: Partition, rack: str) -> list[BrokerId]:
        """Return the serving in-sync followers in ``rack``; none if this broker is in it, too."""
        brokers = self._metadata.image.brokers
        me = brokers.get(self._broker_id)
        if not rack or me is None or me.rack == rack:
            return []
        return [
            broker_id
            for broker_id in sorted(partition.leader.isr - {self._broker_id})
            if broker_id in brokers
            and brokers[broker_id].rack == rack
            and not brokers[broker_id].fenced
            and not brokers[broker_id].shutting_down
        ]

    def preferred(self, partition: Partition, *, rack: str, offset: Offset) -> BrokerId | None:
        """Return where a reader in ``rack`` is to read from ``offset`` on; ``None``: here."""
        nearby = self.nearby(partition, rack)
        if not nearby:
            return None
        ends = partition.leader.statistics().follower_end_offsets
        best = max(nearby, key=lambda broker_id: _end(ends.get(broker_id)))
        return best if _end(ends.get(best)) >= offset else None


def _end(end_offset: Offset | None) -> int:
    return -1 if end_offset is None else end_offset
