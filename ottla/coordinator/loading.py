"""Restores a shard from its log.

Records are replayed in order. Records with the same key replace each other, and different keys may
come in any order (see :meth:`~ottla.coordinator.shard.GroupShard.live_records`). So offsets may
precede their group, and groups that have only offsets are created at the end. A classic group is a
single record, of which the last one applies.

The log has a classic group and a consumer group with the same id only if a conversion was too large
for one batch, and was interrupted. The classic record is then complete, and the others may not be.
So the classic group is kept if it has members.
"""

from struct import Struct
from typing import Final

from ottla.common.wire.group_records import (
    VALUE_CLASSES,
    ConsumerGroupCurrentMemberAssignmentKey,
    ConsumerGroupMemberMetadataKey,
    ConsumerGroupMetadataKey,
    ConsumerGroupPartitionMetadataKey,
    ConsumerGroupRegularExpressionKey,
    ConsumerGroupTargetAssignmentMemberKey,
    ConsumerGroupTargetAssignmentMetadataKey,
    GroupMetadataKey,
    LegacyOffsetCommitKey,
    OffsetCommitKey,
    read_record_key,
    read_record_value,
)
from ottla.coordinator.effects import Effects, GroupRecord
from ottla.coordinator.group_table import GroupTable
from ottla.coordinator.offsets import CommittedOffsets, OffsetsByPartition
from ottla.coordinator.records import (
    StoredGroup,
    is_usual,
    read_group,
    read_offset,
    read_offset_names,
    split_offset_key,
)
from ottla.coordinator.share.loading import ShareLoading
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.transactions import ProducerIdentity

_PARTITION_AT: Final = -4
"""In the key of a commit, from its end."""
_read_partition: Final = Struct(">i").unpack_from

ConsumerGroupKey = (
    ConsumerGroupMetadataKey
    | ConsumerGroupPartitionMetadataKey
    | ConsumerGroupMemberMetadataKey
    | ConsumerGroupTargetAssignmentMetadataKey
    | ConsumerGroupTargetAssignmentMemberKey
    | ConsumerGroupCurrentMemberAssignmentKey
    | ConsumerGroupRegularExpressionKey
)


class ShardLoading:
    """Reads records into a shard's groups and offsets."""

    def __init__(self, groups: GroupTable, offsets: CommittedOffsets) -> None:
        """Begin with a log of which nothing has been read."""
        self.shares: Final = ShareLoading()
        self._groups = groups
        self._offsets = offsets
        self._classic: dict[str, tuple[GroupRecord, StoredGroup]] = {}
        self._partitions: dict[bytes, OffsetsByPartition] = {}
        """Where the offsets of a group and a topic go, by what their keys begin with."""

    def replay(self, key: bytes, value: bytes | None, image: ClusterImage) -> None:
        """Take note of a record. Raises :exc:`~ottla.common.wire.malformed.MalformedError`."""
        if value is not None:
            # Nearly every record, so no function of Python is called for it.
            partitions = self._partitions.get(key[:_PARTITION_AT]) or self._first_commit(key)
            if partitions is not None:
                (partition,) = _read_partition(key, _PARTITION_AT)
                partitions[partition] = value if is_usual(value) else read_offset(value)
                return
        about = read_record_key(key)
        if isinstance(about, OffsetCommitKey | LegacyOffsetCommitKey):
            topic_partition = TopicPartition(about.topic, about.partition)
            if value is None:
                self._offsets.remove(about.group, topic_partition)
                self._partitions.clear()
            else:
                self._offsets.put(about.group, topic_partition, read_offset(value))
        elif isinstance(about, GroupMetadataKey):
            if value is None:
                self._classic.pop(about.group, None)
            else:
                record = GroupRecord(bytes(key), bytes(value))
                self._classic[about.group] = record, read_group(value)
        elif isinstance(about, ConsumerGroupKey):
            self._replay_consumer(about, value, image)
        else:
            self.shares.replay(key, value)

    def _first_commit(self, key: bytes) -> OffsetsByPartition | None:
        """Return where the offsets of a group and a topic go; ``None``: it is no commit's key."""
        commit = split_offset_key(key)
        if commit is None:
            return None
        start, _ = commit
        self._partitions[start] = self._offsets.partitions_of(*read_offset_names(start))
        return self._partitions[start]

    def replay_pending(self, producer: ProducerIdentity, key: bytes, value: bytes | None) -> None:
        """Take note of a record of a transaction that is open; raises as :meth:`replay`."""
        about = read_record_key(key)
        if isinstance(about, OffsetCommitKey | LegacyOffsetCommitKey):
            self._offsets.put_pending(
                producer,
                about.group,
                TopicPartition(about.topic, about.partition),
                None if value is None else read_offset(value),
            )

    def _replay_consumer(
        self, about: ConsumerGroupKey, value: bytes | None, image: ClusterImage
    ) -> None:
        group = self._groups.consumer(about.group_id)
        if value is not None:
            if group is None:
                group = self._groups.make_consumer(about.group_id, image)
                self._groups.keep(group)
            group.replay(about, read_record_value(VALUE_CLASSES[type(about)], value))
        elif group is not None:
            group.replay(about, None)
            if group.is_unknown:
                self._groups.forget(about.group_id)

    def finish(self, now_ms: int, effects: Effects) -> None:
        """Let the groups begin, now that everything has been read."""
        self._offsets.recount()
        for consumer_group in self._groups.consumers():
            consumer_group.loaded(now_ms)
        for group_id, (record, stored) in self._classic.items():
            if (other := self._groups.consumer(group_id)) is not None:
                if not stored.members:
                    continue
                other.dissolve(effects)
            group = self._groups.make_classic(group_id, now_ms)
            group.restore(stored, record)
            group.loaded(now_ms, effects)
            if stored.members:
                self._groups.had_members_at(group_id, min(stored.state_since_ms, now_ms - 1))
        for group_id in self._offsets.group_ids:
            if self._groups.get(group_id) is None:
                self._groups.make_classic(group_id, now_ms)
        for group_id in self._groups.group_ids():
            self._groups.check_timeouts(group_id, now_ms)
