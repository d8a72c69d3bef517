"""Reads what one broker has of the compacted topic.

The broker is made the leader of every partition, and the requests go to its address directly, so
no stale metadata can lead the reader to another replica.
"""

import asyncio
from contextlib import suppress
from typing import Final

import grpc

from ottla.client import Admin, TopicPartition
from ottla.common.record.batch import split_batches
from ottla.common.record.transaction_markers import read_marker
from ottla.model.errors import OttlaError
from ottla.v1 import log_pb2, log_pb2_grpc
from tests.checks.chaos.cluster import ASK_AGAIN_S, HEALED_TIMEOUT_S
from tests.checks.chaos.transaction_clients import PARTITIONS, TOPIC, seen
from tests.checks.chaos.transaction_history import Replica, Seen

FETCH_ATTEMPTS: Final = 100
"""For a new leader to learn that it leads, and to advance its high watermark."""


async def read_replica(admin: Admin, broker_id: int, address: str) -> Replica:
    """Return the committed records and the commit markers of the broker at ``address``.

    Raises :exc:`TimeoutError` if it does not become the leader, or serves only errors.
    """
    await _make_leader(admin, broker_id)
    records: list[Seen] = []
    commit_markers = 0
    async with grpc.aio.insecure_channel(address) as channel:
        log = log_pb2_grpc.LogStub(channel)
        for partition in range(PARTITIONS):
            for fetched in await _fetch_all(log, partition, committed_records=True):
                records += [_seen(partition, record) for record in fetched.records]
            for fetched in await _fetch_all(log, partition, committed_records=False):
                commit_markers += sum(
                    not read_marker(batch).aborted
                    for batch in split_batches(fetched.batches)
                    if batch.header.is_control and batch.header.record_count
                )
    return Replica(records, commit_markers)


async def _make_leader(admin: Admin, broker_id: int) -> None:
    partitions = [TopicPartition(TOPIC, number) for number in range(PARTITIONS)]
    (topic,) = await admin.describe_topics([TOPIC])
    replicas = sorted(topic.partitions[0].replicas, key=lambda each: each != broker_id)
    await admin.reassign(dict.fromkeys(partitions, replicas))
    with suppress(TimeoutError):
        async with asyncio.timeout(HEALED_TIMEOUT_S):
            while any(partition.leader != broker_id for partition in topic.partitions):
                with suppress(OttlaError):  # it leads some partitions already
                    await admin.elect_leaders(partitions)
                await asyncio.sleep(ASK_AGAIN_S)
                (topic,) = await admin.describe_topics([TOPIC])
            return
    raise TimeoutError(f"broker {broker_id} did not become the leader of {topic.partitions}")


async def _fetch_all(
    log: log_pb2_grpc.LogStub, partition: int, *, committed_records: bool
) -> list[log_pb2.PartitionFetched]:
    """Fetch committed records or raw batches, up to the high watermark or until reading stalls."""
    responses: list[log_pb2.PartitionFetched] = []
    offset = failures = 0
    while failures < FETCH_ATTEMPTS:
        request = log_pb2.FetchRequest(
            partitions=[log_pb2.FetchPartition(topic=TOPIC, partition=partition, offset=offset)],
            structured=committed_records,
            read_committed=committed_records,
            max_bytes=2**20,
        )
        (fetched,) = (await log.Fetch(request, timeout=HEALED_TIMEOUT_S)).partitions
        if fetched.error.code or fetched.next_offset <= offset:
            failures += 1
            await asyncio.sleep(ASK_AGAIN_S)
            continue
        responses.append(fetched)
        offset = fetched.next_offset
        if offset >= fetched.high_watermark:
            break
    if fetched.error.code:
        raise TimeoutError(f"fetching {TOPIC}-{partition} at {offset} fails: {fetched.error}")
    return responses


def _seen(partition: int, record) -> Seen:
    value = record.value if record.HasField("value") else None
    headers = [(header.key, header.value) for header in record.headers]
    return seen(partition, record.offset, record.key, value, headers)
