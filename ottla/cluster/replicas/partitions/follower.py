"""The follower role of a partition: replicates it from the leader of one epoch.

:class:`~ottla.replication.follower.PartitionFollower` decides, and this module performs its
effects: it sends messages to the leader, appends the batches received, and has the log truncated
when necessary. It runs on the event loop, for one leader epoch::

    link ──LeaderSent──► follower ──AppendBatches──► log (its tail) ────► rounds ───► disk
      ▲                                                                                │
      └────────────── Begin, Acknowledge ◄──────── follower ◄──────── LogDurable ◄─────┘

Most batches arrive in rounds, which are acknowledged before the log has them
(:mod:`ottla.cluster.replicas.rounds.deferral`). :meth:`Following.settle` ends that state.

While the log is being truncated (:attr:`Following.is_truncating`), nothing else may touch it:
retention and the partition's next role wait for :meth:`Following.truncation_finished`.

Most of a follower's data is never read, so it leaves the page cache to the logs that this broker
leads; with three replicas, they get three times as much. The exceptions are logs that consumers,
compaction or coordinators read.

If the disk fails, following ends: the follower sends nothing more, and its leader eventually
removes it from the in-sync replicas. On a full disk it continues in the reserve if the partition
needs this replica; the leader then rejects producers (:mod:`.full_followers`). Otherwise it pauses,
and begins again at intervals, because only the leader can tell it to delete records.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import ClassVar, Final, Protocol, assert_never

from msgspec import Struct

from ottla.cluster.replicas.partitions.data_directory import Use
from ottla.cluster.replicas.partitions.sent import Sent
from ottla.cluster.replicas.partitions.shared import SharedParts
from ottla.cluster.replicas.partitions.spare_space import NoSpareSpaceError
from ottla.cluster.replicas.partitions.truncation import PlannedTruncation
from ottla.cluster.replicas.rounds.deferral import FollowerRounds
from ottla.cluster.replicas.rounds.log_flushes import LogFlushes
from ottla.cluster.replicas.rounds.pending import Pending
from ottla.common.record.batch import DELETE_HORIZON_BIT, RecordBatch, split_batches
from ottla.common.record.rewriting import has_removal_mark
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.administration import KeyIndexStatus
from ottla.model.errors import (
    CorruptMessageError,
    DiskFullError,
    InvalidRecordError,
    OttlaError,
    StorageError,
)
from ottla.model.ids import NO_LEADER_EPOCH, BrokerId, LeaderEpoch, Offset, TopicId
from ottla.model.limits import BATCH_BYTES_MAX, FOLLOWER_CACHED_BYTES
from ottla.model.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from ottla.replication.follower import (
    Acknowledge,
    AdvanceHighWatermark,
    AppendBatches,
    Begin,
    CommittedDiffers,
    DeleteBefore,
    Effect,
    Input,
    LeaderRejected,
    LeaderSent,
    LogTruncated,
    PartitionFollower,
    StartAt,
    Tick,
    TruncateTo,
)
from ottla.replication.loss_risk import LossRisk, loss_risk
from ottla.replication.removals import RemovalGuard
from ottla.storage.journal.entries import Part
from ottla.storage.log.arrivals import Mark
from ottla.storage.log.log import PartitionLog
from ottla.storage.log.removal import RemovedSegments
from ottla.storage.segment.damage import DamagedLogError

TRUNCATED: Final = Event("replica.truncated")
REBUILT: Final = Event("replica.rebuilt", Severity.WARNING)
COMMITTED_TRUNCATED: Final = Event("replica.committed_truncated", Severity.ERROR)
COMMITTED_DIFFERS: Final = Event("replica.committed_differs", Severity.ERROR)
APPEND_REJECTED: Final = Event("replica.append_rejected", Severity.WARNING)
WAITING_FOR_SPACE: Final = Event("replica.waiting_for_space", Severity.WARNING)

PAUSE_WHILE_FULL_MS: Final = 10_000
"""How long a follower without space waits before it asks its leader again. Each time, the leader
may send a message of records in vain.
"""

_NO_BATCHES: Final[Sequence[RecordBatch]] = ()
_ONLY_APPEND: Final = [AppendBatches()]


class LeaderCall(Protocol):
    """A call to the leader's broker, as one partition uses it. No method waits."""

    def begin(self, following: Following, effect: Begin) -> None:
        """Request a partition; earlier requests and responses for it become obsolete."""

    @property
    def acknowledgements(self) -> Pending[Following]:
        """The partitions whose :attr:`Following.acknowledgement` is to be sent."""


