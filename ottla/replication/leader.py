"""The leader's half of replication for one partition, as a state machine.

:meth:`PartitionLeader.step` takes an input and returns a list of effects. Nothing here waits, opens
a file, sends a message or reads a clock.

What is committed
-----------------
A record is committed when it cannot be lost while one electable replica survives. The *high
watermark* is the end of the committed records. It is the lowest *end* among the replicas that
count, where a replica's end is its durable end or, for a topic with write caching, the end of its
log. These replicas count:

* the members of the in-sync set that the controller committed, because any of them may be elected;
* those that we have *asked* the controller to add, because it may already have agreed; together
  with the former, they are the *maximal* in-sync set (KIP-497);
* briefly, a serving follower that is about to be proposed. To join, it must hold everything below
  the high watermark, which under steady load advances while its acknowledgement is in flight. So we
  wait for a follower that has just caught up, but at most ``JOIN_HOLD_MAX_MS`` without a message
  from it.

The high watermark advances only while the committed in-sync set has ``min.insync.replicas`` members
(KIP-966), because a record committed on one replica is lost with that replica. A topic with fewer
replicas than that needs all of them, not counting those that a reassignment is adding.

A new leader does not know its predecessor's high watermark, only that it was not beyond the new
leader's initial log end, the *epoch start*. Until its own reaches that offset, it serves none
(:attr:`PartitionLeader.served_high_watermark`), because a consumer could see it go back. If the
leader is the whole in-sync set, that takes one sync of its log.

What is deleted
---------------
Deleted records must not reappear under another leader. So a follower also reports its durable log
start offset, and the *low watermark* is the lowest among the replicas that count for the high
watermark: everything below it is gone from every possible leader. A replica that joins the in-sync
set must have deleted everything below it, and below our log start offset when we became leader,
because a predecessor may have acknowledged that deletion. Brokers of a version that does not report
its log start offset are not waited for.

Who is in sync
--------------
A follower acknowledges by fetching: a fetch *at* offset ``n`` proves that it holds every record
below ``n``. (It acknowledges pushed batches the same way; see
:mod:`ottla.cluster.replicas.replication.follower_streams`.) It *was caught up at* time ``t`` if it
now holds every record that we held at ``t``. (Comparing with our current end would evict a healthy
follower of a busy partition, which is always slightly behind.) A follower that has not been caught
up for ``replica.lag.time.max.ms`` must leave the set; one that is serving and holds everything that
is or may be committed must join it. The controller decides, because only it can order ISR changes
and elections; until then, the larger set counts. The progress of a follower that left the set or
stopped serving is unknown until it fetches again.

A reassignment adds and removes followers while we lead. An added one joins like any other. A
removed one counts for as long as it is in the committed in-sync set that we know.

A follower also reports whether it is *indexing*: its key index is far behind. That changes nothing
here. It is proposed together with the in-sync set, so the controller knows it when the follower
becomes electable.

Rules for the driver
--------------------
1. Step a :class:`Tick` once after construction, and whenever :attr:`~PartitionLeader.review_at_ms`
   has passed. Effects are performed in order.
2. The result of a ``ProposeIsr`` is either ``IsrCommitted``, which is any change of the partition
   in the metadata log, or ``IsrRejected`` with the proposal's number. While the outcome is unknown,
   retry the same proposal. Report a rejection only when no duplicate of it can still be applied.
3. Compare a follower's log with the leader's, by leader epochs, before stepping its fetch.
4. A follower fetches about once per second even if there are no new records; that is its heartbeat.
   Unlike in Kafka there is no fetch request, because the driver pushes batches. Step
   ``FollowerFetched`` when a message arrives from the follower, not when one is sent to it.
5. Step changes of the partition in the order ``ReplicasChanged``, ``ServingChanged``,
   ``IsrCommitted``. The last of these carries the epoch that the leader uses for its next proposal.
6. ``LocalAppended`` and ``LocalDurable`` may be stepped with the time of the previous step. Step
   ``LocalAppended`` before the records are sent to a follower or reported as durable.
7. The fetches that acknowledge one round may wait for each other, and be stepped together as
   :class:`RoundAcknowledged`. Before that step, the round's append and its sync need only be noted.
"""

