"""The follower's half of replication for one partition, as a state machine.

:meth:`PartitionFollower.step` takes an input and returns a list of effects. Nothing here waits,
opens a file, sends a message or reads a clock. The frequent inputs are methods, whose names begin
with ``on_``.

How a log is replicated
-----------------------
The follower sends its log end offset and the epoch of its last record. The leader compares them
with its own log, and either streams the following batches as they are appended, or says why it
cannot::

    link opened ──Begin──► streaming ──batches──► append, acknowledge when durable
                             ▲   │
          Begin again ───────┤   ├─ the logs have diverged ──► truncate ────┐
                             │   ├─ ours ends before the leader's begins ──►│ start empty there
                             │   └─ not served now ──► back off ───────┐    │
                             └─────────────────────────────────────────┴────┘

Each ``Begin`` has its own number, the *generation*, which all responses to it repeat. Messages that
were in flight when the follower began again have an earlier one, and are ignored.

Where a log is truncated
------------------------
Never at the high watermark, which a follower learns late, so a committed record could be lost
(KIP-101). If the logs differ, the leader returns its largest epoch that is not above that of our
last record, and where it ended; the records that both have of that epoch are the same (KIP-279,
KIP-320). We truncate at the lower of that end and our own for the same epoch (or for our largest
below it), and ask again::

    leader   [0 epoch 1][20 epoch 3           ][60 epoch 6
    follower [0 epoch 1][20 epoch 2][30 epoch 4][50 epoch 5 .. 70)
                                    the leader: epoch 3 ended at 60; ours: epoch 2 ended at 30
    follower [0 epoch 1][20 epoch 2 .. 30)              epoch 1 ended at 20 in both logs
    follower [0 epoch 1 .. 20)                          the logs match; continue from 20

Every response but the last removes at least one of our epochs, so this terminates.

What is never truncated
-----------------------
Records that we know to be committed. A cleanly elected leader has all of them, so one that requires
such a truncation has lost data, and ours may be the last copy: the log stays unchanged, nothing is
replicated, and an operator must decide (:class:`CommittedDiffers`). Only records from before an
*unclean* election may be removed, because the operator who started it accepted that.

When a log is rebuilt
---------------------
If the leader's compaction has removed a tombstone or a transaction marker beyond our end, we may
hold records that it applied to. Then we start empty at the leader's log start
(:mod:`ottla.replication.removals`).

We also start empty if the leader's log starts exactly at our end, and our last records are not
known to be committed. The leader has deleted them with their epochs, so it cannot compare them. If
they have diverged, their producers' sequence numbers and transactions must not outlive them.

What is acknowledged
--------------------
Only what survives a crash: the durable end or, for a topic with write caching, the end of the log.
The leader relies on nothing else. The acknowledgement also carries our durable log start offset,
because a request to delete records completes only when they are gone from every replica.

A *round* (:mod:`ottla.cluster.replicas.rounds.incoming`) is acknowledged from the journal, before
its batches are in the log. :meth:`PartitionFollower.on_round` decides whether a part of it is
accepted, and :meth:`PartitionFollower.on_applied` takes note when the log has it.

Rules for the driver
--------------------
1. Perform effects in order. After ``TruncateTo`` or ``StartAt``, step :class:`LogTruncated`. After
   ``AppendBatches``, step :class:`LogAppended` before the leader's next message. If
   ``AppendBatches`` comes together with ``StartAt``, append that message's batches once the log has
   been truncated.
2. Step a :class:`Tick` when :attr:`~PartitionFollower.deadline_ms` has passed.
3. If the disk fails, step no further inputs.
4. Append all accepted parts of rounds before any input other than a round's, a high watermark or
   :class:`LogDurable`.
"""

from enum import Enum
from typing import Final, Protocol, assert_never

from msgspec import Struct

from ottla.model.ids import NO_UNCLEAN_EPOCH, LeaderEpoch, Offset
from ottla.model.producers import EncodedProducers
from ottla.replication.removals import RemovalGuard

