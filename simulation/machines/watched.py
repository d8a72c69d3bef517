"""The real partitions of a simulated broker, extended to report their actions to the checks."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final

from ottla.cluster.replicas.partitions.data_directory import Use
from ottla.cluster.replicas.partitions.follower import Following
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.common.config.lineage import INTERIM_PREFIX
from ottla.common.record.batch import (
    RecordBatch,
    TimestampType,
    split_batches,
    with_log_append_time,
)
from ottla.model.errors import StorageError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.image import PartitionImage
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.replication import follower as following
from ottla.replication import leader as leading
from ottla.replication.leader import IsrMember
from ottla.storage.directory.kept_directories import KeptDirectories
from ottla.storage.directory.kept_records import KeptRecords
from ottla.storage.directory.log_creation import NewLog
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.directory.log_retention import LogRetention
from ottla.storage.directory.opening_report import OpeningReport
from ottla.storage.directory.partition_directories import truncated_partition
from ottla.storage.journal.entries import Part
from ottla.storage.log.log import Appended, PartitionLog
from ottla.storage.log.removal import RemovedSegments
from ottla.storage.log.retention_plan import RetentionPlan
from simulation.checks.watcher import REUSED_NAME
from simulation.machines.disk import SimulatedCrash
from simulation.machines.machine import Machine
from simulation.world import Violation

COORDINATOR_SEGMENT_BYTES_MIN: Final = 1 << 14
"""A coordinator writes all that changes at once in one batch, which has to fit into a segment."""

COMPACTED_SEGMENT_BYTES: Final = 1 << 10

BULK: Final = "bulk"
"""Topics whose names contain this have the segments that their settings say."""


class WatchedFollowing(Following):
    """The follower's role."""

    machine: ClassVar[Machine]

    def _append(self, batches: Sequence[RecordBatch], size_bytes: int, wall_ms: int) -> bool:
        is_appended = super()._append(batches, size_bytes, wall_ms)
        if is_appended:
            machine = self.machine
            machine.watcher.appended(machine.id, self.topic_partition, self.leader_epoch, batches)
        return is_appended

    def _append_parts(self, parts: Sequence[memoryview]) -> StorageError | None:
        machine, batches = self.machine, split_batches(b"".join(parts), check=True)
        machine.watcher.appended(machine.id, self.topic_partition, self.leader_epoch, batches)
        return super()._append_parts(parts)

    def journaled(self, part: Part) -> None:
        machine = self.machine
        machine.world.counts["parts of rounds"] += 1
        # A sync may have completed on its thread, before ``flushed`` is called.
        machine.watcher.durable(machine.id, self.topic_partition, self._log)
        machine.watcher.journaled(machine.id, self.topic_partition, part)
        super().journaled(part)

    def end(self) -> None:
        had_ended = self.has_ended
        super().end()
        if not (had_ended or self.is_truncating):
            self.machine.watcher.settled(self.machine.id, self.topic_partition, self._log)

    def _truncate(self, effect: following.TruncateTo | following.StartAt) -> None:
        machine, log = self.machine, self._log
        is_end = isinstance(effect, following.TruncateTo)
        machine.note(f"truncates {self.topic_partition}: {effect}")
        if isinstance(effect, following.StartAt) and effect.missed_removal:
            machine.world.counts["rebuilt replicas"] += 1
            machine.watcher.rebuilding(machine.id, self.topic_partition)
        else:
            offset = effect.offset if is_end else log.log_start_offset
            machine.watcher.truncating(machine.id, log, offset, self.leader_epoch)
        if is_end:
            machine.watcher.diverged(machine.id, log, effect.offset, self.leader_epoch)
        super()._truncate(effect)

    def _truncated(self, error: StorageError | None) -> None:
        machine, log = self.machine, self._log
        machine.watcher.truncated(machine.id, self.topic_partition, log)
        machine.watcher.durable(machine.id, self.topic_partition, log)
        if machine.notice_truncation is not None:
            machine.notice_truncation()
        super()._truncated(error)

    def _report_difference(self, effect: following.CommittedDiffers) -> None:
        raise Violation("LeaderCompleteness", f"{self} has what its leader lacks: {effect}")