from collections.abc import Iterable, Sequence
from collections.abc import Set as AbstractSet
from math import inf
from typing import Final, NamedTuple, assert_never

from msgspec import Struct

from ottla.model.errors import (
    FencedLeaderEpochError,
    NotEnoughReplicasError,
    NotLeaderOrFollowerError,
    OffsetOutOfRangeError,
    OttlaError,
    StaleBrokerEpochError,
    UnknownLeaderEpochError,
)
from ottla.model.ids import BrokerEpoch, BrokerId, LeaderEpoch, Offset, PartitionEpoch
from ottla.model.limits import ISR_RETRY_BACKOFF_MS
from ottla.replication.follower_progress import FollowerProgress

JOIN_HOLD_MAX_MS: Final = 3_000
"""How long commits wait for a follower that has caught up but is not in sync yet. Many round trips
and syncs, so that it can join under load, but short for producers if it dies just then.
"""

ACKS_ALL: Final = -1
# --- Inputs ---


class LocalAppended(Struct, frozen=True):
    """Records reached our own log."""

    log_end_offset: Offset


class LocalDurable(Struct, frozen=True):
    """Our own log is durable up to ``durable_end_offset``."""

    durable_end_offset: Offset


class LocalStartDurable(Struct, frozen=True):
    """Our own log start offset is durable: no crash can lower it."""

    log_start_offset: Offset


class FollowerFetched(Struct, gc=False):
    """A follower asked for the records from ``fetch_offset`` on."""

    replica: BrokerId
    broker_epoch: BrokerEpoch
    leader_epoch: LeaderEpoch
    fetch_offset: Offset
    """The follower's durable end; for a topic with write caching, its log end."""
    log_start_offset: Offset | None = None
    """The follower's durable log start offset; ``None`` if its version does not report one."""
    is_indexing: bool = False


class RoundAcknowledged(Struct, frozen=True):
    """Followers acknowledged a round. Their fetches are ignored if they would be rejected."""

    fetches: Sequence[FollowerFetched]


class IsrCommitted(Struct, frozen=True, kw_only=True):
    """``isr`` is the in-sync set in the metadata log."""

    isr: frozenset[BrokerId]
    partition_epoch: PartitionEpoch
    indexing: frozenset[BrokerId] = frozenset()


class IsrRejected(Struct, frozen=True):
    """The controller rejected proposal ``number``, and no duplicate of it is in flight."""

    number: int


class ReplicasChanged(Struct, frozen=True):
    """The replicas in the metadata log have changed; this broker is still one."""

    replicas: frozenset[BrokerId]
    adding: frozenset[BrokerId] = frozenset()
    """The replicas that a running reassignment is adding."""


class ServingChanged(Struct, frozen=True):
    """The replicas on brokers that are not fenced, by the metadata log."""

    serving: frozenset[BrokerId]


class SettingsChanged(Struct, frozen=True, kw_only=True):
    """The topic's configuration has changed."""

    min_insync_replicas: int
    write_caching: bool


class Tick(Struct, frozen=True):
    """Time passed."""


Change = (
    LocalStartDurable
    | IsrCommitted
    | IsrRejected
    | ReplicasChanged
    | ServingChanged
    | SettingsChanged
    | Tick
)
Input = LocalAppended | LocalDurable | RoundAcknowledged | FollowerFetched | Change

# --- Effects ---


class AdvanceHighWatermark(Struct, frozen=True):
    """Records below ``high_watermark`` are committed: respond to producers, wake consumers."""

    high_watermark: Offset


class AdvanceLowWatermark(Struct, frozen=True):
    """Records below ``low_watermark`` are permanently deleted: respond to the deletions."""

    low_watermark: Offset


class IsrMember(NamedTuple):
    """A replica with the broker epoch in which it is known to be in sync."""

    broker_id: BrokerId
    broker_epoch: BrokerEpoch


