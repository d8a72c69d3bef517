"""One share group in one partition, for one leader epoch: its sessions, timers and stored state.

Sessions that find no records wait in a queue. When records become available, only the first one is
woken, and gets the *turn*. After it has taken its share, the turn passes to the next one if records
are left. A session that arrives meanwhile joins the queue. So members are served in rotation, and
one record wakes one member.

An acquisition needs no call to the coordinator, so a replaced leader would not notice that it was.
It therefore delivers only while the broker holds its lease.

Locks are not stored, but the members know theirs. So a new leader delivers nothing until every
member of the group has attached, and has *reclaimed* its records with the same message. That needs
nothing of the previous leader, which may have failed.
"""

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final

from ottla.cluster.api.services import PartitionFetched, PartitionToFetch
from ottla.cluster.coordination.delivery.dead_letters import DeadLetterWriter
from ottla.cluster.coordination.delivery.group import DeliveryGroup
from ottla.cluster.coordination.delivery.job_errors import JobErrors
from ottla.cluster.coordination.delivery.stored_state import Stored, StoredState
from ottla.cluster.coordination.delivery.windows import Window
from ottla.cluster.replicas.archive.cache import RETRY_MS
from ottla.cluster.replicas.partitions.lookups import leader_epochs
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.readers import Readers, Watch, Watchlist
from ottla.common.runtime.deadline_timer import DeadlineTimer
from ottla.common.runtime.response_memory import Reservation
from ottla.coordinator.delivery.machine import DeliveryMachine
from ottla.coordinator.delivery.spans import Holder
from ottla.model.errors import GroupIdNotFoundError, NotLeaderOrFollowerError, OttlaError
from ottla.model.ids import Offset
from ottla.model.share_delivery import Acknowledgement

LEADERSHIP_CHECK_INTERVAL_MS: Final = 50
"""How often a leader that has no lease, or no high watermark yet, checks again."""

WITHOUT_LEASE_MAX_MS: Final = 5_000
"""After this long without a lease, members are told to look for another leader. It is longer than
the election of a controller, which should not cost them their locks.
"""

RECLAIM_WAIT_MAX_MS: Final = 5_000
"""How long delivery waits for absent members, unless locks are shorter. A client needs a few
hundred milliseconds to find a new leader; a dead one stays a member until its session expires.
"""


class Member(Holder):
    """A session, as its partitions see it."""

    __slots__ = ()

    @property
    def can_acquire(self) -> bool:
        """Whether it waits for records now, and has capacity for some."""
        raise NotImplementedError

    def notify(self, partition: SharePartition, *, has_turn: bool) -> None:
        """Look at ``partition``: now if the member has the turn, otherwise at its next fetch."""
        raise NotImplementedError

    def locks_ended(self) -> None:
        """Some of its locks ended without an acknowledgement."""
        raise NotImplementedError

    def lose(self, partition: SharePartition, error: OttlaError) -> None:
        """Detach from ``partition``, and report ``error`` to the client."""
        raise NotImplementedError


class _LogWatch(Watchlist[Any]):
    """Calls back after the next change of a log."""

    __slots__ = ("_changed", "_watch")

    def __init__(self, reads: Readers, partition: Partition, changed: Callable[[], None]) -> None:
        super().__init__(reads)
        self._changed = changed
        self._watch = watch = Watch()
        watch.watchlist, watch.topic_partition = self, partition.topic_partition
        watch.read_committed, watch.has_news, watch.offset = False, True, Offset(0)
        self.due[watch] = None

    def arm(self) -> None:
        if self.due:
            self.take()

    def stop(self) -> None:
        self.remove((self._watch,))

    def wake(self) -> None:
        asyncio.get_running_loop().call_soon(self._changed)