class WatchedPartition(Partition):
    """A hosted partition."""

    machine: ClassVar[Machine]

    def __new__(cls, **arguments: Any) -> Any:  # noqa: ANN401 -- passed through
        is_watched = arguments["topic_partition"].topic != REUSED_NAME
        return super().__new__(cls) if is_watched else Partition(**arguments)

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        super().__init__(**arguments)
        self._appending: tuple[Offset, Sequence[RecordBatch]] | None = None
        self._is_announced = False
        self._roll_early()
        self.machine.watcher.log_opened(self.machine.id, self.topic_partition, self.log)

    def reconfigure(self, settings: PartitionSettings) -> None:
        super().reconfigure(settings)
        self._roll_early()

    def _roll_early(self) -> None:
        """Have segments smaller than a topic may set, so that there are several."""
        if BULK in self.topic_partition.topic or self.topic_partition.topic.startswith(
            INTERIM_PREFIX
        ):
            return
        settings = self.machine.settings
        config = replace(
            self.log.config, segment_bytes=settings.segment_bytes, index_interval_bytes=256
        )
        if self.topic_partition.topic in INTERNAL_TOPICS:
            segment_bytes = max(settings.segment_bytes, COORDINATOR_SEGMENT_BYTES_MIN)
            config = replace(config, segment_bytes=segment_bytes)
        elif config.compaction is not None:
            config = replace(config, segment_bytes=COMPACTED_SEGMENT_BYTES)
            # A retry by key may take longer than that, and would be appended twice.
            if settings.producer_expiration_ms is not None and not self.settings.has_key_index:
                config = replace(config, producer_id_expiration_ms=settings.producer_expiration_ms)
        self.log.reconfigure(config)

    # --- The leader ---

    def lead(self, image: PartitionImage, *, broker: IsrMember, serving: frozenset[Any]) -> None:
        self._is_announced = False
        super().lead(image, broker=broker, serving=serving)

    async def restart_at(self, offset: Offset) -> None:
        machine, name = self.machine, self.topic_partition
        machine.watcher.truncating(machine.id, self.log, offset, followed=None)
        machine.watcher.rebuilding(machine.id, name)
        await super().restart_at(offset)
        machine.watcher.truncated(machine.id, name, self.log)
        machine.watcher.durable(machine.id, name, self.log)

    def append(
        self,
        batches: Sequence[RecordBatch],
        *,
        acks: int,
        wall_ms: int | None = None,
        use: Use = Use.RECORDS,
    ) -> Appended:
        stored = batches
        if self.log.config.timestamp_type is TimestampType.LOG_APPEND_TIME:
            wall_ms = self._context.clock.wall_ms() if wall_ms is None else wall_ms
            stored = [with_log_append_time(batch, now_ms=wall_ms) for batch in batches]
        self._appending = self.log.log_end_offset, stored
        try:
            appended = super().append(batches, acks=acks, wall_ms=wall_ms, use=use)
        except SimulatedCrash:
            self._produced()  # it may be all there
            raise
        else:
            if not appended.duplicate:
                self._produced()
                self._stepped()
            return appended
        finally:
            self._appending = None

    def _produced(self) -> None:
        if self._appending is not None:
            base_offset, batches = self._appending
            self._appending = None
            machine, epoch = self.machine, self.leader.leader_epoch
            for batch in batches:
                machine.watcher.produced(
                    machine.id, self.topic_partition, epoch, base_offset, batch
                )
                base_offset = Offset(base_offset + batch.header.last_offset_delta + 1)

    def _step(self, leader: leading.PartitionLeader, event: leading.Input, now_ms: int) -> None:
        if not self._is_announced:
            self._is_announced = True
            machine = self.machine
            machine.note(f"leads {self.topic_partition} in epoch {leader.leader_epoch}")
            machine.watcher.leads(machine.id, self.topic_partition, leader, self.log)
        super()._step(leader, event, now_ms)
        self._stepped()

    def _stepped(self) -> None:
        if self.leadership is not None:
            machine = self.machine
            machine.watcher.leader_stepped(
                machine.id, self.topic_partition, self.leadership, self.log
            )

    def _perform(self, leader: leading.PartitionLeader, effects: list[leading.Effect]) -> None:
        self._produced()
        self._stepped()
        machine = self.machine
        for effect in effects:
            match effect:
                case leading.AdvanceLowWatermark():
                    low_watermark = effect.low_watermark
                    if self.archive is not None:  # the log's start may be later
                        low_watermark = min(low_watermark, self.start_offset)
                    machine.watcher.deleted(self.topic_partition, low_watermark)
                case leading.ProposeIsr():
                    machine.proposes(
                        self.topic_partition, [each.broker_id for each in effect.members]
                    )
        super()._perform(leader, effects)

    def delete_records_before(self, offset: Offset) -> RemovedSegments:
        watcher = self.machine.watcher
        has_ttl = self.is_leader and self.settings.key_ttl_ms is not None
        if has_ttl and watcher.expiring(self.log, offset):
            self.machine.world.counts["keys expired on demand"] += 1
            watcher.expired(self.topic_partition, offset)
        return super().delete_records_before(offset)

    # --- The disk ---

    def flushed(self, durable_end_offset: Offset) -> None:
        machine = self.machine
        if not self.is_truncating:  # else some of it is about to go
            machine.watcher.durable(machine.id, self.topic_partition, self.log)
        super().flushed(durable_end_offset)

    def journaled(self, leader: leading.PartitionLeader, durable_end_offset: Offset) -> None:
        if leader is self.leadership:
            self.machine.watcher.durable(self.machine.id, self.topic_partition, self.log)
        super().journaled(leader, durable_end_offset)


