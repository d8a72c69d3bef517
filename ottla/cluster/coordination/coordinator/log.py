"""A partition of ``__consumer_offsets``, as used by its coordinator in one leader epoch.

It appends records, reports how far they are committed, reads them back, and deletes obsolete ones.
Clients cannot append to the partition, and its records may use the reserve of a full disk.

The coordinator's authority ends with the epoch. If this broker leads the partition again later,
another leader may have appended records that the loaded state machine does not know. So every step
checks that the epoch is unchanged.
"""

import asyncio
from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from functools import partial
from itertools import groupby
from typing import Final, NamedTuple

from msgspec import Struct, field

from ottla.cluster.api.transactions import TransactionMarker
from ottla.cluster.coordination.coordinator.open_transactions import (
    LatestValues,
    OpenTransactions,
    OvertakenRecords,
    values_of,
)
from ottla.cluster.coordination.transactions.transaction_markers import append_marker
from ottla.cluster.replicas.partitions.data_directory import Use
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.common.record.batch import BatchHeader, RecordBatch, split_batches
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.keys import read_pairs
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import record_bytes
from ottla.common.record.transaction_markers import read_marker
from ottla.common.runtime.clock import BrokerClock
from ottla.common.runtime.purgatory import Outcome
from ottla.coordinator.effects import GroupRecord
from ottla.model.errors import (
    CoordinatorNotAvailableError,
    NotCoordinatorError,
    NotEnoughReplicasError,
    OttlaError,
    StorageError,
)
from ottla.model.ids import LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicPartition
from ottla.model.limits import GROUP_BATCH_BYTES_MAX, MIB
from ottla.model.transactions import ProducerIdentity
from ottla.replication.leader import ACKS_ALL
from ottla.storage.log.removal import RemoveLater
from ottla.storage.segment.damage import DamagedLogError

GROUP_LOG_READ_BYTES: Final = 1 * MIB
"""Bytes of a coordinator's log that are read at a time."""


class LogContents(Struct):
    """What the records say that have been read so far."""

    latest: LatestValues = field(default_factory=dict)
    record_count: int = 0
    transactions: OpenTransactions = field(default_factory=dict)
    """The transactions that have not ended. None of their records are in :attr:`latest`."""


class GroupLogContext(NamedTuple):
    """What the group logs of one broker have in common."""

    commits: CommitWaiters
    readers: Executor
    """The executor for reads that wait for the disk, and for decoding."""
    clock: BrokerClock
    remove_later: RemoveLater


