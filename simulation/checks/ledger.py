"""Records every batch written to a partition, its leader, and how much of the log is committed.

*Log matching* is checked batch by batch: in one leader epoch, an offset gets only one batch, always
after the same predecessor. By induction, two logs that have the same epoch at the same offset are
equal up to there. So all other checks can compare epochs instead of contents.

Compaction rewrites batches, so the ledger keeps the original batches of a compacted partition. A
replica's batch may lack records of the original, but the replica as a whole must have the same
:class:`~.table.Table`.

=========================  =======================================================================
``LogMatching``            two logs with the same epoch at an offset are equal up to that offset
``CompactedMeansTheSame``  a compacted replica has the same values and open transactions as the
                           uncompacted log
=========================  =======================================================================
"""

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from ottla.common.erasing.job_errors import value_without_errors
from ottla.common.record.batch import RecordBatch, with_header
from ottla.common.record.reader import iterate_records
from ottla.model.ids import BrokerId, LeaderEpoch, Offset, TopicPartition
from ottla.model.image import PartitionImage
from ottla.model.replacing import replace
from ottla.model.topic_names import CONSUMER_OFFSETS
from ottla.storage.log.log import PartitionLog
from simulation.checks.table import Table
from simulation.world import Violation

_NOTHING: Final = LeaderEpoch(-1)
"""The epoch that stands for a predecessor that does not exist."""


class Written(NamedTuple):
    """One batch, as an epoch wrote it."""

    crc: int
    next_offset: Offset