def watched(machine: Machine) -> type[Partition]:
    """Return the class of the partitions of a machine, with the faults that are planted in it."""
    machinery = machine.machinery
    role = type(
        "Following",
        (machinery.following or WatchedFollowing,),
        {"machine": machine, "follower_type": machinery.follower},
    )
    return type(
        "Partition",
        (machinery.partition or WatchedPartition,),
        {"machine": machine, "leader_type": machinery.leader, "following_type": role},
    )


class WatchedRetention(LogRetention):
    """Tells the watcher which records expire."""

    machine: Machine

    def retain(self, plan: RetentionPlan, *, wall_ms: int) -> RemovedSegments | None:
        if plan.log.topic_partition.topic == REUSED_NAME:
            return super().retain(plan, wall_ms=wall_ms)
        start_offset = plan.log.log_start_offset
        end_offset = min(plan.log_start_offset, plan.log.log_end_offset)
        is_lost = self.machine.watcher.expiring(plan.log, end_offset)
        try:
            return super().retain(plan, wall_ms=wall_ms)
        finally:
            if plan.log.log_start_offset > start_offset:
                self.machine.world.counts["expired segments"] += 1
                if is_lost:
                    self.machine.watcher.expired(
                        plan.log.topic_partition, plan.log.log_start_offset
                    )


class WatchedKeptDirectories(KeptDirectories):
    """Tells the watcher which truncated records are kept."""

    machine: Machine

    def keep_end(self, *arguments: Any, **named: Any) -> KeptRecords:  # noqa: ANN401
        kept, log = super().keep_end(*arguments, **named), arguments[0]
        if log.topic_partition.topic != REUSED_NAME:
            is_reported = truncated_partition(kept.directory.name) is not None
            self.machine.watcher.kept(self.machine.id, log.topic_partition, is_reported=is_reported)
        return kept


class WatchedLogs(LogManager):
    """The logs of a simulated broker."""

    retention_type = WatchedRetention
    kept_type = WatchedKeptDirectories
    machine: Machine

    def watch(self, machine: Machine) -> None:
        """Report to the watcher of this machine."""
        assert isinstance(self.retention, WatchedRetention)
        assert isinstance(self.kept, WatchedKeptDirectories)
        self.machine = self.retention.machine = self.kept.machine = machine

    def open_all(self, *arguments: Any, **named: Any) -> OpeningReport:  # noqa: ANN401
        report = super().open_all(*arguments, **named)
        replayed = [log for log in self.logs.values() if log.recovery.replayed_bytes]
        self.machine.world.counts["replayed logs"] += len(replayed)
        if report.journal_damage is not None and not self.machine.has_wrong_files:
            raise Violation("DurableSurvives", f"broker {self.machine.id}: {report.journal_damage}")
        # One that is missing may have been given up; the next image says whether it is ours.
        self._expect_sound(
            {tp: error for tp, error in self.offline.items() if tp not in self.missing}
        )
        return report

    def create_all(
        self, wanted: Sequence[NewLog], *, wall_ms: int
    ) -> list[PartitionLog | StorageError]:
        made = super().create_all(wanted, wall_ms=wall_ms)
        pairs = zip(wanted, made, strict=True)
        self._expect_sound(
            {new.topic_partition: log for new, log in pairs if isinstance(log, StorageError)}
        )
        return made

    def _expect_sound(self, failed: Mapping[TopicPartition, StorageError]) -> None:
        machine = self.machine
        if failed and not (machine.has_wrong_files or machine.disk_was_hurt):
            raise Violation("DurableSurvives", f"broker {machine.id} cannot use {failed}")

    def delete(self, topic_partition: TopicPartition, *, now_ms: int) -> None:
        self._dropped(topic_partition)
        super().delete(topic_partition, now_ms=now_ms)

    def set_aside(self, topic_partition: TopicPartition) -> Path:
        self._dropped(topic_partition)
        return super().set_aside(topic_partition)

    def replace_damaged(self, topic_partition: TopicPartition) -> Path:
        self._dropped(topic_partition)
        return super().replace_damaged(topic_partition)

    def _dropped(self, topic_partition: TopicPartition) -> None:
        self.machine.watcher.dropped(self.machine.id, topic_partition)
