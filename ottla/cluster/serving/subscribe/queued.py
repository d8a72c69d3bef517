"""A subscription in a share group: it has a share session with each leader of the topic.

Records are acquired only while the client waits for some
(:mod:`~ottla.cluster.serving.subscribe.demand`), and their locks are renewed until they are
acknowledged or the subscription ends. An outcome goes to the link that the record came by; if that
has ended, the record is delivered again.

A partition whose archive cannot be read is retried while the others deliver. The client gets that
error when it would otherwise wait. The error ends a subscription only if that holds no records.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from ottla.cluster.api.subscribe import (
    Acknowledgements,
    DeliveredRecords,
    Start,
    SubscribeRequest,
)
from ottla.cluster.serving.subscribe import calls
from ottla.cluster.serving.subscribe.demand import Demand, in_order
from ottla.cluster.serving.subscribe.grouped import GroupSubscription, Identity
from ottla.cluster.serving.subscribe.ledger import Run
from ottla.cluster.serving.subscribe.options import reason_of
from ottla.cluster.serving.subscribe.peers import new_backoff, timed
from ottla.cluster.serving.subscribe.subscription import Shared, SubscriptionClosedError
from ottla.common.record.packed import pack, size_of
from ottla.common.record.records import Record
from ottla.model.errors import (
    BrokerNotAvailableError,
    FencedMemberEpochError,
    OttlaError,
    StorageError,
    UnknownMemberIdError,
)
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.model.image import TopicImage
from ottla.model.replacing import replace
from ottla.model.share_delivery import Acknowledgement, AcknowledgeType

UNDELIVERED_KEPT_MS: Final = 250
"""Acquired records that the client does not take within this time are returned to the queue."""

UNREADABLE_RETRY_MS: Final = 1_000
"""The pause before a partition whose archive could not be read is added to its session again."""

UNREADABLE_GRACE_MS: Final = 2_000
"""An unreadable partition ends no younger subscription, so that the other leaders can deliver
first, and a client that subscribes again at once does not keep its coordinator busy."""

_RENEWALS_PER_LOCK: Final = 3


class _Lane(NamedTuple):
    link: calls.Link
    partition: int


class _Ready(NamedTuple):
    lane: _Lane
    record: Record
    delivery_count: int


class QueueSubscription(GroupSubscription[_Lane]):
    """Takes single records from all partitions."""

    def __init__(
        self, shared: Shared, request: SubscribeRequest, topic: TopicImage, identity: Identity
    ) -> None:
        super().__init__(shared, request, topic, identity)
        self._demand = Demand()
        self._metadata_offset = 0
        self._partitions: dict[BrokerId, tuple[int, ...]] = {}
        self._links: dict[BrokerId, calls.Link] = {}
        self._served: set[BrokerId] = set()
        self._grants: dict[BrokerId, asyncio.Future[int]] = {}
        self._ready: deque[_Ready] = deque()
        self._ready_until_ms = 0
        self._renewal_interval_ms = 0
        self._renewal_due_ms: int | None = None
        self._settling: dict[asyncio.Task[None], None] = {}
        self._unreadable: dict[BrokerId, OttlaError] = {}
        """The errors of the leaders that have dropped a partition because of its archive."""

    async def _be_member(self) -> None:
        while True:
            try:
                stay = calls.StayShared(self.member)
                epoch = (await self._shared.peers.at_coordinator(self.request.group, stay)).epoch
            except UnknownMemberIdError, FencedMemberEpochError:
                epoch = 0
                await new_backoff().pause()
            self.member = replace(self.member, epoch=epoch)
            if not self._has_joined:
                setup = self._shared.queues
                self._metadata_offset = await setup.ensure(self.request, self.topic, self.caller)
            self.joined()
            self.topic_changed(self.topic)

    def topic_changed(self, topic: TopicImage) -> None:
        before, self.topic = self.topic.partitions, topic
        if not self._has_joined:
            return
        pairs = enumerate(zip(before, topic.partitions, strict=False))
        moved = {number for number, (old, new) in pairs if old.leader_epoch != new.leader_epoch}
        self._drop_ready(lambda lane: lane.partition in moved)
        led: dict[BrokerId, list[int]] = {leader: [] for leader in self._partitions}
        for number, partition in enumerate(topic.partitions):
            led.setdefault(partition.leader, []).append(number)
        for leader, numbers in led.items():
            if leader == NO_BROKER or tuple(numbers) == self._partitions.get(leader):
                continue
            self._partitions[leader] = tuple(numbers)
            if leader not in self._served:
                self._served.add(leader)
                self._spawn(self._serve(leader))
            elif leader in self._links:
                self._spawn(_attempt(self._links[leader], self._open_call(leader)))

    def _open_call(self, leader: BrokerId) -> calls.OpenShare:
        return calls.OpenShare(
            self.request.group,
            self.member.member_id,
            self.topic.name,
            self.topic.topic_id,
            self._partitions[leader],
            starts_at_latest=self.request.start is Start.LATEST,
            read_committed=not self.request.read_uncommitted,
            metadata_offset=self._metadata_offset,
        )

    async def _serve(self, leader: BrokerId) -> None:
        backoff = new_backoff()
        while self._partitions[leader]:
            try:
                link = self._links[leader] = self._shared.peers.link_to(leader)
                await timed(link, self._open_call(leader))
                has_records = True
                while True:
                    has_records = await self._acquire(leader, link, has_records=has_records)
                    backoff = new_backoff() if has_records else backoff
            except OttlaError as error:
                if not error.retriable:
                    raise
            await backoff.pause()
        self._served.remove(leader)

    async def _acquire(self, leader: BrokerId, link: calls.Link, *, has_records: bool) -> bool:
        count = 1
        if has_records:
            grant = self._grants[leader] = asyncio.get_running_loop().create_future()
            self._demand.queue(leader)
            self.wake()
            count = await grant
        try:
            call = calls.Acquire(self.member.member_id, count, waits=not has_records)
            acquired = await timed(link, call)
            self._renewal_interval_ms = acquired.lock_duration_ms // _RENEWALS_PER_LOCK
            ready = [
                each
                for part in acquired.parts
                if part.ranges
                for each in await self._decoded(_Lane(link, part.partition), part)
            ]
        finally:
            self._demand.finish(leader)
            self.wake()
        if has_records or self._room() > self._demand.granted:
            self._ready += ready
            self._ready_until_ms = self._shared.clock.now_ms() + UNDELIVERED_KEPT_MS
            self._timer.ring_by(self._ready_until_ms if ready else None)
        else:
            self._return(ready)
        for part in acquired.parts:
            if part.error is not None:
                self._dropped(leader, TopicPartition(self.topic.name, part.partition), part.error)
        has_records = any(part.ranges for part in acquired.parts)
        if leader in self._unreadable and not has_records and self._is_idle():
            self.end(self._unreadable[leader])
        return has_records

    def _dropped(self, leader: BrokerId, partition: TopicPartition, error: OttlaError) -> None:
        if not self._shared.peers.is_archive_failure(error, partition):
            raise error
        if leader not in self._unreadable:
            self._unreadable[leader] = error
            self._spawn(self._add_again(leader))

    async def _add_again(self, leader: BrokerId) -> None:
        await asyncio.sleep(UNREADABLE_RETRY_MS / 1000)
        del self._unreadable[leader]
        await _attempt(self._links[leader], self._open_call(leader))

    def _is_idle(self) -> bool:
        """Return whether the client waits, and neither it nor a leader has records for it."""
        return (
            self.is_receiving
            and not (self._ledger.runs or self._ready or self._grants or self._demand.granted)
            and self._shared.clock.now_ms() - self.opened_at_ms >= UNREADABLE_GRACE_MS
        )

    def check_readable(self) -> None:
        for error in self._unreadable.values():
            if not self._ledger.runs:
                self.end(error)
            raise error.with_traceback(None)

    async def _decoded(self, lane: _Lane, part: calls.AcquiredPart) -> list[_Ready]:
        """Return the acquired records, and settle the offsets that have none."""
        partition = TopicPartition(self.topic.name, part.partition)
        first, end = part.ranges[0].first_offset, part.ranges[-1].end_offset
        try:
            chunk = await self._shared.decoder.decode(partition, part.batches, first, end)
        except OttlaError as error:
            self._send(
                (lane, Acknowledgement(one.first_offset, one.end_offset, release, None, str(error)))
                for release in (AcknowledgeType.RELEASE,)
                for one in part.ranges
            )
            return []
        records = {record.offset: record for record in chunk.records}
        ready, absent = [], []
        for each in part.ranges:
            for offset in range(each.first_offset, each.end_offset):
                if offset in records:
                    ready.append(_Ready(lane, records[offset], each.delivery_count))
                else:
                    is_gap = offset < chunk.next_offset
                    outcome = AcknowledgeType.GAP if is_gap else AcknowledgeType.RETURN
                    absent.append((lane, Acknowledgement(offset, offset + 1, outcome)))
        self._send(absent)
        return ready

    def _drop_ready(self, is_lost: Callable[[_Lane], bool]) -> None:
        """Do not deliver records whose locks are gone: another member may have finished them."""
        if lost := [each for each in self._ready if is_lost(each.lane)]:
            self._ready = deque(each for each in self._ready if not is_lost(each.lane))
            self._return(lost)

    def _room(self) -> int:
        return min(self._records_allowed(), self._wanted) - len(self._ready)

    def _next_bytes(self) -> int:
        self._drop_ready(lambda lane: lane.link.has_ended)
        for leader, count in self._demand.allot(self._room()):
            self._grants.pop(leader).set_result(count)
        return size_of(self._ready[0].record) if self._ready and self._ledger.room else 0

    def _take(self, max_records: int, max_bytes: int) -> tuple[list[DeliveredRecords], int]:
        now_ms, size_bytes, ready = self._shared.clock.now_ms(), 0, self._ready
        parts: list[DeliveredRecords] = []
        for _ in range(min(max_records, self._ledger.room, len(ready))):
            lane, record, delivery_count = ready[0]
            if size_bytes + size_of(record) > max_bytes:
                break
            ready.popleft()
            size_bytes += size_of(record)
            self._ledger.deliver(lane, (record.offset,), now_ms)
            parts.append(DeliveredRecords(lane.partition, pack((record,)), delivery_count))
        if self._renewal_due_ms is None:
            self._renewal_due_ms = now_ms + self._renewal_interval_ms
        self._timer.ring_by(self._renewal_due_ms)
        return parts, size_bytes

    def _let_go(self) -> None:
        """The timer returns what is left, because a stream asks again at once."""

    def _advance(self, now_ms: int) -> None:
        if self._ready and self._ready_until_ms > now_ms:
            self._timer.ring_by(self._ready_until_ms)
        else:
            self._return(self._ready)
            self._ready.clear()
            self.wake()
        if self._renewal_due_ms is not None and self._renewal_due_ms <= now_ms:
            runs = self._ledger.runs
            self._send(_outcome(run, AcknowledgeType.RENEW) for run in runs)
            self._renewal_due_ms = now_ms + self._renewal_interval_ms if runs else None
        self._timer.ring_by(self._renewal_due_ms)

    def rewind(self, number: int) -> None:
        runs = self._ledger.expire(number, self._ledger.next_number, self._shared.clock.now_ms())
        self._send(_outcome(run, AcknowledgeType.RETURN) for run in runs)

    def _return(self, records: Iterable[_Ready]) -> None:
        self._send(
            (lane, Acknowledgement(record.offset, record.offset + 1, AcknowledgeType.RETURN))
            for lane, record, _ in records
        )

    def _settled(
        self, runs: Sequence[tuple[Run[_Lane], AcknowledgeType]], given: Acknowledgements
    ) -> None:
        outcomes = []
        for run, outcome_type in runs:
            lane, outcome = _outcome(run, outcome_type)
            if outcome_type in {AcknowledgeType.RELEASE, AcknowledgeType.REJECT}:
                is_retry = outcome_type is AcknowledgeType.RELEASE
                after_ms = given.retry_after_ms if is_retry else None
                outcome = replace(outcome, retry_after_ms=after_ms, reason=reason_of(given))
            outcomes.append((lane, outcome))
        self._send(outcomes, [run for run, _ in runs])

    def _send(
        self, outcomes: Iterable[tuple[_Lane, Acknowledgement]], runs: Sequence[Run[_Lane]] = ()
    ) -> None:
        """Send outcomes; those of ``runs`` expire unless they are stored."""
        by_link: dict[calls.Link, dict[int, list[Acknowledgement]]] = {}
        for lane, outcome in outcomes:
            by_link.setdefault(lane.link, {}).setdefault(lane.partition, []).append(outcome)
        for link, by_partition in by_link.items():
            parts = tuple(calls.SettledPart(n, in_order(each)) for n, each in by_partition.items())
            own = [run for run in runs if run.lane.link is link]
            task = self._shared.tasks.run("queue outcomes", self._settle(link, parts, own))
            self._settling[task] = None
            task.add_done_callback(self._settling.pop)

    async def _settle(
        self, link: calls.Link, parts: tuple[calls.SettledPart, ...], runs: Sequence[Run[_Lane]]
    ) -> None:
        try:
            failed = (await timed(link, calls.Settle(self.member.member_id, parts))).partitions
        except OttlaError:
            failed = tuple(part.partition for part in parts)
        for run in runs:
            if run.lane.partition in failed:
                self._ledger.expire(run.first_number, run.end_number, self._shared.clock.now_ms())

    async def _stored(self) -> None:
        if self._settling:
            await asyncio.wait(list(self._settling))

    def _stop(self) -> None:
        self._return(self._ready)
        self._ready.clear()
        super()._stop()

    def _left(self) -> None:
        is_ours = isinstance(self.failure, BrokerNotAvailableError | StorageError)
        is_abandoned = isinstance(self.failure, SubscriptionClosedError) and not self.is_finishing
        counts = is_abandoned or not is_ours
        for link in self._links.values():
            close = calls.CloseShare(self.member.member_id, counts_as_attempt=counts)
            self._shared.tasks.run("queue session closing", _attempt(link, close))


def _outcome(run: Run[_Lane], outcome_type: AcknowledgeType) -> tuple[_Lane, Acknowledgement]:
    return run.lane, Acknowledgement(run.first_offset, run.end_offset, outcome_type)


async def _attempt(link: calls.Link, call: calls.Call[calls.Done]) -> None:
    with suppress(OttlaError):
        await timed(link, call)
