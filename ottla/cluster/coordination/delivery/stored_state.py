"""Keeps the state machine of one partition and the state at the group's coordinator in step.

::

    unread ──read──► read, not started ──start offset stored──► current ◄──► write failed
       ▲                                                           │
       └───────────────── offsets reset, or group deleted ─────────┘

Records are delivered only while the state is *current*. The changes of a failed write are part of
the next one, so it does not matter whether the coordinator stored them. A write without changes
verifies that the state is still this leader's.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final, Protocol

from ottla.cluster.api.services import OffsetToFind, SpecialPosition
from ottla.cluster.coordination.delivery.group import DeliveryGroup
from ottla.cluster.replicas.archive.cache import ArchiveReadError
from ottla.cluster.replicas.partitions.lookups import leader_epochs
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.runtime.deadline_timer import DeadlineTimer
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.coordinator.delivery.machine import DeliveryMachine
from ottla.model.errors import (
    FencedLeaderEpochError,
    FencedStateEpochError,
    GroupIdNotFoundError,
    NotLeaderOrFollowerError,
    OttlaError,
    RequestTimedOutError,
    Result,
)
from ottla.model.ids import NO_OFFSET, Offset
from ottla.model.log_history import leader_history
from ottla.model.share_state import SharePartitionId, ShareState, ShareStateRead, ShareStateWrite

STORE_RETRY_MS: Final = 100
"""The pause after a failed call. The store itself has already retried for a while."""

STORE_LINGER_MS: Final = 50
"""The interval between writes that nobody waits for. Each costs as much as producing a batch, and
delays the next jobs on their way through the same brokers.
"""

HISTORY_EPOCHS_MAX: Final = 1_000
"""The latest epochs of the log that a read brings. Progress that is older is not compared."""

STATE_NOT_STORED: Final = Event("share.state_unavailable", Severity.WARNING)
"""A share group's state could not be read or written; delivery pauses until a retry succeeds."""

Stored = Callable[[OttlaError | None], None]
"""A function that is called once, with the outcome of a call to the store."""


class StateOwner(Protocol):
    """The partition, as its stored state sees it."""

    @property
    def has_readers(self) -> bool:
        """Whether sessions read it. Only they start a group in a partition."""

    def check_leadership(self) -> bool:
        """Return whether this broker still leads in the same epoch; if not, end."""

    def changed(self) -> None:
        """A call to the store has succeeded."""

    def created(self, machine: DeliveryMachine) -> None:
        """There is a new machine, which nothing has used yet."""

    def wait_for(self, members: Sequence[str]) -> None:
        """Wait for these members, which may hold records acquired earlier."""

    def discarded(self, machine: DeliveryMachine | None) -> None:
        """The state was reset or deleted, and is read again."""

    def end(self, error: OttlaError) -> None:
        """Stop delivering, and call :meth:`StoredState.close`."""


