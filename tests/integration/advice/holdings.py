"""The records, committed offsets and jobs of a cluster, to see that following advice loses none."""

import asyncio
import zlib

from ottla.cli.connection import Connection
from ottla.client import Admin, NewTopic, Producer, TopicPartition
from ottla.client.admin.lags import CONSUMER_GROUP_TYPES
from ottla.client.admin.letter_topic import read_records
from ottla.client.admin.logs import CHANGE_RETRY_S, Logs
from ottla.client.admin.queue_state import describe_queue, list_queues
from ottla.model.errors import RequestTimedOutError

LEDGER, READERS, JOBS = "bystander-ledger", "bystander-readers", "bystander-jobs"
BYSTANDERS = {LEDGER, JOBS, f"dlq.{JOBS}", f"dlq.{JOBS}.resolved"}
"""Their topics."""


def with_admin(work):
    """Run ``work`` with the connection that commands get from the environment."""

    async def run():
        connection = Connection()
        async with Admin(connection.servers, **connection.options()) as admin:
            return await work(admin)

    return asyncio.run(run())


async def add_bystanders(admin):
    """Give a cluster an event store, a group's offset and jobs, unless it has them."""
    if LEDGER in await admin.list_topics():
        return
    await admin.create_topics([NewTopic(LEDGER, 1, configs={"retention.ms": "-1"})])
    await admin.create_queue(JOBS, partitions=1)
    connection = Connection()
    async with Producer(connection.servers, **connection.options()) as producer:
        for number in range(3):
            await producer.send_and_wait(LEDGER, b"event", key=b"%d" % number)
            await producer.send_and_wait(JOBS, b"job")
    await admin.alter_group_offsets(READERS, {TopicPartition(LEDGER, 0): 1})


async def holdings(admin):
    """Return a set of facts, each of which starts with the name of its topic, group or queue."""
    topics = await admin.list_topics()
    logs = await Logs.of(admin, topics, retry_s=CHANGE_RETRY_S)
    bounds = await logs.bounds(each for topic in topics for each in logs.partitions(topic))
    logs.check()
    held = set()
    for name, offsets in bounds.items():
        async for record in read_records(admin, name, offsets.start, offsets.stop):
            checksum = zlib.crc32(record.value or b"")
            held.add((name.topic, "record", name.partition, record.offset, checksum))
    for group in await admin.list_groups(types=CONSUMER_GROUP_TYPES):
        committed = await admin.group_offsets(group.group_id)
        held |= {
            (group.group_id, "offset", name, at.offset) for name, at in committed.items() if at
        }
    for name in await list_queues(admin, topics, None):
        queue = await describe_queue(admin, name)
        if queue.unavailable:
            raise RequestTimedOutError(queue.unavailable[0].error)
        held.add((name, "jobs", queue.unfinished, queue.scheduled, queue.dead))
    return held
