"""Sends a batch as it is, with the gRPC stubs of any release."""

import asyncio

import grpc

from ottla.client import Admin
from ottla.v1 import log_pb2, log_pb2_grpc

ATTEMPTS_MAX = 300


async def append(admin: Admin, topic: str, batch: bytes) -> int:
    """Send an idempotent batch to partition 0, and return its offset.

    It retries transient errors, because leadership returns to preferred replicas after a start.
    """
    records = log_pb2.PartitionRecords(topic=topic, partition=0, batches=batch)
    for _ in range(ATTEMPTS_MAX):
        (described,) = await admin.describe_topics([topic])
        cluster = await admin.describe_cluster()
        (leader,) = (b for b in cluster.brokers if b.broker_id == described.partitions[0].leader)
        async with grpc.aio.insecure_channel(str(leader.address)) as channel:
            response = await log_pb2_grpc.LogStub(channel).Produce(
                log_pb2.ProduceRequest(acks=-1, partitions=[records]), timeout=60
            )
        (appended,) = response.partitions
        if not appended.error.retriable:
            break
        await asyncio.sleep(0.1)
    assert not appended.HasField("error"), appended
    return appended.base_offset