class StoredState:
    """Keeps one partition's state machine and the state at the group's coordinator in step."""

    def __init__(self, group: DeliveryGroup, partition: Partition, owner: StateOwner) -> None:
        self._group = group
        self._clock = group.context.clock
        self._partition = partition
        self._id = SharePartitionId(partition.topic_id, partition.topic_partition.partition)
        self._leader_epoch = partition.leader.leader_epoch
        self._owner = owner
        self.machine: DeliveryMachine | None = None
        self.is_current = False
        self.is_unstarted = False
        """Whether the coordinator is known to have no start offset."""
        self.has_no_group = False
        """Whether the coordinator did not know the group at the last read."""
        self.finished_before = Offset(0)
        """The start offset that the coordinator confirmed last; 0 while there is none."""
        self._state_epoch: int | None = None
        self._sequence = 0
        self._waiting: list[Stored] = []
        self._in_call: list[Stored] | None = None
        self._is_pausing = False
        self._pause = DeadlineTimer(self._clock, self._end_pause)
        self.is_lingering = False
        """Whether a write of all changes is scheduled."""
        self._linger = DeadlineTimer(self._clock, self.request)
        self._linger_until_ms = 0
        self._closed_by: OttlaError | None = None

    @property
    def is_read(self) -> bool:
        """Whether the state was read, be it one without a start offset."""
        return self._state_epoch is not None

    @property
    def is_settled(self) -> bool:
        """Whether nothing is being stored, or waits to be."""
        machine = self.machine
        is_stored = machine is None or (self.is_current and not machine.has_changes)
        return is_stored and self._in_call is None and not self._waiting

    def request(self, done: Stored | None = None, *, may_linger: bool = False) -> None:
        """Read the state, or store all changes so far; ``done`` gets the outcome."""
        if self._closed_by is not None:
            if done is not None:
                done(self._closed_by)
            return
        if done is not None:
            self._waiting.append(done)
        if may_linger and self._clock.now_ms() < self._linger_until_ms:
            self.is_lingering = True
            self._linger.ring_by(self._linger_until_ms)
            return
        self._end_linger()
        if not self._is_pausing:
            self._group.request_call(self)

    async def wait_stored(self) -> None:
        """Wait for the outcome of :meth:`request`, and raise it if it is an error."""
        outcome: asyncio.Future[OttlaError | None] = asyncio.get_running_loop().create_future()
        self.request(lambda error: None if outcome.done() else outcome.set_result(error))
        if (error := await outcome) is not None:
            raise error

    def close(self, error: OttlaError) -> None:
        """Store nothing more, and fail the callers that wait."""
        self._closed_by = error
        self.machine, self.is_current = None, False
        self._pause.stop()
        self._end_linger()
        self._report(error, with_waiting=True)

    async def initial_offset(self) -> Offset:
        """Return where ``share.auto.offset.reset`` starts; raises what the lookup fails with."""
        settings = self._group.settings
        position: SpecialPosition | int = SpecialPosition.LATEST
        if settings.auto_offset_reset == "earliest":
            position = SpecialPosition.EARLIEST
        elif settings.auto_offset_reset == "by_duration":
            if not self._clock.confirmed_ms():
                raise RequestTimedOutError(
                    "share.auto.offset.reset=by_duration needs the time, which the other brokers "
                    "have not confirmed; retry, or synchronize the brokers' clocks"
                )
            # Earlier records are skipped for good.
            position = max(0, self._clock.expiry_ms() - settings.auto_offset_reset_duration_ms)
        # The end comes first, so that no record can arrive between the two lookups and be missed.
        latest = NO_OFFSET
        if isinstance(position, int):
            latest = await self._find(SpecialPosition.LATEST)
        found = await self._find(position)
        return latest if found == NO_OFFSET else found

    async def _find(self, position: SpecialPosition | int) -> Offset:
        query = OffsetToFind(
            self._partition.topic_partition,
            position,
            self._leader_epoch,
            self._group.settings.read_committed,
        )
        (found,) = await self._group.context.offsets.list_offsets([query])
        if isinstance(found, OttlaError):
            raise found
        return found.offset

    # --- Called by the group, in this order ---

    async def choose_start(self) -> None:
        """Create the machine if sessions wait for a group that has not started here."""
        if self.machine is not None or self._state_epoch is None or not self._owner.has_readers:
            return
        try:
            start_offset = await self.initial_offset()
        except OttlaError as error:
            if self._closed_by is None:
                self._failed(error)
            return
        if self._closed_by is None:
            self._create_machine(ShareState(self._state_epoch, start_offset))

    def begin_write(self) -> ShareStateWrite | None:
        """Return what to write, if anything."""
        if self._state_epoch is None or self._closed_by is not None or self._is_pausing:
            return None
        machine = self.machine
        if self.is_current and not self._waiting and machine and not machine.has_changes:
            return None
        self._in_call, self._waiting = self._waiting, []
        self._sequence += 1
        now_ms, wall_ms = self._clock.now_ms(), self._clock.wall_ms()
        self._end_linger()
        self._linger_until_ms = now_ms + STORE_LINGER_MS
        return ShareStateWrite(
            self._id,
            self._leader_epoch,
            self._state_epoch,
            self._sequence,
            NO_OFFSET if machine is None else Offset(machine.start_offset),
            () if machine is None else machine.take_changes(now_ms=now_ms, wall_ms=wall_ms),
            0 if machine is None else machine.dead_records,
            0 if machine is None else machine.erasures_applied,
        )

    def finish_write(self, write: ShareStateWrite, error: OttlaError | None) -> None:
        """Take the result of :meth:`begin_write`."""
        if self._closed_by is not None:
            return
        if error is None:
            self.finished_before = max(Offset(0), write.start_offset)
            self._succeeded(is_current=self.machine is not None)
        elif isinstance(error, FencedStateEpochError | GroupIdNotFoundError):
            machine, self.machine = self.machine, None
            self._state_epoch, self.is_current, self.finished_before = None, False, Offset(0)
            self._owner.discarded(machine)
            self._report(
                FencedStateEpochError(
                    f"the state of share group {self._group.group_id!r} in "
                    f"{self._partition.topic_partition} was reset or deleted; its records may be "
                    "delivered again"
                ),
                with_waiting=True,
            )
            self.request()
        else:
            if self.machine is not None:
                self.machine.not_stored(write.ranges)
            self._failed(error)

    def begin_read(self) -> ShareStateRead | None:
        """Return what to read, if anything."""
        if self._closed_by is not None or self._is_pausing or not self._owner.check_leadership():
            return None
        self._in_call, self._waiting = self._waiting, []
        epochs, end_offset = leader_epochs(self._partition), self._partition.log.log_end_offset
        history = leader_history(epochs.entries, self._leader_epoch, end_offset)
        return ShareStateRead(self._id, self._leader_epoch, history[-HISTORY_EPOCHS_MAX:])

    def finish_read(self, result: Result[ShareState]) -> None:
        """Take the result of :meth:`begin_read`."""
        if self._closed_by is not None:
            return
        self.has_no_group = isinstance(result, GroupIdNotFoundError)
        if isinstance(result, GroupIdNotFoundError):
            self.is_unstarted = True
            self._report(result)
        elif isinstance(result, OttlaError):
            self._failed(result)
        else:
            self._state_epoch, self._sequence = result.state_epoch, 0
            self.is_unstarted = result.start_offset < 0
            if not self.is_unstarted:
                machine = self._create_machine(result)
                machine.truncate(self._partition.log.log_end_offset)
                self.finished_before = Offset(machine.start_offset)
                if machine.start_offset < self._partition.log.log_end_offset:
                    self._owner.wait_for(result.members)
            self._succeeded(is_current=self.machine is not None and not self.machine.has_changes)

    # --- Inside ---

    def _create_machine(self, state: ShareState) -> DeliveryMachine:
        self.is_unstarted = False
        self.machine = self._group.context.machine(
            state,
            self._group.settings,
            now_ms=self._clock.now_ms(),
            wall_ms=self._clock.confirmed_ms() or self._clock.wall_ms(),
        )
        self._owner.created(self.machine)
        return self.machine

    def _succeeded(self, *, is_current: bool) -> None:
        self.is_current = is_current
        self._report(None)
        if not is_current and self._owner.has_readers:
            self.request()
        self._owner.changed()

    def _failed(self, error: OttlaError) -> None:
        group_id, topic_partition = self._group.group_id, self._partition.topic_partition
        if isinstance(error, FencedLeaderEpochError):
            self._owner.end(
                NotLeaderOrFollowerError(
                    f"another broker now leads {topic_partition}; refresh the metadata"
                )
            )
            return
        emit(
            STATE_NOT_STORED,
            about=(group_id, topic_partition),
            group=group_id,
            partition=str(topic_partition),
            reason=str(error),
        )
        # An archive fails only the search for a group's start, so no progress is lost with it.
        if not error.retriable or isinstance(error, ArchiveReadError):
            self._owner.end(error)
            return
        self.is_current, self._is_pausing = False, True
        self._pause.ring_by(self._clock.now_ms() + STORE_RETRY_MS)
        self._report(
            RequestTimedOutError(
                f"the coordinator of share group {group_id!r} did not confirm the state of "
                f"{topic_partition} ({error}); acknowledged records may be delivered again"
            ),
            with_waiting=True,
        )

    def _end_linger(self) -> None:
        self.is_lingering = False
        self._linger.stop()

    def _end_pause(self) -> None:
        self._is_pausing = False
        self.request()

    def _report(self, error: OttlaError | None, *, with_waiting: bool = False) -> None:
        callers, self._in_call = self._in_call or [], None
        if with_waiting:
            callers, self._waiting = callers + self._waiting, []
        for done in callers:
            done(error)