FOLLOWER_BACKOFF_MIN_MS: Final = 50
"""The first delay before a follower retries a leader that rejected it. A leader learns of its
election within milliseconds of its followers.
"""

FOLLOWER_BACKOFF_MAX_MS: Final = 1_000
"""The longest delay before a follower retries a leader that rejected it; the delay doubles. A
leader learns of its election within milliseconds of its followers.
"""

_ZERO: Final = Offset(0)

# --- Inputs ---


class LinkOpened(Struct, frozen=True):
    """A call to the leader's broker has opened; nothing was requested on it yet."""


class LinkClosed(Struct, frozen=True):
    """The call has ended, and its messages in flight are lost."""


class LeaderSent(Struct, frozen=True, gc=False):
    """The leader sent batches, or only offsets.

    ``first_offset`` and ``end_offset`` are those of the batches, ``None`` without any.
    """

    generation: int
    first_offset: Offset | None
    end_offset: Offset | None
    high_watermark: Offset
    log_start_offset: Offset
    replicated_offset: Offset = _ZERO
    retained_from: Offset = _ZERO
    has_removal_mark: bool = False
    """Whether a batch has a removal mark; for these three, see :mod:`ottla.replication.removals`.
    """


class LeaderDiverged(Struct, frozen=True, kw_only=True):
    """The logs diverge: the leader's largest epoch up to our last one, and its end offset."""

    generation: int
    epoch: LeaderEpoch
    end_offset: Offset


class LeaderOutOfRange(Struct, frozen=True, kw_only=True):
    """The requested offset is not in the leader's log, which starts at ``log_start_offset``."""

    generation: int
    log_start_offset: Offset
    producers: EncodedProducers | None = None
    """The producers whose batches before ``log_start_offset`` are in the archive."""


class LeaderRejected(Struct, frozen=True, kw_only=True):
    """The leader does not serve us now (not leader, fenced, unknown epoch, storage...)."""

    generation: int


class LogAppended(Struct, frozen=True):
    """``AppendBatches`` was performed: our log ends here."""

    log_end_offset: Offset


class LogDurable(Struct, frozen=True):
    """Our log is durable up to this offset."""

    durable_end_offset: Offset


class LogStartDurable(Struct, frozen=True):
    """Our log start offset is durable: no crash can lower it."""

    log_start_offset: Offset


class LogTruncated(Struct, frozen=True, kw_only=True):
    """``TruncateTo`` or ``StartAt`` is durable, and our log has these offsets."""

    log_start_offset: Offset
    log_end_offset: Offset
    durable_end_offset: Offset


class SettingsChanged(Struct, frozen=True):
    """The topic's configuration has changed."""

    write_caching: bool


class Tick(Struct, frozen=True):
    """Time passed."""


# --- Effects ---


class Begin(Struct, frozen=True, kw_only=True):
    """Request the records from ``fetch_offset`` on: ``FollowPartition`` of the protocol."""

    generation: int
    leader_epoch: LeaderEpoch
    fetch_offset: Offset
    last_fetched_epoch: LeaderEpoch | None
    durable_end_offset: Offset
    """The offset that the leader may count as acknowledged."""
    log_start_offset: Offset
    """Our durable log start offset."""


class AppendBatches(Struct, frozen=True):
    """Append the batches that came with this input (``PartitionLog.append_replicated``)."""


class TruncateTo(Struct, frozen=True):
    """Truncate our log; step :class:`LogTruncated` when that is durable."""

    offset: Offset


class CommittedDiffers(Struct, frozen=True, kw_only=True):
    """The leader lacks committed records that we have, from ``offset`` to ``high_watermark``.

    Our log is not truncated, and the request is retried with backoff.
    """

    offset: Offset
    high_watermark: Offset


class StartAt(Struct, frozen=True):
    """Drop all of our log and start empty there; then step :class:`LogTruncated`."""

    offset: Offset
    missed_removal: bool = False
    """Whether the reason is a tombstone or marker that the leader no longer has."""
    producers: EncodedProducers | None = None


