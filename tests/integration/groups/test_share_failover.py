"""A share group loses no record, and repeats no confirmed one, when a partition's leader dies."""

import asyncio
from collections import Counter

import grpc
import pytest

from ottla.client import Admin, Consumer, Producer
from ottla.model import dead_letters
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.v1 import groups_pb2, groups_pb2_grpc, share_groups_pb2_grpc
from ottla.v1 import share_groups_pb2 as pb
from tests.support.cluster_requests import QUICK

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(180)]

JOBS = 2_000
BAD = set(range(0, JOBS, 50))


class Work:
    """Accepts or rejects each record, and remembers which acknowledgements were confirmed."""

    def __init__(self):
        self.seen, self.confirmed = Counter(), set()

    async def at(self, broker, *, until):
        async with grpc.aio.insecure_channel(broker.grpc_address) as channel:
            call = share_groups_pb2_grpc.ShareGroupsStub(channel).Consume()
            first = {"group_id": "jobs", "member_id": "worker", "structured": True}
            await call.write(
                pb.ShareConsumeRequest(**first, add=[{"topic": "jobs"}], max_records_held=20)
            )
            while not until():
                response = await call.read()
                for result in response.results:
                    if not result.partitions[0].error.code:
                        self.confirmed.add(result.correlation_id)
                for partition in response.partitions:
                    if partition.error.code:
                        return
                    for record in partition.records:
                        await call.write(self._acknowledgement(record.offset))

    def _acknowledgement(self, offset):
        assert offset not in self.confirmed
        self.seen[offset] += 1
        kind = "REJECT" if offset in BAD else "ACCEPT"
        ranges = [{"first_offset": offset, "end_offset": offset + 1, "type": kind}]
        return pb.ShareConsumeRequest(
            acknowledgements=[{"topic": "jobs", "ranges": ranges}], correlation_id=offset
        )


async def join(cluster):
    heartbeat = pb.ShareHeartbeatRequest(group_id="jobs", member_id="worker", topics=["jobs"])
    while True:
        for broker in cluster.running:
            async with grpc.aio.insecure_channel(broker.grpc_address) as channel:
                try:
                    finding = groups_pb2.FindCoordinatorRequest(group_id="jobs")
                    await groups_pb2_grpc.GroupsStub(channel).FindCoordinator(finding)
                    return await share_groups_pb2_grpc.ShareGroupsStub(channel).Heartbeat(heartbeat)
                except grpc.aio.AioRpcError:
                    await asyncio.sleep(0.05)


async def is_finished(broker):
    request = pb.DescribeDeliveryRequest(group_id="jobs", partitions=[{"topic": "jobs"}])
    async with grpc.aio.insecure_channel(broker.grpc_address) as channel:
        response = await share_groups_pb2_grpc.ShareGroupsStub(channel).DescribeDelivery(request)
    return response.partitions[0].start_offset == JOBS


async def dead_offsets(broker):
    dead = set()
    reading = Consumer(
        "dlq.jobs", bootstrap_servers=broker.grpc_address, auto_offset_reset="earliest"
    )
    async with asyncio.timeout(30), reading:
        async for letter in reading:
            assert dict(letter.headers)[dead_letters.OFFSET] == letter.value
            dead.add(int(letter.value))
            if len(dead) == len(BAD):
                break
    return dead


async def test_every_record_ends_accepted_or_as_a_dead_letter_after_its_leader_is_killed(tmp_path):
    settings = {**QUICK, "offsets.topic.num.partitions": "1"}
    with ClusterProcesses(data_directory=tmp_path, settings=settings) as cluster:
        async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            await admin.create_queue("jobs", partitions=1)
            for number in range(JOBS):
                await producer.send("jobs", b"%d" % number)
            await producer.flush()
            (topic,) = await admin.describe_topics(["jobs"])
        await join(cluster)
        work, leader = Work(), cluster.brokers[topic.partitions[0].leader]

        def kill_midway():
            if len(work.confirmed) >= JOBS // 3:
                leader.kill()
            return not leader.is_running

        await work.at(leader, until=kill_midway)
        assert JOBS // 3 <= len(work.confirmed) < JOBS

        async def work_on(broker):
            while True:
                await work.at(broker, until=lambda: False)
                await asyncio.sleep(0.05)

        async with asyncio.timeout(60), asyncio.TaskGroup() as tasks:
            workers = [tasks.create_task(work_on(each)) for each in cluster.running]
            while True:
                if any(await asyncio.gather(*map(is_finished, cluster.running))):
                    break
                await asyncio.sleep(0.1)
            for worker in workers:
                worker.cancel()
        assert set(work.seen) == set(range(JOBS))
        assert await dead_offsets(cluster.running[0]) == BAD
