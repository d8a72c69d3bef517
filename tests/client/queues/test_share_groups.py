"""The gRPC calls to a share group's coordinator, and the tools that list all groups."""

import asyncio
import json
from uuid import uuid4

import grpc
import pytest

from ottla.client import Admin, NewTopic, Producer
from ottla.v1 import groups_pb2, groups_pb2_grpc, share_groups_pb2_grpc
from ottla.v1 import share_groups_pb2 as pb
from tests.integration.advice.conftest import user  # noqa: F401

pytestmark = [pytest.mark.integration, pytest.mark.slow]


class Group:
    def __init__(self, address, channel, admin):
        self.name = f"jobs-{uuid4().hex[:8]}"
        self.address, self.admin = address, admin
        self.groups = groups_pb2_grpc.GroupsStub(channel)
        self.shares = share_groups_pb2_grpc.ShareGroupsStub(channel)

    async def heartbeat(self, epoch=0, **fields):
        return await self.shares.Heartbeat(
            pb.ShareHeartbeatRequest(
                group_id=self.name,
                member_id="a",
                member_epoch=epoch,
                topics=[] if epoch else [self.name],
                **fields,
            )
        )

    async def progress(self):
        request = pb.DescribeShareOffsetsRequest(group_id=self.name)
        response = await self.shares.DescribeOffsets(request)
        return [(each.start_offset, each.lag) for each in response.partitions]


@pytest.fixture
async def group(ottla_shared_broker):
    address = ottla_shared_broker.grpc
    async with Admin(address) as admin, grpc.aio.insecure_channel(address) as channel:
        group = Group(address, channel, admin)
        await admin.create_topics([NewTopic(group.name, partitions=1)])
        async with Producer(address) as producer:
            for _ in range(5):
                await producer.send_and_wait(group.name, b"job")
        await admin.group_offsets(group.name)  # waits for the coordinator
        yield group


async def test_waiting_heartbeat_returns_a_new_partition(group):
    epoch = (await group.heartbeat()).member_epoch
    waiting = asyncio.ensure_future(group.heartbeat(epoch, max_wait_ms=20_000))

    await group.admin.create_partitions({group.name: 2})

    (topic,) = (await asyncio.wait_for(waiting, 10)).assignment.topics
    assert (topic.topic, list(topic.partitions)) == (group.name, [0, 1])


async def test_offsets_are_set_described_with_their_lag_and_deleted(group):
    partitions = [{"topic": group.name, "start_offset": 2}, {"topic": "missing"}]
    altered = await group.shares.AlterOffsets(
        pb.AlterShareOffsetsRequest(group_id=group.name, partitions=partitions)
    )
    assert [each.error.code for each in altered.partitions] == [0, 3]
    assert await group.progress() == [(2, 3)]

    await group.shares.DeleteOffsets(
        pb.DeleteShareOffsetsRequest(group_id=group.name, topics=[group.name])
    )

    assert await group.progress() == []


async def test_member_is_described_by_both_services(group):
    await group.heartbeat(client_id="worker")

    share = await group.shares.Describe(pb.DescribeShareGroupRequest(group_id=group.name))
    general = await group.admin.describe_group(group.name)

    assert [each.client_id for each in (*share.members, *general.members)] == ["worker"] * 2
    assert general.type == "share"


async def test_older_client_does_not_take_a_share_group_for_a_consumer_group(group):
    await group.heartbeat()

    with pytest.raises(grpc.aio.AioRpcError, match="is a share group"):
        await group.groups.DescribeGroup(groups_pb2.DescribeGroupRequest(group_id=group.name))


async def test_commands_list_a_share_group_and_report_no_consumer_lag(group, user):  # noqa: F811
    await group.heartbeat()
    user.connect_to(group.address)

    def run(*arguments, **options):
        return asyncio.to_thread(user.run, *arguments, **options)

    listed = json.loads(await run("group", "list", "--type", "share", "--json"))
    assert group.name in [each["group_id"] for each in listed]
    assert group.name not in await run("group", "lag")
    assert "is a share group" in await run("group", "lag", group.name, status=1)
    assert "1 active member" in await run("group", "delete", group.name, status=1)
