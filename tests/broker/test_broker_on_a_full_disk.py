"""A whole broker whose disk is full rejects producers, and nothing else."""

import asyncio
from datetime import timedelta
from pathlib import Path

import pytest

from ottla.client import Admin, Consumer, NewTopic, Producer, TopicPartition, Worker
from ottla.model.limits import MIB
from ottla.v1.types_pb2 import Error
from tests.broker.grpc.running_broker import RunningBroker
from tests.support.batches import batch
from tests.support.polling import until

WEB = TopicPartition("web", 0)
SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
    "log.disk.reserve.bytes": str(MIB),
}


class SmallBroker(RunningBroker):
    @property
    def address(self):
        return {"bootstrap_servers": str(self.broker.grpc_address)}

    async def fill(self):
        """Let another program take all but half of the reserve."""
        self.disk.replace(Path("/other.log"), bytes(10 * MIB))
        self._leave_half_of_the_reserve()
        await until(self.rejects_producers)
        self._leave_half_of_the_reserve()  # The journal may have been growing meanwhile.

    def _leave_half_of_the_reserve(self):
        free_bytes, total_bytes = self.disk.usable_bytes(Path("/"))
        self.disk.capacity_bytes = total_bytes - free_bytes + MIB // 2

    async def rejects_producers(self):
        return (await self.append(batch(b"probe"), partition=1)).error.code == (
            Error.KAFKA_STORAGE_ERROR
        )


@pytest.fixture
async def broker():
    running = await SmallBroker(**SETTINGS).start()
    await running.create_topic("web")
    yield running
    await running.end()


@pytest.mark.extended
async def test_first_group_ever_joins_and_commits_after_a_crash(broker):
    await broker.append(batch(b"order"))
    await broker.fill()
    await broker.crash_and_start()

    async with Consumer(
        "web", group_id="billing", auto_offset_reset="earliest", **broker.address
    ) as consumer:
        while (await consumer.getone()).value != b"order":
            pass
        await consumer.commit()

        assert (await consumer.committed([WEB]))[WEB].offset == 1
    assert await broker.rejects_producers()


@pytest.mark.extended
async def test_open_transaction_commits_and_its_producer_can_be_replaced(broker):
    async with Producer(transactional_id="till", **broker.address) as producer:
        await producer.begin_transaction()
        await producer.send_and_wait("web", b"sale", partition=0)
        await broker.fill()
        await producer.commit_transaction()

    async with (
        Producer(transactional_id="till", **broker.address),
        Consumer(
            isolation_level="read_committed", auto_offset_reset="earliest", **broker.address
        ) as consumer,
    ):
        consumer.assign([WEB])
        assert (await consumer.getone()).value == b"sale"


async def test_failing_job_becomes_a_dead_letter(broker):
    async def fail(_value):
        raise ValueError

    async with Admin(**broker.address) as admin, Producer(**broker.address) as producer:
        await admin.create_queue(
            "jobs",
            partitions=1,
            configs={"share.delivery.count.limit": "2", "share.retry.backoff.ms": "10"},
        )
        await producer.send_and_wait("jobs", b"job")
        await broker.fill()

        async def has_dead_letter():
            return (await broker.log_ends())["dlq.jobs-0"] == 1

        async with Worker("jobs", fail, **broker.address):
            await until(has_dead_letter)


async def test_scheduled_records_are_cancelled_and_delivered(broker):
    async with Admin(**broker.address) as admin, Producer(**broker.address) as producer:
        await admin.create_queue("jobs", partitions=1)
        for name in "cancelled", "due":
            await producer.send_and_wait("jobs", b"job", delay=timedelta(days=1), schedule_id=name)
        await broker.fill()

        await producer.cancel_scheduled("jobs", "cancelled")
        assert await admin.run_jobs_now("jobs", ["scheduled:cancelled", "scheduled:due"]) == 1

        async def is_delivered():
            return (await broker.log_ends())["jobs-0"] == 1

        await until(is_delivered)


@pytest.mark.extended
async def test_new_partitions_do_not_exhaust_the_reserve(broker):
    await broker.fill()

    async with Admin(**broker.address) as admin:
        await asyncio.gather(
            admin.create_topics([NewTopic("wide", partitions=500)]), return_exceptions=True
        )

    assert sum(name.startswith("wide") for name in await broker.log_ends()) < 500
    async with Consumer("web", group_id="billing", **broker.address) as consumer:
        await until(consumer.assignment)
