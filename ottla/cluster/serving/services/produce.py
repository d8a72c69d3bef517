"""Produce: appends batches in the order of the calls, and acknowledges them later.

There are two stages, because callers need ordering before durability.
:meth:`BrokerProduceService.begin_produce` validates and appends without waiting, so appends happen
in call order. It returns a :class:`PendingAppend`, which completes when every partition of the
request has failed or been acknowledged as ``acks`` requires, or when the timeout expires:

====  ============================================================================================
acks  a partition is acknowledged
====  ============================================================================================
0     when its records are in the leader's log
1     the same; but if the leader commits alone, when they are committed, so that they can be read
      at once, as in Kafka
-1    when they are committed, that is, below the high watermark (see
      :mod:`ottla.cluster.replicas.partitions.partition`)
====  ============================================================================================

This module validates the request; :mod:`ottla.common.record.validation` validates batches from
their headers and checksums; the partition checks leadership and replicas; the log checks the
sequences of idempotent producers; and :mod:`ottla.cluster.replicas.partitions.size_limits` checks
``max.topic.bytes``. Either all batches of a partition are appended, or none. Every failure goes
through :mod:`ottla.cluster.serving.services.rejected_batches`, which keeps later batches from
overtaking the failed one. A caller that rejects batches itself passes them in with a ``refusal``.

Individual records are examined in only three cases: the topic's ``compression.type`` requires
recompression; every record needs a key (compaction, ``key.index``) or a schema id; or a batch's
header does not show whether its timestamps are allowed
(:mod:`ottla.cluster.serving.services.batch_preparation`). A few records are checked at once. More
would take long, so :meth:`BrokerProduceService.prepare_and_begin` does it in slices. Before a
transaction's first record, that method also verifies that the partition is part of the transaction
(:mod:`ottla.cluster.serving.services.transactional_appends`). It hands records for
``__scheduled_records`` to :mod:`ottla.cluster.coordination.scheduling.intake`, which appends them
itself.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final, Protocol

from msgspec import Struct

from ottla.cluster.api.request_errors import check_partitions
from ottla.cluster.api.services import PartitionAppended, PartitionToAppend
from ottla.cluster.coordination.scheduling.intake import Accepted
from ottla.cluster.coordination.transactions.transaction_verification import TransactionVerifier
from ottla.cluster.quorum.controller.catch_up import ATTEMPT_TIMEOUT_MS, MetadataCatchUp
from ottla.cluster.replicas.partitions.data_directory import Use
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.partitions.settings import PartitionSettings, rejected_write
from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.cluster.serving.services.batch_preparation import (
    BatchPreparation,
    checks_records,
    must_recompress,
)
from ottla.cluster.serving.services.rejected_batches import RejectedBatches
from ottla.cluster.serving.services.transactional_appends import TransactionalAppends
from ottla.common.record.batch import TRANSACTIONAL_BIT, BatchHeader, RecordBatch
from ottla.common.record.builder import Headers
from ottla.common.record.validation import RecordCheck, check_client_batch
from ottla.common.runtime.clock import BrokerClock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.memory import memory_budget
from ottla.common.runtime.purgatory import Outcome
from ottla.common.runtime.scheduler import Work, paced
from ottla.common.schemas.required_ids import UnknownSchemaIdError
from ottla.model.errors import (
    InvalidRecordError,
    InvalidRequestError,
    InvalidRequiredAcksError,
    InvalidTopicError,
    NotEnoughReplicasAfterAppendError,
    NotLeaderOrFollowerError,
    OttlaError,
    RequestTimedOutError,
    Result,
    RetriableError,
    StaleMetadataError,
    ThrottlingQuotaExceededError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import PRODUCE_TIMEOUT_MAX_MS
from ottla.model.publishers import PUBLISHER_ID_MIN
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS, SCHEDULED_RECORDS
from ottla.replication.leader import ACKS_ALL
from ottla.storage.log.producer_state import ProducerEntry

PRODUCE_TIMEOUT_DEFAULT_MS: Final = 30_000
"""The default timeout of a produce request: Kafka's ``request.timeout.ms``."""

