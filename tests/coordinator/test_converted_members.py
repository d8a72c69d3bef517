"""A conversion keeps what each member owns, and leaves nothing of the group's former type."""

import random

import pytest

from ottla.coordinator.classic.consumer_protocol import read_assignment, write_assignment
from ottla.coordinator.requests import DescribeClassicGroup, DescribeConsumerGroup
from ottla.model.errors import GroupIdNotFoundError
from tests.coordinator.mixed_walk import PARTITIONS, shell_for_both, subscription
from tests.coordinator.shell import Member, failure, stable
from tests.coordinator.test_group_kinds import Consumer
from tests.coordinator.test_mixed_groups import classic_group, converted_back, joined, mixed_group

CLASSIC_GROUP_TYPE, CONSUMER_GROUP_TYPES = 2, range(3, 9)
"""Of the records in ``__consumer_offsets``, as Kafka numbers them."""


@pytest.mark.parametrize("seed", range(20))
def test_group_is_converted_with_its_assignments_unless_they_overlap(seed):
    chance, shell = random.Random(seed), shell_for_both()
    members = [Member(shell, protocols={"sticky": subscription()}) for _ in range(2)]
    stable(*members)
    for member, token in [(one, one.ask_to_join()) for one in members]:
        member.has_joined(token)
    assigned = {one.member_id: set(chance.sample(range(PARTITIONS), 2)) for one in members}
    members[0].ask_to_sync({key: write_assignment({"t": its}) for key, its in assigned.items()})

    if set.intersection(*assigned.values()):
        with pytest.raises(GroupIdNotFoundError, match="several members"):
            Consumer(shell).heartbeat()
    else:
        Consumer(shell).heartbeat()
        assert {
            one.member_id: {*read_assignment(one.assignment).assigned_partitions[0].partitions}
            for one in shell.answered(DescribeClassicGroup(group_id="g")).members
            if one.member_id in assigned
        } == assigned


def test_range_assignor_is_not_used_for_a_member_that_prefers_another():
    shell = shell_for_both()
    classic_group(shell, protocols={"sticky": subscription(), "range": subscription()})
    Consumer(shell).heartbeat()

    assert shell.answered(DescribeConsumerGroup(group_id="g")).assignor == "uniform"


def test_static_classic_member_that_restarts_replaces_itself():
    shell, _, _ = mixed_group()
    before = joined(shell, instance_id="i")
    joined(shell, instance_id="i")

    assert len(shell.answered(DescribeConsumerGroup(group_id="g")).members) == 3
    assert failure(before.heartbeat) == 82


def test_group_that_is_classic_again_is_one_record_after_compaction():
    shell, _, _ = converted_back()

    latest = {key: value for key, value, _ in shell.log}
    kept_types = {int.from_bytes(key[:2]) for key, value in latest.items() if value}

    assert CLASSIC_GROUP_TYPE in kept_types
    assert kept_types.isdisjoint(CONSUMER_GROUP_TYPES)