class ProposeIsr(Struct, frozen=True, kw_only=True):
    """Ask the controller to make ``members`` the in-sync set.

    It rejects the proposal if the partition or a member has another epoch by now (KIP-903).
    """

    number: int
    members: tuple[IsrMember, ...]
    """The proposed members, in order of broker id."""
    leader_epoch: LeaderEpoch
    partition_epoch: PartitionEpoch
    indexing: frozenset[BrokerId] = frozenset()
    """The members that are indexing."""


Effect = AdvanceHighWatermark | AdvanceLowWatermark | ProposeIsr

# --- State ---


class LeaderStatistics(Struct, frozen=True, kw_only=True):
    """A snapshot of a leader's state, for metrics and descriptions."""

    leader_epoch: LeaderEpoch
    partition_epoch: PartitionEpoch
    log_end_offset: Offset
    durable_end_offset: Offset
    high_watermark: Offset
    isr: frozenset[BrokerId]
    proposed_isr: frozenset[BrokerId] | None
    follower_end_offsets: dict[BrokerId, Offset | None]
    """The end offset of each follower; ``None`` if it has not fetched from this leader yet."""


class PartitionLeader:
    """Keeps the in-sync set and high watermark of one partition, while this broker leads it."""

    def __init__(
        self,
        *,
        broker: IsrMember,
        replicas: frozenset[BrokerId],
        adding: frozenset[BrokerId] = frozenset(),
        isr: frozenset[BrokerId],
        indexing: frozenset[BrokerId] = frozenset(),
        serving: frozenset[BrokerId],
        leader_epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
        log_start_offset: Offset,
        log_end_offset: Offset,
        durable_end_offset: Offset,
        high_watermark: Offset,
        min_insync_replicas: int,
        write_caching: bool,
        replica_lag_time_max_ms: int,
        now_ms: int,
    ) -> None:
        """Begin to lead in an epoch.

        ``high_watermark`` is the last that this broker had as a follower, or in its checkpoint.
        ``now_ms`` is the time of a monotonic clock, the same clock in every call.
        """
        assert broker.broker_id in isr, "a leader is always in sync with itself"
        assert isr <= replicas, (isr, replicas)
        assert 0 <= high_watermark <= log_end_offset, (high_watermark, log_end_offset)
        assert durable_end_offset <= log_end_offset, (durable_end_offset, log_end_offset)
        self._broker = broker
        self._isr = isr
        self._indexing = self._committed_indexing = indexing
        """The indexing followers, as they last reported it and as the metadata log has it."""
        self._serving = serving
        self.leader_epoch: Final = leader_epoch
        self._partition_epoch = partition_epoch
        self._epoch_start_offset = log_end_offset
        self._first_log_start_offset = log_start_offset
        self._durable_log_start_offset = Offset(0)
        self._low_watermark = Offset(0)
        self.log_end_offset = log_end_offset
        """The end of the records that followers may be sent."""
        self._durable_end_offset = durable_end_offset
        self.high_watermark = high_watermark
        """The end of the records that are certainly committed. It never decreases."""
        self._replicas = replicas
        self._adding = adding
        self._min_insync_replicas = min_insync_replicas
        self._write_caching = write_caching
        self._lag_time_max_ms = replica_lag_time_max_ms
        self._join_hold_max_ms = min(JOIN_HOLD_MAX_MS, replica_lag_time_max_ms)
        self._proposed_isr: frozenset[BrokerId] | None = None
        self._proposals = 0
        self._retry_at_ms: int | None = None
        # A new leader gives every member one full lag time to appear.
        self._followers = {
            replica: FollowerProgress(caught_up_at_ms=now_ms if replica in isr else None)
            for replica in sorted(replicas - {broker.broker_id})
        }
        self.awaited: frozenset[BrokerId] = frozenset()
        """The followers that the high watermark waits for: in sync, or about to join."""
        self._counted: list[FollowerProgress] = []
        self.review_at_ms: int | None = None
        """:meth:`deadline_ms` as of the last review; it can only have moved later since."""
        self._quiet_until_ms: float = -inf
        """The time before which the progress of in-sync replicas can only move the watermarks."""
        self.is_writable = False
        """Whether enough replicas are known to be in sync for any write; as of the last review."""
        self._count_followers()

    def __repr__(self) -> str:
        followers = " ".join(
            f"{replica}@{'?' if follower.end_offset is None else follower.end_offset}"
            for replica, follower in self._followers.items()
        )
        proposed = self._proposed_isr
        return (
            f"<PartitionLeader {self._broker.broker_id} epoch {self.leader_epoch}: "
            f"high watermark {self.high_watermark}, durable {self._durable_end_offset}, "
            f"end {self.log_end_offset}, in sync {_listed(self._isr)}"
            + (f", asked for {_listed(proposed)}" if proposed is not None else "")
            + (f", followers {followers}" if followers else "")
            + ">"
        )

    # --- Properties ---

    @property
    def partition_epoch(self) -> PartitionEpoch:
        """The epoch of the partition's latest change; proposals of earlier epochs are settled."""
        return self._partition_epoch

    @property
    def isr(self) -> frozenset[BrokerId]:
        """The in-sync set that the controller last committed."""
        return self._isr

    @property
    def served_high_watermark(self) -> Offset | None:
        """The high watermark to show; ``None`` while a predecessor may have shown a higher one.

        The response is then ``OFFSET_NOT_AVAILABLE``.
        """
        known = self.high_watermark >= self._epoch_start_offset
        return self.high_watermark if known else None

    @property
    def low_watermark(self) -> Offset:
        """The records below this offset are deleted on every replica that may become leader."""
        return self._low_watermark

    @property
    def replicated_offset(self) -> Offset:
        """The offset that all replicas have acknowledged; see :mod:`ottla.replication.removals`."""
        ends = [follower.last_end_offset for follower in self._followers.values()]
        return min([self.high_watermark, *ends])

    def retained_from(self, replica: BrokerId) -> Offset:
        """Return the lowest end that ``replica`` has reported since it was made a follower."""
        follower = self._followers.get(replica)
        lowest = None if follower is None else follower.lowest_end_offset
        return self.log_end_offset if lowest is None else lowest

    @property
    def is_under_min_insync(self) -> bool:
        """Whether too few replicas are in sync to commit anything."""
        return len(self._isr) < self._min_insync_needed

    @property
    def commits_alone(self) -> bool:
        """Whether the high watermark waits for nothing but the leader's own log."""
        return not self._counted and not self.is_under_min_insync

    def check_can_append(self, acks: int) -> None:
        """Raise :exc:`NotEnoughReplicasError` if a write with ``acks`` must not begin."""
        if acks == ACKS_ALL and self.is_under_min_insync:
            raise NotEnoughReplicasError(
                f"{len(self._isr)} of {len(self._replicas)} replicas are in sync "
                f"({_listed(self._isr)}), but min.insync.replicas requires "
                f"{self._min_insync_needed}; retry when more are in sync"
            )

    def needed_among(self, brokers: AbstractSet[BrokerId]) -> frozenset[BrokerId]:
        """Return the replicas among ``brokers``, unless enough others are in sync to commit."""
        if len(self._isr - brokers) >= self._min_insync_needed:
            return frozenset()
        return self._replicas & brokers

    def statistics(self) -> LeaderStatistics:
        """Return a snapshot of the leader's state."""
        return LeaderStatistics(
            leader_epoch=self.leader_epoch,
            partition_epoch=self._partition_epoch,
            log_end_offset=self.log_end_offset,
            durable_end_offset=self._durable_end_offset,
            high_watermark=self.high_watermark,
            isr=self._isr,
            proposed_isr=self._proposed_isr,
            follower_end_offsets={
                replica: follower.end_offset for replica, follower in self._followers.items()
            },
        )

    def deadline_ms(self) -> int | None:
        """Return when to step a :class:`Tick`; ``None`` if none is needed."""
        deadlines = []
        may_propose = self._proposed_isr is None
        if may_propose and self._retry_at_ms is not None:
            deadlines.append(self._retry_at_ms)
            may_propose = False
        for replica, follower in self._followers.items():
            if follower.caught_up_at_ms is None:
                continue
            if replica not in self._isr:
                deadlines.append(follower.caught_up_at_ms + self._join_hold_max_ms + 1)
            elif may_propose:
                deadlines.append(follower.caught_up_at_ms + self._lag_time_max_ms + 1)
        return min(deadlines, default=None)

    # --- Steps ---

    def step(self, event: Input, *, now_ms: int) -> list[Effect]:
        """Apply one input, and return its effects.

        Only :class:`FollowerFetched` can be rejected, and then nothing has changed.

        Raises:
            FencedLeaderEpochError: the follower follows an earlier leader.
            UnknownLeaderEpochError: it knows of a later one.
            NotLeaderOrFollowerError: it is no replica of this partition.
            StaleBrokerEpochError: it has been restarted, and this is of its earlier epoch.
            OffsetOutOfRangeError: it has more than we do, so its log is not a part of ours.
        """
        match event:
            case RoundAcknowledged():
                for fetch in event.fetches:
                    self._on_follower_fetched(fetch, now_ms)
            case LocalAppended():
                self.note_appended(event.log_end_offset)
            case LocalDurable():
                self.note_durable(event.durable_end_offset)
            case FollowerFetched():
                if rejection := self._on_follower_fetched(event, now_ms):
                    raise rejection
            case _:
                self._on_change(event, now_ms)
                self._quiet_until_ms = -inf
        if now_ms < self._quiet_until_ms:
            return self._advance_watermarks()
        self._end_holds(now_ms)
        self._count_followers()
        # Below the minimum nothing is committed: others are eligible, and may lead with less.
        effects = [] if self.is_under_min_insync else self._advance_watermarks()
        return effects + self._review_isr(now_ms)

    def note_appended(self, log_end_offset: Offset) -> None:
        """Record :class:`LocalAppended`, and leave its effects to the next step."""
        assert log_end_offset >= self.log_end_offset, "a leader never truncates"
        self.log_end_offset = log_end_offset

    def note_durable(self, end_offset: Offset) -> None:
        """Record :class:`LocalDurable`, and leave its effects to the next step."""
        assert self._durable_end_offset <= end_offset <= self.log_end_offset, (end_offset, self)
        self._durable_end_offset = end_offset

    def _on_follower_fetched(self, event: FollowerFetched, now_ms: int) -> OttlaError | None:
        """Record a follower's progress, or return why its fetch is rejected."""
        if rejection := self._rejection(event):
            return rejection
        follower = self._followers[event.replica]
        caught_up_at_ms = follower.caught_up_at_ms or 0
        follower.fetched(
            event.fetch_offset,
            event.log_start_offset,
            event.broker_epoch,
            self.log_end_offset,
            now_ms,
        )
        # An old mark can move the time back, and with it the deadline.
        if event.replica not in self._isr or (follower.caught_up_at_ms or 0) < caught_up_at_ms:
            self._quiet_until_ms = -inf
        if event.is_indexing != (event.replica in self._indexing):
            self._indexing ^= {event.replica}
            self._quiet_until_ms = -inf
        return None

    def _on_change(self, event: Change, now_ms: int) -> None:
        match event:
            case LocalStartDurable():
                self._durable_log_start_offset = event.log_start_offset
            case IsrCommitted():
                self._on_isr_committed(event, now_ms)
            case IsrRejected():
                self._on_isr_rejected(event, now_ms)
            case ReplicasChanged():
                self._on_replicas_changed(event)
            case ServingChanged():
                self._on_serving_changed(event)
            case SettingsChanged():
                self._min_insync_replicas = event.min_insync_replicas
                self._write_caching = event.write_caching
            case Tick():
                pass
            case _:
                assert_never(event)

    def fetched_again(self, event: FollowerFetched, *, now_ms: int) -> bool:
        """Handle a heartbeat with no news; return ``False`` if it must go through :meth:`step`.

        Thousands of idle partitions have one per second, and this costs a fraction of a step.
        """
        follower = self._followers.get(event.replica)
        if (
            follower is None
            or event.replica not in self._isr
            or event.replica not in self._replicas
            or event.leader_epoch != self.leader_epoch
            or event.broker_epoch != follower.broker_epoch
            or event.log_start_offset != follower.log_start_offset
            or event.is_indexing != (event.replica in self._indexing)
            or not event.fetch_offset == follower.end_offset == self.log_end_offset
        ):
            return False
        follower.still_caught_up(now_ms)
        return True

    def _rejection(self, event: FollowerFetched) -> OttlaError | None:
        if event.leader_epoch < self.leader_epoch:
            return FencedLeaderEpochError(
                f"{event} while broker {self._broker.broker_id} leads at epoch "
                f"{self.leader_epoch}; follow that epoch"
            )
        if event.leader_epoch > self.leader_epoch:
            return UnknownLeaderEpochError(
                f"{event} while broker {self._broker.broker_id} leads at epoch "
                f"{self.leader_epoch}; retry"
            )
        follower = self._followers.get(event.replica)
        if follower is None or event.replica not in self._replicas:
            followers = self._replicas - {self._broker.broker_id}
            return NotLeaderOrFollowerError(
                f"{event}, but the followers of this partition are {_listed(followers)}"
            )
        if event.broker_epoch < follower.broker_epoch:
            return StaleBrokerEpochError(
                f"{event}, but that broker has fetched with broker epoch {follower.broker_epoch}"
            )
        if event.fetch_offset > self.log_end_offset:
            return OffsetOutOfRangeError(
                f"{event}, but the leader's log ends at {self.log_end_offset}; truncate first"
            )
        return None

    def _on_isr_committed(self, event: IsrCommitted, now_ms: int) -> None:
        if event.partition_epoch <= self._partition_epoch:
            return  # Metadata that we have seen already.
        assert self._broker.broker_id in event.isr, "a leader is always in sync with itself"
        assert event.isr <= {self._broker.broker_id, *self._followers}, (event, self)
        for replica in self._isr - event.isr:
            self._followers[replica].forget()
        for replica in event.isr - self._isr:
            # A full lag time from here: what it had to hold to join may be far behind our end.
            self._followers[replica].caught_up_at_ms = now_ms
        self._isr, self._committed_indexing = event.isr, event.indexing
        self._partition_epoch = event.partition_epoch
        # Our proposal has an earlier epoch: it was committed just now, or never will be.
        self._proposed_isr = None
        self._retry_at_ms = None
        self._forget_removed()

    def _on_isr_rejected(self, event: IsrRejected, now_ms: int) -> None:
        if self._proposed_isr is None or event.number != self._proposals:
            return  # The metadata log has overtaken the response.
        self._proposed_isr = None
        self._retry_at_ms = now_ms + ISR_RETRY_BACKOFF_MS
        self._forget_removed()

    def _on_replicas_changed(self, event: ReplicasChanged) -> None:
        assert self._broker.broker_id in event.replicas, "a leader replicates what it leads"
        self._replicas = event.replicas
        self._adding = event.adding
        for replica in sorted(event.replicas - self._followers.keys() - {self._broker.broker_id}):
            self._followers[replica] = FollowerProgress(caught_up_at_ms=None)
        self._forget_removed()

    def _forget_removed(self) -> None:
        """Forget the followers that were removed, and that are in no in-sync set."""
        known = self._replicas | self._isr | (self._proposed_isr or frozenset())
        for replica in [replica for replica in self._followers if replica not in known]:
            del self._followers[replica]

    def _on_serving_changed(self, event: ServingChanged) -> None:
        self._serving = event.serving
        for replica, follower in self._followers.items():
            if replica not in self._serving and replica not in self._isr:
                follower.forget()

    # --- Consequences ---

    def _review_isr(self, now_ms: int) -> list[Effect]:
        """Decide who is in sync: after any input but mere progress, and when time is up."""
        if proposals := self._propose_isr(now_ms):
            self._count_followers()
        self.review_at_ms = deadline_ms = self.deadline_ms()
        self._quiet_until_ms = inf if deadline_ms is None else deadline_ms
        self.is_writable = not self.is_under_min_insync
        if not self.is_writable:
            self._quiet_until_ms = -inf
        return proposals

    def _count_followers(self) -> None:
        counted = {r: each for r, each in self._followers.items() if self._counts(r, each)}
        self.awaited, self._counted = frozenset(counted), list(counted.values())

    @property
    def _min_insync_needed(self) -> int:
        # As in the controller, a replica that is being added neither delays nor fails a write.
        return min(self._min_insync_replicas, len(self._replicas - self._adding))

    def _end_holds(self, now_ms: int) -> None:
        """Stop waiting for followers that caught up and then fell silent."""
        for replica, follower in self._followers.items():
            if replica not in self._isr and not follower.was_caught_up_within(
                self._join_hold_max_ms, now_ms
            ):
                follower.caught_up_at_ms = None

    def _advance_watermarks(self) -> list[Effect]:
        effects = self._advance_high_watermark()
        if self._durable_log_start_offset > self._low_watermark:
            effects += self._advance_low_watermark()
        return effects

    def _advance_high_watermark(self) -> list[Effect]:
        end = self.log_end_offset if self._write_caching else self._durable_end_offset
        for follower in self._counted:
            # A follower that has not fetched may hold less than is known here.
            if follower.end_offset is None or follower.end_offset <= self.high_watermark:
                return []
            end = min(end, follower.end_offset)
        if end <= self.high_watermark:
            return []
        self.high_watermark = end
        return [AdvanceHighWatermark(end)]

    def _advance_low_watermark(self) -> list[Effect]:
        start = self._durable_log_start_offset
        for follower in self._counted:
            if follower.end_offset is None:
                return []  # Its log start offset is unknown.
            if follower.log_start_offset is not None:
                start = min(start, follower.log_start_offset)
        if start <= self._low_watermark:
            return []
        self._low_watermark = start
        return [AdvanceLowWatermark(start)]

    def _counts(self, replica: BrokerId, follower: FollowerProgress) -> bool:
        """Whether the watermarks wait for this follower."""
        if replica in self._isr:
            return True
        if self._proposed_isr is not None and replica in self._proposed_isr:
            return True
        return replica in self._serving and follower.caught_up_at_ms is not None

    def _propose_isr(self, now_ms: int) -> list[Effect]:
        if self._proposed_isr is not None:
            return []  # One proposal at a time...
        if self._retry_at_ms is not None and now_ms < self._retry_at_ms:
            return []  # ... and not the same one all the time.
        self._retry_at_ms = None
        changes = {
            replica
            for replica, follower in self._followers.items()
            if self._belongs_in_isr(replica, follower, now_ms) != (replica in self._isr)
        }
        if not changes and self._indexing & self._isr == self._committed_indexing:
            return []
        self._proposed_isr = self._isr ^ changes
        self._proposals += 1
        members = [self._broker] + [
            IsrMember(replica, follower.broker_epoch)
            for replica, follower in self._followers.items()
            if replica in self._proposed_isr
        ]
        return [
            ProposeIsr(
                number=self._proposals,
                members=tuple(sorted(members)),
                leader_epoch=self.leader_epoch,
                partition_epoch=self._partition_epoch,
                indexing=self._indexing & self._proposed_isr,
            )
        ]

    def _belongs_in_isr(self, replica: BrokerId, follower: FollowerProgress, now_ms: int) -> bool:
        if replica in self._isr:
            return follower.was_caught_up_within(self._lag_time_max_ms, now_ms)
        # To join it must hold every record that is committed, or that a predecessor may have
        # committed: otherwise electing it would lose some. And none that was deleted.
        end, start = follower.end_offset, follower.log_start_offset
        return (
            replica in self._serving
            and end is not None
            and end >= max(self.high_watermark, self._epoch_start_offset)
            and (start is None or start >= max(self._low_watermark, self._first_log_start_offset))
        )


def _listed(brokers: Iterable[BrokerId]) -> str:
    return " ".join(str(broker) for broker in sorted(brokers))