class PartitionFetcher(Protocol):
    """Owns the calls to leaders, and truncates logs: the :class:`ReplicaFetcher`."""

    def assign(self, following: Following) -> None:
        """Replicate a partition from its leader until :meth:`release`."""

    def release(self, following: Following) -> None:
        """Stop replicating a partition, and drop later messages for it."""

    def truncate(self, planned: PlannedTruncation) -> None:
        """Truncate a log; see :class:`LogTruncator`."""

    def remove_later(self, removed: RemovedSegments, delay_ms: int) -> None:
        """Delete the files of removed segments after ``delay_ms``."""

    def drop_cached(self, log: PartitionLog) -> None:
        """Soon evict all but the newest records of a log from the page cache."""


class LogOwner(Protocol):
    """The partition that has the follower role."""

    is_being_added: bool
    """Whether a move is copying this replica, which may then take only spare space."""

    is_needed: bool
    """Whether too few other replicas with free space are in sync."""

    key_index: KeyIndexStatus | None

    def resume(self) -> None:
        """Replace a follower role that has ended."""

    def keep_log_start(self) -> None:
        """Make the log start offset durable, because it has changed."""

    def damage_found(self, error: DamagedLogError, /) -> None:
        """Handle damage that prevents a truncation."""


class Election(Struct, frozen=True, kw_only=True):
    """The election of the leader that is followed."""

    leader: BrokerId
    leader_epoch: LeaderEpoch
    unclean_epoch: LeaderEpoch
    """The latest leader epoch that began with an unclean election."""
    is_uncounted: bool
    """Whether the leader was elected without this log, which may have committed records."""


class _Truncation(Struct):
    """A truncation that is under way."""

    finished: asyncio.Future[None]
    held: Sequence[RecordBatch] = ()
    """Batches to append after it."""


class ReceivedPieces:
    """Reassembles the large batches of one partition, which the leader sends in pieces."""

    __slots__ = ("_content", "_generation")

    def __init__(self) -> None:
        self._content = bytearray()
        self._generation = -1

    def add(self, records: Buffer, *, generation: int, rest_bytes: int) -> Buffer:
        """Return whole batches, or no bytes while a batch is incomplete.

        Pieces of another ``generation`` are dropped. Raises :exc:`CorruptMessageError` if the
        announced size is above the limit.
        """
        if generation != self._generation:
            self._generation = generation
            self._content = bytearray()
        if not records or not (rest_bytes or self._content):
            return records
        size_bytes = len(self._content) + len(records) + rest_bytes
        if rest_bytes < 0 or size_bytes > BATCH_BYTES_MAX:
            self._content = bytearray()
            raise CorruptMessageError(
                f"the leader announced a batch of {size_bytes} bytes; the limit is "
                f"{BATCH_BYTES_MAX}"
            )
        self._content += records
        if rest_bytes:
            return b""
        whole, self._content = self._content, bytearray()
        return whole


