"""A broker's part in backups and restores. :mod:`ottla.tools.backup.cut` explains how it is used.

A topic that is being restored has ``restore.incomplete=true``. Its leaders then serve no producer
and no consumer, and accept batches at given offsets instead. These batches have no producer id, so
they cannot disturb the state of a producer or a transaction in this cluster.

A mirror writes to its copy in the same way (:mod:`ottla.common.config.mirroring`). Consumers can
read a copy, and its retention, compaction and size limit apply.

Before a restore replaces a paused topic, it sends a request without batches. The response proves
that the log has its final, committed end (:mod:`ottla.tools.backup.restore_deleted`).
"""

import asyncio
import sys
from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from typing import Final

from ottla.cluster.api.access import AccessService
from ottla.cluster.api.backups import ExportedMetadata, Settled
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import QuotasService
from ottla.cluster.coordination.coordinator.shards import CoordinatorShards
from ottla.cluster.coordination.transactions.shard import HostedTransactions
from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.partitions.settings import (
    SettingsOf,
    incomplete_restore,
    rejected_write,
)
from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.cluster.serving.services.produce import PRODUCE_TIMEOUT_DEFAULT_MS
from ottla.cluster.serving.services.throttled_records import wait_to_write
from ottla.common.config.topic_settings import RESTORE_INCOMPLETE
from ottla.common.record.batch import CONTROL_BIT, TRANSACTIONAL_BIT, RecordBatch, crc_matches
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.purgatory import Outcome
from ottla.common.runtime.scheduler import paced
from ottla.controller.snapshot import exported_snapshot
from ottla.controller.state import MetadataState
from ottla.model.acls import CLUSTER, Operation, Resource, ResourceType
from ottla.model.erasures import Erasure
from ottla.model.errors import (
    ConcurrentTransactionsError,
    CorruptMessageError,
    InvalidRecordError,
    InvalidRequestError,
    InvalidTopicError,
    LeaderNotAvailableError,
    MessageTooLargeError,
    OffsetOutOfRangeError,
    OttlaError,
    PolicyViolationError,
    RequestTimedOutError,
    ThrottlingQuotaExceededError,
    UnknownTopicIdError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import BATCH_BYTES_MAX, RESTORED_OFFSETS_PER_REQUEST_MAX
from ottla.model.mirroring import MirrorReport
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.replication.leader import ACKS_ALL
from ottla.storage.log.appending import runs_within

BACKUP_WAIT_MAX_MS: Final = 5_000
"""How long a request waits for markers or for metadata. Both usually take milliseconds."""

UNARCHIVED_SEGMENTS_MAX: Final = 3
"""With more unarchived segments than this, a restore waits for the uploads, because the topic may
be larger than the disks."""


class BrokerBackupsService:
    """Serves ``ottla backup`` and ``ottla restore`` on this broker."""

    def __init__(
        self,
        partitions: ReplicaManager,
        *,
        transactions: CoordinatorShards[HostedTransactions],
        metadata: MetadataCache,
        catch_up: MetadataCatchUp,
        state: Callable[[], MetadataState],
        settings_of: SettingsOf,
        access: AccessService,
        quotas: QuotasService,
        commits: CommitWaiters,
        workers: Executor,
        clock: Clock,
    ) -> None:
        self._partitions = partitions
        self._transactions = transactions
        self._metadata = metadata
        self._catch_up = catch_up
        self._state = state
        self._settings_of = settings_of
        self._access = access
        self._quotas = quotas
        self._commits = commits
        self._workers = workers
        self._clock = clock
        self._last_export: tuple[tuple[int, int], ExportedMetadata] | None = None
        """Each backup asks several times, and the metadata has rarely changed in between."""

    async def settle_transactions(self, hold_ms: int | None) -> Settled:
        self._access.check(Operation.ALTER, CLUSTER)
        shards = dict(self._transactions.shards)
        if hold_ms is not None:
            if not 0 <= hold_ms <= BACKUP_WAIT_MAX_MS:
                raise InvalidRequestError(
                    f"hold_ms is {hold_ms}; specify 0 to {BACKUP_WAIT_MAX_MS} milliseconds"
                )
            for shard in shards.values():
                shard.hold(hold_ms)
        try:
            async with asyncio.timeout(BACKUP_WAIT_MAX_MS / 1000):
                times_ms = [
                    await shard.settle(awaits_markers=hold_ms is not None)
                    for shard in shards.values()
                ]
        except TimeoutError:
            raise RequestTimedOutError(
                f"committed transactions lack their markers after {BACKUP_WAIT_MAX_MS} ms; check "
                "that every partition is writable"
            ) from None
        now_ms = max([self._clock.wall_ms(), *times_ms])
        return Settled(now_ms, sorted(shards), self._metadata.image.metadata_offset)

    async def export_metadata(self, min_metadata_offset: int, level_max: int) -> ExportedMetadata:
        self._access.check(Operation.ALTER, CLUSTER)
        await self._catch_up.wait(BACKUP_WAIT_MAX_MS)
        await self._metadata.wait_for(
            lambda image: image.metadata_offset >= min_metadata_offset,
            timeout_ms=BACKUP_WAIT_MAX_MS,
            what=f"offset {min_metadata_offset} of the metadata log",
        )
        loop, state = asyncio.get_running_loop(), self._state()
        version = state.image.metadata_offset, level_max
        if self._last_export is None or self._last_export[0] != version:
            exported = await loop.run_in_executor(self._workers, self._exported, state, level_max)
            self._last_export = version, exported
        return self._last_export[1]

    def _exported(self, state: MetadataState, level_max: int) -> ExportedMetadata:
        image = state.image
        compacted = [
            name
            for name, topic in image.topics.items()
            if self._settings_of(topic.configs, image).is_compacted
        ]
        return ExportedMetadata(exported_snapshot(state, level_max), compacted)

    async def restore_batches(
        self,
        topic_partition: TopicPartition,
        topic_id: bytes,
        batches: Sequence[RecordBatch],
        mirror: MirrorReport | None = None,
    ) -> int:
        topic = Resource(ResourceType.TOPIC, topic_partition.topic)
        self._access.check(Operation.WRITE, topic)
        # A check that passes would log each append as a change, and crowd out the real ones.
        if Operation.ALTER_CONFIGS not in self._access.operations(topic):
            self._access.check(Operation.ALTER_CONFIGS, topic)
        partition = self._led(topic_partition, topic_id)
        if not batches and mirror is None and partition.settings.is_paused:
            return await self._settle(partition)
        _check_writer(partition, mirror)
        if mirror is not None:
            assert partition.mirror is not None, partition
            partition.mirror.note(mirror, partition.high_watermark, self._clock.now_ms())
            if not batches:
                return await self._settle(partition)
        _check_batches(batches)
        await self._access.check_batches(topic_partition.topic, batches)
        if mirror is not None:
            batches = await self._without_erased(partition, batches)
        size_bytes = sum(batch.header.size_bytes for batch in batches)
        await wait_to_write(self._quotas, [(topic_partition.topic, size_bytes)])
        if mirror is not None and self._partitions.size_limits.must_measure(partition):
            await self._partitions.size_limits.measure(partition)
        partition = self._led(topic_partition, topic_id)  # It may have been promoted meanwhile.
        _check_writer(partition, mirror)
        _check_archive_keeps_up(partition)
        self._commits.check_capacity(1)
        log_end_offset = partition.log.log_end_offset
        if new := [batch for batch in batches if batch.header.next_offset > log_end_offset]:
            self._append(partition, new, is_mirrored=mirror is not None)
        await self._committed(partition, batches[-1].header.next_offset)
        return batches[-1].header.next_offset

    async def _without_erased(
        self, partition: Partition, batches: Sequence[RecordBatch]
    ) -> Sequence[RecordBatch]:
        """After a restore or an unclean election, a mirror copies erased offsets again."""
        key = partition.topic_id, partition.topic_partition.partition
        found = self._metadata.erasures.to_apply(key, from_offset=batches[0].header.base_offset)
        if not found:
            return batches
        eraser = replace(found, erasures=tuple(map(_in_all_epochs, found.erasures))).eraser()
        return [eraser.apply(batch) async for batch in paced(batches)]

    def _append(self, partition: Partition, new: list[RecordBatch], *, is_mirrored: bool) -> None:
        log, first_offset = partition.log, new[0].header.base_offset
        if first_offset != log.log_end_offset:
            raise OffsetOutOfRangeError(
                f"the next offset of {partition.topic_partition} is {log.log_end_offset}, but the "
                f"batch to restore begins at {first_offset}; "
                + ("continue at the next offset" if is_mirrored else "restore the topic again")
            )
        if is_mirrored and partition.settings.topic_bytes_max is not None:
            self._partitions.size_limits.check(partition, new, only_deletes=False)
        for run in runs_within(new, log.config.segment_bytes):
            partition.append(run, acks=ACKS_ALL)
            if is_mirrored:
                partition.instruments.appended(
                    batches=len(run),
                    records=sum(each.header.record_count for each in run),
                    size_bytes=sum(each.header.size_bytes for each in run),
                )

    async def _settle(self, partition: Partition) -> int:
        if partition.log.producer_states.oldest_open_transaction() is not None:
            raise ConcurrentTransactionsError(
                f"{partition.topic_partition} has an open transaction; retry when it has ended"
            )
        self._commits.check_capacity(1)
        end_offset = partition.log.log_end_offset
        await self._committed(partition, end_offset)
        return end_offset

    def _led(self, topic_partition: TopicPartition, topic_id: bytes) -> Partition:
        name = topic_partition.topic
        if name in INTERNAL_TOPICS:
            raise InvalidTopicError(f"{name} is an internal topic; only brokers write to it")
        partition = self._partitions.led(topic_partition)
        if partition.topic_id.bytes != topic_id:
            raise UnknownTopicIdError(
                f"topic {name!r} was deleted and created again during its restore; restore it "
                "under another name"
            )
        return partition

    async def _committed(self, partition: Partition, end_offset: int) -> None:
        if partition.high_watermark >= end_offset:
            return
        deadline_ms = self._clock.now_ms() + PRODUCE_TIMEOUT_DEFAULT_MS
        outcome = await self._commits.outcome(partition.topic_partition, end_offset, deadline_ms)
        if isinstance(outcome, OttlaError):
            raise outcome
        if outcome is not Outcome.REACHED:
            raise RequestTimedOutError(
                f"the batches were appended to {partition.topic_partition} but not committed "
                f"within {PRODUCE_TIMEOUT_DEFAULT_MS} ms; retry"
            )


def _check_writer(partition: Partition, mirror: MirrorReport | None) -> None:
    """Raise unless a restore writes to its incomplete topic, or a mirror to its copy."""
    topic, settings = partition.topic_partition.topic, partition.settings
    if mirror is None:
        if settings.is_being_restored:
            return
        if settings.mirror_source:
            raise rejected_write(topic, settings)
        raise PolicyViolationError(
            f"topic {topic!r} does not have {RESTORE_INCOMPLETE.key}=true; restore into a new topic"
        )
    if not settings.mirror_source:
        raise PolicyViolationError(
            f"topic {topic!r} has been promoted, or never was a copy; mirror into a new topic"
        )
    if settings.is_being_restored or settings.is_paused:
        raise LeaderNotAvailableError(incomplete_restore(topic, settings))


def _check_archive_keeps_up(partition: Partition) -> None:
    if not partition.settings.archive.is_copying:
        return
    archived_end = 0 if partition.archive is None else partition.archive.end_offset
    waiting = partition.log.segments.from_offset(max(archived_end, partition.local_start_offset))
    if len(waiting) > UNARCHIVED_SEGMENTS_MAX:
        raise ThrottlingQuotaExceededError(
            f"{len(waiting)} segments of {partition.topic_partition} wait for their upload to the "
            "archive; retry"
        )


def _check_batches(batches: Sequence[RecordBatch]) -> None:
    if not batches:
        raise InvalidRecordError("the request has no batches; send at least one")
    first_offset = next_offset = batches[0].header.base_offset
    for batch in batches:
        header = batch.header
        if not crc_matches(batch):
            raise CorruptMessageError(
                f"the batch at offset {header.base_offset} does not match its checksum; retry"
            )
        if (
            header.base_offset != next_offset
            or header.last_offset_delta < 0
            or not 0 <= header.record_count <= header.last_offset_delta + 1
            or header.has_producer
            or header.attributes & (TRANSACTIONAL_BIT | CONTROL_BIT)
        ):
            raise InvalidRecordError(
                f"{batch!r} cannot be restored; it must begin at offset {next_offset}, have at "
                "most one record per offset, and belong to no producer or transaction"
            )
        _ = header.codec  # raises for an unknown codec
        next_offset = header.next_offset
    size_bytes = sum(batch.header.size_bytes for batch in batches)
    if (
        next_offset - first_offset > RESTORED_OFFSETS_PER_REQUEST_MAX
        or size_bytes > BATCH_BYTES_MAX
    ):
        raise MessageTooLargeError(
            f"the batches have {next_offset - first_offset} offsets and {size_bytes} bytes; send "
            f"at most {RESTORED_OFFSETS_PER_REQUEST_MAX} offsets and {BATCH_BYTES_MAX} bytes"
        )


def _in_all_epochs(erasure: Erasure) -> Erasure:
    """Return an erasure for a mirror's copy, whose offsets have the same records in any epoch."""
    topics = (
        replace(it, partitions=tuple(replace(p, leader_epoch=sys.maxsize) for p in it.partitions))
        for it in erasure.topics
    )
    return replace(erasure, topics=tuple(topics))