class GroupLog:
    """The log of one shard, in one leader epoch. Used on the event loop."""

    def __init__(self, partition: Partition, context: GroupLogContext) -> None:
        """Use ``partition``, which this broker leads."""
        self.partition: Final = partition
        self._context: Final = context
        self.leader_epoch: Final[LeaderEpoch] = partition.leader.leader_epoch
        self._overtaken = OvertakenRecords({})

    def __repr__(self) -> str:
        return f"<GroupLog {self.topic_partition} in epoch {self.leader_epoch}>"

    @property
    def topic_partition(self) -> TopicPartition:
        """Whose log it is."""
        return self.partition.topic_partition

    @property
    def is_ours(self) -> bool:
        """Whether this broker still leads, in the same epoch."""
        partition = self.partition
        return partition.is_leader and partition.leader.leader_epoch == self.leader_epoch

    @property
    def start_offset(self) -> Offset:
        """Where reading begins."""
        return self.partition.log.log_start_offset

    @property
    def end_offset(self) -> Offset:
        """Exclusive end of what was appended."""
        return self.partition.log.log_end_offset

    @property
    def committed_offset(self) -> Offset:
        """Exclusive end of what is known to be committed."""
        return self.partition.high_watermark

    @property
    def first_unstable_offset(self) -> Offset | None:
        """Where the oldest transaction began that is not known to have ended; ``None``: none is."""
        return self.partition.log.producer_states.first_unstable_offset(self.committed_offset)

    def check_ours(self) -> None:
        """Raise :exc:`NotCoordinatorError` unless :attr:`is_ours`."""
        if not self.is_ours:
            raise NotCoordinatorError(
                f"this broker no longer leads {self.topic_partition} in epoch {self.leader_epoch}; "
                "find the coordinator again"
            )

    def check_writable(self) -> None:
        """Raise unless the next append is going to be taken, as far as can be known.

        Raises:
            NotCoordinatorError: the epoch is over.
            CoordinatorNotAvailableError: too few replicas are in sync, or the disk failed.
        """
        self.check_ours()
        try:
            self.partition.check_can_append(ACKS_ALL, Use.COORDINATION)
        except (NotEnoughReplicasError, StorageError) as error:
            raise CoordinatorNotAvailableError(
                f"the coordinator's partition {self.topic_partition} rejects records: {error}"
            ) from error

    @property
    def is_writable(self) -> bool:
        """Whether :meth:`check_writable` has nothing to say."""
        try:
            self.check_writable()
        except OttlaError:
            return False
        return True

    # --- Writing ---

    def resume(self, transactions: OpenTransactions) -> None:
        """Take over the transactions that were found open when the log was read."""
        self._overtaken = OvertakenRecords(transactions)

    def append(self, records: Sequence[GroupRecord]) -> None:
        """Append ``records``, all or none. They are committed later.

        They make one batch unless they are too large for that.

        Raises:
            NotCoordinatorError: the epoch is over.
            OttlaError: the log did not take them.
        """
        self.check_ours()
        batches = _batches(records, timestamp_ms=self._context.clock.wall_ms())
        self.partition.append(batches, acks=ACKS_ALL, use=Use.COORDINATION)
        self._overtaken.appended(records)

    def append_marker(self, marker: TransactionMarker) -> None:
        """Append the end of a transaction; raises as :meth:`append`."""
        self.check_ours()
        producer_id = marker.producer.producer_id
        if marker.commit and (overtaken := self._overtaken.of(producer_id)):
            self.append(overtaken)
        append_marker(self.partition, marker, now_ms=self._context.clock.wall_ms())
        self._overtaken.ended(producer_id)

    def when_committed(
        self, *, end_offset: Offset, timeout_ms: int, done: Callable[[Outcome | OttlaError], None]
    ) -> None:
        """Call ``done`` when everything below ``end_offset`` is committed, or will not be in time.

        Raises :exc:`ThrottlingQuotaExceededError` if too many appends wait already.
        """
        commits = self._context.commits
        commits.check_capacity(1)
        deadline_ms = self._context.clock.now_ms() + timeout_ms
        commits.watch(self.topic_partition, end_offset, deadline_ms, done)

    async def wait_committed(self, *, end_offset: Offset, timeout_ms: int) -> None:
        """Wait until everything below ``end_offset`` is committed.

        Raises:
            CoordinatorNotAvailableError: it was not in time.
            OttlaError: it never will be.
        """
        if self.committed_offset >= end_offset:
            return
        deadline_ms = self._context.clock.now_ms() + timeout_ms
        outcome = await self._context.commits.outcome(self.topic_partition, end_offset, deadline_ms)
        if isinstance(outcome, OttlaError):
            raise outcome
        if outcome is Outcome.EXPIRED:
            raise CoordinatorNotAvailableError(
                f"records in {self.topic_partition} were not committed within {timeout_ms} ms"
            )

    def delete_before(self, offset: Offset) -> None:
        """Forget what lies below ``offset``, which is committed.

        Raises:
            NotCoordinatorError: the epoch is over.
            StorageError: the disk failed.
        """
        self.check_ours()
        removed = self.partition.delete_records_before(offset)
        if removed:
            delay_ms = self.partition.settings.log.file_delete_delay_ms
            self._context.remove_later(removed, delay_ms)

    # --- Reading ---

    async def read(self, offset: Offset, contents: LogContents) -> Offset:
        """Read some records from ``offset`` on into ``contents``; return where to read on.

        Nothing is read only at the end of the log. What belongs to a transaction counts from where
        that is committed.

        Beyond what is committed, too: everything in the log of a leader will be, or it does not
        remain the leader.

        Raises:
            NotCoordinatorError: the epoch is over.
            DamagedLogError, InvalidRecordError: the log is damaged.
            OffsetOutOfRangeError: ``offset`` was deleted.
            StorageError: the disk failed.
        """
        self.check_ours()
        end_offset = self.end_offset
        if offset >= end_offset:
            return offset
        try:
            return await asyncio.get_running_loop().run_in_executor(
                self._context.readers, partial(self._read, offset, end_offset, contents)
            )
        except DamagedLogError as error:
            self.partition.damage_found(error)  # so that a broker with a sound copy coordinates
            raise

    def _read(self, offset: Offset, end_offset: Offset, contents: LogContents) -> Offset:
        read = self.partition.log.read(
            offset, max_bytes=GROUP_LOG_READ_BYTES, end_offset=end_offset
        )
        assert read is not None, "a read that may wait does not give up"
        latest, transactions = contents.latest, contents.transactions
        for batch in split_batches(read.records):
            header = batch.header
            if header.is_control:
                ended = transactions.pop(header.producer_id, None)
                if ended is not None and not read_marker(batch).aborted:
                    latest.update(ended.latest)
                continue
            values = _transaction_of(header, transactions) if header.is_transactional else latest
            contents.record_count += _put(batch, offset, values)
        return Offset(read.next_offset)


def _put(batch: RecordBatch, offset: Offset, values: LatestValues) -> int:
    """Put the records of ``batch`` from ``offset`` on into ``values``; return their number."""
    if batch.header.base_offset >= offset:
        values.update(read_pairs(batch.header, record_bytes(batch)))
        return batch.header.record_count
    pairs = [(each.key, each.value) for each in iterate_records(batch) if each.offset >= offset]
    values.update(pairs)
    return len(pairs)


def _transaction_of(header: BatchHeader, transactions: OpenTransactions) -> LatestValues:
    producer = ProducerIdentity(
        ProducerId(header.producer_id), ProducerEpoch(header.producer_epoch)
    )
    return values_of(producer, transactions)


def _batches(records: Sequence[GroupRecord], *, timestamp_ms: int) -> list[RecordBatch]:
    """Make batches of records; :exc:`MessageTooLargeError` if one is too large by itself.

    A batch is of one transaction, or of none.
    """
    built: list[RecordBatch] = []
    for producer, written in groupby(records, key=lambda record: record.producer):
        builder = _builder(producer)
        for record in written:
            key, value = record.key, record.value
            if builder.try_append(key=key, value=value, timestamp_ms=timestamp_ms) is None:
                built.append(RecordBatch.at(builder.build()))
                builder = _builder(producer)
                builder.append(key=key, value=value, timestamp_ms=timestamp_ms)
        built.append(RecordBatch.at(builder.build()))
    return built


def _builder(producer: ProducerIdentity | None) -> BatchBuilder:
    if producer is None:
        return BatchBuilder(size_bytes_max=GROUP_BATCH_BYTES_MAX)
    return BatchBuilder(
        producer_id=producer.producer_id,
        producer_epoch=producer.epoch,
        is_transactional=True,
        size_bytes_max=GROUP_BATCH_BYTES_MAX,
    )
