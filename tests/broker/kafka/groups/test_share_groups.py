"""Kafka's requests to the coordinator of a share group, through the codec of each version."""

import pytest

from ottla.common.wire.messages import alter_share_group_offsets as alter
from ottla.common.wire.messages import delete_share_group_offsets as delete
from ottla.common.wire.messages import describe_share_group_offsets as describe
from ottla.common.wire.messages.describe_groups import DescribeGroupsRequest
from ottla.common.wire.messages.list_groups import ListGroupsRequest
from ottla.common.wire.messages.share_group_describe import ShareGroupDescribeRequest
from ottla.common.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from tests.broker.kafka.groups.coordinator_server import CoordinatorServer

UNKNOWN_PARTITION, UNSUPPORTED, NOT_EMPTY, NOT_FOUND = 3, 35, 68, 69


@pytest.fixture
async def server():
    opened = await CoordinatorServer().open()
    yield opened
    await opened.stop()


async def join(server):
    request = ShareGroupHeartbeatRequest(
        group_id="g", member_id="a", subscribed_topic_names=["web"]
    )
    return await server.ask(1, request)


async def reset(server, **offsets):
    topics = [
        alter.AlterShareGroupOffsetsRequestTopic(
            topic_name=name,
            partitions=[alter.AlterShareGroupOffsetsRequestPartition(start_offset=offset)],
        )
        for name, offset in offsets.items()
    ]
    return await server.ask(0, alter.AlterShareGroupOffsetsRequest(group_id="g", topics=topics))


async def starts(server, *names, version=1):
    topics = [
        describe.DescribeShareGroupOffsetsRequestTopic(topic_name=name, partitions=[0])
        for name in names
    ]
    group = describe.DescribeShareGroupOffsetsRequestGroup(group_id="g", topics=topics or None)
    response = await server.ask(version, describe.DescribeShareGroupOffsetsRequest(groups=[group]))
    return {
        topic.topic_name: (each.error_code, each.start_offset)
        for topic in response.groups[0].topics
        for each in topic.partitions
    }


async def test_member_is_described_with_the_assignment_that_it_got(server):
    (assigned,) = (await join(server)).assignment.topic_partitions

    response = await server.ask(1, ShareGroupDescribeRequest(group_ids=["g", "missing"]))

    group, missing = response.groups
    (described,) = group.members[0].assignment.topic_partitions
    assert (group.group_state, missing.error_code) == ("Stable", NOT_FOUND)
    assert (described.topic_name, described.topic_id) == ("web", assigned.topic_id)
    assert described.partitions == assigned.partitions != []


@pytest.mark.parametrize("version", [0, 1])
async def test_reset_has_an_outcome_for_each_partition_and_survives_a_failover(server, version):
    response = await reset(server, missing=1, web=5)
    await server.lead_again()

    assert [each.partitions[0].error_code for each in response.responses] == [UNKNOWN_PARTITION, 0]
    assert await starts(server, version=version) == {"web": (0, 5)}


async def test_unknown_group_and_topic_have_no_offsets(server):
    assert await starts(server, "web", "missing") == {"web": (0, -1), "missing": (0, -1)}


async def test_offsets_are_deleted_once(server):
    await reset(server, web=5)
    topics = [delete.DeleteShareGroupOffsetsRequestTopic(topic_name="web")]
    request = delete.DeleteShareGroupOffsetsRequest(group_id="g", topics=topics)

    codes = [(await server.ask(0, request)).responses[0].error_code for _ in range(2)]

    assert (codes, await starts(server)) == ([0, UNKNOWN_PARTITION], {})


async def test_reset_is_rejected_while_the_group_has_a_member(server):
    await join(server)

    assert (await reset(server, web=5)).error_code == NOT_EMPTY


async def test_share_group_is_listed_but_is_not_a_classic_group(server):
    await join(server)

    (listed,) = (await server.ask(5, ListGroupsRequest())).groups
    (described,) = (await server.ask(6, DescribeGroupsRequest(groups=["g"]))).groups

    assert (listed.group_type, described.error_code) == ("share", NOT_FOUND)
