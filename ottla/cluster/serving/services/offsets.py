"""Offsets: looks up positions in partitions, and deletes the records before one.

Clients see only committed records, so every result is between the log start offset and the high
watermark; ``latest`` *is* the high watermark. A lookup by time may read indexes and one batch from
disk, so it runs on a worker thread, concurrently with appends, up to an end offset that is fixed
beforehand.

Deleting a prefix raises the log start offset at once, which hides the records. The response is sent
when no crash can bring them back: when the new offset is on the disks of this broker and all
in-sync replicas. Whole segments below it are removed later, off the event loop. If the partition
has an archive, the controller first commits the new start. Otherwise it records the deletion last,
in case the replicas lose their files.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Executor
from typing import Final, Protocol

from ottla.cluster.api.request_errors import check_partitions
from ottla.cluster.api.services import (
    EpochToFind,
    FirstFrom,
    OffsetFound,
    OffsetToFind,
    SpecialPosition,
)
from ottla.cluster.replicas.partitions.lookups import Lookups, leader_epochs
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.config.protection import protection_error
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.purgatory import Outcome, Purgatory
from ottla.common.runtime.scheduler import Work, paced, turn
from ottla.controller.requests import Deletion
from ottla.model.errors import (
    InvalidTopicError,
    OffsetOutOfRangeError,
    OttlaError,
    PolicyViolationError,
    RequestTimedOutError,
    Result,
    UnsupportedVersionError,
)
from ottla.model.ids import NO_OFFSET, NO_TIMESTAMP_MS, Offset, TopicPartition
from ottla.model.limits import ADMIN_TIMEOUT_DEFAULT_MS, LAG_READING_MAX_MS
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.storage.log.leader_epochs import EpochEnd
from ottla.storage.log.removal import RemoveLater

HIGH_WATERMARK: Final = Offset(-1)
"""The offset with which a request asks to delete all committed records."""


class DeleteArchived(Protocol):
    """Commits a new start of a partition's archive."""

    async def __call__(self, partition: Partition, offset: Offset, *, timeout_ms: int) -> None: ...


class DeletionRecorder(Protocol):
    """Records completed deletions in the metadata log, if that is possible in time."""

    async def __call__(self, deletions: Sequence[Deletion], *, timeout_ms: int) -> None: ...


