"""One partition that this broker hosts: its log, its role, and the requests that wait for it.

The path of an append with ``acks=all``::

    append ──► log (its tail) ──► round ─┬─► journal ───┬─► PartitionLeader: RoundAcknowledged
                                         └─► followers ─┘                  │
        producers that wait for their end, readers ◄── AdvanceHighWatermark ┘

The leader's state machine and the followers' streams learn of small appends when their round
begins (:mod:`ottla.cluster.replicas.rounds`), and of all others at once.

When a log is made durable
--------------------------
* Without ``write.caching``, every append is part of the next round, whatever its
  ``acks``: only durable records are committed, and consumers see only committed records.
* With ``write.caching``, an append is committed at once. The log is synced only after
  ``flush.messages`` records or ``flush.ms`` milliseconds, if ever: as in Kafka, durability comes
  from replication.

A partition belongs to the event loop, where every method is atomic. Syncs, and reads that must wait
for the disk, run on other threads.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import ClassVar, Final, assert_never

from msgspec import field

from ottla.cluster.replicas.archive.reader import ArchiveReader
from ottla.cluster.replicas.partitions.compaction_holds import CompactionHolds
from ottla.cluster.replicas.partitions.data_directory import DataDirectory, Use
from ottla.cluster.replicas.partitions.follower import Election, Following, PartitionFetcher
from ottla.cluster.replicas.partitions.full_followers import FullFollowers
from ottla.cluster.replicas.partitions.mirror_watch import MirrorWatch
from ottla.cluster.replicas.partitions.recent_appends import RecentAppends, RecentRead
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.cluster.replicas.partitions.shared import SharedParts
from ottla.cluster.replicas.partitions.truncation import PlannedTruncation
from ottla.cluster.replicas.rounds.part import SendProgress
from ottla.common.metrics.instruments import TopicInstruments
from ottla.common.record.batch import BASE_BYTES, RecordBatch
from ottla.common.runtime.deadline_timer import DeadlineTimer
from ottla.common.runtime.futures import shield
from ottla.common.runtime.weak_calls import weakly
from ottla.model.administration import KeyIndexStatus
from ottla.model.archive import Archive
from ottla.model.errors import (
    FencedLeaderEpochError,
    NotLeaderOrFollowerError,
    OffsetNotAvailableError,
    OttlaError,
    StorageError,
    TransientStorageError,
    UnknownLeaderEpochError,
)
from ottla.model.ids import NO_TIMESTAMP_MS, BrokerId, LeaderEpoch, Offset, TopicId, TopicPartition
from ottla.model.image import PartitionImage
from ottla.model.mirroring import MirrorStatus
from ottla.model.replica_health import lagging_replicas, required_replicas
from ottla.model.topic_names import RESULTS_SUFFIX
from ottla.replication import follower
from ottla.replication.leader import (
    AdvanceHighWatermark,
    AdvanceLowWatermark,
    Effect,
    FollowerFetched,
    Input,
    IsrCommitted,
    IsrMember,
    LocalAppended,
    LocalDurable,
    LocalStartDurable,
    PartitionLeader,
    ProposeIsr,
    ReplicasChanged,
    RoundAcknowledged,
    ServingChanged,
    SettingsChanged,
    Tick,
)
from ottla.replication.removals import RemovalGuard
from ottla.storage.log.log import Appended, PartitionLog
from ottla.storage.log.removal import RemovedSegments
from ottla.storage.segment.damage import DamagedLogError


class PartitionContext(SharedParts, frozen=True, kw_only=True):
    """What the partitions of one directory have in common."""

    fetcher: PartitionFetcher
    """Replicates the partitions that this broker follows."""
    replica_lag_time_max_ms: int = 30_000
    """Kafka's ``replica.lag.time.max.ms``, and its default."""
    propose_isr: Callable[[Partition, ProposeIsr], None] = lambda _partition, _effect: None
    """Asks the controller for another in-sync set; the result goes to
    :meth:`Partition.step_leader`.
    """
    damage_found: Callable[[Partition, DamagedLogError], None] = lambda _partition, _error: None
    """Called when a read of a log found damage."""
    archive_reader: ArchiveReader | None = None
    full_followers: FullFollowers = field(default_factory=FullFollowers)
    compaction_holds: CompactionHolds = field(default_factory=CompactionHolds)
    recent_appends: RecentAppends = field(default_factory=RecentAppends)
    partition_type: type[Partition] = field(default_factory=lambda: Partition)