class DeleteBefore(Struct, frozen=True):
    """The leader's log start has risen: ours follows (``PartitionLog.delete_records_before``).

    Step :class:`LogStartDurable` when a crash cannot undo it any more.
    """

    offset: Offset


class Acknowledge(Struct, frozen=True, gc=False):
    """Send the leader our durable end offset and our durable log start offset."""

    generation: int
    end_offset: Offset
    log_start_offset: Offset


class AdvanceHighWatermark(Struct, frozen=True):
    """The records below this offset are committed, and in our log."""

    high_watermark: Offset


_RareInput = (
    LinkOpened
    | LinkClosed
    | LeaderDiverged
    | LeaderOutOfRange
    | LeaderRejected
    | LogStartDurable
    | LogTruncated
    | SettingsChanged
    | Tick
)
Input = LeaderSent | LogAppended | LogDurable | _RareInput
Effect = (
    Begin
    | AppendBatches
    | TruncateTo
    | CommittedDiffers
    | StartAt
    | DeleteBefore
    | Acknowledge
    | AdvanceHighWatermark
)

# --- State ---


class EpochHistory(Protocol):
    """Which leader epochs wrote our log, at any moment: ``PartitionLog.leader_epochs``."""

    @property
    def latest(self) -> tuple[LeaderEpoch, Offset] | None:
        """The epoch of the last record, and where it began; ``None``: not known."""

    def end_offset_for(
        self, epoch: LeaderEpoch, log_end_offset: Offset
    ) -> tuple[LeaderEpoch, Offset] | None:
        """Return the largest epoch at or below ``epoch`` and where it ended.

        ``None`` if ``epoch`` is above all, or there are none.
        """


class _State(Enum):
    """What the follower is waiting for."""

    IDLE = "idle"
    """The follower waits for a link."""
    STREAMING = "streaming"
    """The follower waits for the leader's responses."""
    REJECTED = "rejected"
    """The follower waits for the end of its backoff."""
    TRUNCATING = "truncating"
    """The follower waits for the disk."""


