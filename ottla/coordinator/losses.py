"""Remembers how many records the groups of one shard have missed.

While a commit lies before its log's start, anyone can see the loss. The next commit would hide it,
so it is stored, in a record of its own per group and partition. That also has the offsets that were
counted last, so that a gap counts once however often it is reported.

A loss ends with its committed offset, with a reset, or a day after it last grew if the group has
moved on. :mod:`ottla.cluster.coordination.coordinator.loss_watch` finds the gaps.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ottla.common.wire.group_records import read_record_value, write_record_key, write_record_value
from ottla.common.wire.missed_records import MissedRecordsKey, MissedRecordsValue, read_missed_key
from ottla.coordinator.effects import Effects, GroupRecord
from ottla.coordinator.offsets import CommittedOffsets
from ottla.coordinator.requests import GroupRequest
from ottla.model.ids import TopicId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.missed_records import MISSED_RECORDS_KEPT_MS, Loss


class Gap(NamedTuple):
    """Offsets that a group cannot read, from one that it has committed."""

    topic_partition: TopicPartition
    topic_id: TopicId
    offsets: range
    is_empty: bool = False
    """They have only markers and aborted records, so their deletion will lose nothing."""


class UpdateLosses(GroupRequest[None], frozen=True, kw_only=True):
    """Count gaps, and forget the losses of partitions that were reset. Only brokers send it."""

    gaps: Sequence[Gap] = ()
    reset: Sequence[TopicPartition] = ()


class Losses:
    """At most one loss per committed offset; :attr:`image` is to be kept current."""

    def __init__(self, offsets: CommittedOffsets) -> None:
        self.image = ClusterImage(cluster_id="")
        self._offsets = offsets
        self._groups: dict[str, dict[TopicPartition, MissedRecordsValue]] = {}

    def get(self, group_id: str, partition: TopicPartition, timestamp_ms: int) -> Loss:
        """Return what is known at that time; an empty loss if nothing is."""
        stored = self._groups.get(group_id, {}).get(partition)
        if stored is None or not self._is_of(partition, stored.topic_id):
            return Loss()
        committed = self._offsets.current(group_id, partition, self.image)
        if committed is None:
            return Loss()
        accounted = range(stored.accounted_start_offset, stored.accounted_end_offset)
        # In either direction, or a loss that a wrong clock has dated would be shown for years.
        if abs(timestamp_ms - stored.timestamp_ms) < MISSED_RECORDS_KEPT_MS:
            return Loss(stored.records, accounted)
        # It is old. It lasts only while the group is still in the gap, which would count again.
        if committed.offset not in accounted:
            return Loss()
        return Loss(0 if stored.is_accounted_empty else stored.records, accounted)

    def of_group(self, group_id: str, timestamp_ms: int) -> dict[TopicPartition, Loss]:
        """Return all that is known of a group at that time."""
        partitions = self._groups.get(group_id, ())
        return {each: self.get(group_id, each, timestamp_ms) for each in partitions}

    def update(self, request: UpdateLosses, timestamp_ms: int, effects: Effects) -> None:
        """Serve the request."""
        for partition in request.reset:
            self._remove(request.group_id, partition, effects)
        for gap in request.gaps:
            has_commit = self._offsets.get(request.group_id, gap.topic_partition) is not None
            if has_commit and self._is_of(gap.topic_partition, gap.topic_id):
                self._add(request.group_id, gap, timestamp_ms, effects)

    def expire(self, group_id: str, timestamp_ms: int, effects: Effects) -> None:
        """Remove the losses of a group that have ended."""
        for partition, loss in self.of_group(group_id, timestamp_ms).items():
            if not loss.accounted:
                self._remove(group_id, partition, effects)

    def replay(self, key: bytes, value: bytes | None) -> None:
        """Take a record of a loss. Raises ``MalformedError``."""
        about = read_missed_key(key)
        partition = TopicPartition(about.topic, about.partition)
        if value is None:
            self._remove(about.group, partition, Effects())
        else:
            stored = read_record_value(MissedRecordsValue, value)
            self._groups.setdefault(about.group, {})[partition] = stored

    def records(self) -> Iterator[GroupRecord]:
        """Yield the records that the log must have; updates may come in between."""
        for group_id in list(self._groups):
            for partition in list(self._groups.get(group_id, ())):
                yield from self._records_of(group_id, partition)

    def _add(self, group_id: str, gap: Gap, timestamp_ms: int, effects: Effects) -> None:
        partition, offsets = gap.topic_partition, gap.offsets
        known = self.get(group_id, partition, timestamp_ms)
        added = known.unaccounted(offsets.start, offsets.stop)
        if not added:
            return
        # Nothing more was missed, so the day of the earlier loss does not begin again.
        if gap.is_empty and known.records:
            timestamp_ms = self._groups[group_id][partition].timestamp_ms
        self._groups.setdefault(group_id, {})[partition] = MissedRecordsValue(
            topic_id=gap.topic_id,
            records=known.records + (0 if gap.is_empty else added),
            accounted_start_offset=offsets.start,
            accounted_end_offset=offsets.stop,
            is_accounted_empty=gap.is_empty,
            timestamp_ms=timestamp_ms,
        )
        effects.records += self._records_of(group_id, partition)

    def _remove(self, group_id: str, partition: TopicPartition, effects: Effects) -> None:
        if self._groups.get(group_id, {}).pop(partition, None) is not None:
            if not self._groups[group_id]:
                del self._groups[group_id]
            effects.records += self._records_of(group_id, partition)

    def _records_of(self, group_id: str, partition: TopicPartition) -> list[GroupRecord]:
        key = MissedRecordsKey(group=group_id, topic=partition.topic, partition=partition.partition)
        stored = self._groups.get(group_id, {}).get(partition)
        value = None if stored is None else write_record_value(stored)
        return [GroupRecord(write_record_key(key), value)]

    def _is_of(self, partition: TopicPartition, topic_id: object) -> bool:
        topic = self.image.topics.get(partition.topic)
        return topic is not None and topic.topic_id == topic_id