class SharePartition:
    """See the module."""

    def __init__(
        self, group: DeliveryGroup, hosted: Partition, ended: Callable[[SharePartition], None]
    ) -> None:
        self._ended = ended
        self.group: Final = group
        self.hosted: Final = hosted
        self.topic_partition: Final = hosted.topic_partition
        self._context = context = group.context
        self._leadership = hosted.leader
        self.state: Final = StoredState(group, hosted, self)
        self.dead_letters: Final = DeadLetterWriter(group, hosted, self.state, self)
        self.errors: Final = JobErrors(group, hosted, self.state, self)
        self.members: Final[dict[Member, bool]] = {}
        """The attached sessions, and whether the state was verified since each attached."""
        self.queue: Final[dict[Member, None]] = {}
        self.turn: Member | None = None
        self.used_at_ms = context.clock.now_ms()
        self.ended_by: OttlaError | None = None
        self.deferred: Final[dict[Member, list[Stored]]] = {}
        """Acknowledgements that are applied when their session is verified."""
        self._absent: set[str] = set()
        self._absent_until_ms = 0
        self._windows: list[Window] = []
        self._erased_segments = 0
        """The log's count when the windows were read."""
        self._read_committed = group.settings.read_committed
        self._log_start_offset = 0
        self._without_lease_since_ms: int | None = None
        self._timer = DeadlineTimer(context.clock, self._tick)
        self.is_downloading = False
        """Whether the last read waits for the archive; nobody gets the turn meanwhile."""
        self._watch = _LogWatch(context.reads, hosted, self._log_changed)

    # --- Sessions ---

    @property
    def has_readers(self) -> bool:
        """Whether any session is attached."""
        return bool(self.members)

    def attach(self, member: Member) -> None:
        """Add a session. It gets records after a check that the state was not reset."""
        self.members[member] = False
        self.state.request(partial(self._verified, member))

    def _verified(self, member: Member, error: OttlaError | None) -> None:
        if member not in self.members or self.ended_by is not None:
            return
        if error is None:
            self.members[member] = True
            for apply in self.deferred.pop(member, ()):
                apply(None)
            self._absent.discard(member.name)
        elif isinstance(error, GroupIdNotFoundError):
            member.lose(self, error)
        else:
            self.attach(member)

    def detach(self, member: Member, *, counts_as_attempt: bool) -> None:
        """Remove a session, and release its records."""
        del self.members[member]
        for apply in self.deferred.pop(member, ()):
            apply(self.ended_by or NotLeaderOrFollowerError(f"add {self.topic_partition} again"))
        self.used_at_ms = self._context.clock.now_ms()
        if self.state.machine is not None:
            self.state.machine.release_all(
                member, self.used_at_ms, counts_as_attempt=counts_as_attempt
            )
        self.leave_queue(member)

    def leave_queue(self, member: Member) -> None:
        """Offer no more records to a session, and pass on its turn."""
        self.queue.pop(member, None)
        if self.turn is member:
            self.turn = None
        self.changed()

    def wait_for(self, members: Sequence[str]) -> None:
        """Deliver nothing until these members have attached, and could reclaim their records."""
        self._absent.update(members)
        wait_ms = min(RECLAIM_WAIT_MAX_MS, self.group.settings.lock_duration_ms)
        self._absent_until_ms = self._context.clock.now_ms() + wait_ms

    def has_records(self, reclaimed: Acknowledgement) -> bool:
        """Return whether the log has the reclaimed records, and not others at their offsets."""
        log, epochs, reclaim = self.hosted.log, leader_epochs(self.hosted), reclaimed.reclaim
        assert reclaim is not None
        return (
            reclaim.topic_id == self.hosted.topic_id.bytes
            and reclaimed.end_offset <= log.log_end_offset
            and reclaim.leader_epoch == epochs.epoch_at(Offset(reclaimed.first_offset))
            and reclaim.leader_epoch == epochs.epoch_at(Offset(reclaimed.end_offset - 1))
        )

    # --- What can be delivered ---

    def check_leadership(self) -> bool:
        """Return whether this broker still leads in the same epoch; if not, end."""
        if self.hosted.leadership is not self._leadership:
            self.end(
                NotLeaderOrFollowerError(
                    f"the leader of {self.topic_partition} has changed; refresh the metadata"
                )
            )
        return self.ended_by is None

    def deliverable_end(self) -> int | None:
        """Return the offset below which records may be delivered; ``None``: none may, for now."""
        if not self.check_leadership():
            return None
        clock = self._context.clock
        if not self._context.holds_lease():
            if self._without_lease_since_ms is None:
                self._without_lease_since_ms = clock.now_ms()
            self._timer.ring_by(clock.now_ms() + LEADERSHIP_CHECK_INTERVAL_MS)
            return None
        self._without_lease_since_ms = None
        if self._leadership.served_high_watermark is None:
            self._timer.ring_by(clock.now_ms() + LEADERSHIP_CHECK_INTERVAL_MS)
            return None
        if self._absent:
            if clock.now_ms() < self._absent_until_ms:
                self._timer.ring_by(self._absent_until_ms)
                return None
            self._absent.clear()
        return self.committed_end() if self.state.is_current else None

    def committed_end(self) -> Offset:
        """Return the end of the log at the group's isolation level."""
        end_offset = self.hosted.high_watermark
        if self._read_committed:
            return self.hosted.log.last_stable_offset(end_offset)
        return end_offset

    async def window_at(
        self, offset: int, *, read_bytes: int, is_first: bool, reservation: Reservation | None
    ) -> Window | None:
        """Return the batches from ``offset``, from the cache or the log.

        ``None``: the response has no room for the first of them, or it :attr:`is_downloading`.
        Raises what a read raises.
        """
        if self._erased_segments != (erased_segments := self.hosted.log.erased_segments):
            self._erased_segments = erased_segments
            self.drop_windows()
        for window in self._windows:
            if window.first_offset <= offset < window.end_offset:
                return window
        committed = self._read_committed
        requested = PartitionToFetch(
            self.topic_partition,
            Offset(offset),
            leader_epoch=self._leadership.leader_epoch,
            read_committed=committed,
            without_aborted=committed,
            topic_id=self.hosted.topic_id,
        )
        held_bytes = 0 if reservation is None else reservation.held_bytes
        try:
            reading = self._context.reader.read(
                requested,
                requested.offset,
                read_bytes,
                minimum_one=is_first,
                reservation=reservation,
            )
            read = reading if isinstance(reading, PartitionFetched) else await reading
        finally:
            if reservation is not None:
                reservation.keep(held_bytes)
        if read.next_offset <= offset:
            if read.is_downloading:
                self.is_downloading = True
                self._watch.arm()
            return None
        window = Window(read.records, offset, read.next_offset)
        await window.find_runs(self._context.threads)
        is_current = erased_segments == self.hosted.log.erased_segments
        if is_current and committed == self._read_committed and self.ended_by is None:
            self._context.windows.keep(window, self._windows)
        return window

    def wait_for_archive(self) -> None:
        """Give nobody the turn until a failed download is worth repeating."""
        self.is_downloading = True
        self._timer.ring_by(self._context.clock.now_ms() + RETRY_MS)

    def keep(self, window: Window) -> None:
        """Mark a cached window as just used. Any other may be of an earlier isolation level."""
        if window in self._windows:
            self._context.windows.keep(window, self._windows)

    def drop_windows(self) -> None:
        """Free the cached batches."""
        self._context.windows.clear(self._windows)

    # --- Changes ---

    def changed(self) -> None:
        """Perform what the machine, the log or the queue needs after any change."""
        machine = self.state.machine
        if not self.check_leadership():
            return
        if machine is not None:
            self.errors.follow(machine)
            if self.hosted.start_offset != self._log_start_offset:
                self._log_start_offset = self.hosted.start_offset
                machine.delete_before(self._log_start_offset)
            if machine.has_changes and not self.state.is_lingering:
                self.state.request()
            if machine.archiving_records:
                self.dead_letters.start()
            self._timer.ring_by(machine.next_deadline_ms)
        if self.queue:
            self._watch.arm()
            if self.turn is None and not self.is_downloading:
                self._give_turn(machine)

    def _log_changed(self) -> None:
        self.is_downloading = False
        self.changed()

    def _give_turn(self, machine: DeliveryMachine | None) -> None:
        end_offset = self.deliverable_end()
        if machine is None or end_offset is None:
            return
        if machine.offer(end_offset, with_suspects=True) is None:
            return
        only_suspects = machine.offer(end_offset, with_suspects=False) is None
        notified = []
        for member in self.queue:
            if self.members[member] and not (only_suspects and member.suspects):
                notified.append(member)
                if member.can_acquire:
                    self.turn = member
                    break
        for member in notified:
            del self.queue[member]
            member.notify(self, has_turn=member is self.turn)

    def _tick(self) -> None:
        now_ms, since_ms = self._context.clock.now_ms(), self._without_lease_since_ms
        if (
            since_ms is not None
            and self.deliverable_end() is None
            and self._without_lease_since_ms is not None
            and now_ms - since_ms >= WITHOUT_LEASE_MAX_MS
        ):
            self.end(
                NotLeaderOrFollowerError(
                    f"this broker has not reached the controller for {now_ms - since_ms} ms, and "
                    f"may no longer lead {self.topic_partition}; refresh the metadata"
                )
            )
        if self.state.machine is not None:
            _tell(self.state.machine.tick(now_ms))
        self._log_changed()

    def metadata_changed(self) -> None:
        """Apply the group's settings, and notice a change of leader."""
        settings = self.group.settings
        if self.state.machine is not None:
            self.state.machine.settings = settings
        if settings.read_committed != self._read_committed:
            self._read_committed = settings.read_committed
            self.drop_windows()
        self.dead_letters.retry_now()
        self.changed()

    def created(self, machine: DeliveryMachine) -> None:
        """Tell a new machine of the erasures, before a member can report an error."""
        self.errors.follow(machine)

    def discarded(self, machine: DeliveryMachine | None) -> None:
        """End all locks: the state was reset or deleted. The sessions continue with the new one."""
        self._log_start_offset = 0
        if machine is not None:
            holders = machine.holders
            for holder in holders:
                machine.release_all(holder, self._context.clock.now_ms(), counts_as_attempt=False)
            _tell(holders)
        for member, is_verified in list(self.members.items()):
            if is_verified:
                self.attach(member)

    def end(self, error: OttlaError) -> None:
        """Stop permanently; sessions and unconfirmed acknowledgements get ``error``."""
        if self.ended_by is not None:
            return
        self.ended_by = error
        self._ended(self)
        for member in list(self.members):
            member.lose(self, error)
        self.state.close(error)
        self.dead_letters.retry_now()
        self._timer.stop()
        self._watch.stop()
        self.drop_windows()


def _tell(holders: list[Holder]) -> None:
    for holder in holders:
        assert isinstance(holder, Member), holder
        holder.locks_ended()
