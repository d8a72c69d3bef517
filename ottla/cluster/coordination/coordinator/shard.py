"""One shard of a coordinator on this broker: a state machine, its log, and waiting requests.

Groups and transactions are coordinated the same way. Only the requests to their state machines
differ; see :mod:`ottla.cluster.coordination.coordinator.group_shard` and
:mod:`ottla.cluster.coordination.transactions.shard`.

The states of a shard, in the leader epoch in which this broker leads the partition::

              ┌──────── the log is not writable, or not readable ───────────┐
              ▼                                                             │
    read the log ──► wait until it is writable ────► lead: requests, ticks ─┘ ──► end

A request's records are appended at once, so that the log has them in the order of the state
machine's decisions. A response that depends on the log is sent when everything appended so far is
committed, so a client that got a committed offset never gets an older one.

If the log rejects a decision's records, the state machine is ahead of the log. It is dropped, all
waiting requests fail, and the log is reloaded. To keep that from repeating, only requests that
write nothing are admitted while the log is known not to be writable.

A read-only request writes no record, so an isolated broker that was replaced long ago could still
serve it. Such requests therefore need the lease (:mod:`ottla.cluster.quorum.controller.lease`). A
write needs none, because its commit proves the leadership.

An election interrupts the lease for a moment, and a load is usually as short. Requests to groups
and lists wait through both (:meth:`HostedShard.wait_ready`), because clients send some of them only
once. And librdkafka forgets a coordinator that has rejected it, and then stops without leaving.

A session must not expire because heartbeats could not be received. If a timer was due while the log
was not writable or the lease was not held, the log is reloaded afterwards, which restarts all
timers. If the whole broker was paused, due timers wait a moment for requests that members sent
meanwhile.
"""

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, Protocol

from msgspec import Struct

from ottla.cluster.coordination.coordinator.loading import LogShortener, replay_log
from ottla.cluster.coordination.coordinator.log import GroupLog
from ottla.cluster.coordination.coordinator.machine import ShardClock, ShardMachine
from ottla.cluster.coordination.coordinator.open_transactions import OpenTransactions
from ottla.cluster.coordination.coordinator.pending import Waiting, WaitingRequests
from ottla.common.runtime.backoff import Backoff
from ottla.common.runtime.clock import BrokerClock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.purgatory import Outcome
from ottla.common.runtime.waiting import wait_for_event
from ottla.coordinator.effects import Answer, Effects, GroupRecord, Token
from ottla.coordinator.stored_time import ClockReading
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    CoordinatorNotAvailableError,
    NotCoordinatorError,
    NotLeaderOrFollowerError,
    OttlaError,
    UnknownTopicOrPartitionError,
)
from ottla.model.image import ClusterImage
from ottla.model.limits import GROUP_LOG_RECORDS_MIN, GROUP_LOG_WRITABLE_INTERVAL_MS

LOAD_WAIT_MS: Final = 2_000
"""Requests wait for a load until it has taken this long; later ones are rejected at once."""

GROUP_LOG_RETRY_MIN_MS: Final = 100
"""The first delay before a coordinator's log is reloaded after a read or write failed."""

GROUP_LOG_RETRY_MAX_MS: Final = 10_000
"""The longest delay before a coordinator's log is reloaded after a read or write failed; the delay
doubles.
"""


SHARD_LOADED = Event("groups.shard_loaded", Severity.DEBUG)
SHARD_NOT_LOADED = Event("groups.shard_not_loaded", Severity.ERROR)
SHARD_UNLOADED = Event("groups.shard_unloaded", Severity.WARNING)
OFFSETS_EVICTED = Event("groups.offsets_evicted", Severity.WARNING)
SHARD_LOG_SHORTENED = Event("groups.shard_log_rewritten")
SHARD_LOG_NOT_SHORTENED = Event("groups.shard_log_not_rewritten", Severity.WARNING)