class Ledger:
    """One partition."""

    is_erased = False
    """Whether an erasure reaches it. Then :mod:`.erasures` judges which records it has."""

    def __init__(self, topic_partition: TopicPartition) -> None:
        """Know of nothing."""
        self.topic_partition = topic_partition
        self.image: PartitionImage | None = None
        """The partition as of the latest entry of the metadata log that a broker has applied."""
        self.proposed: set[BrokerId] = set()
        """Who may become in sync by proposals under way."""
        self.min_insync_needed = 1
        """How many replicas must be in sync for anything to be committed."""
        self.write_caching = False
        """Whether what is not synced yet counts as well."""
        self.is_compacted = False
        """Whether the topic is or was compacted."""
        self.is_unclean = False
        """Whether elections may lose records. Then none counts as committed."""
        self.before_expiry: Callable[[Iterable[tuple[Offset, bytes]], str], None] | None = None
        """A workload's check of what retention is about to delete, and from where."""
        self.committed_batches: list[RecordBatch] = []
        """The committed log as if nothing had ever been compacted or deleted."""
        self.table = Table()
        self._originals: dict[tuple[int, int], RecordBatch] = {}
        self.leaders: dict[LeaderEpoch, BrokerId] = {}
        self.shown: dict[LeaderEpoch, tuple[Offset, Offset]] = {}
        """The lowest and the highest high watermark that readers saw from each epoch's leader."""
        self.durable: dict[BrokerId, Offset] = {}
        """What each replica is known to have on disk."""
        self.journaled: dict[BrokerId, Offset] = {}
        """Where the last part of a round ended that each follower has journaled."""
        self.last_durable: dict[BrokerId, tuple[Offset, LeaderEpoch | None]] = {}
        """Each replica's last reported durable end, and the epoch of the record before it."""
        self.lossy: set[BrokerId] = set()
        """Who got an empty disk or lost what was not synced, and has not opened the log since."""
        self.lost_below: dict[BrokerId, Offset] = {}
        """What was committed when each replica last opened the log after such a loss."""
        self.destroyed_end: dict[BrokerId, Offset] = {}
        """What was durable on each replica before such a loss: it may have acknowledged that."""
        self.committed_end = Offset(0)
        self.low_watermark = Offset(0)
        """The deletion of everything below was acknowledged."""
        self._written: dict[tuple[int, int], Written] = {}
        self._predecessors: dict[tuple[int, int], LeaderEpoch] = {}
        """The epoch of the batch before, as soon as a log was seen that still had it."""
        self._last_epochs: dict[BrokerId, LeaderEpoch | None] = {}
        """The epoch of each log's last batch; ``None`` if that batch was deleted."""
        self.deleted_to = Offset(0)
        """The deletion of everything below was requested, or has begun."""
        self.archived_to = Offset(0)
        """Replicas need not have what is below."""
        self._committed_starts: list[int] = []
        self._committed_epochs: list[LeaderEpoch] = []

    @property
    def has_lost_holders(self) -> bool:
        """Whether the controller counts on nobody, or only on replicas that have nothing any more.

        See :mod:`simulation.faults.people`.
        """
        image = self.image
        return image is not None and self.lossy.issuperset(
            (*image.in_sync_replicas, *image.eligible_leader_replicas)
        )

    @property
    def holders(self) -> set[BrokerId]:
        """The replicas that the controller counts on and that really have what was committed.

        A replica whose log was shortened stays eligible if no other replica can show the loss.
        """
        assert self.image is not None, self
        counted = {*self.image.in_sync_replicas, *self.image.eligible_leader_replicas}
        return {
            broker
            for broker in counted - self.lossy
            if self.durable.get(broker, 0) >= self.lost_below.get(broker, 0)
        }

    @property
    def _optional_to(self) -> Offset:
        return max(self.deleted_to, self.archived_to)

    # --- Log matching ---

    def opened(self, broker: BrokerId, log: PartitionLog) -> None:
        """Learn what a replica's log ends with."""
        latest = log.leader_epochs.latest
        if latest is not None:
            self._last_epochs[broker] = latest.epoch
        else:
            self._last_epochs[broker] = None if log.log_end_offset else _NOTHING

    def write(
        self, broker: BrokerId, base_offset: int, epoch: int, next_offset: int, batch: RecordBatch
    ) -> None:
        """Learn of a batch that a replica appended."""
        place = (base_offset, epoch)
        written = Written(batch.header.crc, Offset(next_offset))
        known = self._written.setdefault(place, written)
        # What was deleted cannot be compared any more, and is never read again.
        before = self._last_epochs[broker] if base_offset > self._optional_to else None
        known_before = None if before is None else self._predecessors.setdefault(place, before)
        if known != written or known_before != before:
            raise Violation(
                "LogMatching",
                f"broker {broker} has {written} after epoch {before} at offset {base_offset} of "
                f"{self.topic_partition} in epoch {epoch}, another {known} after {known_before}",
            )
        self._last_epochs[broker] = LeaderEpoch(epoch)
        if place not in self._originals:
            header = replace(batch.header, base_offset=base_offset, partition_leader_epoch=epoch)
            self._originals[place] = with_header(header, bytes(batch.records))

    def copy(self, broker: BrokerId, batch: RecordBatch) -> None:
        """Learn of a batch that a follower copied; its leader may have removed records."""
        header = batch.header
        epoch = header.partition_leader_epoch
        original = self._originals.get((header.base_offset, epoch))
        is_rewritten = self.is_compacted or self.is_erased
        if not is_rewritten or (original and original.header.crc == header.crc):
            self.write(broker, header.base_offset, epoch, header.next_offset, batch)
            return
        records = set(iterate_records(batch))
        written = set(iterate_records(original)) if original else set()
        if self.is_erased:
            written |= {each._replace(value=None, headers=()) for each in written}
        if self.is_erased and self.topic_partition.topic == CONSUMER_OFFSETS:
            written |= {it._replace(value=value_without_errors(it.key, it.value)) for it in written}
        if not records <= written:
            raise Violation(
                "LogMatching",
                f"broker {broker} has {records} in {self.topic_partition}, which the leader of "
                f"epoch {epoch} never wrote",
            )
        self._last_epochs[broker] = None

    @property
    def written_batches(self) -> Iterable[RecordBatch]:
        """All batches that any leader wrote, committed or not."""
        return self._originals.values()

    def original(self, base_offset: int, epoch: int) -> RecordBatch:
        """Return the batch that the leader of an epoch wrote at an offset."""
        return self._originals[base_offset, epoch]

    def originals(self, log: PartitionLog, end_offset: Offset) -> Iterator[RecordBatch]:
        """Yield the batches that ``log`` has below ``end_offset``, without reading its files."""
        offset = log.log_start_offset
        while offset < end_offset:
            epoch = log.leader_epochs.epoch_at(offset)
            assert epoch is not None, (log, offset)
            batch = self._originals[offset, epoch]
            yield batch
            offset = Offset(batch.header.next_offset)

    def check_table(
        self, broker: BrokerId, log: PartitionLog, batches: Sequence[RecordBatch]
    ) -> None:
        """Compare the ``batches`` of a compacted replica that has caught up with the originals."""
        if not self.is_compacted or self.is_erased or not self.is_whole(log):
            return
        # A marker's outcome is final before it is committed. After a restart, compaction may
        # already have used it, because a snapshot of the producers has only open transactions.
        committed = [each for each in batches if each.header.base_offset < self.committed_end]
        markers = [each for each in batches[len(committed) :] if each.header.is_control]
        expected = Table([*self.committed_batches, *markers]) if markers else self.table
        if difference := Table([*committed, *markers]).difference(expected):
            raise Violation(
                "CompactedMeansTheSame",
                f"in {self.topic_partition} of broker {broker}, up to {self.committed_end}, "
                f"{difference}",
            )

    # --- What is committed ---

    def deleted(self, offset: Offset) -> None:
        """Note that a client requested the deletion of everything below ``offset``."""
        self.deleted_to = max(self.deleted_to, offset)

    def commit(self, log: PartitionLog, high_watermark: Offset) -> None:
        """Learn that everything in ``log`` below ``high_watermark`` is committed."""
        while self.committed_end < high_watermark:
            offset = self.committed_end
            epoch = log.leader_epochs.epoch_at(offset)
            written = None if epoch is None else self._written.get((offset, epoch))
            if epoch is None or written is None or written.next_offset > log.log_end_offset:
                raise Violation(
                    "CommittedIsWritten",
                    f"{high_watermark} is the high watermark of {self.topic_partition}, and "
                    f"no leader wrote {offset} in epoch {epoch}",
                )
            if not self._committed_epochs or self._committed_epochs[-1] != epoch:
                self._committed_starts.append(offset)
                self._committed_epochs.append(epoch)
            self.committed_end = written.next_offset
            self.committed_batches.append(self._originals[offset, epoch])
            if self.is_compacted:
                self.table.apply(self._originals[offset, epoch])

    def has_committed(self, log: PartitionLog) -> bool:
        """Whether a log has everything that is committed."""
        end = self.committed_end
        if log.log_end_offset < end:
            return end <= self._optional_to
        return end <= log.log_start_offset or log.leader_epochs.epoch_at(
            Offset(end - 1)
        ) == self._epoch_at(end - 1)

    def is_whole(self, log: PartitionLog) -> bool:
        """Whether a log covers all committed offsets, even those that have expired elsewhere."""
        covers = log.log_start_offset == 0 and log.log_end_offset >= self.committed_end
        return covers and self.has_committed(log)

    def would_lose(self, log: PartitionLog, offset: Offset) -> bool:
        """Whether cutting a log to ``offset`` takes away something that is committed."""
        offset = max(offset, self._optional_to)
        if offset >= min(self.committed_end, log.log_end_offset):
            return False
        return log.leader_epochs.epoch_at(offset) == self._epoch_at(offset)

    def is_left_behind(self, broker: BrokerId, leader_epoch: LeaderEpoch) -> bool:
        """Whether a replica is in an epoch that has ended, and the controller does not count on it.

        Its deposed leader may lack records that a later leader has committed without either.
        """
        image = self.image
        assert image is not None, self
        counted = {*image.in_sync_replicas, *image.eligible_leader_replicas, *self.proposed}
        return leader_epoch < image.leader_epoch and broker not in counted

    def _epoch_at(self, offset: int) -> LeaderEpoch:
        return self._committed_epochs[bisect_right(self._committed_starts, offset) - 1]
