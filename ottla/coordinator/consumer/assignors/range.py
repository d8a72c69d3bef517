"""The range assignor: each subscriber gets a contiguous range of each topic's partitions.

A topic's subscribers are sorted in a fixed order, static members first by instance id. They get
ranges of nearly equal length, the longer ones first. Topics with the same number of partitions and
the same subscribers are therefore divided alike: the member with partition 3 of one has partition 3
of the other, as joins require. The price is imbalance (the first members get the remainder of every
topic), and partitions that move when members join or leave.
"""

from collections.abc import Mapping

from ottla.coordinator.consumer.assignors.assignor import MemberToAssign
from ottla.model.ids import TopicId


def assign_ranges(
    members: Mapping[str, MemberToAssign], partition_counts: Mapping[TopicId, int]
) -> dict[str, dict[TopicId, frozenset[int]]]:
    """Return what each member shall have."""
    assigned: dict[str, dict[TopicId, frozenset[int]]] = {member_id: {} for member_id in members}
    subscribers: dict[TopicId, list[str]] = {}
    for member_id in sorted(members, key=lambda one: _place(one, members[one])):
        for topic_id in members[member_id].topics:
            subscribers.setdefault(topic_id, []).append(member_id)
    for topic_id, member_ids in subscribers.items():
        least, longer = divmod(partition_counts[topic_id], len(member_ids))
        begin = 0
        for index, member_id in enumerate(member_ids):
            end = begin + least + (index < longer)
            if begin == end:
                break
            assigned[member_id][topic_id] = frozenset(range(begin, end))
            begin = end
    return assigned


def _place(member_id: str, member: MemberToAssign) -> tuple[bool, str]:
    # Static members come back under the same instance id and another member id.
    if member.group_instance_id is None:
        return (True, member_id)
    return (False, member.group_instance_id)
