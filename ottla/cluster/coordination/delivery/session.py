"""One member's session on this broker; see :class:`ottla.cluster.api.share.ShareSession`.

A partition that the session reads is either *due*, which means that the next fetch looks at it, or
has the session in its queue. So a fetch costs nothing for partitions without records.

Every partition counts towards the broker's limit, also one that only has an error to report.
"""

import asyncio
import sys
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final

from ottla.cluster.api.gate import Gate
from ottla.cluster.api.request_errors import check_partitions
from ottla.cluster.api.share import (
    AcquireLimits,
    PartitionAcknowledged,
    PartitionAcquired,
    PartitionToAcknowledge,
    PartitionToShare,
)
from ottla.cluster.coordination.delivery.acquisition import Acquisition
from ottla.cluster.coordination.delivery.group import DeliveryGroup
from ottla.cluster.coordination.delivery.partition import Member, SharePartition
from ottla.cluster.replicas.partitions.readers import Watchlist
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.scheduler import Work, turn
from ottla.coordinator.delivery.acknowledgements import check_acknowledgements
from ottla.model.errors import (
    BrokerNotAvailableError,
    InvalidRecordStateError,
    InvalidRequestError,
    OttlaError,
    ShareSessionLimitReachedError,
    ThrottlingQuotaExceededError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.model.share_delivery import AcknowledgeType, AcquiredRange
from ottla.model.topic_names import check_topic_name_length

_RENEW: Final = AcknowledgeType.RENEW

UNREADABLE_RESERVE: Final = 1_000
"""Unreadable partitions may exceed the broker's limit by this many. So a partition that does not
fit gets an error of its own, and its session keeps the records of the others."""


class BrokerShareSession(Member):
    """The session of one member of a share group on this broker."""

    def __init__(
        self,
        group: DeliveryGroup,
        gate: Gate,
        *,
        load: Callable[[PartitionToShare], SharePartition],
        closed: Callable[[], None],
    ) -> None:
        """``load`` returns the group's state in a partition, or raises why there is none."""
        super().__init__()
        self._group = group
        self._gate = gate
        self._clock = group.context.clock
        self._reads = group.context.reads
        self._load = load
        self._closed = closed
        self._attached: dict[TopicPartition, SharePartition] = {}
        self._reading: dict[SharePartition, None] = {}
        self._due: dict[SharePartition, None] = {}
        self._turns: list[SharePartition] = []
        self._errors: dict[TopicPartition, OttlaError] = {}
        self._inactive_count = 0
        self._wakeup: Watchlist[Any] = Watchlist(group.context.reads)
        self._records_held_max = sys.maxsize
        self._is_acquiring = False
        self._is_closed = False
        self._is_expected_back = False

    @property
    def lock_duration_ms(self) -> int:
        return self._group.settings.lock_duration_ms

    @property
    def delivery_count_limit(self) -> int:
        return self._group.settings.delivery_count_limit

    # --- Partitions ---

    def update(
        self, added: Sequence[PartitionToShare], removed: Sequence[TopicPartition] = ()
    ) -> None:
        if self._is_closed:
            return
        for requested in added:
            self._check_fits(requested.topic_partition)
            is_new = requested.topic_partition not in self._attached
            self._forget_error(requested.topic_partition)
            if (rejection := self._reads.stream_rejection(int(is_new))) is not None:
                self.drop(requested.topic_partition, ShareSessionLimitReachedError(str(rejection)))
                continue
            try:
                partition = self._load(requested)
            except OttlaError as error:
                self.drop(requested.topic_partition, error)
                continue
            if self not in partition.members:
                self._attached[requested.topic_partition] = partition
                self._reads.stream_partitions += 1
                partition.attach(self)
            if partition not in self._reading:
                self._reading[partition] = self._due[partition] = None
                self._wakeup.wake()
        for topic_partition in removed:
            self._forget_error(topic_partition)
            if (attached := self._attached.get(topic_partition)) is not None:
                self._stop_reading(attached)

    def drop(self, topic_partition: TopicPartition, error: OttlaError) -> None:
        if self._is_closed:
            return
        self._forget_error(topic_partition)
        if (partition := self._attached.get(topic_partition)) is not None:
            self._detach(partition, counts_as_attempt=False)
        else:
            self._check_fits(topic_partition)
            self._check_reserve(1)
        self._errors[topic_partition] = error.with_traceback(None)  # Its frames keep the request.
        self._reads.stream_partitions += 1
        self._wakeup.wake()

    def count_inactive(self, count: int) -> None:
        if not self._is_closed:
            self._check_reserve(count - self._inactive_count)
            self._reads.stream_partitions += count - self._inactive_count
            self._inactive_count = count

    def _check_reserve(self, count: int) -> None:
        if rejection := self._reads.stream_rejection(count, reserve=UNREADABLE_RESERVE):
            raise ShareSessionLimitReachedError(str(rejection))

    def _forget_error(self, topic_partition: TopicPartition) -> None:
        if self._errors.pop(topic_partition, None) is not None:
            self._reads.stream_partitions -= 1

    def _take_errors(self) -> dict[TopicPartition, OttlaError]:
        errors, self._errors = self._errors, {}
        self._reads.stream_partitions -= len(errors)
        return errors

    def _check_fits(self, topic_partition: TopicPartition) -> None:
        check_topic_name_length(topic_partition.topic)
        if len(self._attached) + len(self._errors) >= PARTITIONS_PER_REQUEST_MAX and not (
            topic_partition in self._attached or topic_partition in self._errors
        ):
            raise InvalidRequestError(
                f"a share session can have at most {PARTITIONS_PER_REQUEST_MAX} partitions; "
                "remove some first"
            )

    def _stop_reading(self, partition: SharePartition) -> None:
        machine = partition.state.machine
        if machine is None or not machine.is_held_by(self):
            self._detach(partition, counts_as_attempt=False)
            return
        self._reading.pop(partition, None)
        self._due.pop(partition, None)
        partition.leave_queue(self)

    def _detach(self, partition: SharePartition, *, counts_as_attempt: bool) -> None:
        del self._attached[partition.topic_partition]
        self._reads.stream_partitions -= 1
        self._reading.pop(partition, None)
        self._due.pop(partition, None)
        suspects = self.suspects
        partition.detach(self, counts_as_attempt=counts_as_attempt)
        self._locks_freed(had_suspects=bool(suspects))

    def close(self, *, counts_as_attempt: bool = True, is_expected_back: bool = False) -> None:
        if self._is_closed:
            return
        self.count_inactive(0)
        self._is_closed, self._is_expected_back = True, is_expected_back
        self._reading.clear()
        while self._attached:
            partition = next(iter(self._attached.values()))
            machine = partition.state.machine
            if is_expected_back and machine is not None and machine.is_held_by(self):
                partition.wait_for([self.name])
            self._detach(partition, counts_as_attempt=counts_as_attempt and self._is_serving)
        self._take_errors()
        self._wakeup.wake()
        self._closed()

    @property
    def _is_serving(self) -> bool:
        return not self._gate.is_closing

    # --- Called by partitions ---

    @property
    def can_acquire(self) -> bool:
        return self._is_acquiring and self.records < self._records_held_max

    def notify(self, partition: SharePartition, *, has_turn: bool) -> None:
        self._due[partition] = None
        if has_turn:
            self._turns.append(partition)
            self._wakeup.wake()

    def locks_ended(self) -> None:
        self._locks_freed(had_suspects=True)

    def lose(self, partition: SharePartition, error: OttlaError) -> None:
        if partition in self._reading:
            self.drop(partition.topic_partition, error)
        else:
            self._detach(partition, counts_as_attempt=False)

    def _locks_freed(self, *, had_suspects: bool) -> None:
        if had_suspects and not self.suspects:
            self._due.update(self._reading)  # Their suspects were withheld from this session.
        if self._due and self._is_acquiring:
            self._wakeup.wake()

    # --- Acquiring ---

    def limit_records_held(self, records_max: int) -> None:
        if records_max < 0:
            raise InvalidRequestError(f"max_records_held is {records_max}; use 0 or more")
        self._records_held_max = records_max
        self._locks_freed(had_suspects=False)

    def extend_locks(self, grace_ms: int) -> None:
        if grace_ms < 0:
            raise InvalidRequestError(f"lock_grace_ms is {grace_ms}; use 0 or more")
        self.lock_grace_ms = grace_ms

    def _capacity(self) -> int:
        return self._records_held_max - self.records

    async def acquire(
        self,
        limits: AcquireLimits,
        *,
        reservation: Reservation | None = None,
        waited: Callable[[float], None] = lambda _seconds: None,
    ) -> list[PartitionAcquired]:
        assert not self._is_acquiring, "one fetch runs at a time"
        deadline_ms = self._clock.now_ms() + limits.max_wait_ms
        self._is_acquiring = True
        try:
            while self._is_serving and not self._is_closed:
                self._wakeup.take()
                results = await self._look(Acquisition(self, limits, reservation, self._capacity))
                now_ms = self._clock.now_ms()
                if results or now_ms >= deadline_ms:
                    return results
                if self._due and self.can_acquire and limits.max_records > 0:
                    await turn(Work.READ)
                else:
                    await self._wakeup.wait(deadline_ms=deadline_ms)
                    waited((self._clock.now_ms() - now_ms) / 1000)
            return []
        finally:
            self._is_acquiring = False
            self._pass_turns()

    async def _look(self, acquisition: Acquisition) -> list[PartitionAcquired]:
        try:
            for partition in list(self._due):
                if acquisition.is_full:
                    break
                if partition in self._due:
                    await self._look_at(partition, acquisition)
        except BaseException:
            acquisition.give_back()
            raise
        self._pass_turns()
        results = acquisition.results()
        if self._errors:
            errors = self._take_errors()
            results += [PartitionAcquired(key, error=error) for key, error in errors.items()]
        return results

    async def _look_at(self, partition: SharePartition, acquisition: Acquisition) -> None:
        has_more = False
        try:
            if partition.members[self] and partition.turn in {None, self}:
                partition.queue.pop(self, None)
                partition.turn = self
                has_more = await acquisition.take_from(partition)
        except ThrottlingQuotaExceededError:
            has_more = True
            raise
        except OttlaError as error:
            if partition in self._reading:
                self.drop(partition.topic_partition, error)
        except BaseException:
            has_more = True
            raise
        finally:
            if partition.turn is self:
                partition.turn = None
            if partition in self._due:
                if not has_more:
                    del self._due[partition]
                    partition.queue[self] = None
                elif acquisition.has_records_of(partition):
                    self._due[partition] = self._due.pop(partition)  # The others come first.
            partition.changed()

    def _pass_turns(self) -> None:
        turns, self._turns = self._turns, []
        for partition in turns:
            if partition.turn is self:
                partition.leave_queue(self)

    # --- Acknowledging ---

    def acknowledge(
        self, partitions: Sequence[PartitionToAcknowledge]
    ) -> asyncio.Future[list[PartitionAcknowledged]]:
        check_partitions([each.topic_partition for each in partitions])
        outcome = _Outcome(len(partitions))
        had_suspects, now_ms = bool(self.suspects), self._clock.now_ms()
        for number, requested in enumerate(partitions):
            try:
                self._acknowledge(requested, now_ms, partial(outcome.set, number))
            except OttlaError as error:
                outcome.set(number, PartitionAcknowledged(requested.topic_partition, error))
        self._locks_freed(had_suspects=had_suspects)
        return outcome.future

    def _acknowledge(
        self,
        requested: PartitionToAcknowledge,
        now_ms: int,
        done: Callable[[PartitionAcknowledged], None],
    ) -> None:
        topic_partition, ranges = requested.topic_partition, requested.ranges
        if requested.refusal is not None:
            raise requested.refusal
        check_acknowledgements(ranges)
        if not self._group.settings.renew_enabled and any(
            each.type == _RENEW and not each.no_retry for each in ranges
        ):
            raise InvalidRequestError(
                f"share group {self._group.group_id!r} does not allow renewing locks; set "
                "share.renew.acknowledge.enable=true"
            )
        partition = self._attached.get(topic_partition)
        if partition is not None and not partition.check_leadership():
            assert partition.ended_by is not None
            raise partition.ended_by
        # After these errors, unlike after "not held", a client reclaims its records.
        if self._is_expected_back:
            raise BrokerNotAvailableError("the broker has ended the share session; open another")
        if partition is None and topic_partition in self._errors:
            raise self._errors[topic_partition].with_traceback(None)
        if (
            partition is not None
            and not partition.members[self]
            and (self in partition.deferred or any(each.reclaim for each in ranges))
        ):
            partition.deferred.setdefault(self, []).append(partial(self._resume, requested, done))
        else:
            self._apply(requested, partition, now_ms, done)

    def _resume(
        self,
        requested: PartitionToAcknowledge,
        done: Callable[[PartitionAcknowledged], None],
        error: OttlaError | None,
    ) -> None:
        if error is None:
            try:
                self._acknowledge(requested, self._clock.now_ms(), done)
            except OttlaError as raised:
                error = raised
        if error is not None:
            done(PartitionAcknowledged(requested.topic_partition, error))

    def _apply(
        self,
        requested: PartitionToAcknowledge,
        partition: SharePartition | None,
        now_ms: int,
        done: Callable[[PartitionAcknowledged], None],
    ) -> None:
        topic_partition, ranges = requested.topic_partition, requested.ranges
        machine = None if partition is None else partition.state.machine
        if partition is None or machine is None:
            self._group.context.partitions.led(topic_partition)
            every = [AcquiredRange(each.first_offset, each.end_offset, 0) for each in ranges]
            done(_acknowledged(topic_partition, every))
            return
        if requested.is_atomic and (missing := machine.not_held(self, ranges)):
            done(_acknowledged(topic_partition, missing))
            return
        rejected = machine.acknowledge(self, ranges, now_ms, has_records=partition.has_records)
        result = _acknowledged(topic_partition, rejected)
        if all(each.type >= _RENEW and not each.no_retry for each in ranges):
            done(result)  # Locks are not stored.
        else:
            partition.state.request(
                lambda error: done(
                    result if error is None else PartitionAcknowledged(topic_partition, error)
                ),
                may_linger=requested.may_linger,
            )
        if partition in self._reading:
            partition.changed()
        else:
            self._stop_reading(partition)


def _acknowledged(
    topic_partition: TopicPartition, rejected: Sequence[AcquiredRange]
) -> PartitionAcknowledged:
    if not rejected:
        return PartitionAcknowledged(topic_partition)
    error = InvalidRecordStateError(
        f"this member does not hold the record at offset {rejected[0].first_offset} of "
        f"{topic_partition}; if its lock expired, renew locks in time or raise "
        "share.record.lock.duration.ms"
    )
    return PartitionAcknowledged(topic_partition, error, rejected)


class _Outcome:
    """Collects the results of one request's acknowledgements."""

    __slots__ = ("_count", "_results", "future")

    def __init__(self, count: int) -> None:
        self.future: asyncio.Future[list[PartitionAcknowledged]] = (
            asyncio.get_running_loop().create_future()
        )
        self._count = count
        self._results: dict[int, PartitionAcknowledged] = {}
        if not count:
            self.future.set_result([])

    def set(self, number: int, result: PartitionAcknowledged) -> None:
        self._results[number] = result
        if len(self._results) == self._count and not self.future.done():
            self.future.set_result([self._results[each] for each in range(self._count)])
