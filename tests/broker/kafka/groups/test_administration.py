"""Groups are listed, described and deleted with Kafka's answers in each version."""

import pytest

from ottla.broker.kafka.authorized_operations import NOT_REQUESTED, EveryRight, operation_bits
from ottla.broker.kafka.groups.common import GROUPS_PER_REQUEST_MAX
from ottla.common.wire.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from ottla.common.wire.messages.delete_groups import DeleteGroupsRequest
from ottla.common.wire.messages.describe_groups import DescribeGroupsRequest
from ottla.common.wire.messages.list_groups import ListGroupsRequest
from ottla.coordinator import requests as groups
from ottla.model.acls import Resource, ResourceType
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    GroupIdNotFoundError,
    NonEmptyGroupError,
    NotCoordinatorError,
)
from ottla.model.ids import TopicId
from tests.broker.kafka.groups.server import UNKNOWN_ID, WEB_ID, GroupServer

CLASSIC = groups.ClassicGroupDescription(
    group_id="group",
    state="Stable",
    protocol_type="consumer",
    protocol_name="range",
    members=[
        groups.ClassicMemberDescription(
            member_id="one",
            group_instance_id="host-1",
            client_id="client",
            client_host="/127.0.0.1",
            metadata=b"web",
            assignment=b"web-0",
        )
    ],
)

CONSUMER = groups.ConsumerGroupDescription(
    group_id="group",
    state="Stable",
    group_epoch=4,
    assignment_epoch=4,
    assignor="uniform",
    members=[
        groups.ConsumerMemberDescription(
            member_id="one",
            group_instance_id=None,
            rack_id=None,
            member_epoch=4,
            client_id="client",
            client_host="/127.0.0.1",
            subscribed_topic_names=["web"],
            subscribed_topic_regex=None,
            assignment={WEB_ID: [0]},
            target_assignment={WEB_ID: [0], TopicId(UNKNOWN_ID): [1]},
        )
    ],
)


@pytest.mark.parametrize("version", range(7))
async def test_a_classic_group_is_described(version: int) -> None:
    kafka_server = GroupServer()
    kafka_server.groups.answers[groups.DescribeClassicGroup] = CLASSIC
    (group,) = (await kafka_server.ask(version, DescribeGroupsRequest(groups=["group"]))).groups
    assert (group.error_code, group.group_state, group.protocol_data) == (0, "Stable", "range")
    (member,) = group.members
    assert (member.client_host, member.member_assignment) == ("/127.0.0.1", b"web-0")
    assert member.group_instance_id == ("host-1" if version >= 4 else None)
    assert group.authorized_operations == NOT_REQUESTED


@pytest.mark.parametrize("version", range(6))
async def test_unknown_group_was_a_dead_one(version: int) -> None:
    (group,) = (await GroupServer().ask(version, DescribeGroupsRequest(groups=["group"]))).groups
    assert (group.error_code, group.group_state) == (0, "Dead")


async def test_unknown_group_is_an_error_by_now() -> None:
    (group,) = (await GroupServer().ask(6, DescribeGroupsRequest(groups=["group"]))).groups
    assert (group.error_code, group.group_state) == (69, "Dead")
    assert group.error_message == "no group group"


@pytest.mark.parametrize("version", range(7))
async def test_another_coordinators_group_is_not_described(version: int) -> None:
    kafka_server = GroupServer()
    kafka_server.groups.answers[groups.DescribeClassicGroup] = NotCoordinatorError("elsewhere")
    (group,) = (await kafka_server.ask(version, DescribeGroupsRequest(groups=["group"]))).groups
    assert (group.error_code, group.group_state) == (16, "")


@pytest.mark.parametrize("version", range(3, 7))
async def test_what_may_be_done_is_reported_to_who_asks(version: int) -> None:
    kafka_server = GroupServer()
    kafka_server.groups.answers[groups.DescribeClassicGroup] = CLASSIC
    request = DescribeGroupsRequest(groups=["group"], include_authorized_operations=True)
    (group,) = (await kafka_server.ask(version, request)).groups
    assert group.authorized_operations == operation_bits(
        EveryRight(), Resource(ResourceType.GROUP, group.group_id)
    )