class Partition:
    """A hosted partition; without a role until :meth:`lead` or :meth:`follow`."""

    __slots__ = (
        "__weakref__",
        "_context",
        "_durable_log_start",
        "_flushes",
        "_following",
        "_generation",
        "_is_restarting",
        "_known_high_watermark",
        "_loop",
        "_required_replicas",
        "_review_at_ms",
        "_stepped_at_ms",
        "_tick_timer",
        "archive",
        "followers",
        "had_records_when_reconfigured",
        "had_unclean_election",
        "instruments",
        "is_being_added",
        "is_leader",
        "is_needed",
        "key_index",
        "leadership",
        "log",
        "mirror",
        "producers_use",
        "settings",
        "topic_id",
        "topic_partition",
        "was_in_sync",
    )

    leader_type: ClassVar[type[PartitionLeader]] = PartitionLeader
    following_type: ClassVar[type[Following]] = Following
    removal_guard: ClassVar[RemovalGuard] = RemovalGuard()

    def __init__(
        self,
        *,
        topic_partition: TopicPartition,
        topic_id: TopicId,
        log: PartitionLog,
        settings: PartitionSettings,
        context: PartitionContext,
        instruments: TopicInstruments,
        known_high_watermark: Offset,
    ) -> None:
        """Host a partition.

        ``known_high_watermark`` is the last that this broker knew of, as a follower or from its
        checkpoint; it may lie outside the log.
        """
        self.topic_partition: Final = topic_partition
        self.topic_id: Final = topic_id
        self.log: Final = log
        log.damage_found = weakly(self, type(self).damage_found)
        has_results = topic_partition.topic.endswith(RESULTS_SUFFIX)
        self.producers_use: Final = Use.RESULTS if has_results else Use.RECORDS
        """What the writes of clients count as on a full disk."""
        self.had_records_when_reconfigured = False
        """Whether the log had records when its settings last changed. If not, a lower retention has
        nothing to free, and can wait for the usual check."""
        self.was_in_sync = False
        """Whether this replica has been in sync since the broker started, which proves that its
        files are complete.
        """
        self.is_being_added = False
        """Whether a move is copying this replica, and it is not in sync yet."""
        self.is_needed = False
        """Whether, as a follower, too few other replicas with free space are in sync."""
        self.followers: Final[dict[SendProgress, None]] = {}
        """The followers' streams, which are notified when a leader has something to send."""
        self.archive: Archive | None = None
        """The partition's archive, as the latest image has it."""
        self.key_index = KeyIndexStatus() if settings.has_key_index else None
        """The status that the key index last reported."""
        self.mirror: MirrorWatch | None = None
        """The mirror watch of the latest leadership on this broker, if the topic is a copy."""
        self._is_restarting = False
        self.settings = settings
        self._context = context
        self.instruments: Final = instruments
        self._known_high_watermark = known_high_watermark
        self.leadership: PartitionLeader | None = None
        """The leader's state, while this broker leads; another object in each epoch."""
        self.is_leader = self.had_unclean_election = False
        self._following: Following | None = None
        self._generation = 1
        self._required_replicas: frozenset[int] = frozenset()
        self._durable_log_start = Offset(0)
        self._flushes = context.rounds.logs.attach(log, topic_id, self)
        self._review_at_ms: int | None = None
        self._stepped_at_ms = 0
        self._tick_timer = DeadlineTimer(context.clock, weakly(self, Partition._tick))
        self._loop = asyncio.get_running_loop()

    def __repr__(self) -> str:
        role = self.leadership or self._following or "without a role"
        return f"<Partition {self.topic_partition} {role}>"

    # --- Properties ---

    @property
    def is_follower(self) -> bool:
        """Whether this broker replicates the partition from another."""
        return self._following is not None

    @property
    def following(self) -> Following | None:
        """The follower's role, while this broker has it."""
        return self._following

    @property
    def directory(self) -> DataDirectory:
        """The data directory that holds its log."""
        return self._context.directory

    @property
    def is_truncating(self) -> bool:
        """Whether the log is being truncated, and must not be used."""
        return self._is_restarting or (
            self._following is not None and self._following.is_truncating
        )

    @property
    def leader(self) -> PartitionLeader:
        """The leader's state; raises :exc:`NotLeaderOrFollowerError` if another broker leads."""
        if self.leadership is None:
            raise NotLeaderOrFollowerError(
                f"this broker does not lead {self.topic_partition}; refresh the metadata"
            )
        return self.leadership

    @property
    def is_under_replicated(self) -> bool:
        """Whether this broker leads, and some replica is not in sync.

        Replicas that a reassignment is adding do not count.
        """
        leader = self.leadership
        return leader is not None and bool(lagging_replicas(self._required_replicas, leader.isr))

    @property
    def start_offset(self) -> Offset:
        """The first offset that clients can read. The log's own start is the first on this disk."""
        archive, log_start_offset = self.archive, self.log.log_start_offset
        if archive is None:
            return log_start_offset
        if archive.is_empty:
            return max(archive.start_offset, log_start_offset)
        return archive.start_offset

    @property
    def local_start_offset(self) -> Offset:
        """The first offset on this disk; earlier ones are in the archive, or deleted."""
        return self.log.log_start_offset

    @property
    def knows_start(self) -> bool:
        """False for a follower whose leader may have begun an archive that its image lacks."""
        return self.is_leader or self.archive is not None or not self.settings.archive.is_copying

    @property
    def archive_reader(self) -> ArchiveReader:
        """Reads its offsets from :attr:`start_offset` to :attr:`local_start_offset`."""
        assert self._context.archive_reader is not None, self
        return self._context.archive_reader

    @property
    def archive_limit(self) -> Offset | None:
        """Where retention of the log must stop, if the archive takes over what it deletes."""
        archive = self.archive
        if self.settings.archive.is_copying:
            return Offset(0) if archive is None else archive.end_offset
        return None if archive is None or archive.is_empty else archive.end_offset

    @property
    def high_watermark(self) -> Offset:
        """The end of the records that this broker knows to be committed."""
        if self.leadership is not None:
            return self.leadership.high_watermark
        log = self.log
        known = self._known_high_watermark
        if self._following is not None:
            known = self._following.high_watermark
        return min(max(known, log.log_start_offset), log.log_end_offset)

    @property
    def removable_before(self) -> Offset:
        """Compaction may remove tombstones and markers below this offset; it can go back."""
        return self.removal_guard.removable_before(self.released_offset)

    @property
    def released_offset(self) -> Offset:
        """Below this offset, neither a replica nor a reader needs tombstones, says the leader."""
        if self.leadership is None:
            return Offset(0) if self._following is None else self._following.replicated_offset
        needed_from = self._context.compaction_holds.of(self).needed_from
        return min(self.leadership.replicated_offset, needed_from)

    @property
    def served_high_watermark(self) -> Offset:
        """The high watermark to show to clients.

        Raises:
            NotLeaderOrFollowerError: another broker leads.
            OffsetNotAvailableError: a new leader does not know it yet.
        """
        high_watermark = self.leader.served_high_watermark
        if high_watermark is None:
            raise OffsetNotAvailableError(
                f"the new leader of {self.topic_partition} has not established its high watermark "
                "yet; retry"
            )
        return high_watermark

    @property
    def mirror_status(self) -> MirrorStatus | None:
        """What this broker knows of the mirror, if it leads a partition of a copy."""
        if self.mirror is None or not self.is_leader:
            return None
        now_ms = self._context.clock.now_ms()
        return self.mirror.status(self.settings.mirror_source, self.high_watermark, now_ms)

    def check_leader_epoch(self, known: LeaderEpoch | None) -> None:
        """Raise unless a client that knows of leader epoch ``known`` may be served here.

        Raises:
            NotLeaderOrFollowerError: another broker leads.
            FencedLeaderEpochError: the client's metadata is older.
            UnknownLeaderEpochError: the client's metadata is newer.
        """
        epoch = self.leader.leader_epoch
        if known is None or known == epoch:
            return
        if known < epoch:
            raise FencedLeaderEpochError(
                f"{self.topic_partition} is at leader epoch {epoch}, but the request has the older "
                f"epoch {known}; refresh the metadata"
            )
        raise UnknownLeaderEpochError(
            f"{self.topic_partition} is at leader epoch {epoch} on this broker, but the request "
            f"has the newer epoch {known}; retry"
        )

    # --- Role ---

    def lead(
        self, image: PartitionImage, *, broker: IsrMember, serving: frozenset[BrokerId]
    ) -> None:
        """Begin to lead in the epoch that ``image`` gives; ``serving`` are the unfenced brokers.

        Not while the log :attr:`is_truncating`.
        """
        self._stop_following()
        self._flushes.set_awaited(is_awaited=True)
        self.was_in_sync, self.had_unclean_election = True, bool(image.unclean_epoch)
        log = self.log
        if log.log_start_offset < image.deleted_before <= log.log_end_offset:
            with suppress(StorageError):  # which the directory reports
                removed = self.delete_records_before(Offset(image.deleted_before))
                self._context.fetcher.remove_later(removed, log.config.file_delete_delay_ms)
        if self.settings.mirror_source:
            self.mirror = MirrorWatch(self._context.clock.now_ms())
        self._required_replicas = required_replicas(image)
        self.leadership = self.leader_type(
            broker=broker,
            replicas=frozenset(image.replicas),
            adding=frozenset(image.adding_replicas),
            isr=frozenset(image.in_sync_replicas),
            indexing=frozenset(image.indexing_replicas),
            serving=serving.intersection(image.replicas),
            leader_epoch=image.leader_epoch,
            partition_epoch=image.partition_epoch,
            log_start_offset=log.log_start_offset,
            log_end_offset=log.log_end_offset,
            durable_end_offset=log.durable_end_offset,
            high_watermark=self.high_watermark,
            min_insync_replicas=self.settings.min_insync_replicas,
            write_caching=self.settings.log.write_caching,
            replica_lag_time_max_ms=self._context.replica_lag_time_max_ms,
            now_ms=self._context.clock.now_ms(),
        )
        self.is_leader = True
        self.keep_log_start()  # First, because a truncation may have lowered the log start.
        self.step_leader(LocalStartDurable(self._durable_log_start))
        if log.unflushed_records:
            self.sync()

    def lead_on(self, image: PartitionImage, *, serving: frozenset[BrokerId]) -> None:
        """Apply a newer image of the same leader epoch."""
        self._required_replicas = required_replicas(image)
        self.step_leader(
            ReplicasChanged(frozenset(image.replicas), frozenset(image.adding_replicas))
        )
        self.step_leader(ServingChanged(serving.intersection(image.replicas)))
        isr, indexing = frozenset(image.in_sync_replicas), frozenset(image.indexing_replicas)
        self.step_leader(
            IsrCommitted(isr=isr, indexing=indexing, partition_epoch=image.partition_epoch)
        )

    def follow(
        self,
        image: PartitionImage,
        *,
        broker_id: BrokerId,
        serving: frozenset[BrokerId] = frozenset(),
    ) -> None:
        """Start or continue to follow the leader and epoch of ``image``.

        This broker, ``broker_id``, must not lead; ``serving`` are those that are not stopping. A
        new epoch must wait while the log :attr:`is_truncating`.
        """
        assert self.leadership is None, self
        is_in_sync = broker_id in image.in_sync_replicas
        self._flushes.set_awaited(is_awaited=is_in_sync)
        self.was_in_sync |= is_in_sync
        self.is_being_added = broker_id in image.adding_replicas and not is_in_sync
        minimum = self.settings.min_insync_replicas
        was_needed = self.is_needed
        self.is_needed = not image.commits_with(serving - {broker_id}, minimum)
        following = self._following
        if following is not None and following.leader_epoch == image.leader_epoch:
            following.is_in_sync = is_in_sync
            if following.is_paused and self.is_needed and not was_needed:
                self.resume()
            return
        self._stop_following()
        election = Election(
            leader=image.leader,
            leader_epoch=image.leader_epoch,
            unclean_epoch=image.unclean_epoch,
            is_uncounted=broker_id in image.uncounted_holders,
        )
        self._start_following(election, is_in_sync=is_in_sync)

    def _start_following(self, election: Election, *, is_in_sync: bool) -> None:
        """Start to replicate from the current end of the log."""
        self._following = self.following_type(
            self._flushes,
            owner=self,
            topic_id=self.topic_id,
            election=election,
            is_in_sync=is_in_sync,
            high_watermark=self.high_watermark,
            first_generation=self._generation,
            removal_guard=self.removal_guard,
            shared=self._context,
            fetcher=self._context.fetcher,
        )
        self.keep_log_start()  # First, because a truncation may have lowered the log start.
        self._following.step(follower.LogStartDurable(self._durable_log_start))
        self._following.start()
        self._flushes.request_unless_durable()

    def resign(self, reason: OttlaError) -> None:
        """Stop leading or following; waiting requests fail with ``reason``."""
        self._stop_following()
        self._known_high_watermark = self.high_watermark
        led, self.is_leader, self.leadership = self.is_leader, False, None
        self._flushes.stop_timer()
        self._tick_timer.stop()
        self._review_at_ms = None
        self._context.waiters.fail_all_of(self.topic_partition, reason)
        if led:
            self._notify_watchers()

    async def restart_at(self, offset: Offset) -> None:
        """Empty the log of a partition without a role, and keep its records from ``offset`` aside.

        Raises :exc:`StorageError` if the disk failed or is full.
        """
        assert not self.is_leader and not self.is_follower, self  # noqa: PT018
        done: asyncio.Future[StorageError | None] = self._loop.create_future()
        self._is_restarting = True
        self._context.fetcher.truncate(
            PlannedTruncation(
                log=self.log, offset=offset, restarts=True, keeps_records=True, done=done.set_result
            )
        )
        error = await shield(done)
        self._is_restarting = False
        if error is not None:
            raise error

    def rest(self) -> None:
        """Stop following, because there is no leader. Not while the log :attr:`is_truncating`."""
        self._stop_following()

    def _stop_following(self) -> None:
        following = self._following
        if following is not None:
            assert not following.is_truncating, following
            following.end()
            self._known_high_watermark = self.high_watermark
            self._generation = following.next_generation
            self._following = None
            self._context.waiters.reads.changed(self.topic_partition)

    def notify_readers(self) -> None:
        """Tell consumers' requests and followers' streams that the log start has changed."""
        self._context.waiters.reads.changed(self.topic_partition)
        if self.leadership is not None:
            self._notify_watchers()

    def reconfigure(self, settings: PartitionSettings) -> None:
        """Apply new settings."""
        if settings.is_being_restored != self.settings.is_being_restored:
            self._context.waiters.reads.changed(self.topic_partition)
        if not settings.mirror_source:
            self.mirror = None
        self.settings = settings
        self.had_records_when_reconfigured = self.log.size_bytes > 0
        self.log.reconfigure(settings.log)
        if self._following is not None:
            self._following.step(follower.SettingsChanged(settings.log.write_caching))
            if not self.is_truncating:  # The end of a truncation requests the flush.
                self._flushes.request_unless_durable()
        if self.leadership is None:
            return
        self.step_leader(
            SettingsChanged(
                min_insync_replicas=settings.min_insync_replicas,
                write_caching=settings.log.write_caching,
            )
        )
        self._context.rounds.request(self._flushes)

    # --- Appending ---

    def check_can_append(self, acks: int, use: Use = Use.RECORDS) -> None:
        """Raise the errors of :meth:`append` that do not depend on the batches."""
        self.leader.check_can_append(acks)
        self._context.full_followers.check(self.topic_partition, self.leader, use)
        self._context.directory.check_writable(0, use)

    def append(
        self,
        batches: Sequence[RecordBatch],
        *,
        acks: int,
        wall_ms: int | None = None,
        use: Use = Use.RECORDS,
    ) -> Appended:
        """Append checked batches as the leader; all of them, or none.

        A caller that appends to many partitions can read the clock once, and pass ``wall_ms``.

        Raises:
            NotLeaderOrFollowerError: another broker leads.
            NotEnoughReplicasError: ``acks`` is all, and too few replicas are in sync.
            DiskFullError: this disk, or that of a needed follower, has no space for ``use``.
            StorageError: the disk failed, now or earlier.
            OttlaError: the log rejected them; see :meth:`PartitionLog.append`.
        """
        leader, context = self.leader, self._context
        if not leader.is_writable:
            leader.check_can_append(acks)
        size_bytes = 0
        for batch in batches:
            size_bytes += BASE_BYTES + batch.header.batch_length
        if context.full_followers.rejected_uses:
            context.full_followers.check(self.topic_partition, leader, use)
        context.directory.check_writable(size_bytes, use)
        base_offset = self.log.log_end_offset
        if wall_ms is None:
            wall_ms = context.clock.wall_ms()
        try:
            appended = self.log.append(batches, leader_epoch=leader.leader_epoch, now_ms=wall_ms)
        except StorageError as error:
            context.directory.fail(error)
            raise
        if appended.duplicate:
            return appended
        is_in_tail = appended.is_in_tail
        if is_in_tail and context.rounds.add(self._flushes, leader.awaited, size_bytes):
            return appended
        if not is_in_tail and self.followers and appended.log_append_time_ms == NO_TIMESTAMP_MS:
            context.recent_appends.add(
                leader,
                batches,
                offsets=range(base_offset, appended.end_offset),
                leader_epoch=leader.leader_epoch,
                takers=len(self.followers),
            )
        self.replicate()
        context.rounds.request(self._flushes)
        return appended

    def replicate(self) -> None:
        """Offer all appended records to the followers, outside a round."""
        if (leader := self.leadership) is not None:
            self._step(leader, LocalAppended(self.log.log_end_offset), self._stepped_at_ms)
            self._notify_watchers()

    def take_recent(self, offset: Offset, *, max_bytes: int) -> RecentRead | None:
        """Return recent appends for a follower's stream; see :meth:`RecentAppends.take`."""
        # Compaction may have removed from a closed segment what is still kept in memory.
        if offset < self.log.log_start_offset or offset < self.log.closed_end_offset:
            return None
        return self._context.recent_appends.take(self.leadership, offset, max_bytes=max_bytes)

    def delete_records_before(self, offset: Offset) -> RemovedSegments:
        """Raise the log start to ``offset``, which is committed; return what is left to remove.

        Raises:
            StorageError: the disk failed, now or earlier.
        """
        failure = self._context.directory.failure
        if failure is not None:
            raise StorageError(str(failure))
        try:
            removed = self.log.delete_records_before(offset)
        except StorageError as error:
            self._context.directory.fail(error)
            raise
        self.notify_readers()
        return removed

    # --- The log start offset ---

    def keep_log_start(self) -> None:
        """Have the log start offset stored, unless it is durable already."""
        self._durable_log_start = min(self._durable_log_start, self.log.log_start_offset)
        if self._durable_log_start < self.log.log_start_offset:
            self._context.log_starts.keep(self)

    def log_start_kept(self, log_start_offset: Offset) -> None:
        """Record the stored log start offset.

        See :mod:`ottla.cluster.replicas.partitions.log_starts`.
        """
        # A log that was truncated meanwhile may start earlier again.
        self._durable_log_start = min(log_start_offset, self.log.log_start_offset)
        if self.leadership is not None:
            self.step_leader(LocalStartDurable(self._durable_log_start))
        elif self._following is not None:
            self._following.step(follower.LogStartDurable(self._durable_log_start))

    def log_start_failed(self, error: StorageError) -> None:
        """Stop writes, and fail the requests that wait for their records to be deleted."""
        self._context.directory.fail(error)
        self._context.waiters.deletions.fail(self.topic_partition, error)

    def damage_found(self, error: DamagedLogError) -> None:
        """Report damage that a read or a write has found, on any thread; it is handled later."""
        self._loop.call_soon_threadsafe(self._context.damage_found, self, error)

    # --- Calls from the rounds ---

    def sync(self) -> None:
        """Have the segments synced soon, whatever the settings."""
        self._flushes.sync()

    def flushed(self, durable_end_offset: Offset) -> None:
        """Record the durable end offset, and commit it if no other replica is awaited."""
        if (leader := self.leadership) is not None:
            if durable_end_offset > leader.log_end_offset:  # a sync has overtaken their round
                self.replicate()
            self._step(leader, LocalDurable(durable_end_offset), self._stepped_at_ms)
        elif self._following is not None:
            self._following.flushed(durable_end_offset)

    def journaled(self, leader: PartitionLeader, durable_end_offset: Offset) -> None:
        """Record that the journal has a part of a round, whose :meth:`commit` follows."""
        if leader is self.leadership:
            leader.note_durable(durable_end_offset)
        else:
            self.flushed(durable_end_offset)

    def commit(self, leader: PartitionLeader, acknowledged: RoundAcknowledged, now_ms: int) -> None:
        """Step the result of a round, whose last follower responded at ``now_ms``."""
        self._step(leader, acknowledged, max(now_ms, self._stepped_at_ms))

    def apply_journaled(self) -> None:
        """Append what only the journal has of the log."""
        if self._following is not None:
            self._following.apply_journaled()

    def flush_failed(self, error: StorageError) -> None:
        """Stop writes, and fail the requests that wait for their records to be committed.

        After a transient error they keep waiting, and :meth:`resume` retries the flush.
        """
        self._context.directory.fail(error)
        if isinstance(error, TransientStorageError):
            return
        self._context.waiters.commits.fail(self.topic_partition, error)
        if self._following is not None:
            self._following.end()

    def resume(self) -> None:
        """Resume replication and flushing after a transient storage error."""
        following = self._following
        if self.is_truncating:
            return  # nothing may touch the log, and the end of the truncation does the same
        if following is not None and following.has_ended:
            self._stop_following()
            self._start_following(following.election, is_in_sync=following.is_in_sync)
            return
        self.keep_log_start()
        self._flushes.request_unless_durable()

    # --- The leader's state machine ---

    def step_leader(self, event: Input, now_ms: int | None = None) -> None:
        """Pass an input to the leader's state machine, and perform its effects.

        A caller that steps many partitions can read the clock once, and pass ``now_ms``.

        Raises:
            NotLeaderOrFollowerError: another broker leads.
            OttlaError: what :meth:`PartitionLeader.step` raises.
        """
        self._step(self.leader, event, self._context.clock.now_ms() if now_ms is None else now_ms)

    def _step(self, leader: PartitionLeader, event: Input, now_ms: int) -> None:
        if leader is self.leadership:  # A round can outlast the leadership in which it was sent.
            self._stepped_at_ms = now_ms
            effects = leader.step(event, now_ms=now_ms)
            if effects or leader.review_at_ms != self._review_at_ms:
                self._perform(leader, effects)

    def fetched_again(self, event: FollowerFetched) -> bool:
        """Handle a follower's heartbeat with no news; see :meth:`PartitionLeader.fetched_again`.

        The result is ``False`` also if another broker leads.
        """
        return self.leadership is not None and self.leadership.fetched_again(
            event, now_ms=self._context.clock.now_ms()
        )

    def _notify_watchers(self) -> None:
        for progress in self.followers:
            progress.changes.add(progress)

    def _perform(self, leader: PartitionLeader, effects: list[Effect]) -> None:
        """Perform the effects of a step, and set the timer for the next review."""
        waiters = self._context.waiters
        for effect in effects:
            match effect:
                case AdvanceHighWatermark():
                    waiters.commits.advance(self.topic_partition, effect.high_watermark)
                    if self.topic_partition in waiters.reads.armed:
                        waiters.reads.committed(self.log, effect.high_watermark)
                    for progress in self.followers:
                        progress.updates.add(progress)
                case AdvanceLowWatermark():
                    waiters.deletions.advance(self.topic_partition, effect.low_watermark)
                case ProposeIsr():
                    self._context.propose_isr(self, effect)
                case _:
                    assert_never(effect)
        if leader.review_at_ms != self._review_at_ms:
            self._review_at_ms = leader.review_at_ms
            self._tick_timer.ring_by(leader.review_at_ms)

    def _tick(self) -> None:
        self._review_at_ms = None
        if self.leadership is not None:
            self.step_leader(Tick())
