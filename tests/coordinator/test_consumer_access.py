"""A member's expression matches only the topics that the member may describe."""

from typing import NamedTuple

import pytest

from tests.coordinator.consumer_world import Client, ConsumerWorld, settle

ORDERS, SECRET = {"orders-0", "orders-1"}, {"secret-0", "secret-1"}


class Access(NamedTuple):
    prefix: str

    def may_describe(self, topic):
        return topic.startswith(self.prefix)


@pytest.fixture
def world():
    return ConsumerWorld(orders=2, secret=2)


def join(world, name, prefix, **fields):
    return Client(world, name, subscribed_topic_regex=".*", access=Access(prefix), **fields).join()


def test_hidden_topic_goes_to_the_member_that_may_describe_it(world):
    limited, unlimited = join(world, "a", "orders"), join(world, "b", "")
    assert limited.has == ORDERS

    settle(world, limited, unlimited)

    assert (limited.has, unlimited.has) == (ORDERS, SECRET)


def test_new_topics_are_filtered(world):
    member = join(world, "a", "orders")

    world.topics(orders_new=1, secret_new=1)
    settle(world, member)

    assert member.has == {*ORDERS, "orders-new-0"}


def test_assignment_follows_changes_of_rights(world):
    member = join(world, "a", "orders")

    for prefix, expected in (("", ORDERS | SECRET), ("secret", SECRET)):
        member.said["access"] = Access(prefix)
        settle(world, member)
        assert member.has == expected


def test_change_of_rights_on_other_topics_causes_no_rebalance(world):
    member = join(world, "a", "orders")
    epoch = member.epoch

    member.said["access"] = Access("order")
    settle(world, member)

    assert member.epoch == epoch


def test_static_member_returns_without_a_rebalance(world):
    member = join(world, "a", "orders", group_instance_id="static")
    member.leave(-2)

    assert join(world, "b", "orders", group_instance_id="static").epoch == member.epoch


def test_new_coordinator_never_assigns_a_hidden_topic(world):
    member = join(world, "a", "orders")
    world.read_log_anew()
    world.topics(secret_new=1)

    for _ in range(3):
        settle(world, member, rounds=1)
        assert member.has == ORDERS


def test_group_gets_no_start_offsets_for_a_hidden_topic(world):
    join(world, "a", "orders")

    assert [world.group.means(name) for name in ("orders-new", "secret-new")] == [True, False]