@pytest.mark.parametrize("version", range(2))
async def test_a_consumer_group_is_described(version: int) -> None:
    kafka_server = GroupServer()
    kafka_server.groups.answers[groups.DescribeConsumerGroup] = CONSUMER
    request = ConsumerGroupDescribeRequest(group_ids=["group"])
    (group,) = (await kafka_server.ask(version, request)).groups
    assert (group.group_state, group.group_epoch, group.assignor_name) == ("Stable", 4, "uniform")
    (member,) = group.members
    (assigned,) = member.assignment.topic_partitions
    assert (assigned.topic_id, assigned.topic_name, assigned.partitions) == (WEB_ID, "web", [0])
    assert member.member_type == (1 if version >= 1 else -1)


async def test_a_topic_that_is_gone_is_not_described() -> None:
    kafka_server = GroupServer()
    kafka_server.groups.answers[groups.DescribeConsumerGroup] = CONSUMER
    (group,) = (await kafka_server.ask(1, ConsumerGroupDescribeRequest(group_ids=["group"]))).groups
    (target,) = group.members[0].target_assignment.topic_partitions
    assert target.topic_name == "web"


async def test_what_is_no_consumer_group_is_not_found() -> None:
    (group,) = (
        await GroupServer().ask(1, ConsumerGroupDescribeRequest(group_ids=["group"]))
    ).groups
    assert (group.error_code, group.error_message) == (69, "no group group")


@pytest.mark.parametrize("version", range(6))
async def test_groups_are_listed(version: int) -> None:
    kafka_server = GroupServer()
    kafka_server.groups.listed = [
        groups.GroupListing(
            group_id="connect-1",
            group_type=groups.GroupType.CLASSIC,
            protocol_type="connect",
            state="Stable",
        )
    ]
    (group,) = (await kafka_server.ask(version, ListGroupsRequest())).groups
    assert (group.group_id, group.protocol_type) == ("connect-1", "connect")
    assert group.group_state == ("Stable" if version >= 4 else "")
    assert group.group_type == ("classic" if version >= 5 else "")


async def test_groups_are_listed_by_state_and_type() -> None:
    kafka_server = GroupServer()
    await kafka_server.ask(5, ListGroupsRequest(states_filter=["Stable"], types_filter=["classic"]))
    assert kafka_server.requested() == groups.ListGroups(
        states=["Stable"], types=["classic"], reports_gaps=True
    )


async def test_groups_that_are_being_read_are_not_listed() -> None:
    kafka_server = GroupServer()
    kafka_server.groups.listed = CoordinatorLoadInProgressError("reading")
    assert (await kafka_server.ask(5, ListGroupsRequest())).error_code == 14


@pytest.mark.parametrize("version", range(3))
async def test_groups_are_deleted_each_by_itself(version: int) -> None:
    kafka_server = GroupServer()
    kafka_server.groups.answers[groups.DeleteGroup] = None
    request = DeleteGroupsRequest(groups_names=["group"])
    assert (await kafka_server.ask(version, request)).results[0].error_code == 0
    kafka_server.groups.answers[groups.DeleteGroup] = NonEmptyGroupError("members")
    assert (await kafka_server.ask(version, request)).results[0].error_code == 68
    kafka_server.groups.answers[groups.DeleteGroup] = GroupIdNotFoundError("none")
    assert (await kafka_server.ask(version, request)).results[0].error_code == 69


async def test_why_a_group_was_not_deleted_is_said_from_version_3_on() -> None:
    kafka_server = GroupServer()
    kafka_server.groups.answers[groups.DeleteGroup] = NonEmptyGroupError("it has members")

    response = await kafka_server.ask(3, DeleteGroupsRequest(groups_names=["group"]))

    assert response.results[0].error_message == "it has members"


async def test_one_request_is_about_so_many_groups_only() -> None:
    kafka_server = GroupServer()
    names = ["group"] * (GROUPS_PER_REQUEST_MAX + 1)
    response = await kafka_server.ask(2, DeleteGroupsRequest(groups_names=names))
    assert {result.error_code for result in response.results} == {42}
    assert kafka_server.groups.requested == []
