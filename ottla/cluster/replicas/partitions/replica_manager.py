"""Which partitions this broker hosts, and in which role.

The metadata log decides that, and this module applies it. The difference between consecutive
cluster images (:mod:`ottla.cluster.replicas.partitions.image_change`) gives the logs to create,
delete and reconfigure, and the partitions to start or stop leading. Only then is the image
published to the rest of the broker (:class:`~ottla.cluster.api.metadata_cache.MetadataCache`), so a
partition that it shows as led by this broker is usable at once.

    Raft ──image──► difference ──logs to create──► thread ──► lead, resign ──► metadata cache
                        └──────────── no local change ──────────────────────────►

Of the images that arrive while one is being applied, only the newest is used, because a difference
can span several images.

Creating many logs can take seconds, and a change of leader must not wait for that. So such a change
*interrupts* a long creation: its image is published, and the remaining logs are created afterwards.
Until then, their requests fail with a retriable error.

Logs are created and deleted on the log thread, because that waits for the disk; everything else
runs on the event loop. A partition whose log cannot be opened or created is *offline*: its requests
fail with the reason, and other partitions are still served. If the reason is transient, such as a
full disk, it is retried when the directory has recovered.

Only data that is known to be deleted is removed: a partition that was hosted until now, one whose
topic was in an earlier image and is not in this one, or any log of a topic whose deletion is
recorded (:mod:`ottla.model.deleted_topics`). A directory of any other topic may be good data with a
damaged ``partition.metadata``, so it is set aside as a stray. If it has records and a partition of
that name belongs here, it stays in place until other replicas have the partition's records, and the
partition is offline meanwhile.

Damage
------
A log that lacks durable records is offline, and this broker reports that to the controller
(:mod:`ottla.cluster.quorum.controller.log_reporter`). Once it is no longer needed and another
broker leads, the log is set aside and the partition is replicated again; the damaged log is removed
when the new one is in sync. If an operator elects this broker anyway, the intact part becomes the
log.

Damage that a reader finds in an open log, be it a wrong checksum or a bad sector, is treated the
same way, if other replicas are in sync.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import Executor
from functools import partial
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.partitions.data_directory import Use
from ottla.cluster.replicas.partitions.image_change import (
    Assigned,
    ImageComparison,
    changes_replication,
    continues_archive,
    may_join,
    same_partitions,
    serving_brokers,
)
from ottla.cluster.replicas.partitions.partition import Partition, PartitionContext
from ottla.cluster.replicas.partitions.settings import (
    PartitionSettings,
    SettingsOf,
    TopicSettingsCache,
)
from ottla.cluster.replicas.partitions.size_limits import SizeLimits
from ottla.common.metrics.instruments import Instruments
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import SLICE_S, Work, paced
from ottla.model.administration import KeyIndexStatus
from ottla.model.errors import (
    NotLeaderOrFollowerError,
    OttlaError,
    StorageError,
    TransientStorageError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import NO_BROKER, BrokerId, Offset, TopicId, TopicPartition
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage
from ottla.model.limits import KIB
from ottla.model.log_condition import StoppedLog
from ottla.model.shared_map import removed_keys
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.replication.leader import IsrMember
from ottla.storage.directory.log_creation import NewLog
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.log.log import PartitionLog
from ottla.storage.segment.damage import Damage, DamagedLogError

DAMAGE_FOUND = Event("replica.damage_found", Severity.ERROR)
PARTITION_OFFLINE = Event("replica.partition_offline", Severity.ERROR)
PARTITION_DELETED = Event("replica.partition_deleted")
DAMAGED_REPLACED = Event("replica.damaged_replaced", Severity.WARNING)
REPAIRED = Event("replica.repaired")
NOT_FORGOTTEN = Event("replica.damaged_not_removed", Severity.WARNING)
LOSS_ACCEPTED = Event("replica.loss_accepted", Severity.ERROR)
RESTARTED = Event("replica.restarted_at_archive_end", Severity.WARNING)
PARTITION_STRAY = Event("replica.partition_stray", Severity.WARNING)

EMPTY_LOG_BYTES: Final = 12 * KIB
"""The disk space of a new log: a block each for its directory and two small files."""

LOGS_MADE_AT_ONCE_MIN: Final = 8
LOGS_MADE_AT_ONCE_MAX: Final = 64
"""Logs created in one job on the log thread, before they get their roles. A fast disk gets more."""

CREATION_SLICE_S: Final = 0.1
"""How long creating logs may delay a change of leader, apart from the job that is running."""

ROLES_SLICE_S: Final = 0.005
"""Roles change in long slices, because clients learn of new leaders only after the last one."""


class ReplicaManager:
    """The partitions of one broker."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        logs: LogManager,
        context: PartitionContext,
        metadata: MetadataCache,
        settings_of: SettingsOf,
        instruments: Instruments,
        log_thread: Executor,
        incarnation_id: bytes | None = None,
        went_offline: Callable[[], None] = lambda: None,
    ) -> None:
        """Host the partitions that ``metadata`` assigns; the logs in ``logs`` are open.

        With ``incarnation_id``, partitions get no role until the metadata log has this incarnation
        of the broker. A crash may have removed records that an earlier incarnation had, so this one
        must not lead in its epochs. ``went_offline`` is called when a served partition goes
        offline.
        """
        self._broker_id = broker_id
        self._incarnation_id = incarnation_id
        self._is_first = True
        self._is_known = False
        """Whether an image had this incarnation of the broker."""
        self._logs = logs
        self._context = context
        self.full_followers: Final = context.full_followers
        self.compaction_holds: Final = context.compaction_holds
        self._metadata = metadata
        self._instruments = instruments
        self._log_thread = log_thread
        self._went_offline = went_offline
        self.index_needed: Callable[[Partition], object] = lambda _partition: None
        """Called with each new partition that has ``key.index``."""
        self._partitions: dict[TopicPartition, Partition] = {}
        self.size_limits = SizeLimits(self._partitions, metadata, log_thread)
        self._by_topic_id: dict[tuple[TopicId, int], Partition] = {}
        self._offline: dict[TopicPartition, StorageError] = {}
        self._postponed: set[TopicPartition] = set()
        """The offline partitions that wait for the end of a transient failure."""
        self._unrestarted: set[TopicPartition] = set()
        """The partitions that have no role, because their logs could not begin anew."""
        self._unmade = frozenset[str]()
        """The topics whose creation was interrupted."""
        self._is_overtaken = False
        """Whether the next image has interrupted it."""
        self._may_resume = False
        self._has_new_defaults = False
        self._damage: dict[TopicPartition, Damage] = {}
        """The latest damage that readers have found in each hosted partition."""
        self._rebuilding: set[TopicPartition] = set()
        self._leaderless: set[TopicPartition] = set()
        self._settings = TopicSettingsCache(settings_of)
        self._latest: ClusterImage | None = None
        self._deleted_earlier: set[TopicId] = set()
        self._carrying_out = False
        self._arrived = asyncio.Event()

    # --- Properties ---

    @property
    def partitions(self) -> Mapping[TopicPartition, Partition]:
        """The hosted partitions; read-only."""
        return self._partitions

    @property
    def image(self) -> ClusterImage:
        """The newest image, which the partitions follow or are about to."""
        return self._metadata.image

    @property
    def offline(self) -> Mapping[TopicPartition, StorageError]:
        """The assigned partitions that cannot be hosted, with the reasons; read-only."""
        return self._offline

    @property
    def leaderless(self) -> Collection[TopicPartition]:
        """The hosted partitions that have no leader; read-only."""
        return self._leaderless

    def known_high_watermark(self, topic_partition: TopicPartition) -> Offset:
        """Return the high watermark that a log had when the broker started."""
        return self._logs.known_high_watermark(topic_partition)

    def at_clean_stop(self, topic_partition: TopicPartition) -> StoppedLog | None:
        """Return what a log that could not be opened held at the clean stop before this start."""
        return self._logs.at_clean_stop(topic_partition)

    def led(self, topic_partition: TopicPartition) -> Partition:
        """Return a partition that this broker leads.

        Raises:
            UnknownTopicOrPartitionError: there is no such partition.
            NotLeaderOrFollowerError: another broker leads it, or none.
            StorageError: it should be here, but its log cannot be used.
        """
        try:
            if (partition := self._partitions[topic_partition]).is_leader:
                return partition
        except KeyError:
            pass
        raise self._why_not(topic_partition)

    def hosted(self, topic_partition: TopicPartition) -> Partition:
        """Return a partition that this broker leads or follows; raises as :meth:`led`."""
        partition = self._partitions.get(topic_partition)
        if partition is None:
            raise self._why_not(topic_partition)
        return partition

    def by_topic_id(self, topic_id: TopicId, number: int) -> Partition | None:
        """Return a hosted partition of exactly this topic; ``None`` if there is none."""
        return self._by_topic_id.get((topic_id, number))

    def high_watermarks(self) -> dict[TopicPartition, Offset]:
        """Return the high watermarks, for the checkpoint and for retention."""
        return {tp: partition.high_watermark for tp, partition in self._partitions.items()}

    def _why_not(self, topic_partition: TopicPartition) -> OttlaError:
        image = self._metadata.image.partition(topic_partition)
        if image is None:
            return UnknownTopicOrPartitionError(
                f"there is no partition {topic_partition.partition} of topic "
                f"{topic_partition.topic!r}; refresh the metadata"
            )
        offline = self._offline.get(topic_partition)
        if offline is not None:
            return StorageError(f"{topic_partition} is offline: {offline}")
        if image.leader == self._broker_id and topic_partition.topic in self._unmade:
            return NotLeaderOrFollowerError(
                f"broker {self._broker_id} is still creating {topic_partition}; retry"
            )
        return NotLeaderOrFollowerError(
            f"broker {self._broker_id} does not lead {topic_partition}; according to its metadata, "
            f"broker {image.leader} does; refresh the metadata"
        )

    @property
    def partitions_max(self) -> int:
        """The largest number of partitions that this broker hosts."""
        return self._logs.logs_max

    def max_message_bytes(self, topic: TopicImage, image: ClusterImage) -> int:
        """Return the largest batch that this broker would accept for a topic."""
        return self._settings.max_message_bytes(topic, image)

    # --- Following the metadata log ---

    def image_applied(self, image: ClusterImage) -> None:
        """Accept a newer image; :meth:`run` applies it if it concerns this broker."""
        done = self._metadata.image
        if not self._carrying_out and self._latest is None and same_partitions(done, image):
            self._metadata.publish(image)
            return
        if self._is_first and self._latest is not None:
            # Only images that are skipped still have the topics deleted while this broker was down.
            self._deleted_earlier |= {*removed_keys(self._latest.topic_names, image.topic_names)}
        self._latest = image
        self._arrived.set()

    def resume(self) -> None:
        """Retry what a transient failure of the directory prevented."""
        for partition in list(self._partitions.values()):
            partition.resume()
        if not self._is_first or self._carrying_out:
            self._may_resume = True
            self._arrived.set()

    def defaults_changed(self) -> None:
        """Give all partitions their settings again, because ``settings_of`` has new defaults."""
        self._settings.defaults_changed()
        if not self._is_first or self._carrying_out:
            self._has_new_defaults = True
            self._arrived.set()

    async def run(self) -> None:
        """Apply images, one after another, until cancelled."""
        while True:
            await self._arrived.wait()
            self._arrived.clear()
            # Without a new image, a log was found damaged, which the current image may replace.
            image, self._latest = self._latest or self._metadata.image, None
            self._carrying_out, had_unmade = True, bool(self._unmade)
            await self._carry_out(image)
            self._carrying_out = False
            if image is not self._metadata.image or had_unmade:
                self._metadata.publish(image)

    async def _carry_out(self, image: ClusterImage) -> None:
        await self._compare_incarnation(self._me(image))
        self._forget_offline(image)
        retried = await self._resume() if self._may_resume else frozenset[str]()
        comparison = ImageComparison(
            broker_id=self._broker_id,
            before=self._metadata.image,
            image=image,
            is_first=self._is_first,
            is_known_anew=self._me(image) is not self._me(self._metadata.image),
            hosted=self._partitions,
            offline=self._offline,
            logs=self._logs,
            retried=retried | self._unmade,
            deleted_earlier=frozenset(self._deleted_earlier),
        )
        change = comparison.change()
        await self._remove(change.gone, image)
        await self._set_aside(change.stray)
        if self._is_first or image.deleted_topics is not comparison.before.deleted_topics:
            now_ms = self._context.clock.now_ms()
            for removal in self._logs.kept.take_deleted(image.deleted_topics, now_ms=now_ms):
                self._logs.retention.removals.add(removal)
                emit(PARTITION_DELETED, partition=removal.what)
        await self._replace(change.damaged)
        await self._accept(change.accepted, image)
        unmade = await self._make_until_interrupted(change.new, image)
        self._unmade = frozenset(assigned.topic.name for assigned in unmade)
        if unmade:
            self._arrived.set()
        unrestarted, self._unrestarted = sorted(self._unrestarted), set()
        touched = self._partitions if self._has_new_defaults else comparison.touched()
        changed, self._has_new_defaults = dict.fromkeys([*touched, *unrestarted]), False
        await self._give_roles(image, changed, slice_s=ROLES_SLICE_S)
        self._is_first = False
        self._deleted_earlier.clear()

    async def _compare_incarnation(self, me: BrokerImage | None) -> None:
        if me is None or self._is_known:
            return
        self._is_known = True
        try:
            epochs = me.previous_epoch, me.broker_epoch
            await self._on_log_thread(partial(self._logs.compare_incarnation, *epochs))
        except StorageError as error:
            self._context.directory.fail(error)

    async def _resume(self) -> frozenset[str]:
        """Finish the recovery of the directory; return the topics of the partitions to retry."""
        self._may_resume = False
        try:
            wall_ms = self._context.clock.wall_ms()
            await self._on_log_thread(partial(self._logs.resume, wall_ms=wall_ms))
            await self._context.rounds.logs.before_creation()
        except StorageError as error:
            self._context.directory.fail(error)
            return frozenset()
        postponed, self._postponed = self._postponed, set()
        for topic_partition in postponed:
            if isinstance(self._offline.get(topic_partition), TransientStorageError):
                del self._offline[topic_partition]
        return frozenset(topic_partition.topic for topic_partition in postponed)

    def _postpone(self, partitions: Iterable[TopicPartition], error: StorageError) -> None:
        """Retry these partitions when the directory has recovered, if ``error`` is transient."""
        if isinstance(error, TransientStorageError):
            self._postponed.update(partitions)
            self._context.directory.fail(error)

    def _forget_offline(self, image: ClusterImage) -> None:
        """Forget the errors of partitions whose topics were deleted or recreated."""
        done = self._metadata.image.topics
        for topic_partition in list(self._offline):
            before, now = (topics.get(topic_partition.topic) for topics in (done, image.topics))
            if before is None or now is None or before.topic_id != now.topic_id:
                del self._offline[topic_partition]

    # --- Removing partitions ---

    async def _remove(self, gone: Sequence[TopicPartition], image: ClusterImage) -> None:
        if not gone:
            return
        async for topic_partition in paced(gone, Work.BROKER):
            self._offline.pop(topic_partition, None)
            self._damage.pop(topic_partition, None)
            partition = self._partitions.pop(topic_partition, None)
            if partition is not None:
                await self._let_go(partition, image)
        await self._forget(gone)
        now_ms = self._context.clock.now_ms()
        async for topic_partition in paced(gone, Work.BROKER):
            try:
                self._logs.delete(topic_partition, now_ms=now_ms)
            except StorageError as error:
                self._context.directory.fail(error)
            else:
                emit(PARTITION_DELETED, partition=topic_partition)
        for topic in {topic_partition.topic for topic_partition in gone}:
            if topic not in image.topics:
                self._instruments.forget_topic(topic)

    async def _forget(self, partitions: Iterable[TopicPartition]) -> None:
        """Stop writing and syncing logs, before their directories are moved or deleted."""
        await self._context.rounds.logs.forget(self._open_logs(partitions))

    def _open_logs(self, partitions: Iterable[TopicPartition]) -> list[PartitionLog]:
        return [log for each in partitions if (log := self._logs.get(each)) is not None]

    async def _let_go(self, partition: Partition, image: ClusterImage) -> None:
        """End the role of a partition that is no longer hosted."""
        name, number = partition.topic_partition
        self._leaderless.discard(partition.topic_partition)
        self._by_topic_id.pop((partition.topic_id, number), None)
        if partition.following is not None:
            await partition.following.truncation_finished()
        if partition.topic_id in image.topic_names:
            moved = f"{name}-{number} was moved to other brokers; refresh the metadata"
            partition.resign(NotLeaderOrFollowerError(moved))
        else:
            partition.resign(UnknownTopicOrPartitionError("the topic was deleted"))
            self._settings.forget(partition.topic_id)

    async def _set_aside(self, stray: Sequence[TopicPartition]) -> None:
        """Keep records that may be valuable, under a name that no topic can have."""
        if stray:
            await self._forget(stray)
        for topic_partition in stray:
            topic_id = self._logs.topic_id(topic_partition)
            try:
                kept_as = await self._on_log_thread(partial(self._logs.set_aside, topic_partition))
            except StorageError as error:
                self._context.directory.fail(error)
            else:
                self._offline.pop(topic_partition, None)
                emit(PARTITION_STRAY, partition=topic_partition, topic_id=topic_id, kept_as=kept_as)

    # --- Damage ---

    def damage_found(self, partition: Partition, error: DamagedLogError) -> None:
        """Take an open log offline that was found damaged, if other replicas are in sync.

        Otherwise it stays, and its intact batches remain readable.
        """
        topic_partition = partition.topic_partition
        image = self._metadata.image.partition(topic_partition)
        if (
            self._partitions.get(topic_partition) is not partition
            or image is None
            or partition.is_truncating
        ):
            return
        self._context.directory.damaged.add(error.damage.path, str(error.damage))
        known = self._damage.get(topic_partition)
        if known is None or known.path != error.damage.path:
            emit(DAMAGE_FOUND, partition=topic_partition, reason=str(error))
        self._damage[topic_partition] = error.damage
        if not serving_brokers(self._metadata.image).intersection(image.in_sync_replicas) - {
            self._broker_id
        }:
            return
        emit(PARTITION_OFFLINE, partition=topic_partition, reason=str(error))
        self._by_topic_id.pop((partition.topic_id, topic_partition.partition), None)
        del self._partitions[topic_partition], self._damage[topic_partition]
        self._leaderless.discard(topic_partition)
        self._offline[topic_partition] = error
        partition.resign(StorageError(f"{topic_partition} is offline: {error}"))
        self._went_offline()
        self._arrived.set()

    def damaged_in_use(self) -> list[TopicPartition]:
        """Return the hosted partitions with damage that retention has not removed yet."""
        return sorted(
            name
            for name, damage in self._damage.items()
            if damage.offset >= self._partitions[name].log.segments.all[0].base_offset
        )

    async def _replace(self, damaged: Sequence[TopicPartition]) -> None:
        """Set damaged logs aside, so that others can be made in their place."""
        if not damaged:
            return
        await self._forget(damaged)
        for topic_partition in damaged:
            reason = self._offline.pop(topic_partition, None) or self._logs.offline[topic_partition]
            try:
                kept_as = await self._on_log_thread(
                    partial(self._logs.replace_damaged, topic_partition)
                )
            except StorageError as error:
                self._offline[topic_partition] = reason
                self._postponed.add(topic_partition)
                self._context.directory.fail(error)
                continue
            self._rebuilding.add(topic_partition)
            emit(DAMAGED_REPLACED, partition=topic_partition, kept_as=kept_as, reason=str(reason))

    async def _accept(self, accepted: Sequence[Assigned], image: ClusterImage) -> None:
        """Accept the intact records of damaged logs, because an operator has elected them."""
        if not accepted:
            return
        partitions = [assigned.topic_partition for assigned in accepted]
        try:  # their files are rewritten
            await self._context.rounds.logs.release(self._open_logs(partitions))
            await self._forget(partitions)
            await self._context.rounds.logs.before_creation()
        except StorageError as error:
            self._not_accepted(partitions, error)
            return
        for assigned in accepted:
            topic_partition = assigned.topic_partition
            config = self._settings.of(assigned.topic, image).log
            wanted = NewLog(topic_partition, assigned.topic.topic_id, config)
            wall_ms = self._context.clock.wall_ms()
            try:
                log = await self._on_log_thread(
                    partial(self._logs.accept_loss, wanted, wall_ms=wall_ms)
                )
            except StorageError as error:
                self._not_accepted([topic_partition], error)
                continue
            reason = self._offline.pop(topic_partition)
            emit(
                LOSS_ACCEPTED,
                partition=topic_partition,
                lost=log.recovery.lost,
                log_end_offset=log.log_end_offset,
                reason=str(reason),
            )

    def _not_accepted(self, partitions: Sequence[TopicPartition], error: StorageError) -> None:
        """Keep the logs offline; for a retry, their damage must remain the reason."""
        if not isinstance(error, TransientStorageError):
            self._offline.update(dict.fromkeys(partitions, error))
        self._postpone(partitions, error)

    def _forget_damaged(self, topic_partition: TopicPartition) -> None:
        """Delete the damaged log, because a complete replica has replaced it."""

        def forget() -> None:
            try:
                self._logs.kept.forget_damaged(topic_partition)
            except StorageError as error:
                emit(NOT_FORGOTTEN, partition=topic_partition, reason=str(error))

        self._rebuilding.discard(topic_partition)
        self._log_thread.submit(forget)
        emit(REPAIRED, partition=topic_partition)

    async def _on_log_thread[Result](self, work: Callable[[], Result]) -> Result:
        return await asyncio.get_running_loop().run_in_executor(self._log_thread, work)

    # --- Adding partitions ---

    async def _make_until_interrupted(
        self, new: Sequence[Assigned], image: ClusterImage
    ) -> Sequence[Assigned]:
        """Make partitions, and return those that must wait for a change of leader."""
        loop, count = asyncio.get_running_loop(), LOGS_MADE_AT_ONCE_MIN
        if self._is_first:
            count = LOGS_MADE_AT_ONCE_MAX
        # The image that has interrupted a creation needs no slice before it.
        is_resumed, self._is_overtaken = self._is_overtaken, False
        from_s = loop.time() + (0 if is_resumed else CREATION_SLICE_S)
        while new:
            if (began_s := loop.time()) >= from_s and self._is_urgent(image):
                self._is_overtaken = not is_resumed and self._latest is not None
                break
            await self._make(new[:count], image)
            new, is_resumed = new[count:], False
            is_fast = self._is_first or loop.time() - began_s < CREATION_SLICE_S / 2
            count = min(2 * count, LOGS_MADE_AT_ONCE_MAX) if is_fast else LOGS_MADE_AT_ONCE_MIN
        return new

    def _is_urgent(self, image: ClusterImage) -> bool:
        """Whether clients wait for ``image`` or a newer one; none waits for the first."""
        newest = self._latest or image
        return not self._is_first and changes_replication(self._metadata.image, newest)

    async def _make(self, new: Sequence[Assigned], image: ClusterImage) -> None:
        requests = [(assigned, self._settings.of(assigned.topic, image)) for assigned in new]
        missing = [
            each.topic_partition for each in new if self._logs.get(each.topic_partition) is None
        ]
        failure = shortage = self._take_space_for(missing)
        try:
            if missing:
                await self._context.rounds.logs.before_creation()
        except StorageError as error:
            failure = error
        made = await self._on_log_thread(partial(self._make_logs, requests, failure))
        async for (assigned, settings), log in paced(zip(requests, made, strict=True), Work.BROKER):
            topic_partition = assigned.topic_partition
            if isinstance(log, StorageError):
                self._offline[topic_partition] = log
                if log is shortage:
                    self._postponed.add(topic_partition)
                else:
                    self._postpone([topic_partition], log)
                emit(PARTITION_OFFLINE, partition=topic_partition, reason=str(log))
                continue
            if log.config != settings.log:
                # It was opened at startup, with the settings known then.
                log.reconfigure(settings.log)
            partition = self._context.partition_type(
                topic_partition=topic_partition,
                topic_id=assigned.topic.topic_id,
                log=log,
                settings=settings,
                context=self._context,
                instruments=self._instruments.topic(topic_partition.topic),
                known_high_watermark=self._logs.known_high_watermark(topic_partition),
            )
            partition.archive = assigned.image.archive
            self._partitions[topic_partition] = partition
            self._by_topic_id[partition.topic_id, topic_partition.partition] = partition
            if settings.has_key_index:
                self.index_needed(partition)
            if self._logs.kept.keeps_damaged(topic_partition):
                self._rebuilding.add(topic_partition)
        await self._give_roles(image, [assigned.topic_partition for assigned in new])

    def _take_space_for(self, new: Sequence[TopicPartition]) -> StorageError | None:
        """Return why the reserve of a full disk cannot hold these new logs, if it cannot."""
        directory = self._context.directory
        if new and directory.is_full:
            is_internal = any(name.topic in INTERNAL_TOPICS for name in new)
            use = Use.COORDINATION if is_internal else Use.COPIES
            try:
                directory.check_writable(len(new) * EMPTY_LOG_BYTES, use)
            except StorageError as error:
                return error
        return None

    def _make_logs(
        self, requests: Sequence[tuple[Assigned, PartitionSettings]], failure: StorageError | None
    ) -> list[PartitionLog | StorageError]:
        """Create logs, or find those that are already open. Runs on the log thread."""
        wanted = [
            NewLog(assigned.topic_partition, assigned.topic.topic_id, settings.log)
            for assigned, settings in requests
        ]
        failure = self._context.directory.failure or failure
        if failure is not None:
            return [self._made_before(new) or failure for new in wanted]
        return self._logs.create_all(wanted, wall_ms=self._context.clock.wall_ms())

    def _made_before(self, new: NewLog) -> PartitionLog | None:
        same_topic = self._logs.topic_id(new.topic_partition) == new.topic_id
        return self._logs.get(new.topic_partition) if same_topic else None

    # --- Roles ---

    def _me(self, image: ClusterImage) -> BrokerImage | None:
        """Return this broker as ``image`` has it; ``None`` without this incarnation."""
        me = image.brokers.get(self._broker_id)
        if me is None or self._incarnation_id not in {None, me.incarnation_id}:
            return None
        return me

    async def _give_roles(
        self, image: ClusterImage, partitions: Iterable[TopicPartition], *, slice_s: float = SLICE_S
    ) -> None:
        """Give these partitions their roles and settings from ``image``.

        Partitions that are being truncated come last, so that the others need not wait.
        """
        serving = serving_brokers(image)
        truncating: list[Partition] = []
        async for topic_partition in paced(partitions, Work.BROKER, slice_s=slice_s):
            partition = self._partitions.get(topic_partition)
            part = image.partition(topic_partition)
            if partition is None or part is None:
                continue
            settings = self._settings.of(image.topics[topic_partition.topic], image)
            if settings is not partition.settings:
                partition.reconfigure(settings)
                if settings.has_key_index and partition.key_index is None:
                    partition.key_index = KeyIndexStatus()  # which holds compaction back at once
                    self.index_needed(partition)
            if part.archive != partition.archive:
                partition.archive = part.archive
                partition.notify_readers()
            if self._awaits_truncation(partition, part, image) or self._must_restart(
                partition, part, image
            ):
                truncating.append(partition)
            else:
                self._give_role(partition, part, image, serving)
        for partition in truncating:
            part = image.partition(partition.topic_partition)
            assert part is not None
            if partition.following is not None:
                await partition.following.truncation_finished()
            if not self._must_restart(partition, part, image) or await self._restart(
                partition, part
            ):
                self._give_role(partition, part, image, serving)

    def _awaits_truncation(
        self, partition: Partition, part: PartitionImage, image: ClusterImage
    ) -> bool:
        """Whether a log is being truncated, and ``part`` ends its role."""
        if not partition.is_truncating:
            return False
        following = partition.following
        return (
            following is None
            or (following.leader, following.leader_epoch) != (part.leader, part.leader_epoch)
            or self._me(image) is None
        )

    def _must_restart(
        self, partition: Partition, part: PartitionImage, image: ClusterImage
    ) -> bool:
        """Whether this broker is about to lead with a log that does not continue the archive."""
        return (
            part.archive is not None
            and part.leader == self._broker_id
            and self._me(image) is not None
            and not (partition.is_leader and partition.leader.leader_epoch == part.leader_epoch)
            and not continues_archive(partition.log, part)
        )

    async def _restart(self, partition: Partition, part: PartitionImage) -> bool:
        """Begin the log anew at the archive's end; return whether that succeeded."""
        assert part.archive is not None
        self._resign(partition, part)
        partition.rest()
        name, offset = partition.topic_partition, part.archive.end_offset
        emit(RESTARTED, partition=name, log_end_offset=partition.log.log_end_offset, offset=offset)
        try:
            await partition.restart_at(offset)
        except StorageError as error:
            self._context.directory.fail(error)
            self._unrestarted.add(name)
            return False
        return True

    def _give_role(
        self,
        partition: Partition,
        part: PartitionImage,
        image: ClusterImage,
        serving: frozenset[BrokerId],
    ) -> None:
        me = self._me(image)
        if part.leader == NO_BROKER:
            self._leaderless.add(partition.topic_partition)
        else:
            self._leaderless.discard(partition.topic_partition)
        if me is not None and part.leader == self._broker_id:
            serving = may_join(part, image, serving, partition.settings.min_insync_replicas)
            if partition.is_leader and partition.leader.leader_epoch == part.leader_epoch:
                partition.lead_on(part, serving=serving)
                return
            self._resign(partition, part)
            member = IsrMember(self._broker_id, me.broker_epoch)
            partition.lead(part, broker=member, serving=serving)
        elif me is None or part.leader == NO_BROKER:
            self._resign(partition, part)
            if partition.is_follower:
                partition.rest()
        else:
            self._resign(partition, part)
            partition.follow(part, broker_id=self._broker_id, serving=serving)
        if partition.topic_partition in self._rebuilding and partition.was_in_sync:
            self._forget_damaged(partition.topic_partition)
        if partition.topic_partition in self._logs.suspect and partition.was_in_sync:
            self._log_thread.submit(self._logs.forget_loss_mark, partition.topic_partition)

    def _resign(self, partition: Partition, part: PartitionImage) -> None:
        if partition.is_leader:
            partition.resign(self._why_not_any_more(partition.topic_partition, part))

    def _why_not_any_more(
        self, topic_partition: TopicPartition, image: PartitionImage
    ) -> NotLeaderOrFollowerError:
        return NotLeaderOrFollowerError(
            f"broker {self._broker_id} no longer leads {topic_partition}: broker {image.leader} "
            f"leads it in epoch {image.leader_epoch}; refresh the metadata"
        )