class BrokerOffsetsService:
    """Looks up positions in partitions, and deletes the records before a position."""

    def __init__(
        self,
        partitions: ReplicaManager,
        *,
        deletions: Purgatory[TopicPartition],
        clock: Clock,
        readers: Executor,
        remove_later: RemoveLater,
        delete_archived: DeleteArchived | None = None,
        describe_deletion: Callable[[], Awaitable[None]] | None = None,
        record_deletions: DeletionRecorder | None = None,
    ) -> None:
        """Wire it; ``readers`` are the threads for reads that may wait for the disk."""
        self._partitions = partitions
        self._deletions = deletions
        self._clock = clock
        self._readers = readers
        self._remove_later = remove_later
        self._delete_archived = delete_archived
        self._describe_deletion = describe_deletion
        self._record_deletions = record_deletions

    async def list_offsets(self, queries: Sequence[OffsetToFind]) -> list[Result[OffsetFound]]:
        """Answer each query.

        Raises:
            InvalidRequestError: too many partitions, or one named twice.
        """
        check_partitions([query.topic_partition for query in queries])
        counting_until_ms = self._clock.now_ms() + LAG_READING_MAX_MS
        hosted = self._partitions.partitions
        # Lookups that may wait for the store do so side by side.
        archived = [
            query
            for query in queries
            if query.topic_partition in hosted and hosted[query.topic_partition].archive is not None
        ]
        results = await asyncio.gather(*(self._answer(it, counting_until_ms) for it in archived))
        found = {it.topic_partition: result for it, result in zip(archived, results, strict=True)}
        return [
            found.get(query.topic_partition) or await self._answer(query, counting_until_ms)
            async for query in paced(queries, Work.REQUEST)
        ]

    def known_offset(self, query: OffsetToFind) -> Result[OffsetFound] | None:
        try:
            return _known(self._led(query), query)
        except OttlaError as error:
            return error.with_traceback(None)

    async def delete_records(
        self,
        before: Sequence[tuple[TopicPartition, Offset]],
        *,
        timeout_ms: int = ADMIN_TIMEOUT_DEFAULT_MS,
    ) -> list[Result[Offset]]:
        """Delete below each offset; raises as :meth:`list_offsets`."""
        check_partitions([topic_partition for topic_partition, _ in before])
        deadline_ms = self._clock.now_ms() + timeout_ms
        begun = [await self._delete(name, offset, deadline_ms) for name, offset in before]
        results: list[Result[Offset]] = []
        completed = []
        for each in begun:
            if isinstance(each, OttlaError):
                results.append(each)
                continue
            partition, deletion = each
            results.append(await self._deleted(partition, deletion.offset, deadline_ms))
            if partition.archive is None and not isinstance(results[-1], OttlaError):
                completed.append(deletion)
        if completed and self._record_deletions is not None:
            left_ms = max(1, deadline_ms - self._clock.now_ms())
            await self._record_deletions(completed, timeout_ms=left_ms)
        is_archived = any(each[0].archive for each in begun if not isinstance(each, OttlaError))
        if is_archived and self._describe_deletion is not None:
            await self._describe_deletion()
        return results

    def log_start_here(self, topic_partition: TopicPartition) -> Offset | None:
        partition = self._partitions.partitions.get(topic_partition)
        return partition.start_offset if partition is not None and partition.knows_start else None

    def end_offsets_of_epochs(
        self, queries: Sequence[EpochToFind]
    ) -> list[Result[EpochEnd | None]]:
        check_partitions([query.topic_partition for query in queries])
        return [self._end_of_epoch(query) for query in queries]

    # --- Finding ---

    async def _answer(self, query: OffsetToFind, counting_until_ms: int) -> Result[OffsetFound]:
        if isinstance(query.position, FirstFrom) and query.position.count_until is not None:
            await turn(Work.BULK)
        try:
            partition = self._led(query)
            return _known(partition, query) or await self._find(partition, query, counting_until_ms)
        except OttlaError as error:
            return error

    def _led(self, query: OffsetToFind | EpochToFind) -> Partition:
        partition = self._partitions.led(query.topic_partition)
        partition.check_leader_epoch(query.leader_epoch)
        return partition

    async def _find(
        self, partition: Partition, query: OffsetToFind, counting_until_ms: int
    ) -> OffsetFound:
        position, end_offset = query.position, _end_offset(partition, query)
        nothing = OffsetFound(NO_OFFSET, NO_TIMESTAMP_MS, partition.leader.leader_epoch)
        lookups = Lookups(partition, end_offset, self._readers)
        if isinstance(position, FirstFrom) and position.count_until is not None:
            lookups = Lookups(partition, min(position.count_until, end_offset), self._readers)
            if position.measures_bytes:
                size_bytes = await lookups.size_bytes(position.offset)
                rewritten_end = partition.log.rewritten_end
                return replace(nothing, uncompacted_bytes=size_bytes, rewritten_end=rewritten_end)
            records, found, is_exact = await lookups.count(
                position.offset,
                with_aborted=position.with_aborted,
                without_open=position.without_open,
                exactly=position.counts_exactly,
                has_time=lambda: self._clock.now_ms() < counting_until_ms,
            )
            nothing = replace(nothing, records=records, is_upper_bound=not is_exact)
        elif position is SpecialPosition.MAX_TIMESTAMP:
            found = await lookups.latest()
        elif isinstance(position, FirstFrom):
            found = await lookups.first_from(position.offset)
        else:
            assert isinstance(position, int), position
            if position < 0:
                raise UnsupportedVersionError(
                    f"{position} is not a valid timestamp; use milliseconds since 1970, or one of "
                    "earliest, latest and max_timestamp"
                )
            found = await lookups.at_or_after(position)
        return nothing if found is None else replace(nothing, **found._asdict())

    def _end_of_epoch(self, query: EpochToFind) -> Result[EpochEnd | None]:
        try:
            partition = self._led(query)
        except OttlaError as error:
            return error
        epochs = leader_epochs(partition)
        epoch, end_offset = query.epoch, partition.log.log_end_offset
        current_epoch = partition.leader.leader_epoch
        if not 0 <= epoch <= current_epoch:
            return None
        latest = epochs.latest
        if epoch == current_epoch:
            return EpochEnd(epoch, end_offset)
        if latest is None or epoch <= latest.epoch:
            return epochs.end_offset_for(epoch, end_offset) or EpochEnd(epoch, end_offset)
        # Of the epochs since then nothing is in the log, and we have not begun to write: the last
        # one that did ends where the log does.
        return EpochEnd(latest.epoch, end_offset)

    # --- Deleting ---

    async def _delete(
        self, topic_partition: TopicPartition, offset: Offset, deadline_ms: int
    ) -> Result[tuple[Partition, Deletion]]:
        """Hide what is below ``offset``; return what to wait for."""
        try:
            partition = self._partitions.led(topic_partition)
            if topic_partition.topic in INTERNAL_TOPICS:
                raise InvalidTopicError(
                    f"{topic_partition} belongs to an internal topic; only the broker deletes its "
                    "records"
                )
            settings = partition.settings
            if settings.is_protected:
                raise protection_error(topic_partition.topic, "it cannot be emptied")
            # A copy follows the start of its source, which may have had another policy.
            if settings.is_compacted and not (settings.deletes or settings.mirror_source):
                raise PolicyViolationError(
                    f"{topic_partition} is compacted, so records are removed only when newer ones "
                    "have the same key; add delete to its cleanup.policy to delete records"
                )
            high_watermark = partition.served_high_watermark
            if offset == HIGH_WATERMARK:
                offset = high_watermark
            if not 0 <= offset <= high_watermark:
                raise OffsetOutOfRangeError(
                    f"{topic_partition}: offset {offset} is not committed; specify an offset from "
                    f"{partition.start_offset} to {high_watermark} to delete the records before it"
                )
            epoch = partition.leader.leader_epoch
            if partition.archive is not None and offset > partition.archive.start_offset:
                assert self._delete_archived is not None
                left_ms = deadline_ms - self._clock.now_ms()
                await self._delete_archived(partition, offset, timeout_ms=max(1, left_ms))
                partition.check_leader_epoch(epoch)
            if partition.archive is not None or offset > partition.start_offset:
                removed = partition.delete_records_before(offset)
                if removed:
                    self._remove_later(removed, partition.settings.log.file_delete_delay_ms)
            partition.keep_log_start()
        except OttlaError as error:
            return error
        return partition, Deletion(
            topic_id=partition.topic_id,
            partition=topic_partition.partition,
            leader_epoch=epoch,
            offset=offset,
        )

    async def _deleted(
        self, partition: Partition, offset: Offset, deadline_ms: int
    ) -> Result[Offset]:
        """Wait until nothing below ``offset`` can come back; return where the log begins."""
        topic_partition = partition.topic_partition
        try:
            if partition.leader.low_watermark < offset:
                outcome = await self._deletions.wait(
                    ((topic_partition, offset),), deadline_ms=deadline_ms
                )
                if outcome is Outcome.EXPIRED:
                    raise RequestTimedOutError(
                        f"records of {topic_partition} below {offset} are deleted on the leader, "
                        "but not yet on all in-sync replicas, so they could reappear after a "
                        "leader change; retry"
                    )
        except OttlaError as error:
            return error
        return partition.start_offset


