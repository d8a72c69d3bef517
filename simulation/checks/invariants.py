"""The invariants of a simulated cluster, each checked where it could be violated.

Most names come from the published models of the same protocols (the Raft paper, and the TLA+ models
of Kafka's replication and of KIP-966).

=============================  ===================================================================
``ElectionSafety``             a Raft term has one leader
``OneLeaderPerEpoch``          a leader epoch has one leader
``MetadataLogMatching``        all nodes apply the same entry at the same index
``LeaderInIsr``                a leader is in sync
``SomebodyMayLead``            at least one replica is in sync or eligible
``EligibleOnlyBelowMinIsr``    no replica is eligible while ``min.insync.replicas`` are in sync
``LeaderCompleteness``         a new leader has every record that was ever committed
``EpochsOfTheFollowed``        a follower replicates no batch with a later epoch than its leader's
``ReplicationQuorumSuperset``  the leader waits for every replica that the controller considers in
                               sync
``CommittedIsWritten``         every record below a high watermark was written by the leader of
                               its epoch
``CommittedIsKept``            no follower truncates committed records, except an out-of-sync one
                               under a deposed leader
``AcknowledgedIsDurable``      a record acknowledged with ``acks=all`` is synced on all in-sync
                               replicas, and on at least ``min.insync.replicas``
``AcknowledgedIsReadable``     a record that the only replica acknowledges with ``acks=1`` is
                               below the high watermark
``DeletedIsGone``              no leader has records whose deletion was acknowledged
``ShownHighWatermarkRises``    no consumer sees a high watermark decrease, even after an election
``DurableSurvives``            synced records survive recovery
``RoundsAreApplied``           a follower's log has every round that it acknowledged before it
                               takes another role
``BrokerKeepsRunning``         a broker stops, or takes its data directory offline, only if its
                               disk failed
=============================  ===================================================================
"""

from collections.abc import Collection, Sequence
from typing import Final
from zlib import crc32

from ottla.common.record.batch import RecordBatch
from ottla.controller.raft.consensus import Role, RoleChanged
from ottla.model.ids import NO_BROKER, BrokerId, LeaderEpoch, MetadataOffset, Offset, TopicPartition
from ottla.model.image import ClusterImage, PartitionImage, TopicImage
from ottla.replication.leader import PartitionLeader
from ottla.storage.journal.entries import Part
from ottla.storage.log.log import PartitionLog
from simulation.checks.archives import Archives
from simulation.checks.demotions import Demotions
from simulation.checks.ledger import Ledger
from simulation.checks.lifetimes import Lifetimes
from simulation.checks.loss_reports import LossReports
from simulation.checks.watcher import REUSED_NAME
from simulation.workloads.clients.values import values_of
from simulation.world import Violation

MIN_INSYNC_KEY: Final = "min.insync.replicas"
CLEANUP_POLICY_KEY: Final = "cleanup.policy"
WRITE_CACHING_KEY: Final = "write.caching"
UNCLEAN_KEY: Final = "unclean.leader.election.enable"


