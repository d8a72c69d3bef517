"""Checks what followers report about the records that they truncate, in both directions.

====================  ===========================================================================
``LossIsReported``    a follower keeps the committed records that it truncates. It also reports
                      them, unless a clean election chose a replica whose disk had lost them
``NoFalseLossAlarm``  it reports records only if they were committed, precede an unclean election,
                      or may have been acknowledged with ``acks=1`` or from the page cache
====================  ===========================================================================
"""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass

from ottla.common.record.batch import RecordBatch
from ottla.model.ids import BrokerId, LeaderEpoch, Offset, TopicPartition
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.storage.log.log import PartitionLog
from simulation.checks.ledger import Ledger
from simulation.world import Violation

_Ends = dict[LeaderEpoch, int]
"""Where records of some kind end, by the epoch in which they were written."""


@dataclass(slots=True, kw_only=True)
class _Truncation:
    offset: Offset
    must_keep: bool
    must_report: bool
    may_report: bool
    is_kept: bool = False
    is_reported: bool = False


class LossReports:
    """Knows what any leader has committed, even where unclean elections may lose it."""

    def __init__(self) -> None:
        self._committed: dict[TopicPartition, _Ends] = defaultdict(dict)
        self._not_idempotent: dict[TopicPartition, _Ends] = defaultdict(dict)
        self._high_watermarks: dict[tuple[TopicPartition, LeaderEpoch], Offset] = {}
        self._truncations: dict[tuple[BrokerId, TopicPartition], _Truncation] = {}

    def produced(
        self, partition: TopicPartition, epoch: LeaderEpoch, batch: RecordBatch, end_offset: int
    ) -> None:
        """Learn of a batch that a leader appended."""
        if batch.header.producer_id < 0 and partition.topic not in INTERNAL_TOPICS:
            self._not_idempotent[partition][epoch] = end_offset

    def committed(self, log: PartitionLog, epoch: LeaderEpoch, high_watermark: Offset) -> None:
        """Learn the high watermark of the leader of ``epoch``."""
        key = log.topic_partition, epoch
        if high_watermark > self._high_watermarks.get(key, 0):
            self._high_watermarks[key] = high_watermark
            ends = self._committed[log.topic_partition]
            for each, offsets in _epochs(log, log.log_start_offset, high_watermark).items():
                ends[each] = max(ends.get(each, 0), offsets.stop)

    def diverged(
        self,
        broker: BrokerId,
        ledger: Ledger,
        log: PartitionLog,
        offset: Offset,
        followed: LeaderEpoch,
    ) -> None:
        """Learn that a follower is about to truncate the end of its log."""
        assert ledger.image is not None, ledger
        partition = log.topic_partition
        removed = _epochs(log, max(offset, log.log_start_offset), log.log_end_offset)
        is_committed = _has_any(removed, self._committed[partition])
        is_lost = is_committed and not ledger.is_left_behind(broker, followed)
        is_unclean = any(epoch < ledger.image.unclean_epoch for epoch in removed)
        self._truncations[broker, partition] = _Truncation(
            offset=offset,
            must_keep=is_lost,
            must_report=is_lost and (is_unclean or not ledger.lost_below),
            may_report=is_committed
            or is_unclean
            or ledger.write_caching
            or _has_any(removed, self._not_idempotent[partition]),
        )

    def kept(self, broker: BrokerId, partition: TopicPartition, *, is_reported: bool) -> None:
        """Check the copy that a follower has made before its truncation."""
        if (truncation := self._truncations.get((broker, partition))) is None:
            return  # A leader begins anew at the end of the archive.
        truncation.is_kept, truncation.is_reported = True, is_reported
        if is_reported and not truncation.may_report:
            raise Violation(
                "NoFalseLossAlarm",
                f"broker {broker} reports {partition} from {truncation.offset} on, although "
                "these records cannot have been acknowledged",
            )

    def truncated(self, broker: BrokerId, log: PartitionLog) -> None:
        """Check a truncation that has ended, or failed."""
        truncation = self._truncations.pop((broker, log.topic_partition), None)
        if truncation is None or log.log_end_offset > truncation.offset:
            return
        if (truncation.must_keep and not truncation.is_kept) or (
            truncation.must_report and not truncation.is_reported
        ):
            raise Violation(
                "LossIsReported",
                f"broker {broker} truncated committed records of {log.topic_partition}: "
                f"{truncation}",
            )

    def opened(self, broker: BrokerId, partition: TopicPartition) -> None:
        """Forget a truncation that a crash has interrupted."""
        self._truncations.pop((broker, partition), None)


def _epochs(log: PartitionLog, start_offset: int, end_offset: int) -> dict[LeaderEpoch, range]:
    """Return the offsets that each epoch has within a range of the log."""
    found = {}
    for epoch, first_offset in reversed(log.leader_epochs.entries):
        if offsets := range(max(first_offset, start_offset), end_offset):
            found[epoch], end_offset = offsets, offsets.start
    return found


def _has_any(epochs: Mapping[LeaderEpoch, range], ends: _Ends) -> bool:
    return any(offsets.start < ends.get(epoch, 0) for epoch, offsets in epochs.items())