class PartitionFollower:
    """Replicates one partition from the leader of one epoch; each epoch has a new follower."""

    def __init__(
        self,
        *,
        leader_epoch: LeaderEpoch,
        log_start_offset: Offset,
        log_end_offset: Offset,
        durable_end_offset: Offset,
        high_watermark: Offset,
        epochs: EpochHistory,
        write_caching: bool,
        first_generation: int,
        unclean_epoch: LeaderEpoch = NO_UNCLEAN_EPOCH,
        removal_guard: RemovalGuard | None = None,
    ) -> None:
        """Begin to follow; generations rise from ``first_generation`` on.

        ``unclean_epoch`` is the latest leader epoch that began with an unclean election.
        """
        assert 0 <= log_start_offset <= log_end_offset, (log_start_offset, log_end_offset)
        self._leader_epoch = leader_epoch
        self._log_start_offset = log_start_offset
        self._log_end_offset = log_end_offset
        self._accepted_end_offset = log_end_offset
        """The end of the log, or of the parts of rounds that it has yet to get."""
        self._durable_end_offset = min(durable_end_offset, log_end_offset)
        self._high_watermark = min(high_watermark, log_end_offset)
        self._epochs = epochs
        self._write_caching = write_caching
        self._unclean_epoch = unclean_epoch
        self._removal_guard = removal_guard or RemovalGuard()
        self._copied_from = _ZERO if log_end_offset == 0 else None
        """Where our log was last empty; ``None``: it has records from before this leader."""
        self._replicated_offset = _ZERO
        self._generation = first_generation - 1
        self._state = _State.IDLE
        self._linked = False
        self._acknowledged = Offset(0)
        self._durable_log_start_offset = Offset(0)
        self._acknowledged_log_start_offset = Offset(0)
        self._append_pending = False
        self._may_have_diverged = False
        """Whether the last ``Begin`` is unanswered, and our log ends with unconfirmed records."""
        self._leader_high_watermark = Offset(0)
        self._leader_log_start_offset = Offset(0)
        self._backoff_ms = FOLLOWER_BACKOFF_MIN_MS
        self._begin_at_ms = 0

    def __repr__(self) -> str:
        return (
            f"<PartitionFollower epoch {self._leader_epoch} generation {self._generation} "
            f"{self._state.value}: [{self._log_start_offset},{self._log_end_offset}) "
            f"durable {self._durable_end_offset}, high watermark {self._high_watermark}>"
        )

    # --- Properties ---

    @property
    def leader_epoch(self) -> LeaderEpoch:
        """The epoch of the leader that is followed."""
        return self._leader_epoch

    @property
    def high_watermark(self) -> Offset:
        """The end of the records in our log that are known to be committed.

        It decreases only if an uncleanly elected leader requires their truncation.
        """
        return self._high_watermark

    @property
    def replicated_offset(self) -> Offset:
        """The offset that all replicas have acknowledged, as last reported by the leader."""
        return self._replicated_offset

    @property
    def next_generation(self) -> int:
        """The first generation of the follower of a later epoch."""
        return self._generation + 1

    @property
    def is_truncating(self) -> bool:
        """Whether a ``TruncateTo`` or ``StartAt`` has yet to complete."""
        return self._state is _State.TRUNCATING

    def deadline_ms(self) -> int | None:
        """Return when to step a :class:`Tick`, to retry after a rejection."""
        return self._begin_at_ms if self._state is _State.REJECTED else None

    # --- Steps ---

    def step(self, event: Input, *, now_ms: int) -> list[Effect]:
        """Apply one input, and return its effects in order.

        The leader's messages of an earlier generation are ignored.
        """
        if type(event) is LeaderSent:
            return self.on_sent(event, now_ms)
        if type(event) is LogAppended:
            return self.on_appended(event.log_end_offset)
        if type(event) is LogDurable:
            return self.on_durable(event.durable_end_offset)
        return self._on_other(event, now_ms)  # type: ignore[arg-type]

    def _on_other(self, event: _RareInput, now_ms: int) -> list[Effect]:
        match event:
            case LeaderDiverged() | LeaderOutOfRange() | LeaderRejected():
                if event.generation == self._generation and self._state is _State.STREAMING:
                    return self._on_response(event, now_ms)
            case LinkOpened() | LinkClosed():
                return self._on_link(event)
            case LogTruncated():
                return self._on_truncated(event)
            case LogStartDurable():
                self._durable_log_start_offset = event.log_start_offset
            case SettingsChanged():
                self._write_caching = event.write_caching
            case Tick():
                if self._state is _State.REJECTED and now_ms >= self._begin_at_ms:
                    return self._begin()
            case _:
                assert_never(event)
        return self._acknowledge()

    def _on_link(self, event: LinkOpened | LinkClosed) -> list[Effect]:
        self._linked = isinstance(event, LinkOpened)
        if self._state is _State.TRUNCATING:
            return []
        self._state = _State.IDLE
        return self._begin()

    # --- Messages from the leader ---

    def _on_response(
        self,
        event: LeaderDiverged | LeaderOutOfRange | LeaderRejected,
        now_ms: int,
    ) -> list[Effect]:
        match event:
            case LeaderDiverged():
                return self._on_diverged(event, now_ms)
            case LeaderOutOfRange():
                return self._on_out_of_range(event, now_ms)
            case LeaderRejected():
                return self._rejected(now_ms)
            case _:
                assert_never(event)

    def on_sent(self, event: LeaderSent, now_ms: int) -> list[Effect]:  # noqa: PLR0911
        """Step a :class:`LeaderSent`."""
        if event.generation != self._generation or self._state is not _State.STREAMING:
            return []
        self._backoff_ms = FOLLOWER_BACKOFF_MIN_MS
        self._leader_high_watermark = max(self._leader_high_watermark, event.high_watermark)
        self._leader_log_start_offset = max(self._leader_log_start_offset, event.log_start_offset)
        self._replicated_offset = event.replicated_offset
        may_have_diverged, self._may_have_diverged = self._may_have_diverged, False
        if may_have_diverged and event.log_start_offset >= self._accepted_end_offset:
            return self._start_at(event.log_start_offset)
        if event.first_offset is None or event.end_offset is None:
            return self.on_appended(self._log_end_offset)
        if event.has_removal_mark and self._removal_guard.must_rebuild(
            copied_from=self._copied_from, retained_from=event.retained_from
        ):
            return self._start_at(event.log_start_offset, missed_removal=True)
        if event.first_offset == self._log_end_offset:
            return [AppendBatches()]
        is_empty = self._log_start_offset == self._log_end_offset
        if is_empty and event.first_offset < self._log_end_offset < event.end_offset:
            # The leader's log starts inside a batch, and batches are sent whole.
            self._state = _State.TRUNCATING
            self._append_pending = True
            return [StartAt(event.first_offset), AppendBatches()]
        # These are not the requested batches, so our log stays as it is.
        return self._rejected(now_ms)

    @property
    def lag_records(self) -> int:
        """How many committed records the log lacks, as last reported by the leader."""
        return max(0, self._leader_high_watermark - self._log_end_offset)

    def on_round(
        self, generation: int, high_watermark: Offset, base_offset: int, end_offset: int
    ) -> bool:
        """Return whether a part of a round is current, and continues what was accepted so far."""
        if (
            generation != self._generation
            or self._state is not _State.STREAMING
            or base_offset != self._accepted_end_offset
        ):
            return False
        self._accepted_end_offset = Offset(end_offset)
        self._leader_high_watermark = max(self._leader_high_watermark, high_watermark)
        return True

    def on_committed(self, generation: int, high_watermark: Offset) -> list[Effect]:
        """Handle a high watermark that came with a round of other partitions."""
        if generation != self._generation or self._state is not _State.STREAMING:
            return []
        self._leader_high_watermark = max(self._leader_high_watermark, high_watermark)
        return self._advance_high_watermark()

    def _on_diverged(self, event: LeaderDiverged, now_ms: int) -> list[Effect]:
        ours = self._epochs.end_offset_for(event.epoch, self._log_end_offset)
        our_end_offset = self._log_end_offset if ours is None else ours[1]
        offset = min(event.end_offset, our_end_offset)
        if offset >= self._log_end_offset:
            # The leader reports a divergence that would truncate nothing.
            return self._rejected(now_ms)
        latest = self._epochs.latest
        is_decided = latest is None or latest[0] < self._unclean_epoch
        if offset < self._high_watermark and not is_decided:
            differs = CommittedDiffers(offset=offset, high_watermark=self._high_watermark)
            return [differs, *self._rejected(now_ms)]
        self._backoff_ms = FOLLOWER_BACKOFF_MIN_MS
        self._state = _State.TRUNCATING
        return [TruncateTo(offset)]

    def _on_out_of_range(self, event: LeaderOutOfRange, now_ms: int) -> list[Effect]:
        offset = event.log_start_offset
        is_empty = self._log_start_offset == self._log_end_offset
        ahead = offset > self._log_end_offset
        incomparable = is_empty or self._epochs.latest is None
        if not ahead and (not incomparable or (is_empty and offset == self._log_end_offset)):
            # The leader's log has the requested offset now, though perhaps not a moment ago.
            return self._rejected(now_ms)
        return self._start_at(offset, producers=event.producers)

    def _start_at(
        self,
        offset: Offset,
        *,
        missed_removal: bool = False,
        producers: EncodedProducers | None = None,
    ) -> list[Effect]:
        self._state = _State.TRUNCATING
        self._copied_from = offset
        return [StartAt(offset, missed_removal, producers)]

    def _rejected(self, now_ms: int) -> list[Effect]:
        self._state = _State.REJECTED
        self._begin_at_ms = now_ms + self._backoff_ms
        self._backoff_ms = min(2 * self._backoff_ms, FOLLOWER_BACKOFF_MAX_MS)
        return []

    # --- Changes of our log ---

    def on_appended(self, end_offset: Offset) -> list[Effect]:
        """Step a :class:`LogAppended`: follow the leader's offsets as far as our log goes."""
        assert end_offset >= self._log_end_offset, (end_offset, self)
        self._log_end_offset = end_offset
        self._accepted_end_offset = max(self._accepted_end_offset, end_offset)
        effects = self._advance_high_watermark()
        start_offset = self._log_start_offset
        if start_offset < self._leader_log_start_offset and start_offset < end_offset:
            self._log_start_offset = min(self._leader_log_start_offset, end_offset)
            effects.append(DeleteBefore(self._log_start_offset))
        if self._write_caching:  # Otherwise nothing has changed that is acknowledged.
            effects += self._acknowledge()
        if self._append_pending:
            self._append_pending = False
            effects += self._after_truncation()
        return effects

    def on_applied(self, end_offset: Offset) -> list[Effect]:
        """Record that the log has the parts below ``end_offset``, which rounds acknowledged."""
        self._durable_end_offset = self._acknowledged = end_offset
        return self.on_appended(end_offset)

    def on_durable(self, durable_end_offset: Offset) -> list[Effect]:
        """Step a :class:`LogDurable`: acknowledge what is new."""
        end_offset = self._log_end_offset
        self._durable_end_offset = max(
            self._durable_end_offset, min(durable_end_offset, end_offset)
        )
        if self._state is not _State.STREAMING:
            return []
        if not self._write_caching:
            end_offset = self._durable_end_offset
        start_offset = self._durable_log_start_offset
        if end_offset > self._acknowledged:
            self._acknowledged = end_offset
        elif start_offset <= self._acknowledged_log_start_offset:
            return []
        self._acknowledged_log_start_offset = start_offset
        return [Acknowledge(self._generation, self._acknowledged, start_offset)]

    def _on_truncated(self, event: LogTruncated) -> list[Effect]:
        assert self._state is _State.TRUNCATING, (event, self)
        self._log_start_offset = event.log_start_offset
        self._log_end_offset = self._accepted_end_offset = event.log_end_offset
        self._durable_end_offset = min(event.durable_end_offset, event.log_end_offset)
        self._durable_log_start_offset = min(self._durable_log_start_offset, event.log_start_offset)
        # What lies below the start was deleted everywhere, so the start counts as committed.
        self._high_watermark = max(
            event.log_start_offset, min(self._high_watermark, event.log_end_offset)
        )
        return [] if self._append_pending else self._after_truncation()

    def _after_truncation(self) -> list[Effect]:
        self._state = _State.IDLE
        return self._begin()

    # --- Consequences ---

    def _advance_high_watermark(self) -> list[Effect]:
        committed = min(self._leader_high_watermark, self._log_end_offset)
        if committed <= self._high_watermark:
            return []
        self._high_watermark = committed
        return [AdvanceHighWatermark(committed)]

    def _begin(self) -> list[Effect]:
        if not self._linked:
            return []
        self._state = _State.STREAMING
        self._generation += 1
        self._acknowledged = (
            self._log_end_offset if self._write_caching else self._durable_end_offset
        )
        self._acknowledged_log_start_offset = self._durable_log_start_offset
        latest = self._epochs.latest
        self._may_have_diverged = (
            latest is not None
            and latest[0] < self._leader_epoch
            and (self._high_watermark < self._log_end_offset or latest[0] < self._unclean_epoch)
        )
        return [
            Begin(
                generation=self._generation,
                leader_epoch=self._leader_epoch,
                fetch_offset=self._log_end_offset,
                last_fetched_epoch=None if latest is None else latest[0],
                durable_end_offset=self._acknowledged,
                log_start_offset=self._acknowledged_log_start_offset,
            )
        ]

    def _acknowledge(self) -> list[Effect]:
        return self.on_durable(self._durable_end_offset)