class Invariants:
    """Looks on, and raises :exc:`Violation`. Implements :class:`~.watcher.Watcher`."""

    def __init__(
        self, archives: Archives | None = None, lifetimes: Lifetimes | None = None
    ) -> None:
        """Know of nothing; ``archives`` are those of a cluster with a store."""
        self.archives: Final = archives
        self._lifetimes = lifetimes
        self.demotions: Final = Demotions()
        self._losses: Final = LossReports()
        self.ledgers: dict[TopicPartition, Ledger] = {}
        self.image = ClusterImage(cluster_id="")
        """The newest image that any broker has."""
        self._raft_leaders: dict[int, BrokerId] = {}
        self._entries: dict[MetadataOffset, int] = {}
        self._wiped_incarnations: dict[BrokerId, bytes] = {}

    def ledger(self, topic_partition: TopicPartition) -> Ledger:
        """Return what is known of a partition."""
        ledger = self.ledgers.get(topic_partition)
        if ledger is None:
            ledger = self.ledgers[topic_partition] = Ledger(topic_partition)
        return ledger

    # --- The metadata quorum ---

    def raft_role(self, broker: BrokerId, change: RoleChanged) -> None:
        """One leader a term."""
        if change.role is Role.LEADER:
            leader = self._raft_leaders.setdefault(change.term, broker)
            if leader != broker:
                raise Violation("ElectionSafety", f"{broker} and {leader} lead term {change.term}")

    def metadata_applied(
        self, broker: BrokerId, index: MetadataOffset, entry: bytes, image: ClusterImage
    ) -> None:
        """One entry at an index, and what the newest one makes of the partitions."""
        checksum = crc32(entry)
        known = self._entries.setdefault(index, checksum)
        if known != checksum:
            raise Violation("MetadataLogMatching", f"broker {broker} has another entry at {index}")
        if index > self.image.metadata_offset:
            for name, topic in image.topics.items():
                if self.image.topics.get(name) is not topic and name != REUSED_NAME:
                    for number, partition in enumerate(topic.partitions):
                        self._partition_changed(topic, number, partition)
            self._note_erasures(image)
            self.demotions.image_changed(self.image, image)
            if self.archives is not None:
                self.archives.image_changed(self.image, image, self.ledgers)
            if self._lifetimes is not None:
                self._lifetimes.image_changed(image)
            self.image = image

    def _note_erasures(self, image: ClusterImage) -> None:
        for erasure in image.erasures[len(self.image.erasures) :]:
            for reach in erasure.topics:
                for each in reach.partitions:
                    self.ledger(TopicPartition(reach.name, each.partition)).is_erased = True

    def _partition_changed(self, topic: TopicImage, number: int, partition: PartitionImage) -> None:
        ledger = self.ledger(TopicPartition(topic.name, number))
        in_sync, eligible = partition.in_sync_replicas, partition.eligible_leader_replicas
        if partition.leader != NO_BROKER and partition.leader not in in_sync:
            raise Violation("LeaderInIsr", f"{ledger.topic_partition}: {partition}")
        if not in_sync and not eligible and not ledger.has_lost_holders:
            raise Violation("SomebodyMayLead", f"{ledger.topic_partition}: {partition}")
        needed = partition.min_insync_needed(int(topic.configs.get(MIN_INSYNC_KEY, "1")))
        ledger.min_insync_needed = needed
        ledger.write_caching = topic.configs.get(WRITE_CACHING_KEY) == "true"
        ledger.is_compacted |= topic.configs.get(CLEANUP_POLICY_KEY) == "compact"
        ledger.is_unclean = topic.configs.get(UNCLEAN_KEY) == "true"
        if eligible and len(in_sync) >= needed:
            raise Violation("EligibleOnlyBelowMinIsr", f"{ledger.topic_partition}: {partition}")
        if ledger.image is None:
            ledger.lossy.update(filter(self._is_wiped_unnoticed, partition.replicas))
        if partition is not ledger.image:
            ledger.proposed.clear()
        ledger.image = partition

    def _is_wiped_unnoticed(self, broker: BrokerId) -> bool:
        known = self.image.brokers.get(broker)
        return known is not None and self._wiped_incarnations.get(broker) == known.incarnation_id

    # --- Logs ---

    def log_opened(
        self, broker: BrokerId, topic_partition: TopicPartition, log: PartitionLog
    ) -> None:
        """What was durable is still there."""
        self._losses.opened(broker, topic_partition)
        ledger = self.ledger(topic_partition)
        ledger.opened(broker, log)
        ledger.journaled.pop(broker, None)
        if broker in ledger.lossy:
            ledger.lossy.discard(broker)
            ledger.lost_below[broker] = ledger.committed_end
            ledger.destroyed_end[broker] = ledger.durable.get(broker, Offset(0))
            ledger.durable[broker] = Offset(0)
        durable = ledger.durable.get(broker, Offset(0))
        if log.log_end_offset < durable:
            raise Violation("DurableSurvives", f"broker {broker}: {log}, {durable} was durable")
        noted_end, epoch = ledger.last_durable.pop(broker, (None, None))
        found = log.leader_epochs.epoch_at(Offset(durable - 1))
        if noted_end == durable and None not in {epoch, found} and found != epoch:
            what = f"offset {durable - 1} was durable in epoch {epoch}, and is of epoch {found}"
            raise Violation("DurableSurvives", f"broker {broker}: {log}, {what}")
        end_offset = log.log_end_offset if ledger.write_caching else log.recovery_point
        ledger.durable[broker] = max(durable, end_offset)

    def dropped(self, broker: BrokerId, topic_partition: TopicPartition) -> None:
        """Expect nothing of a log that was given up."""
        ledger = self.ledgers.get(topic_partition)  # none: a name that only a damaged file has
        if ledger is not None:
            ledger.durable.pop(broker, None)

    def wiped(self, broker: BrokerId) -> None:
        """Expect nothing of a broker that got an empty disk, or lost what it had not synced."""
        if broker in self.image.brokers:  # It may still be given new partitions.
            self._wiped_incarnations[broker] = self.image.brokers[broker].incarnation_id
        for ledger in self.ledgers.values():
            ledger.lossy.add(broker)

    def got_wrong_files(self, broker: BrokerId) -> None:
        """Expect nothing of a broker whose files were changed.

        An older copy has records that were deleted since, and hides only those of which the
        metadata log has the deletion.
        """
        self.wiped(broker)
        for ledger in self.ledgers.values():
            recorded = 0 if ledger.image is None else ledger.image.deleted_before
            ledger.low_watermark = min(ledger.low_watermark, Offset(recorded))

    def appended(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        leader_epoch: LeaderEpoch,
        batches: Sequence[RecordBatch],
    ) -> None:
        """What a follower copies is what a leader wrote, in the leader's epoch or before."""
        ledger = self.ledger(topic_partition)
        for batch in batches:
            header = batch.header
            epoch = header.partition_leader_epoch
            if epoch > leader_epoch:
                raise Violation("EpochsOfTheFollowed", f"{batch} from a leader of {leader_epoch}")
            ledger.copy(broker, batch)
        self._held(ledger, broker, batches[-1].header.next_offset)

    def produced(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        leader_epoch: LeaderEpoch,
        base_offset: Offset,
        batch: RecordBatch,
    ) -> None:
        """A leader writes a batch once at an offset."""
        next_offset = base_offset + batch.header.last_offset_delta + 1
        ledger = self.ledger(topic_partition)
        ledger.write(broker, base_offset, leader_epoch, next_offset, batch)
        self._held(ledger, broker, next_offset)
        self._losses.produced(topic_partition, leader_epoch, batch, next_offset)
        if self.archives is not None and ledger.image and ledger.image.leader_epoch == leader_epoch:
            self.archives.appends(topic_partition, base_offset)

    def _held(self, ledger: Ledger, broker: BrokerId, end_offset: int) -> None:
        """With write caching, count what is in the page cache as if it were on the disk."""
        if ledger.write_caching:
            ledger.durable[broker] = Offset(end_offset)

    def truncating(
        self, broker: BrokerId, log: PartitionLog, offset: Offset, followed: LeaderEpoch | None
    ) -> None:
        """Nothing that is committed is cut off."""
        ledger = self.ledger(log.topic_partition)
        is_left_behind = followed is not None and ledger.is_left_behind(broker, followed)
        if ledger.would_lose(log, offset) and not is_left_behind:
            raise Violation(
                "CommittedIsKept",
                f"broker {broker} cuts {log.topic_partition} to {offset}, and everything below "
                f"{ledger.committed_end} is committed",
            )
        # It may die in the midst of it.
        ledger.durable[broker] = min(ledger.durable.get(broker, Offset(0)), offset)

    def diverged(
        self, broker: BrokerId, log: PartitionLog, offset: Offset, followed: LeaderEpoch
    ) -> None:
        """Know what a follower must keep and report."""
        self._losses.diverged(broker, self.ledger(log.topic_partition), log, offset, followed)

    def kept(self, broker: BrokerId, topic_partition: TopicPartition, *, is_reported: bool) -> None:
        """No alarm of loss is false."""
        self._losses.kept(broker, topic_partition, is_reported=is_reported)

    def rebuilding(self, broker: BrokerId, topic_partition: TopicPartition) -> None:
        """Expect nothing of what a follower had."""
        self.ledger(topic_partition).durable[broker] = Offset(0)

    def expiring(self, log: PartitionLog, log_start_offset: Offset) -> bool:
        """Let the archive, or else the partition's workload, check what retention deletes."""
        ledger = self.ledger(log.topic_partition)
        if self.archives is not None and self.archives.has(ledger, log, log_start_offset):
            return False
        if self._lifetimes is not None:
            self._lifetimes.check_start(ledger, log_start_offset, str(log))
        if ledger.before_expiry is not None:
            batches = ledger.originals(log, log_start_offset)
            ledger.before_expiry((each for batch in batches for each in values_of(batch)), str(log))
        return True

    def deletion_acknowledged(
        self, name: TopicPartition, offset: Offset, epoch: LeaderEpoch
    ) -> None:
        """Let the archive know."""
        if self.archives is not None:
            self.archives.deletion_acknowledged(name, offset, epoch)

    def out_of_range(self, name: TopicPartition, offset: Offset, start_offset: Offset) -> None:
        """A fetch is out of range only for offsets that were deleted."""
        if self.archives is not None:
            self.archives.out_of_range(self.ledger(name), offset, start_offset)

    def expired(self, topic_partition: TopicPartition, log_start_offset: Offset) -> None:
        """Check that only committed records expire, and note that no replica needs to keep them."""
        ledger = self.ledger(topic_partition)
        if log_start_offset > ledger.committed_end and not ledger.is_unclean:
            raise Violation(
                "CommittedIsWritten",
                f"{topic_partition} expired below {log_start_offset}, and only what is below "
                f"{ledger.committed_end} is committed",
            )
        ledger.deleted(log_start_offset)

    def verified(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        log: PartitionLog,
        batches: Sequence[RecordBatch],
    ) -> None:
        """A compacted replica means the same as the log never compacted; none lacks young data."""
        ledger = self.ledger(topic_partition)
        ledger.check_table(broker, log, batches)
        if self._lifetimes is not None:
            self._lifetimes.check_start(ledger, log.log_start_offset, f"{log} on broker {broker}")
            if ledger.is_compacted and not ledger.is_erased and ledger.is_whole(log):
                self._lifetimes.check_compaction(ledger, broker, batches)

    def truncated(
        self, broker: BrokerId, topic_partition: TopicPartition, log: PartitionLog
    ) -> None:
        """Check the end of a log that was truncated."""
        self._losses.truncated(broker, log)
        ledger = self.ledger(topic_partition)
        ledger.opened(broker, log)
        ledger.journaled.pop(broker, None)
        self._held(ledger, broker, log.log_end_offset)  # later, if it starts at the leader's start

    def durable(self, broker: BrokerId, topic_partition: TopicPartition, log: PartitionLog) -> None:
        """Know what is safe."""
        ledger = self.ledger(topic_partition)
        end_offset = log.durable_end_offset
        if not ledger.write_caching and end_offset >= ledger.journaled.get(broker, 0):
            ledger.durable[broker] = end_offset
            epoch = log.leader_epochs.epoch_at(Offset(end_offset - 1))
            ledger.last_durable[broker] = end_offset, epoch

    def journaled(self, broker: BrokerId, topic_partition: TopicPartition, part: Part) -> None:
        """Know what is safe in the journal alone; replay cannot bridge a gap before it."""
        ledger = self.ledger(topic_partition)
        if ledger.write_caching:
            return
        if (durable := ledger.durable.get(broker, 0)) < part.base_offset:
            raise Violation(
                "AcknowledgedIsDurable",
                f"broker {broker} acknowledges a round of {topic_partition} from "
                f"{part.base_offset}, but its log is durable only below {durable}",
            )
        ledger.durable[broker] = ledger.journaled[broker] = end_offset = Offset(part.end_offset)
        ledger.last_durable[broker] = end_offset, LeaderEpoch(part.last_epoch)

    def settled(self, broker: BrokerId, topic_partition: TopicPartition, log: PartitionLog) -> None:
        """What a follower has journaled is in its log before it takes another role."""
        journaled = self.ledger(topic_partition).journaled.get(broker, 0)
        if log.log_end_offset < journaled:
            raise Violation(
                "RoundsAreApplied", f"broker {broker}: {log}, {journaled} was journaled"
            )

    def proposed(self, topic_partition: TopicPartition, members: Collection[BrokerId]) -> None:
        """Know who may be in sync soon."""
        self.ledger(topic_partition).proposed.update(members)

    # --- Leaders ---

    def leads(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        leader: PartitionLeader,
        log: PartitionLog,
    ) -> None:
        """One leader an epoch, and it has everything that is committed."""
        ledger = self.ledger(topic_partition)
        epoch = leader.leader_epoch
        other = ledger.leaders.setdefault(epoch, broker)
        if other != broker:
            raise Violation(
                "OneLeaderPerEpoch", f"{broker} and {other} lead {topic_partition} in {epoch}"
            )
        is_newest = ledger.image is None or epoch >= ledger.image.leader_epoch
        if is_newest and not ledger.has_committed(log):
            raise Violation(
                "LeaderCompleteness",
                f"broker {broker} leads {topic_partition} in epoch {epoch} with {log}, and "
                f"everything below {ledger.committed_end} is committed",
            )

        if is_newest and self.archives is not None:
            self.archives.appends(topic_partition, log.log_end_offset)
        if is_newest and log.log_start_offset < ledger.low_watermark:
            raise Violation(
                "DeletedIsGone",
                f"broker {broker} leads {topic_partition} in epoch {epoch} with {log}, and "
                f"everything below {ledger.low_watermark} was deleted",
            )

    def deleted(self, topic_partition: TopicPartition, low_watermark: Offset) -> None:
        """What was deleted does not come back."""
        ledger = self.ledger(topic_partition)
        if not ledger.is_unclean:
            ledger.low_watermark = max(ledger.low_watermark, low_watermark)

    def leader_stepped(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        leader: PartitionLeader,
        log: PartitionLog,
    ) -> None:
        """Compute what is committed; every replica that may be elected counts."""
        ledger = self.ledger(topic_partition)
        self._losses.committed(log, leader.leader_epoch, leader.high_watermark)
        if leader.high_watermark > ledger.committed_end and not ledger.is_unclean:
            ledger.commit(log, leader.high_watermark)
        image = ledger.image
        if image is None or image.leader_epoch != leader.leader_epoch or image.leader != broker:
            return
        missing = set(image.in_sync_replicas) - leader.isr
        if missing:
            statistics = leader.statistics()
            if not missing <= (statistics.proposed_isr or frozenset()):
                raise Violation(
                    "ReplicationQuorumSuperset",
                    f"the controller has {missing} in sync for {topic_partition}, and {leader} "
                    "does not count them",
                )

    def acknowledging(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        end_offset: Offset,
    ) -> None:
        """What is acknowledged to all is on the disks of all that are in sync, and of enough."""
        ledger = self.ledger(topic_partition)
        image = ledger.image
        if image is None or ledger.is_unclean or topic_partition.topic not in self.image.topics:
            return
        holders = {replica for replica, end in ledger.durable.items() if end >= end_offset}
        needed = ledger.min_insync_needed
        lacking = set(image.in_sync_replicas) - holders
        holders |= {replica for replica, end in ledger.destroyed_end.items() if end >= end_offset}
        if lacking or len(holders) < needed:
            raise Violation(
                "AcknowledgedIsDurable",
                f"broker {broker} acknowledges {topic_partition} below {end_offset}; durable "
                f"are {ledger.durable}, in sync {image.in_sync_replicas}, {needed} needed",
            )

    def acknowledging_alone(self, topic_partition: TopicPartition, end_offset: Offset) -> None:
        """What the only replica acknowledges can be read at once."""
        committed_end = self.ledger(topic_partition).committed_end
        if committed_end < end_offset:
            raise Violation(
                "AcknowledgedIsReadable",
                f"the only replica of {topic_partition} acknowledges below {end_offset}, and its "
                f"high watermark is {committed_end}",
            )

    def showing(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        leader_epoch: LeaderEpoch,
        high_watermark: Offset,
    ) -> None:
        """No reader sees the high watermark go back."""
        if self.ledger(topic_partition).is_unclean:
            return
        shown = self.ledger(topic_partition).shown
        lowest, highest = shown.get(leader_epoch, (high_watermark, high_watermark))
        if high_watermark < highest:
            raise Violation(
                "ShownHighWatermarkRises",
                f"broker {broker} showed {highest} and then {high_watermark} of {topic_partition}",
            )
        shown[leader_epoch] = (lowest, high_watermark)
        for epoch, (low, high) in shown.items():
            earlier_higher = epoch < leader_epoch and high > high_watermark
            later_lower = epoch > leader_epoch and low < high_watermark
            if earlier_higher or later_lower:
                raise Violation(
                    "ShownHighWatermarkRises",
                    f"{topic_partition}: epoch {leader_epoch} shows {high_watermark}, and epoch "
                    f"{epoch} has shown {low} to {high}",
                )
