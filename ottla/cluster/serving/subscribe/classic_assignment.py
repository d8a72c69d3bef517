"""The consumer protocol inside a classic group, for a subscription beside Kafka's consumers.

The leader of a classic group assigns for all members, so a subscription must be able to. It always
assigns ranges, whichever protocol name the group has chosen: members cannot tell, and ranges keep
topics co-partitioned. A partition that a cooperative member still owns is withheld from its next
owner; that member revokes it and rejoins, and the next generation assigns it (KIP-429).
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from ottla.common.wire.messages.consumer_protocol_subscription import ConsumerProtocolSubscription
from ottla.coordinator.classic.consumer_protocol import (
    read_assignment,
    read_subscription,
    write_assignment,
    write_subscription,
)
from ottla.coordinator.consumer.assignors.assignor import MemberToAssign
from ottla.coordinator.consumer.assignors.range import assign_ranges
from ottla.coordinator.requests import JoinedMember
from ottla.model.ids import TopicId
from ottla.model.image import TopicImage


class Assignments(NamedTuple):
    """What a leader has decided, and for which topics."""

    by_member: dict[str, bytes]
    topics: tuple[str, ...]


def subscription_to(topic: str) -> bytes:
    """Return a member's metadata."""
    return write_subscription([topic])


def partitions_in(assignment: bytes, topic: str) -> tuple[int, ...]:
    """Return the partitions of a topic in a member's assignment; none if it is malformed."""
    read = read_assignment(assignment)
    assigned = () if read is None else read.assigned_partitions
    return tuple(number for each in assigned if each.topic == topic for number in each.partitions)


def partition_count(names: Sequence[str], topics: Mapping[str, TopicImage]) -> int:
    """Return how many partitions some topics have; a leader reassigns when that changes."""
    return sum(len(topics[name].partitions) for name in names if name in topics)


def assign(members: Sequence[JoinedMember], topics: Mapping[str, TopicImage]) -> Assignments:
    """Divide the partitions of the topics that the members subscribe to."""
    names: dict[str, None] = {}
    owners: dict[tuple[str, int], str] = {}
    to_assign: dict[str, MemberToAssign] = {}
    for member in members:
        subscription = read_subscription(member.metadata) or ConsumerProtocolSubscription()
        names |= dict.fromkeys(subscription.topics)
        for owned in subscription.owned_partitions:
            owners |= {(owned.topic, number): member.member_id for number in owned.partitions}
        to_assign[member.member_id] = MemberToAssign(
            group_instance_id=member.group_instance_id,
            topics=frozenset(topics[one].topic_id for one in subscription.topics if one in topics),
            target={},
        )
    known: dict[TopicId, TopicImage] = {topics[n].topic_id: topics[n] for n in names if n in topics}
    counts = {topic_id: len(topic.partitions) for topic_id, topic in known.items()}
    by_member = {}
    for member_id, target in assign_ranges(to_assign, counts).items():
        assigned = {}
        for topic_id, numbers in target.items():
            name = known[topic_id].name
            assigned[name] = [n for n in numbers if owners.get((name, n), member_id) == member_id]
        by_member[member_id] = write_assignment(assigned)
    return Assignments(by_member, tuple(names))
