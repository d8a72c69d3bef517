"""Translates between a classic member's messages and the terms of a consumer group.

The coordinator's assignor replaces the member's own. That is not possible for one that exchanges
*user data* with its leader, as Kafka Streams does. The sticky assignors have user data too, but
only to remember the last assignment.
"""

from collections.abc import Iterable
from typing import Final

from ottla.common.wire.messages import consumer_protocol_assignment, consumer_protocol_subscription
from ottla.coordinator.classic.consumer_protocol import read_subscription, write_assignment
from ottla.coordinator.classic.member import ClassicMember, protocol_bytes
from ottla.coordinator.consumer.assignment import Assigned, Partitions
from ottla.coordinator.consumer.member import ClassicProfile, MemberProfile
from ottla.model.errors import InconsistentGroupProtocolError
from ottla.model.ids import TopicId
from ottla.model.image import ClusterImage
from ottla.model.limits import CONSUMER_SUBSCRIPTION_BYTES_MAX

NamedPartitions = (
    consumer_protocol_assignment.TopicPartition | consumer_protocol_subscription.TopicPartition
)

_RANGE: Final = "range"
_STANDARD_ASSIGNORS: Final = frozenset({_RANGE, "roundrobin", "sticky", "cooperative-sticky"})


def translated(member: ClassicMember, image: ClusterImage) -> tuple[MemberProfile, Partitions]:
    """Return a member's profile, and the partitions that it owned when it joined.

    Raises :exc:`InconsistentGroupProtocolError` if the coordinator cannot assign for it.
    """
    preferred = member.protocols[0]
    subscription = read_subscription(preferred.metadata)
    if subscription is None or protocol_bytes(member.protocols) > CONSUMER_SUBSCRIPTION_BYTES_MAX:
        raise InconsistentGroupProtocolError(
            f"the subscription of client {member.client_id!r} is malformed, or larger than "
            f"{CONSUMER_SUBSCRIPTION_BYTES_MAX} bytes"
        )
    check_user_data(preferred.name, subscription.user_data)
    profile = MemberProfile(
        group_instance_id=member.group_instance_id,
        rack_id=subscription.rack_id or None,
        client_id=member.client_id,
        client_host=member.client_host,
        topic_names=frozenset(subscription.topics),
        rebalance_timeout_ms=member.rebalance_timeout_ms,
        # Its application may rely on getting the same partitions of all topics.
        server_assignor=_RANGE if preferred.name == _RANGE else None,
        classic=ClassicProfile(
            session_timeout_ms=member.session_timeout_ms, protocols=member.protocols
        ),
    )
    return profile, by_topic_id(subscription.owned_partitions, image)


def check_user_data(assignor: str, user_data: bytes | None) -> None:
    """Raise :exc:`InconsistentGroupProtocolError` if an assignor needs its user data."""
    if user_data and assignor not in _STANDARD_ASSIGNORS:
        raise InconsistentGroupProtocolError(
            f"the custom assignor {assignor!r} has user data, which would be lost"
        )


def by_topic_id(named: Iterable[NamedPartitions], image: ClusterImage) -> Partitions:
    """Return those of the partitions that exist."""
    found: dict[TopicId, set[int]] = {}
    for one in named:
        if (topic := image.topics.get(one.topic)) is not None:
            count = len(topic.partitions)
            if numbers := {number for number in one.partitions if 0 <= number < count}:
                found.setdefault(topic.topic_id, set()).update(numbers)
    return found


def as_assignment(assigned: Assigned, image: ClusterImage) -> bytes:
    """Return partitions as SyncGroup has them; a deleted topic has no name, and is left out."""
    names = image.topic_names
    return write_assignment({names[one]: assigned[one] for one in assigned if one in names})
