"""A subscription in a consumer group; :mod:`~ottla.cluster.serving.subscribe.progress` decides.

It uses the consumer protocol, or the classic one in a group that cannot have members of both.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from ottla.cluster.api.subscribe import (
    Acknowledgements,
    DeliveredRecords,
    Start,
    SubscribeRequest,
)
from ottla.cluster.serving.subscribe import calls
from ottla.cluster.serving.subscribe.grouped import GroupSubscription, Identity
from ottla.cluster.serving.subscribe.ledger import Run
from ottla.cluster.serving.subscribe.peers import new_backoff
from ottla.cluster.serving.subscribe.progress import Progress
from ottla.cluster.serving.subscribe.reader import TopicReader
from ottla.cluster.serving.subscribe.subscription import Shared
from ottla.common.record.subscription_ids import EARLIEST_OFFSET
from ottla.model import errors
from ottla.model.image import TopicImage
from ottla.model.replacing import replace
from ottla.model.share_delivery import AcknowledgeType

COMMIT_INTERVAL_MS: Final = 100
"""Acknowledgements are collected for this long, unless a client or another member waits."""

PROTOCOL_ATTEMPTS_MAX: Final = 3
"""Joins that fail in both protocols before the subscription does: a group may be changing type."""

_REMOVED: Final = (
    errors.UnknownMemberIdError,
    errors.FencedMemberEpochError,
    errors.IllegalGenerationError,
)
_OTHER_TYPE: Final = (errors.GroupIdNotFoundError, errors.InconsistentGroupProtocolError)
_OUTDATED: Final = (
    *_REMOVED,
    errors.StaleMemberEpochError,
    errors.RebalanceInProgressError,
    errors.GroupIdNotFoundError,
)


class OrderedSubscription(GroupSubscription[int]):
    """Reads the partitions that its group assigns."""

    def __init__(
        self, shared: Shared, request: SubscribeRequest, topic: TopicImage, identity: Identity
    ) -> None:
        super().__init__(shared, request, topic, identity)
        self._member_id = identity.member_id
        self._first_partition_count = len(topic.partitions)
        self._progress = Progress(self._ledger, ack_timeout_ms=request.ack_timeout_ms)
        self._reader = TopicReader(
            shared.feeds, self, topic.name, topic.topic_id, committed=not request.read_uncommitted
        )
        self._committing = asyncio.Lock()
        self._is_commit_planned = False
        self._released = asyncio.Event()

    def topic_changed(self, topic: TopicImage) -> None:
        self.topic = topic

    # --- Membership ---

    async def _call[T](self, call: calls.Call[T]) -> T:
        return await self._shared.peers.at_coordinator(self.request.group, call)

    async def _be_member(self) -> None:
        failures, backoff = 0, new_backoff()
        while True:
            for member_id, take_part in ((self._member_id, self._consumer), ("", self._classic)):
                self.member = replace(self.member, member_id=member_id, epoch=0)
                try:
                    await take_part()
                except _OTHER_TYPE:
                    failures = 0 if self.member.epoch else failures + 1
                    if failures >= 2 * PROTOCOL_ATTEMPTS_MAX:
                        raise
                self._lose_all()
            await backoff.pause()

    async def _consumer(self) -> None:
        while True:
            self._released.clear()
            try:
                reconcile = calls.Reconcile(self.member, tuple(self._progress.owned))
                self._assign(await self._call(reconcile))
                await self._until_released(calls.AwaitChange(self.member))
            except _REMOVED:
                self._lose_all()
                self.member = replace(self.member, epoch=0)
                await new_backoff().pause()
            except errors.InconsistentGroupProtocolError:  # A classic consumer waits to join.
                self._assign(calls.Assigned(self.member.member_id, self.member.epoch))
                while self._progress.owned:
                    self._released.clear()
                    await self._released.wait()
                await self._call(calls.Leave(self.member, is_shared=False))
                raise

    async def _classic(self) -> None:
        while True:
            try:
                assigned = await self._call(calls.JoinClassic(self.member))
                self._assign(assigned)
                if assigned.epoch:
                    await self._stay_for_generation(assigned)
            except errors.RebalanceInProgressError:
                continue
            except _REMOVED as error:
                self._lose_all()
                if isinstance(error, errors.UnknownMemberIdError):
                    self.member = replace(self.member, member_id="", epoch=0)
                await new_backoff().pause()

    async def _stay_for_generation(self, assigned: calls.Assigned) -> None:
        stay = calls.StayClassic(
            self.member, assigned.led_topics, assigned.led_partition_count, is_revoking=False
        )
        with suppress(errors.RebalanceInProgressError):
            while True:
                await self._call(stay)
        self._assign(replace(assigned, partitions=()))
        while self._progress.owned:
            self._released.clear()
            await self._until_released(replace(stay, is_revoking=True))

    async def _until_released(self, call: calls.Call[calls.Done]) -> None:
        """Make a waiting call, and withdraw it as soon as a partition is released."""
        if self._released.is_set():
            return
        failures: list[errors.OttlaError] = []

        async def wait() -> None:
            try:
                await self._call(call)
            except errors.OttlaError as error:
                failures.append(error)
            self._released.set()

        task = self._spawn(wait())
        await self._released.wait()
        task.cancel()
        if failures:
            raise failures[0]

    def _assign(self, assigned: calls.Assigned) -> None:
        self.member = replace(self.member, member_id=assigned.member_id, epoch=assigned.epoch)
        self.joined()
        now_ms, before = self._shared.clock.now_ms(), len(self._progress.owned)
        for partition in self._progress.assign(assigned.partitions, now_ms):
            self._reader.remove(partition)
        if len(self._progress.owned) > before:
            self._spawn(self._start())
        self._advance(now_ms)
        if self._progress.is_draining:
            self._plan_commit()

    def _lose_all(self) -> None:
        self._progress.lose_all(self._shared.clock.now_ms())
        self._reader.clear()
        self._confirm_soon()

    async def _start(self) -> None:
        starting = self._progress.starting()
        numbers = tuple(each.partition for each in starting)
        found = await self._call(calls.FetchCommitted(self.member, numbers))
        committed = dict(zip(numbers, found.offsets, strict=True))
        offsets = dict(committed)
        if self.request.start is not Start.EARLIEST:
            new = [n for n in numbers if committed[n] < 0 and n < self._first_partition_count]
            offsets |= zip(new, await self._find_starts(new), strict=True)
        started = [
            each
            for each in starting
            if self._progress.start(
                each, offset=offsets[each.partition], committed=committed[each.partition]
            )
        ]
        if offsets != committed:
            await self._stored()  # Otherwise a successor would start at a later end.
        for each in started:
            if self._progress.owned.get(each.partition) is each and each.revoked_at_ms is None:
                self._reader.seek(each.partition, offsets[each.partition])

    # --- Commits ---

    def _settled(
        self, runs: Sequence[tuple[Run[int], AcknowledgeType]], given: Acknowledgements
    ) -> None:
        del runs, given  # The ledger has what is left.
        self._progress.acknowledged(self._shared.clock.now_ms())
        self._plan_commit()

    def _plan_commit(self) -> None:
        if not self._is_commit_planned:
            self._is_commit_planned = True
            self._spawn(self._commit_soon())

    async def _commit_soon(self) -> None:
        if not self._progress.is_draining:
            await asyncio.sleep(COMMIT_INTERVAL_MS / 1000)
        async with self._committing:
            self._is_commit_planned = False
            await self._commit()

    async def _stored(self) -> None:
        async with self._committing:
            await self._commit()

    async def _commit(self) -> None:
        async def attempt() -> None:
            if offsets := self._progress.uncommitted():
                numbers = tuple(each.partition for each in offsets)
                # An unclean election ends the subscription, which keeps the topic of before.
                known = self.topic.partitions
                epochs = tuple(known[n].leader_epoch if n < len(known) else -1 for n in numbers)
                commit = calls.Commit(self.member, numbers, tuple(offsets.values()), epochs)
                try:
                    await self._call(commit)
                except _OUTDATED as error:
                    if self.failure is None:  # The member is about to learn why.
                        raise self._unavailable(error) from None
                    self._lose_all()
                else:
                    self._progress.committed(offsets)

        await self._shared.peers.retried(attempt, f"group {self.request.group!r}")
        if self.failure is None:
            self._advance(self._shared.clock.now_ms())

    def _advance(self, now_ms: int) -> None:
        room = self._ledger.room
        if self._progress.release(now_ms):
            self._released.set()
        if self._ledger.room != room:
            self._plan_commit()
            self._confirm_soon()
            self.wake()
        self._timer.ring_by(self._progress.deadline_ms)

    def _left(self) -> None:
        if self._progress.uncommitted():
            self._lose_all()

    # --- Reading ---

    def moved(self, partition: int, next_offset: int) -> None:
        """Note a partition's next offset, and plan a commit."""
        self._progress.advance(partition, next_offset)
        self._plan_commit()

    def read_failed(self, partition: int, offset: int, error: errors.OttlaError) -> None:
        """Continue at the earliest record if the group's offset is out of range."""
        if isinstance(error, errors.OffsetOutOfRangeError) and offset != EARLIEST_OFFSET:
            self._reader.seek(partition, EARLIEST_OFFSET)
        else:
            self.end(error)

    def rewind(self, number: int) -> None:
        for partition, offset in self._progress.rewind(number, self._shared.clock.now_ms()).items():
            self._reader.seek(partition, offset)
        if self._progress.is_draining:
            self._plan_commit()

    def _next_bytes(self) -> int:
        return self._reader.next_bytes() if self._records_allowed() else 0

    def _take(self, max_records: int, max_bytes: int) -> tuple[list[DeliveredRecords], int]:
        max_records = min(max_records, self._records_allowed())
        parts, size_bytes = self._reader.take(max_records=max_records, max_bytes=max_bytes)
        for part in parts:
            offsets = part.records.list_offsets()
            self._ledger.deliver(part.partition, offsets, self._shared.clock.now_ms())
        return parts, size_bytes

    def _let_go(self) -> None:
        self._reader.let_go()

    def _stop(self) -> None:
        self._reader.clear()
        super()._stop()