class Following:
    """The follower role of one partition in one leader epoch."""

    __slots__ = (
        "_cached_bytes",
        "_ended",
        "_fetcher",
        "_follower",
        "_log",
        "_owner",
        "_pieces",
        "_shared",
        "_timer",
        "_truncation",
        "acknowledgement",
        "call",
        "committed_differs",
        "election",
        "flushes",
        "handle",
        "is_in_sync",
        "is_paused",
        "is_read",
        "rounds",
        "topic_id",
        "topic_partition",
    )

    follower_type: ClassVar[type[PartitionFollower]] = PartitionFollower
    rounds_type: ClassVar[type[FollowerRounds]] = FollowerRounds

    def __init__(
        self,
        flushes: LogFlushes,
        *,
        owner: LogOwner,
        topic_id: TopicId,
        election: Election,
        is_in_sync: bool,
        high_watermark: Offset,
        first_generation: int,
        removal_guard: RemovalGuard,
        shared: SharedParts,
        fetcher: PartitionFetcher,
    ) -> None:
        """Prepare to replicate a partition into the log of ``flushes``; :meth:`start` begins."""
        self._log = log = flushes.log
        self.topic_partition: Final = log.topic_partition
        self.topic_id: Final = topic_id
        self.election: Final = election
        self.is_in_sync = is_in_sync
        """Whether this replica is in the in-sync set of the metadata log."""
        self.call: LeaderCall | None = None
        """The call to the leader, which the fetcher sets."""
        self.handle = 0
        """The partition's number in the messages of :attr:`call`."""
        self.acknowledgement: Acknowledge | None = None
        """The latest acknowledgement, which replaces any that was not sent yet."""
        self.flushes: Final = flushes
        self._owner = owner
        self._shared = shared
        self._fetcher = fetcher
        self._follower = self.follower_type(
            leader_epoch=election.leader_epoch,
            log_start_offset=log.log_start_offset,
            log_end_offset=log.log_end_offset,
            durable_end_offset=log.durable_end_offset,
            high_watermark=high_watermark,
            epochs=log.leader_epochs,
            write_caching=log.config.write_caching,
            first_generation=first_generation,
            unclean_epoch=election.unclean_epoch,
            removal_guard=removal_guard,
        )
        self.rounds: Final = self.rounds_type(self._follower, log, flushes.key)
        self._truncation: _Truncation | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._ended = False
        self.is_paused = False
        """Whether it has ended for lack of space."""
        self.committed_differs = False
        """Whether replication is suspended, because the leader lacks records committed here."""
        self._pieces: ReceivedPieces | None = None
        self.is_read = False
        """Whether a consumer has read from this follower."""
        self._cached_bytes = 0

    def __repr__(self) -> str:
        return f"<Following of {self.leader}: {self._follower!r}>"

    # --- Properties ---

    @property
    def leader(self) -> BrokerId:
        """The broker that is followed."""
        return self.election.leader

    @property
    def leader_epoch(self) -> LeaderEpoch:
        """The epoch of the leader that is followed."""
        return self._follower.leader_epoch

    @property
    def high_watermark(self) -> Offset:
        """The end of the records in this log that are known to be committed."""
        return self._follower.high_watermark

    @property
    def replicated_offset(self) -> Offset:
        """The offset that all replicas have acknowledged, as last reported by the leader."""
        return self._follower.replicated_offset

    @property
    def has_key_index(self) -> bool:
        """Whether the topic has ``key.index=true``."""
        return self._owner.key_index is not None

    @property
    def next_generation(self) -> int:
        """The first generation of this partition's next follower role."""
        return self._follower.next_generation

    @property
    def is_truncating(self) -> bool:
        """Whether the log is being truncated, and must not be used."""
        return self._truncation is not None

    async def truncation_finished(self) -> None:
        """Wait until the log is not being truncated."""
        while self._truncation is not None:
            await self._truncation.finished

    # --- Start and end ---

    def start(self) -> None:
        """Start replicating."""
        self._fetcher.assign(self)

    def end(self) -> None:
        """Stop replicating. A running truncation continues, and the caller must wait for it."""
        self.settle()
        if not self._ended:
            self._ended = True
            self.rounds.close()
            self._fetcher.release(self)
            self._shared.waiters.reads.changed(self.topic_partition)
        if self._timer is not None:
            self._timer.cancel()

    @property
    def has_ended(self) -> bool:
        """Whether replication has stopped."""
        return self._ended

    def _fail(self, error: StorageError) -> None:
        self._shared.directory.fail(error)
        self.end()

    def _pause(self) -> None:
        """Delete what the leader has deleted, and stop replicating for a while."""
        self._perform(self._follower.on_appended(self._log.log_end_offset))
        self.end()
        self.is_paused = True
        loop = asyncio.get_running_loop()
        self._timer = loop.call_later(PAUSE_WHILE_FULL_MS / 1000, self._owner.resume)

    # --- Messages from the leader ---

    def received(self, sent: Sent, now_ms: int, wall_ms: int) -> None:
        """Handle batches, a piece of a batch, or only the leader's offsets."""
        if sent.records or sent.log_start_offset > self._log.log_start_offset:
            self.settle()
        if self._ended:
            return
        records: Buffer = sent.records  # type: ignore[assignment]
        batches = _NO_BATCHES
        try:
            if sent.rest_bytes or self._pieces is not None:
                records = self._put_together(records, sent.generation, sent.rest_bytes)
            if records:
                batches = split_batches(records, check=True)
        except CorruptMessageError as error:
            emit(APPEND_REJECTED, partition=self.topic_partition, reason=str(error))
            self.step(LeaderRejected(generation=sent.generation))
            return
        first_offset = end_offset = None
        is_marked, size_bytes = False, 0
        for batch in batches:
            header = batch.header
            first_offset = header.base_offset if first_offset is None else first_offset
            end_offset = header.base_offset + header.last_offset_delta + 1
            size_bytes += batch.view.nbytes
            if header.attributes & DELETE_HORIZON_BIT and has_removal_mark(header):
                is_marked = True
        event = LeaderSent(
            sent.generation,
            first_offset,  # type: ignore[arg-type]
            end_offset,  # type: ignore[arg-type]
            sent.high_watermark,
            sent.log_start_offset,
            sent.replicated_offset,
            sent.retained_from_offset,
            is_marked,
        )
        effects = self._follower.on_sent(event, now_ms)
        if effects == _ONLY_APPEND:
            self._append(batches, size_bytes, wall_ms)
        else:
            self._perform(effects, batches)
            self._wait_for_deadline(now_ms)

    def _put_together(self, records: Buffer, generation: int, rest_bytes: int) -> Buffer:
        pieces, self._pieces = self._pieces or ReceivedPieces(), None
        whole = pieces.add(records, generation=generation, rest_bytes=rest_bytes)
        if not whole:
            self._pieces = pieces
        return whole

    def offer_arrivals(self, marks: Sequence[Mark], leader_epoch: int) -> None:
        """Pass on when the leader's records have arrived."""
        self._log.arrivals.offer(marks, leader_epoch)

    def rejected(self, error: OttlaError, *, generation: int) -> None:
        """Handle the leader's rejection of this follower."""
        if not error.retriable:
            emit(APPEND_REJECTED, partition=self.topic_partition, reason=str(error))
        self.step(LeaderRejected(generation=generation))

    # --- Rounds ---

    def excluded(self, part: Part, generation: int, high_watermark: Offset) -> None:
        """Handle a part that its round does not acknowledge like any other batches."""
        sent = Sent(self.handle, generation, high_watermark, records=part.batches)
        sent.replicated_offset = self.replicated_offset
        clock = self._shared.clock
        self.received(sent, clock.now_ms(), clock.wall_ms())

    def committed(self, generation: int, high_watermark: Offset) -> None:
        """Handle a high watermark that came with a round of other partitions."""
        if effects := self._follower.on_committed(generation, high_watermark):
            self._perform(effects)

    def journaled(self, part: Part) -> None:
        """Keep a part that is durable until it is applied."""
        self.rounds.journaled.append(part.batches)

    def apply_journaled(self) -> None:
        """Append the parts of acknowledged rounds."""
        if self.rounds.journaled:
            self._apply(withdrawn=())
            if self.rounds.must_settle:
                self.settle()

    def settle(self) -> None:
        """Append all accepted parts of rounds: the barrier before anything uses the log's end."""
        if self.rounds.settle():
            self._apply(withdrawn=self._shared.rounds.incoming.withdraw(self))

    def serve_readers(self) -> None:
        """Append all batches as they arrive from now on, because consumers read from this log."""
        self.is_read = True
        self.settle()
        self.rounds.close()

    def _apply(self, *, withdrawn: Sequence[Part]) -> None:
        """Append the journaled parts, and then those that are ``withdrawn`` from their rounds."""
        log, follower = self._log, self._follower
        journaled = self.rounds.take_journaled()
        effects: list[Effect] = []
        failure = None
        if journaled:
            failure = self._append_parts(journaled)
            log.durability.journaled_end = log.log_end_offset
            effects += follower.on_applied(log.log_end_offset)
        if withdrawn:
            failure = self._append_parts([part.batches for part in withdrawn]) or failure
            self._shared.rounds.request(self.flushes)
            effects += follower.on_appended(log.log_end_offset)
        if failure is None:
            self._perform(effects)
        else:
            self._shared.rounds.logs.sync(self.flushes)  # which retries while the disk is full
            self._fail(failure)

    def _append_parts(self, parts: Sequence[memoryview]) -> StorageError | None:
        records = b"".join(parts)
        self._count_cached(len(records))
        batches = split_batches(records)
        return self._log.append_acknowledged(batches, now_ms=self._shared.clock.wall_ms())

    # --- The follower's state machine ---

    def step(self, event: Input) -> None:
        """Hand an input to the state machine, and perform its effects."""
        self.settle()
        if not self._ended:
            now_ms = self._shared.clock.now_ms()
            self._perform(self._follower.step(event, now_ms=now_ms))
            self._wait_for_deadline(now_ms)

    def flushed(self, durable_end_offset: Offset) -> None:
        """Acknowledge what has become durable."""
        if not self._ended:
            self._perform(self._follower.on_durable(durable_end_offset))

    def _wait_for_deadline(self, now_ms: int) -> None:
        deadline_ms = self._follower.deadline_ms()
        if deadline_ms is not None and not self._ended:
            if self._timer is not None:
                self._timer.cancel()
            delay_s = max(1, deadline_ms - now_ms) / 1000
            self._timer = asyncio.get_running_loop().call_later(delay_s, self._tick)

    def _tick(self) -> None:
        self._timer = None
        self.step(Tick())

    def _perform(self, effects: list[Effect], batches: Sequence[RecordBatch] = ()) -> None:
        """Perform effects; ``batches`` are appended after a truncation, if there is one."""
        for effect in effects:
            match effect:
                case AdvanceHighWatermark():
                    self._shared.waiters.reads.committed(self._log, effect.high_watermark)
                case Acknowledge() if self.call is not None:
                    self.acknowledgement = effect
                    self.call.acknowledgements.add(self)
                case Begin() if self.call is not None:
                    self.call.begin(self, effect)
                case Acknowledge() | Begin():
                    pass  # the next call starts with a Begin
                case DeleteBefore():
                    self._delete_before(effect.offset)
                case CommittedDiffers():
                    self._report_difference(effect)
                case TruncateTo() | StartAt():
                    self._truncate(effect)
                case AppendBatches():
                    assert self._truncation is not None, effects
                    self._truncation.held = batches
                case _:
                    assert_never(effect)

    def _delete_before(self, offset: Offset) -> None:
        try:
            removed = self._log.delete_records_before(offset)
        except StorageError as error:
            self._fail(error)
            return
        self._shared.waiters.reads.changed(self.topic_partition)
        self._fetcher.remove_later(removed, self._log.config.file_delete_delay_ms)
        self._owner.keep_log_start()

    def _report_difference(self, effect: CommittedDiffers) -> None:
        if self.committed_differs:
            return
        self.committed_differs = True
        emit(
            COMMITTED_DIFFERS,
            partition=self.topic_partition,
            leader=self.leader,
            leader_epoch=self.leader_epoch,
            first_missing_on_leader=effect.offset,
            local_high_watermark=effect.high_watermark,
            reason=(
                "the leader lacks committed records that this replica has, so the replica is "
                "kept but not in sync; choose which one to keep with `ottla cluster "
                f"elect-leaders --unclean --topic {self.topic_partition.topic} --leader ID`"
            ),
        )

    def _append(self, batches: Sequence[RecordBatch], size_bytes: int, wall_ms: int) -> bool:
        """Append what the leader sent, and step the result; return whether all was appended."""
        log, rejection = self._log, None
        try:
            if not self._take_space(batches, size_bytes):
                self._pause()
                return False
            log.append_replicated(batches, now_ms=wall_ms)
        except InvalidRecordError as error:
            emit(APPEND_REJECTED, partition=self.topic_partition, reason=str(error))
            rejection = LeaderRejected(generation=self.next_generation - 1)
        except StorageError as error:
            self._fail(error)
            return False
        self._shared.rounds.request(self.flushes)
        self._count_cached(size_bytes)
        if effects := self._follower.on_appended(log.log_end_offset):
            self._perform(effects)
        if rejection is not None:
            self.step(rejection)
        return rejection is None

    def _take_space(self, batches: Sequence[RecordBatch], size_bytes: int) -> bool:
        """Return whether the disk has space for batches; raises if it has failed or is stalled."""
        directory, name = self._shared.directory, self.topic_partition
        if self._owner.is_being_added:
            try:
                directory.spare.claim(size_bytes, what=f"the move of {name}").release()
            except NoSpareSpaceError as error:
                emit(WAITING_FOR_SPACE, about=name, partition=name, reason=str(error))
                return False
        with suppress(DiskFullError):
            directory.check_writable(size_bytes)
            return True
        with suppress(DiskFullError):
            directory.check_writable(size_bytes, self._use_of_reserve(batches, size_bytes))
            return True
        return False

    def _use_of_reserve(self, batches: Sequence[RecordBatch], size_bytes: int) -> Use:
        is_needed = self._owner.is_needed
        if self.topic_partition.topic in {CONSUMER_OFFSETS, TRANSACTION_STATE}:
            return Use.RELIEF if is_needed or self.is_in_sync else Use.RECORDS
        if not is_needed:
            return Use.RECORDS
        if self.is_in_sync or not self._follower.lag_records:
            return Use.COORDINATION
        # A replica that cannot catch up leaves the space to those that can.
        offsets = sum(batch.header.last_offset_delta + 1 for batch in batches)
        lag_bytes = self._follower.lag_records * size_bytes // offsets
        can_catch_up = self._shared.directory.has_space_for(lag_bytes, Use.COPIES)
        return Use.COPIES if can_catch_up else Use.RECORDS

    def _count_cached(self, size_bytes: int) -> None:
        self._cached_bytes += size_bytes
        if self._cached_bytes >= FOLLOWER_CACHED_BYTES // 2:
            self._cached_bytes = 0
            if not self.is_read and self._log.config.compaction is None:
                self._fetcher.drop_cached(self._log)

    # --- Truncation ---

    def _truncate(self, effect: TruncateTo | StartAt) -> None:
        log = self._log
        if isinstance(effect, StartAt):
            event = REBUILT if effect.missed_removal else TRUNCATED
        else:
            # Only an uncleanly elected leader requires the former.
            event = COMMITTED_TRUNCATED if effect.offset < self.high_watermark else TRUNCATED
        emit(
            event,
            partition=self.topic_partition,
            log_end_offset=log.log_end_offset,
            offset=effect.offset,
            leader=self.leader,
            leader_epoch=self.leader_epoch,
        )
        self.flushes.stop_timer()
        self._truncation = _Truncation(asyncio.get_running_loop().create_future())
        self._shared.waiters.reads.changed(self.topic_partition)
        risk = LossRisk.NONE if isinstance(effect, StartAt) else self._loss_risk()
        self._fetcher.truncate(
            PlannedTruncation(
                log=log,
                offset=effect.offset,
                restarts=isinstance(effect, StartAt),
                keeps_records=risk is not LossRisk.NONE,
                is_uncommitted=risk is LossRisk.REMOTE,
                done=self._truncated,
                producers=effect.producers if isinstance(effect, StartAt) else None,
            )
        )

    def _loss_risk(self) -> LossRisk:
        latest = self._log.leader_epochs.latest
        return loss_risk(
            NO_LEADER_EPOCH if latest is None else latest.epoch,
            unclean_epoch=self.election.unclean_epoch,
            is_uncounted=self.election.is_uncounted,
            write_caching=self._log.config.write_caching,
        )

    def _truncated(self, error: StorageError | None) -> None:
        assert self._truncation is not None
        truncation, self._truncation = self._truncation, None
        truncation.finished.set_result(None)
        # A log that may have the only copy of records is never replaced.
        if isinstance(error, DamagedLogError) and not self.election.is_uncounted:
            self._owner.damage_found(error)
            self.end()
        elif error is not None:
            self._fail(error)
        if self._ended:
            return
        log = self._log
        self.step(
            LogTruncated(
                log_start_offset=log.log_start_offset,
                log_end_offset=log.log_end_offset,
                durable_end_offset=log.durable_end_offset,
            )
        )
        self._owner.keep_log_start()
        self.flushes.request_unless_durable()
        if batches := truncation.held:
            size_bytes = sum(len(batch.view) for batch in batches)
            self._append(batches, size_bytes, self._shared.clock.wall_ms())