def _known(partition: Partition, query: OffsetToFind) -> OffsetFound | None:
    """Return a position that needs no read of the log."""
    current_epoch = partition.leader.leader_epoch
    if query.position is SpecialPosition.LATEST:
        return OffsetFound(_end_offset(partition, query), NO_TIMESTAMP_MS, current_epoch)
    # These are known even to a new leader that does not know yet how much is committed.
    if (offset := _boundary(partition, query.position)) is None:
        return None
    epoch = leader_epochs(partition).epoch_at(offset)
    return OffsetFound(offset, NO_TIMESTAMP_MS, current_epoch if epoch is None else epoch)


def _end_offset(partition: Partition, query: OffsetToFind) -> Offset:
    end_offset = partition.served_high_watermark
    return partition.log.last_stable_offset(end_offset) if query.read_committed else end_offset


def _boundary(partition: Partition, position: object) -> Offset | None:
    """Return an end of the log or its archive; -1 if it has none, ``None`` for other positions."""
    archive = partition.archive
    match position:
        case SpecialPosition.EARLIEST:
            return partition.start_offset
        case SpecialPosition.EARLIEST_LOCAL:
            return max(partition.start_offset, partition.local_start_offset)
        case SpecialPosition.LATEST_ARCHIVED | SpecialPosition.EARLIEST_UNARCHIVED:
            if archive is None or archive.is_empty:
                return NO_OFFSET
            return Offset(archive.end_offset - (position is SpecialPosition.LATEST_ARCHIVED))
    return None
