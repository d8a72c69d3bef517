"""Serves one link's calls with this broker's services, which make all decisions.

A link's share sessions end with it, so the records of a broker that dies are released at once.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, Final, cast

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.gate import Gate
from ottla.cluster.api.services import (
    EpochToFind,
    FetchFailed,
    FetchLimits,
    OffsetToFind,
    PartitionToFetch,
    Services,
    SpecialPosition,
)
from ottla.cluster.api.share import (
    AcquireLimits,
    PartitionToAcknowledge,
    PartitionToShare,
    ShareSession,
)
from ottla.cluster.serving.subscribe import calls
from ottla.cluster.serving.subscribe.relay_groups import GroupRelay
from ottla.common.record.subscription_ids import EARLIEST_OFFSET
from ottla.common.runtime.scheduler import Work, turn
from ottla.model.errors import (
    BrokerNotAvailableError,
    OffsetNotAvailableError,
    OffsetOutOfRangeError,
    OttlaError,
)
from ottla.model.ids import LeaderEpoch, Offset, TopicPartition
from ottla.model.limits import FETCH_WAIT_MAX_MS, KIB

Handlers = dict[type[calls.Call[Any]], Callable[[Any], Awaitable[object]]]

ACQUIRE_BYTES_MAX: Final = 256 * KIB
"""Batches in one reply, unless the first is larger."""

LEADER_CONFIRMATION_MS: Final = 1_000
"""A leader that was replaced while it held its lease has the new metadata within this time."""


class RelaySession:
    """The serving end of a :class:`~ottla.cluster.serving.subscribe.calls.Link`."""

    def __init__(
        self,
        services: Services,
        groups: GroupRelay,
        gate: Gate,
        for_clients: Handlers,
    ) -> None:
        """``services`` check no rights; ``for_clients`` serve this broker's subscriptions."""
        self._services = services
        self._gate = gate
        self._shares: dict[str, tuple[ShareSession, calls.OpenShare]] = {}
        self._handlers: Handlers = {
            calls.ReadPartition: self._read,
            calls.FindOffset: self._find,
            calls.OpenShare: self._open_share,
            calls.Acquire: self._acquire,
            calls.Settle: self._settle,
            calls.CloseShare: self._close_share,
            calls.Reconcile: groups.reconcile,
            calls.AwaitChange: groups.await_change,
            calls.JoinClassic: groups.join_classic,
            calls.StayClassic: groups.stay_classic,
            calls.StayShared: groups.stay_shared,
            calls.Leave: groups.leave,
            calls.FetchCommitted: groups.fetch_committed,
            calls.Commit: groups.commit,
            **for_clients,
        }

    @property
    def has_ended(self) -> bool:
        """A broker's link to itself lasts as long as the broker."""
        return False

    async def call[T](self, call: calls.Call[T]) -> T:
        """See :class:`~ottla.cluster.serving.subscribe.calls.Link`."""
        if not isinstance(call, calls.CloseShare):
            self._gate.check()
        return cast("T", await self._handlers[type(call)](call))

    def close(self) -> None:
        """Release the records of all share sessions."""
        while self._shares:
            self._shares.popitem()[1][0].close(counts_as_attempt=False)

    async def _read(self, call: calls.ReadPartition) -> calls.PartitionRead:
        if call.offset != EARLIEST_OFFSET:
            return await self._read_confirmed(call)
        offset = await self._offset(call.topic_partition, SpecialPosition.EARLIEST, committed=False)
        try:
            return await self._read_from(call, offset, waits=False)
        except OffsetOutOfRangeError:
            raise OffsetNotAvailableError("the log start offset has just moved; retry") from None

    async def _read_confirmed(self, call: calls.ReadPartition) -> calls.PartitionRead:
        """An offset after the log's end may have come from this leader's successor."""
        try:
            return await self._read_from(call, call.offset, waits=call.waits)
        except OffsetOutOfRangeError:
            if call.offset < (self._services.offsets.log_start_here(call.topic_partition) or 0):
                raise
        await asyncio.sleep(LEADER_CONFIRMATION_MS / 1000)
        return await self._read_from(call, call.offset, waits=False)

    async def _read_from(
        self, call: calls.ReadPartition, offset: int, *, waits: bool
    ) -> calls.PartitionRead:
        wanted = PartitionToFetch(
            call.topic_partition,
            Offset(offset),
            max_bytes=call.max_bytes,
            read_committed=call.read_committed,
            without_aborted=True,
            topic_id=call.topic_id,
        )
        deadline = Deadline(calls.CALL_WAIT_MAX_MS if waits else 0)
        while True:
            (read,) = await self._services.fetch.fetch(
                [wanted],
                FetchLimits(
                    max_wait_ms=min(deadline.left_ms, FETCH_WAIT_MAX_MS),
                    min_bytes=1,
                    max_bytes=call.max_bytes,
                ),
            )
            if isinstance(read, FetchFailed):
                raise read.error
            end_offset = read.last_stable_offset if call.read_committed else read.high_watermark
            if len(read.records) > call.first_batch_bytes_max:
                return calls.PartitionRead(offset, offset, end_offset)
            if read.next_offset > offset or not deadline.left_ms:
                return calls.PartitionRead(
                    offset, read.next_offset, end_offset, bytes(read.records)
                )
            self._gate.check()

    async def _find(self, call: calls.FindOffset) -> calls.Offsets:
        if call.ended_epoch is not None:
            return calls.Offsets((self._end_of_epoch(call.topic_partition, call.ended_epoch),))
        # The end first, so that a record which arrives in between is not skipped.
        partition, committed = call.topic_partition, call.read_committed
        offset = await self._offset(partition, SpecialPosition.LATEST, committed=committed)
        if call.timestamp_ms is not None:
            found = await self._offset(partition, call.timestamp_ms, committed=committed)
            offset = offset if found < 0 else found
        return calls.Offsets((offset,))

    def _end_of_epoch(self, partition: TopicPartition, epoch: int) -> int:
        query = EpochToFind(topic_partition=partition, epoch=LeaderEpoch(epoch))
        (found,) = self._services.offsets.end_offsets_of_epochs([query])
        if isinstance(found, OttlaError):
            raise found
        if found is None:
            raise OffsetNotAvailableError(
                f"{partition} has not reached leader epoch {epoch}; retry"
            )
        return found.end_offset

    async def _offset(
        self, partition: TopicPartition, position: SpecialPosition | int, *, committed: bool
    ) -> int:
        query = OffsetToFind(partition, position, read_committed=committed)
        (found,) = await self._services.offsets.list_offsets([query])
        if isinstance(found, OttlaError):
            raise found
        return found.offset

    async def _open_share(self, call: calls.OpenShare) -> calls.Done:
        if self._services.cluster.image.metadata_offset < call.metadata_offset:
            raise BrokerNotAvailableError("the metadata of this broker is not current; retry")
        if call.member_id in self._shares:
            session, before = self._shares[call.member_id]
            removed = sorted(set(before.partitions) - set(call.partitions))
        else:
            isolation = "read_committed" if call.read_committed else "read_uncommitted"
            defaults = {
                "share.auto.offset.reset": "latest" if call.starts_at_latest else "earliest",
                "share.isolation.level": isolation,
            }
            session = self._services.delivery.open_session(
                call.group_id, call.member_id, defaults=defaults
            )
            removed = []
        self._shares[call.member_id] = session, call
        session.update(
            [
                PartitionToShare(TopicPartition(call.topic, number), call.topic_id)
                for number in call.partitions
            ],
            [TopicPartition(call.topic, number) for number in removed],
        )
        return calls.Done()

    def _share_of(self, member_id: str) -> tuple[ShareSession, calls.OpenShare]:
        if member_id not in self._shares:
            raise BrokerNotAvailableError(f"the share session of {member_id} has ended; open it")
        return self._shares[member_id]

    async def _acquire(self, call: calls.Acquire) -> calls.Acquired:
        deadline = Deadline(calls.CALL_WAIT_MAX_MS if call.waits else 0)
        while True:
            session, _ = self._share_of(call.member_id)
            limits = AcquireLimits(
                max_wait_ms=min(deadline.left_ms, FETCH_WAIT_MAX_MS),
                max_records=call.max_records,
                max_bytes=ACQUIRE_BYTES_MAX,
            )
            parts = tuple(
                calls.AcquiredPart(
                    each.topic_partition.partition,
                    bytes(each.records),
                    tuple(each.acquired),
                    each.error,
                )
                for each in await session.acquire(limits)
            )
            if parts or not deadline.left_ms:
                return calls.Acquired(parts, session.lock_duration_ms)
            await turn(Work.READ)
            self._gate.check()

    async def _settle(self, call: calls.Settle) -> calls.Unsettled:
        session, opened = self._share_of(call.member_id)
        results = await session.acknowledge(
            [
                PartitionToAcknowledge(TopicPartition(opened.topic, part.partition), part.outcomes)
                for part in call.parts
            ]
        )
        return calls.Unsettled(
            tuple(each.topic_partition.partition for each in results if each.error is not None)
        )

    async def _close_share(self, call: calls.CloseShare) -> calls.Done:
        if call.member_id in self._shares:
            self._shares.pop(call.member_id)[0].close(counts_as_attempt=call.counts_as_attempt)
        return calls.Done()
