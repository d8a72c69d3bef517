"""What is divided among the members of a consumer group are topics that exist, up to a bound."""

import weakref

from ottla.coordinator.consumer.assignment import count
from ottla.coordinator.consumer.member import ConsumerMember, MemberProfile
from ottla.coordinator.consumer.subscriptions import Subscriptions
from ottla.coordinator.consumer.target_assignment import CONSUMER_GROUP_PARTITIONS_MAX, divide
from tests.coordinator.consumer_world import ConsumerWorld


def _divided(world: ConsumerWorld, *topics: str) -> int:
    """Return how many partitions one member is given."""
    member = ConsumerMember(member_id="a", profile=MemberProfile(topic_names=frozenset(topics)))
    subscriptions = Subscriptions(world.image)
    subscriptions.add(member.profile)
    return count(divide([member], subscriptions, "range")["a"])


def test_topic_that_does_not_exist_has_nothing_to_divide() -> None:
    assert _divided(ConsumerWorld(orders=3), "orders", "parts") == 3


def test_partitions_beyond_the_bound_are_not_assigned() -> None:
    topics = [f"t{number}" for number in range(21)]
    world = ConsumerWorld()
    world.topics(**dict.fromkeys(topics, 10_000))

    assert _divided(world, *topics) == CONSUMER_GROUP_PARTITIONS_MAX


def test_subscription_that_no_member_has_any_more_is_forgotten() -> None:
    subscriptions = Subscriptions(ConsumerWorld().image)
    member = ConsumerMember(member_id="a", profile=MemberProfile(topic_names=frozenset({"old"})))
    names = weakref.ref(member.profile.topic_names)
    subscriptions.add(member.profile)
    subscriptions.topic_ids(member)

    subscriptions.remove(member.profile)
    del member

    assert names() is None