WRITE_TO_COPY: Final = Event("mirror.write_rejected", Severity.WARNING)
"""Logged because some clients show only the error's code."""

_ACKS: Final = (ACKS_ALL, 0, 1)
_COMMITTED: Final = Outcome.REACHED

AdmitKeys = Callable[[Partition, RecordCheck | None], Awaitable[RecordCheck]]
"""Waits until a partition with a key index may be written, and adds the check of its keys."""


class ScheduleIntake(Protocol):
    """The only way for a client's records into ``__scheduled_records``."""

    async def accept(self, part: PartitionToAppend, *, acks: int) -> Accepted:
        """Check, rewrite and append the records; raise the partition's result if that fails."""


class _ValueWatch:
    """A ``RecordCheck`` that also notes records with a value."""

    def __init__(self, check: RecordCheck | None) -> None:
        self._check = check
        self.has_seen_one = False

    def __call__(
        self, key: bytes | None, value: bytes | None, headers: Headers
    ) -> InvalidRecordError | None:
        self.has_seen_one |= value is not None
        return None if self._check is None else self._check(key, value, headers)


class PendingAppend(Struct, eq=False):
    """One request that was appended; see :class:`ottla.cluster.api.services.PendingProduce`."""

    provisional: list[Result[PartitionAppended]]
    """The results, which are final unless a partition fails before it is committed."""
    timeout_ms: int
    rejected: Callable[[TopicPartition, BatchHeader, OttlaError], OttlaError]
    """Notes a failure, and returns the result."""
    outstanding: int = 0
    """How many partitions have yet to :meth:`settle`."""
    done: Callable[[], None] | None = None

    def results(self) -> list[Result[PartitionAppended]] | None:
        return None if self.outstanding else self.provisional

    def when_done(self, done: Callable[[], None]) -> None:
        if self.outstanding:
            self.done = done
        else:
            done()

    async def wait(self) -> list[Result[PartitionAppended]]:
        if self.outstanding:
            is_done = asyncio.get_running_loop().create_future()
            self.done = partial(_resolve, is_done)
            await is_done
        return self.provisional

    def settle(
        self, index: int, partition: Partition, first: BatchHeader, outcome: Outcome | OttlaError
    ) -> None:
        """Record that the partition at ``index`` is committed, or why it is not."""
        is_committed = outcome is _COMMITTED
        if not is_committed:
            error = outcome if isinstance(outcome, OttlaError) else self._timed_out(partition)
            self.provisional[index] = self.rejected(partition.topic_partition, first, error)
        self.outstanding -= 1
        if self.outstanding or self.done is None:
            return
        done, self.done = self.done, None
        if is_committed:
            done()
        else:
            # A deposed leader fails its waiters before it publishes the image with its successor,
            # which the response names.
            asyncio.get_running_loop().call_soon(done)

    def _timed_out(self, partition: Partition) -> OttlaError:
        if partition.is_leader and partition.leader.is_under_min_insync:
            return NotEnoughReplicasAfterAppendError(
                f"the records were appended to {partition.topic_partition}, but the in-sync "
                "replicas have since dropped below min.insync.replicas"
            )
        return RequestTimedOutError(
            f"the records were appended to {partition.topic_partition} but not committed within "
            f"{self.timeout_ms} ms; they may still be committed"
        )


def _resolve(future: asyncio.Future[None]) -> None:
    if not future.cancelled():
        future.set_result(None)