STOOD_STILL_MS: Final = 500
"""A tick that comes so late says that the whole process did not run for a while."""

GRACE_MS: Final = 1_000
"""Requests that members sent meanwhile lie in sockets, and are read within this."""


class HeldLease(Protocol):
    """The leadership lease as a shard uses it; see :mod:`ottla.cluster.quorum.controller.lease`."""

    @property
    def is_held(self) -> bool:
        """Whether no other broker can lead what this one leads."""

    @property
    def is_interrupted(self) -> bool:
        """Whether it was lost just now, and may be renewed in a moment."""

    async def wait_renewed(self) -> None:
        """Wait while it :attr:`is_interrupted`."""


class ShardContext[Machine: ShardMachine](Struct, frozen=True, kw_only=True):
    """What the shards of one broker have in common."""

    new_machine: Callable[[], Machine]
    waiting: WaitingRequests
    clock: BrokerClock
    image: Callable[[], ClusterImage]
    lease: HeldLease
    may_read: asyncio.Semaphore
    """Bounds how many logs are read at once."""
    may_shorten: asyncio.Semaphore
    """Bounds how many logs are rewritten at once."""
    commit_timeout_ms: int
    """The time that a response waits for its records to be committed."""
    log_records_min: int = GROUP_LOG_RECORDS_MIN
    """A log of fewer records is not rewritten."""
    coordinated: str = "group"
    """What clients can see."""


