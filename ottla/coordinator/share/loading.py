"""Restores share groups from a shard's log.

Records are collected first, because different keys may come in any order. A coordinator that fails
between the batches of a large deletion leaves records without a group or a snapshot; they are
deleted here.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator

from msgspec import Struct, field

from ottla.common.wire.group_records import RecordValue, read_record_value
from ottla.common.wire.share_records import (
    ShareGroupCurrentMemberAssignmentKey,
    ShareGroupCurrentMemberAssignmentValue,
    ShareGroupMemberMetadataKey,
    ShareGroupMemberMetadataValue,
    ShareGroupMetadataKey,
    ShareGroupMetadataValue,
    ShareStateEpochKey,
    ShareStateEpochValue,
    ShareStateKey,
    ShareStateValue,
    read_share_key,
)
from ottla.coordinator.effects import Effects
from ottla.coordinator.share.group import ShareGroup, ShareMember, member_tombstones
from ottla.coordinator.share.partition_state import PartitionState
from ottla.model.ids import TopicId
from ottla.model.share_state import SharePartitionId


class _StoredGroup(Struct):
    epoch: int = 0
    """0: the group has no record."""
    profiles: dict[str, ShareGroupMemberMetadataValue] = field(default_factory=dict)
    epochs: dict[str, ShareGroupCurrentMemberAssignmentValue] = field(default_factory=dict)
    slots: dict[SharePartitionId, dict[int, ShareStateValue]] = field(default_factory=dict)


class ShareLoading:
    """Collects the records of share groups."""

    def __init__(self) -> None:
        self.state_epoch = 0
        """The last one that the shard has used."""
        self._groups: defaultdict[str, _StoredGroup] = defaultdict(_StoredGroup)

    def replay(self, key: bytes, value: bytes | None) -> None:
        """Take a record, if it is a share group's. Raises ``MalformedError``."""
        match about := read_share_key(key):
            case ShareStateEpochKey() if value is not None:
                self.state_epoch = read_record_value(ShareStateEpochValue, value).state_epoch
            case ShareGroupMetadataKey():
                self._groups[about.group_id].epoch = (
                    0 if value is None else read_record_value(ShareGroupMetadataValue, value).epoch
                )
            case ShareGroupMemberMetadataKey():
                profiles = self._groups[about.group_id].profiles
                _put(profiles, about.member_id, ShareGroupMemberMetadataValue, value)
            case ShareGroupCurrentMemberAssignmentKey():
                epochs = self._groups[about.group_id].epochs
                _put(epochs, about.member_id, ShareGroupCurrentMemberAssignmentValue, value)
            case ShareStateKey():
                partition = SharePartitionId(TopicId(about.topic_id), about.partition)
                slots = self._groups[about.group_id].slots.setdefault(partition, {})
                _put(slots, about.slot, ShareStateValue, value)

    def groups(
        self, new_group: Callable[[str], ShareGroup], now_ms: int, effects: Effects
    ) -> Iterator[ShareGroup]:
        """Yield the groups, now that the log has been read."""
        for group_id, stored in self._groups.items():
            group, members = new_group(group_id), {}
            for member_id in {**stored.profiles, **stored.epochs}:
                profile, epochs = stored.profiles.get(member_id), stored.epochs.get(member_id)
                if stored.epoch and profile is not None and epochs is not None:
                    members[member_id] = ShareMember(
                        profile=profile,
                        epoch=epochs.member_epoch,
                        previous_epoch=epochs.previous_member_epoch,
                    )
                else:
                    effects.records += member_tombstones(group_id, member_id)
            for partition, slots in stored.slots.items():
                state = PartitionState(group_id, partition)
                if state.restore(slots) and stored.epoch:
                    group.put(partition, state)
                elif slots:
                    effects.records += state.tombstones()
            if stored.epoch:
                group.restore(stored.epoch, members, now_ms)
                yield group


def _put[Key, Value: RecordValue](
    values: dict[Key, Value], key: Key, kind: type[Value], content: bytes | None
) -> None:
    if content is None:
        values.pop(key, None)
    else:
        values[key] = read_record_value(kind, content)