class BrokerProduceService:
    """Appends to the partitions that this broker leads; a ``ProduceService``."""

    def __init__(
        self,
        partitions: ReplicaManager,
        *,
        commits: CommitWaiters,
        clock: BrokerClock,
        verifier: TransactionVerifier | None = None,
        intake: ScheduleIntake | None = None,
        accepts_publishers: bool = False,
        catch_up: MetadataCatchUp | None = None,
        admit_keys: AdmitKeys | None = None,
    ) -> None:
        """Append to ``partitions``; without a ``verifier``, transactional batches are rejected.

        ``catch_up`` is needed for topics that require schema ids, and ``admit_keys`` for those with
        a key index.
        """
        self._admit_keys = admit_keys
        self._catch_up = catch_up
        self._partitions = partitions
        self._size_limits = partitions.size_limits
        self._accepts_publishers = accepts_publishers
        self._commits = commits
        self._clock = clock
        self.intake = intake
        self._transactions = TransactionalAppends(verifier)
        self._preparation = BatchPreparation(clock)
        self._rejected = RejectedBatches(memory_budget().rejected_batches)

    def begin_produce(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingAppend | None:
        """Append without waiting; see :class:`ottla.cluster.api.services.ProduceService`.

        Raises:
            InvalidRequiredAcksError: ``acks`` is not 0, 1 or -1.
            InvalidRequestError: too many partitions, one named twice, a timeout out of range.
            ThrottlingQuotaExceededError: too many requests wait for their acknowledgement.
        """
        timeout_ms = self._checked_timeout_ms(partitions, acks, timeout_ms)
        wall_ms = self._clock.wall_ms()
        admitted: list[tuple[PartitionToAppend, Partition | OttlaError]] = []
        for part in partitions:
            try:
                partition = self._find(part)
                ready = self._ready(part, partition, wall_ms, len(partitions))
            except OttlaError as error:
                # Without the traceback, whose cycle would keep the batches in memory.
                admitted.append((part, error.with_traceback(None)))
                continue
            if ready is None:
                return None
            admitted.append((ready, partition))
        pending = PendingAppend([], timeout_ms, self._note_rejected)
        results, deadline_ms = pending.provisional, self._clock.now_ms() + timeout_ms
        for part, found in admitted:
            if isinstance(found, OttlaError):
                results.append(self._failed(part, found))
                continue
            partition = found
            try:
                appended = self._append(part, partition, acks, wall_ms)
            except OttlaError as error:
                results.append(self._failed(part, error))
                continue
            if self._rejected.awaited:
                for batch in part.batches:
                    self._rejected.appended(part.topic_partition, batch.header)
            results.append(appended)
            leader = partition.leadership
            assert leader is not None, partition
            waits = acks == ACKS_ALL or (acks == 1 and leader.commits_alone)
            if waits and leader.high_watermark < appended.end_offset:
                pending.outstanding += 1
                settle = partial(
                    pending.settle, len(results) - 1, partition, part.batches[0].header
                )
                self._commits.watch(part.topic_partition, appended.end_offset, deadline_ms, settle)
        return pending

    def _failed(self, part: PartitionToAppend, error: OttlaError) -> OttlaError:
        """Note that nothing of a part is appended, and return its result."""
        error = error.with_traceback(None)
        results = [self._note_rejected(part.topic_partition, each, error) for each in _firsts(part)]
        return results[0] if results else error

    def _note_rejected(
        self, topic_partition: TopicPartition, batch: BatchHeader, error: OttlaError
    ) -> OttlaError:
        return self._rejected.rejected(topic_partition, batch, error, self._clock.now_ms())

    def _check_unknown_producers(
        self, part: PartitionToAppend, partition: Partition, acks: int
    ) -> None:
        """With ``acks=0``, a producer learns of no rejection, and so retries nothing."""
        knows = partition.log.producer_states.knows
        for first in _firsts(part):
            if acks != 0 and not knows(first.producer_id):
                self._rejected.check_first(part.topic_partition, first)

    def _ready(
        self, part: PartitionToAppend, partition: Partition, wall_ms: int, part_count: int
    ) -> PartitionToAppend | None:
        """Return the part as it is appended; ``None`` if something takes long first."""
        if part.transaction is not None and self._transactions.begins(part, partition):
            return None
        settings = partition.settings
        if not part.is_prepared and _needs_preparing(part, settings, wall_ms):
            prepared = self._prepared_at_once(part, settings, part_count)
            if prepared is None:
                return None
            part = prepared
        if settings.topic_bytes_max is not None:
            if not part.is_prepared and self._size_limits.must_measure(partition):
                return None
            self._size_limits.check(partition, part.batches, only_deletes=part.only_deletes)
        return part

    def _prepared_at_once(
        self, part: PartitionToAppend, settings: PartitionSettings, part_count: int
    ) -> PartitionToAppend | None:
        """Check a few records, as :meth:`_prepared` does; ``None`` if that would have to wait."""
        if settings.has_key_index or part.topic_partition.topic == SCHEDULED_RECORDS:
            return None
        check = _watching_values(self._schema_check(part, settings), settings)
        batches, batch_count = [], part_count * len(part.batches)
        for sent in part.batches:
            try:
                batch = self._preparation.prepared_at_once(
                    sent, settings, check, batch_count=batch_count
                )
            except UnknownSchemaIdError:
                return None  # See _with_known_schemas.
            if batch is None:
                return None
            batches.append(batch)
        return replace(part, batches=batches, only_deletes=_saw_only_deletes(check))

    async def prepare_and_begin(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingAppend:
        """Prepare, then append; see :class:`ottla.cluster.api.services.ProduceService`."""
        while True:  # once more if this broker has begun to lead a partition meanwhile
            pending = self.begin_produce(partitions, acks=acks, timeout_ms=timeout_ms)
            if pending is not None:
                return pending
            partitions = [
                await self._scheduled(part, acks) for part in await self._prepare(partitions)
            ]

    async def _scheduled(self, part: PartitionToAppend, acks: int) -> PartitionToAppend:
        """Have scheduled records appended; return any other part unchanged."""
        is_scheduled = part.topic_partition.topic == SCHEDULED_RECORDS
        if not is_scheduled or part.is_prepared or self.intake is None:
            return part
        try:
            self._check_unknown_producers(part, self._find(part), acks)
            accepted = await self.intake.accept(part, acks=acks)
        except OttlaError as error:
            return replace(part, refusal=error.with_traceback(None))
        return replace(part, transaction=None, is_prepared=True, verification=accepted)

    async def _prepare(self, partitions: Sequence[PartitionToAppend]) -> list[PartitionToAppend]:
        wanted: list[tuple[PartitionToAppend, Partition | None]] = []
        for part in partitions:
            try:
                is_scheduled = part.topic_partition.topic == SCHEDULED_RECORDS
                wanted.append((part, None if is_scheduled else self._find(part)))
            except OttlaError:
                wanted.append((part, None))  # begin_produce reports the error
        wanted = await self._transactions.verified(wanted)
        wall_ms = self._clock.wall_ms()
        if not any(
            partition is not None
            and (
                (not part.is_prepared and _needs_preparing(part, partition.settings, wall_ms))
                or self._size_limits.must_measure(partition)
            )
            for part, partition in wanted
        ):
            return [part for part, _ in wanted]
        return await self._with_known_schemas(wanted, wall_ms)

    async def prepared(self, batch: RecordBatch, partition: Partition) -> PartitionToAppend:
        """Prepare a batch for :meth:`begin_produce`, whose keys a broker has already checked."""
        settings, wall_ms = partition.settings, self._clock.wall_ms()
        part = PartitionToAppend(partition.topic_partition, (batch,), is_prepared=True)
        if (
            checks_records(batch.header, settings, wall_ms, trusts_keys=True)
            or must_recompress(batch.header, settings)
            or self._size_limits.must_measure(partition)
        ):
            (part,) = await self._with_known_schemas([(part, partition)], wall_ms)
        return part

    async def _with_known_schemas(
        self, wanted: Sequence[tuple[PartitionToAppend, Partition | None]], wall_ms: int
    ) -> list[PartitionToAppend]:
        prepared = await self._all_prepared(wanted, wall_ms)
        unknown = [
            index
            for index, part in enumerate(prepared)
            if isinstance(part.refusal, UnknownSchemaIdError) and wanted[index][1] is not None
        ]
        if unknown:  # the schema may have been registered at another broker a moment ago
            assert self._catch_up is not None
            try:
                await self._catch_up.wait(ATTEMPT_TIMEOUT_MS)
                again = await self._all_prepared([wanted[index] for index in unknown], wall_ms)
            except RetriableError as error:
                again = [replace(prepared[index], refusal=error) for index in unknown]
            for index, part in zip(unknown, again, strict=True):
                prepared[index] = part
        return prepared

    async def _all_prepared(
        self, wanted: Sequence[tuple[PartitionToAppend, Partition | None]], wall_ms: int
    ) -> list[PartitionToAppend]:
        return [
            part if partition is None else await self._prepared(part, partition, wall_ms)
            for part, partition in wanted
        ]

    async def _prepared(
        self, part: PartitionToAppend, partition: Partition, wall_ms: int
    ) -> PartitionToAppend:
        """Check and recompress the records of one partition."""
        if part.refusal is not None:
            return part
        settings = partition.settings
        check = self._schema_check(part, settings)
        try:
            if settings.has_key_index and self._admit_keys is not None:
                check = await self._admit_keys(partition, check)
            check = _watching_values(check, settings)
            batches = [
                await self._preparation.prepared(batch, settings, check, wall_ms)
                async for batch in paced(part.batches, Work.WRITE)
            ]
            if partition.is_leader and self._size_limits.must_measure(partition):
                await self._size_limits.measure(partition)
        except OttlaError as error:
            return replace(part, refusal=error.with_traceback(None))
        only_deletes = _saw_only_deletes(check)
        return replace(part, batches=batches, is_prepared=True, only_deletes=only_deletes)

    def _schema_check(
        self, part: PartitionToAppend, settings: PartitionSettings
    ) -> RecordCheck | None:
        if not settings.parts_with_schema:
            return None
        assert self._catch_up is not None, "no registry to check ids with"
        return settings.schema_check(part.topic_partition.topic, self._catch_up.image)

    def describe_producers(
        self, partitions: Sequence[TopicPartition]
    ) -> list[Result[Sequence[ProducerEntry]]]:
        check_partitions(partitions)
        return [self._producers_of(topic_partition) for topic_partition in partitions]

    def _producers_of(self, topic_partition: TopicPartition) -> Result[Sequence[ProducerEntry]]:
        try:
            # Followers have the same producer state, because they replicate the batches.
            return self._partitions.hosted(topic_partition).log.producer_states.entries()
        except OttlaError as error:
            return error

    def _checked_timeout_ms(
        self, partitions: Sequence[PartitionToAppend], acks: int, timeout_ms: int
    ) -> int:
        if acks not in _ACKS:
            raise InvalidRequiredAcksError(
                f"acks is {acks}; use 0 (none), 1 (the leader) or -1 (all in-sync replicas)"
            )
        if not 0 <= timeout_ms <= PRODUCE_TIMEOUT_MAX_MS:
            raise InvalidRequestError(
                f"timeout_ms is {timeout_ms}; use 0 (which means {PRODUCE_TIMEOUT_DEFAULT_MS}) to "
                f"{PRODUCE_TIMEOUT_MAX_MS}"
            )
        if len(partitions) > 1:
            check_partitions([part.topic_partition for part in partitions])
        if acks != 0:
            # Now, because once a batch is appended it is too late to reject its request.
            try:
                self._commits.check_capacity(len(partitions))
            except ThrottlingQuotaExceededError as error:
                for part in partitions:
                    self._failed(part, part.refusal or error)
                raise
        return timeout_ms or PRODUCE_TIMEOUT_DEFAULT_MS

    def _find(self, part: PartitionToAppend) -> Partition:
        """Return the partition to append to, or raise the error that is the part's result."""
        if part.refusal is not None:
            raise part.refusal  # first: a caller without access learns nothing of the partition
        for batch in part.batches:
            if batch.header.producer_id >= PUBLISHER_ID_MIN and not self._accepts_publishers:
                raise InvalidRecordError(
                    f"producer id {batch.header.producer_id} is in the range that brokers reserve "
                    "for Publish; use an id from InitProducerId"
                )
        topic = part.topic_partition.topic
        if topic in INTERNAL_TOPICS and (topic != SCHEDULED_RECORDS or self.intake is None):
            raise InvalidTopicError(f"{topic} is an internal topic; only brokers write to it")
        partition = self._partitions.led(part.topic_partition)
        if self._commits.stale_reason is not None and not partition.leader.commits_alone:
            raise StaleMetadataError.because(self._commits.stale_reason)
        settings = partition.settings
        if settings.restricts_writers and not _continues(part, partition):
            error = rejected_write(topic, settings)
            if settings.mirror_source:
                emit(WRITE_TO_COPY, about=topic, reason=str(error))
            raise error
        if not part.batches:
            raise InvalidRecordError(
                f"the request has no records for {part.topic_partition}; send a batch"
            )
        return partition

    def _append(
        self, part: PartitionToAppend, partition: Partition, acks: int, wall_ms: int
    ) -> PartitionAppended:
        if part.topic_partition.topic == SCHEDULED_RECORDS:
            return _accepted(part, partition)
        if part.last_check is not None:
            part.last_check()
        batches = part.batches
        rules = partition.settings.rules
        knows = partition.log.producer_states.knows
        records = size_bytes = 0
        has_unknown_producer = False
        for batch in batches:
            check_client_batch(batch, rules)
            header = batch.header
            if header.attributes & TRANSACTIONAL_BIT or part.transaction is not None:
                self._transactions.check(partition, part, header)
            # Publishers are counted by the broker that their client calls.
            if 0 <= header.producer_id < PUBLISHER_ID_MIN and not knows(header.producer_id):
                has_unknown_producer = True
                if header.base_sequence == 0:
                    partition.instruments.producers.created()
            records += header.record_count
            size_bytes += batch.view.nbytes
        if has_unknown_producer:
            self._check_unknown_producers(part, partition, acks)
        use = Use.COPIES if part.uses_reserve else partition.producers_use
        appended = partition.append(batches, acks=acks, wall_ms=wall_ms, use=use)
        if not appended.duplicate:
            partition.instruments.appended(
                batches=len(batches), records=records, size_bytes=size_bytes
            )
        return PartitionAppended(
            appended.base_offset,
            appended.end_offset,
            appended.log_append_time_ms,
            partition.start_offset,
            appended.duplicate and batches[0].header.producer_id >= PUBLISHER_ID_MIN,
        )


def _firsts(part: PartitionToAppend) -> list[BatchHeader]:
    """Return the first batch of each producer."""
    firsts: dict[int, BatchHeader] = {}
    for batch in part.batches:
        firsts.setdefault(batch.header.producer_id, batch.header)
    return list(firsts.values())


def _continues(part: PartitionToAppend, partition: Partition) -> bool:
    """Whether the batches belong to an open transaction, whose end a paused topic waits for."""
    if partition.settings.is_being_restored:
        return False
    return all(
        partition.log.producer_states.is_in_transaction(
            each.header.producer_id, each.header.producer_epoch
        )
        for each in part.batches
    )


def _accepted(part: PartitionToAppend, partition: Partition) -> PartitionAppended:
    accepted = part.verification
    assert isinstance(accepted, Accepted), "scheduled records go through the intake"
    if accepted.leadership is not partition.leadership:
        raise NotLeaderOrFollowerError(f"the leader of {part.topic_partition} has changed; retry")
    return accepted.appended


def _needs_preparing(part: PartitionToAppend, settings: PartitionSettings, wall_ms: int) -> bool:
    """Whether single records have to be checked or rewritten before the append."""
    for batch in part.batches:
        header = batch.header
        if checks_records(header, settings, wall_ms) or must_recompress(header, settings):
            return True
    return part.topic_partition.topic == SCHEDULED_RECORDS


def _watching_values(check: RecordCheck | None, settings: PartitionSettings) -> RecordCheck | None:
    """Extend the check for a compacted topic with a size limit, which tombstones may exceed."""
    is_limited = settings.is_compacted and settings.topic_bytes_max is not None
    return _ValueWatch(check) if is_limited else check


def _saw_only_deletes(check: RecordCheck | None) -> bool:
    return isinstance(check, _ValueWatch) and not check.has_seen_one