class HostedShard[Machine: ShardMachine]:
    """A shard, from the election of this broker to lead it until that ends."""

    def __init__(self, log: GroupLog, context: ShardContext[Machine]) -> None:
        """Be ready for :meth:`run`."""
        self.log: Final = log
        self._context = context
        self._waiting = Waiting()
        self._machine: Machine | None = None
        self._refusal: Callable[[], OttlaError] = self._still_reading
        self._clock = ShardClock(wall_ms=0, now_ms=0)
        self._shortener: LogShortener | None = None
        self._load_began_ms = context.clock.now_ms()
        self._load_ended = asyncio.Event()
        self._missed_tick = False
        self._grace_until_ms = 0
        """Nothing is due before."""
        self._woken = asyncio.Event()
        """Something is due, or the machine is gone."""
        self._grown = asyncio.Event()
        """The log has become long."""
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at_ms = 0

    def __repr__(self) -> str:
        state = "leading" if self._machine is not None else "reading"
        return f"<HostedShard {self.log} {state}>"

    @property
    def is_ready(self) -> bool:
        """Whether :meth:`wait_ready` has nothing to wait for."""
        return self._machine is not None and not self._context.lease.is_interrupted

    # --- Start and end ---

    async def run(self) -> None:
        """Read the log and lead, again and again, until cancelled or no longer the leader."""
        backoff = Backoff(GROUP_LOG_RETRY_MIN_MS, GROUP_LOG_RETRY_MAX_MS)
        while self.log.is_ours:
            try:
                machine, live_count = await self._load()
            except OttlaError as error:
                if self.log.is_ours:
                    emit(SHARD_NOT_LOADED, partition=self.log.topic_partition, reason=str(error))
            else:
                began_ms = self._context.clock.now_ms()
                self._begin(machine, live_count)
                await self._lead(machine)
                if self._context.clock.now_ms() - began_ms > GROUP_LOG_RETRY_MAX_MS:
                    backoff.succeeded()
            await backoff.pause()

    def end(self, error: OttlaError) -> None:
        """Lead no more; waiting requests fail with ``error``. The task of :meth:`run` goes on."""
        self._stop_machine(error)
        self._refusal = partial(NotCoordinatorError, str(error))
        self._load_ended.set()

    async def _load(self) -> tuple[Machine, int]:
        """Return a new machine and the number of its records, once the log takes more."""
        self._refusal = self._still_reading
        async with self._context.may_read:
            began_ms = self._context.clock.now_ms()
            machine = self._context.new_machine()
            self._begin_clock()
            machine.image_changed(self._context.image(), self._now_ms())
            replayed = await replay_log(self.log, machine)
            self._replay_open(machine, replayed.transactions)
            self.log.resume(replayed.transactions)
        emit(
            SHARD_LOADED,
            partition=self.log.topic_partition,
            leader_epoch=self.log.leader_epoch,
            records=replayed.record_count,
            took_ms=self._context.clock.now_ms() - began_ms,
        )
        while True:
            try:
                self.log.check_writable()
            except CoordinatorNotAvailableError as error:
                self._refusal = partial(CoordinatorNotAvailableError, str(error))
                await asyncio.sleep(GROUP_LOG_WRITABLE_INTERVAL_MS / 1000)
            else:
                return machine, replayed.live_count

    def _replay_open(self, machine: Machine, transactions: OpenTransactions) -> None:
        """Give a machine what was written in transactions that are open at the log's end."""

    def _begin_clock(self) -> None:
        clock = self._context.clock
        self._clock = ShardClock(wall_ms=clock.wall_ms(), now_ms=clock.now_ms())
        # By the clock before, which may have been ahead of this one for long.
        self._grace_until_ms = 0

    def _begin(self, machine: Machine, live_count: int) -> None:
        context = self._context
        self._machine = machine
        self._load_ended.set()
        self._missed_tick = False
        self._woken.clear()
        self._grown.clear()
        self._shortener = LogShortener(
            self.log,
            machine,
            append=partial(self._append_live, machine),
            live_count=live_count,
            records_min=context.log_records_min,
        )
        if self._shortener.is_due:
            # The last leader may have gone before it had come to that.
            self._grown.set()
        self._perform(machine.loaded(self._now_ms()))
        if self._machine is machine:
            self._perform(machine.image_changed(context.image(), self._now_ms()))

    async def _lead(self, machine: Machine) -> None:
        """Do what is due, and keep the log short, until the machine is dropped."""
        async with asyncio.TaskGroup() as duties:
            keeping_short = duties.create_task(self._keep_short(machine))
            while self._machine is machine:
                await self._woken.wait()
                self._woken.clear()
                if self._machine is machine:
                    self.tick()
            keeping_short.cancel()

    async def _keep_short(self, machine: Machine) -> None:
        while self._machine is machine:
            await self._grown.wait()
            self._grown.clear()
            shortener = self._shortener
            if self._machine is machine and shortener is not None and shortener.is_due:
                await self._shorten(shortener)

    async def _shorten(self, shortener: LogShortener) -> None:
        async with self._context.may_shorten:
            try:
                deleted = await shortener.shorten()
            except OttlaError as error:
                partition = self.log.topic_partition
                emit(SHARD_LOG_NOT_SHORTENED, partition=partition, reason=str(error))
                shortener.postpone()
                return
        if deleted:
            emit(SHARD_LOG_SHORTENED, partition=self.log.topic_partition, records_deleted=deleted)

    def _stop_machine(self, error: OttlaError) -> None:
        machine, self._machine = self._machine, None
        self._shortener = None
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if machine is not None:
            for answer in machine.resign(error).answers:
                self._waiting.deliver(answer)
        self._waiting.refuse_all(error)
        self._waiting = Waiting()
        self._woken.set()

    def _throw_away(self, error: OttlaError) -> None:
        """Forget what the machine knows: the log did not take it."""
        if self.log.is_ours:
            emit(SHARD_UNLOADED, partition=self.log.topic_partition, reason=str(error))
            refusal: OttlaError = CoordinatorNotAvailableError(
                f"{self._log_name} rejected the write: {error}"
            )
        else:
            refusal = NotCoordinatorError(str(error))
        self._refusal = self._still_reading
        self._load_began_ms = self._context.clock.now_ms()
        self._load_ended.clear()
        self._stop_machine(refusal)

    # --- What is asked ---

    async def wait_ready(self, *, needs_lease: bool = True, size_bytes: int = 0) -> None:
        """Wait for the end of an election or a load that has just begun; it may not come."""
        context = self._context
        if needs_lease and context.lease.is_interrupted:
            with context.waiting.admitted(size_bytes):
                await context.lease.wait_renewed()
        if self._machine is None:
            left_ms = self._load_began_ms + LOAD_WAIT_MS - context.clock.now_ms()
            with context.waiting.admitted(size_bytes):
                await wait_for_event(self._load_ended, max(0, left_ms))

    async def _answer_to(
        self,
        machine: Machine,
        submit: Callable[[Token], Effects],
        *,
        size_bytes: int = 0,
        about: str | None = None,
    ) -> object:
        """Have the machine answer; ``about`` is all that can change. Raises what it answers."""
        # A correction of the clock must reach a timestamp before another broker can load it.
        self._read_clock(machine)
        waiting, token = self._waiting, self._context.waiting.new_token()
        with self._context.waiting.admitted(size_bytes):
            future = waiting.expect(token)
            try:
                self._perform(submit(token), about=about)
                answer = await future
            except asyncio.CancelledError:
                if self._machine is machine:
                    machine.cancel(token)
                    self._tick_by(machine.deadline_ms())
                raise
            finally:
                waiting.forget(token)
        if isinstance(answer, OttlaError):
            try:
                raise answer
            finally:
                del answer, future  # The traceback has this frame, so they would close a cycle.
        return answer

    def image_changed(self, image: ClusterImage) -> None:
        """Take topics that came, went or grew, and settings of groups."""
        if self._machine is None:
            return
        if not self._can_decide:
            self._missed_tick = True
            self._tick_by(self._now_ms() + GROUP_LOG_WRITABLE_INTERVAL_MS)
            return
        self._perform(self._machine.image_changed(image, self._now_ms()))

    def _usable(self, *, needs_records: bool, needs_lease: bool = True) -> Machine:
        """Return the machine; raise unless it can take a request that has these needs."""
        if self._machine is None:
            raise self._refusal()
        self.log.check_ours()
        if needs_lease and not self._context.lease.is_held:
            raise CoordinatorNotAvailableError(
                "this broker has lost contact with the controller and may no longer coordinate "
                f"this {self._context.coordinated}; find the coordinator again"
            )
        if needs_records:
            self.log.check_writable()
        return self._machine

    @property
    def _can_decide(self) -> bool:
        return self.log.is_writable and self._context.lease.is_held

    @property
    def _log_name(self) -> str:
        return f"this {self._context.coordinated}'s partition {self.log.topic_partition}"

    def _still_reading(self) -> OttlaError:
        return CoordinatorLoadInProgressError(
            f"the coordinator is still loading {self._log_name}; retry"
        )

    # --- What follows ---

    def _now_ms(self) -> int:
        return self._clock.at(self._context.clock.now_ms())

    def _perform(self, effects: Effects, *, about: str | None = None) -> None:
        """Append, then answer; ``about`` is all that can have changed."""
        machine = self._machine
        assert machine is not None, self
        if effects.records:
            try:
                self.log.append(effects.records)
            except OttlaError as error:
                self._throw_away(error)
                return
            if self._shortener is not None and self._shortener.is_due:
                self._grown.set()
        for group_id in effects.evicted_groups:
            emit(OFFSETS_EVICTED, group=group_id)
        if effects.answers:
            self._answer(effects.answers)
        self._changed(machine, about)
        self._tick_by(machine.deadline_ms())

    def _changed(self, machine: Machine, about: str | None) -> None:
        """Look at what may have changed: one thing, or anything."""

    def _append_live(self, machine: Machine, records: Sequence[GroupRecord]) -> None:
        if self._machine is not machine:
            raise NotCoordinatorError(
                f"the coordinator has unloaded {self.log.topic_partition} in the meantime"
            )
        self.log.check_writable()
        # What is written again was known before: a failure takes nothing back.
        self.log.append(records)

    def _answer(self, answers: Sequence[Answer]) -> None:
        end_offset, committed = self.log.end_offset, self.log.committed_offset
        later: list[Answer] = []
        for answer in answers:
            if answer.after_commit and committed < end_offset:
                later.append(answer)
            else:
                self._waiting.deliver(answer)
        if not later:
            return
        done = partial(self._committed, self._waiting, later)
        try:
            self.log.when_committed(
                end_offset=end_offset, timeout_ms=self._context.commit_timeout_ms, done=done
            )
        except OttlaError as error:
            done(error)

    def _committed(
        self, waiting: Waiting, answers: Sequence[Answer], outcome: Outcome | OttlaError
    ) -> None:
        for answer in answers:
            if outcome is Outcome.REACHED:
                waiting.deliver(answer)
            elif outcome is Outcome.EXPIRED:
                waiting.refuse(answer, self._not_committed_in_time())
            else:
                waiting.refuse(answer, _as_coordinator(outcome))

    def _not_committed_in_time(self) -> OttlaError:
        return CoordinatorNotAvailableError(
            f"the write to {self.log.topic_partition} was not committed within "
            f"{self._context.commit_timeout_ms} ms; it may still be committed"
        )

    # --- Ticks ---

    def follow_clock(self) -> None:
        """Let timestamps follow the wall clock, if it has jumped."""
        if self._machine is not None:
            self._read_clock(self._machine)
            self._tick_by(self._machine.deadline_ms())

    def _read_clock(self, machine: Machine) -> None:
        clock = self._context.clock
        reading = ClockReading(
            wall_ms=clock.wall_ms(), confirmed_ms=clock.confirmed_ms(), expiry_ms=clock.expiry_ms()
        )
        machine.clock_read(reading, self._now_ms())

    def _tick_by(self, deadline_ms: int | None) -> None:
        """Tick at ``deadline_ms``, unless it is done earlier anyway, which then looks again."""
        if deadline_ms is None:
            return
        if self._timer is not None:
            if self._timer_at_ms <= deadline_ms:
                return
            self._timer.cancel()
        self._timer_at_ms = deadline_ms
        # Whole milliseconds may show the deadline up to one late.
        now_ms = self._now_ms()
        delay_ms = max(0, deadline_ms - now_ms) + 1
        self._timer = asyncio.get_running_loop().call_later(
            delay_ms / 1000, self._ring, now_ms + delay_ms
        )

    def _ring(self, due_ms: int) -> None:
        self._timer = None
        now_ms = self._now_ms()
        if now_ms - due_ms > STOOD_STILL_MS and self._grace_until_ms < due_ms:
            self._grace_until_ms = now_ms + GRACE_MS
        self._woken.set()

    def tick(self) -> None:
        """Do what is due."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        machine = self._machine
        if machine is None or not self.log.is_ours:
            return
        self._read_clock(machine)
        deadline_ms, now_ms = machine.deadline_ms(), self._now_ms()
        is_due = deadline_ms is not None and deadline_ms <= now_ms
        if now_ms < self._grace_until_ms:
            self._tick_by(self._grace_until_ms)
        elif not is_due and not self._missed_tick:
            self._tick_by(deadline_ms)
        elif not self._can_decide:
            self._missed_tick = True
            self._tick_by(self._now_ms() + GROUP_LOG_WRITABLE_INTERVAL_MS)
        elif self._missed_tick:
            self._throw_away(
                CoordinatorNotAvailableError("the partition was temporarily not writable")
            )
        else:
            self._perform(machine.tick(now_ms))


def _as_coordinator(error: OttlaError) -> OttlaError:
    """Convert an error of a group's log to one of the group."""
    if isinstance(error, NotLeaderOrFollowerError | UnknownTopicOrPartitionError):
        return NotCoordinatorError(str(error))
    return CoordinatorNotAvailableError(str(error))
