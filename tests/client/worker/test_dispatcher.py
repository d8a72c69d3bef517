"""A worker whose jobs wait too long returns its surplus, or all of them if no job finishes."""

import asyncio

from ottla.client.clock import loop_time_ms
from ottla.client.consumer.record import ConsumerRecord
from ottla.client.settings import WorkerSettings
from ottla.client.worker.delivery import RETURNED, Delivery
from ottla.client.worker.dispatcher import Dispatcher
from ottla.client.worker.handler import Handler
from ottla.client.worker.prefetch import WAIT_MAX_MS, WINDOW_MS
from ottla.common.record.batch import TimestampType
from ottla.model.ids import TopicPartition
from simulation.loop import run_in_virtual_time

QUICK_JOBS = 100
"""They run first, so that the worker prefetches."""


class Consumer:
    """Delivers jobs on demand. A job's value is its duration in milliseconds."""

    def __init__(self, *_, received, **__):
        self.received, self.capacity, self.delivered = received, 0, 0
        self.held, self.returned = [], []

    def deliver(self, count, *, duration_ms):
        deliveries = []
        for offset in range(self.delivered, self.delivered + count):
            record = ConsumerRecord(
                topic="jobs",
                partition=0,
                offset=offset,
                timestamp_ms=0,
                timestamp_type=TimestampType(0),
                key=None,
                value=b"%d" % duration_ms,
                headers=(),
            )
            deliveries.append(Delivery(record, TopicPartition("jobs", 0), 1, 3, loop_time_ms()))
            self.held.append(offset)
        self.delivered += count
        self.received(deliveries)

    def set_capacity(self, capacity):
        self.capacity = capacity

    def settle(self, delivery, outcome):
        self.held.remove(delivery.record.offset)
        if outcome is RETURNED:
            self.returned.append(delivery.record.offset)
        return True

    def send(self, *, may_linger=False):
        pass

    async def stop(self):
        pass


async def sleep(duration_ms: int):
    await asyncio.sleep(duration_ms / 1000)


def after_a_stall(*, duration_ms):
    """Fill a worker with slower jobs; return the held and the returned ones, and its capacity."""
    consumers = []

    class Offline(Dispatcher):
        def consumer_type(self, *arguments, **options):
            consumers.append(Consumer(*arguments, **options))
            return consumers[0]

    async def scenario():
        settings = WorkerSettings(bootstrap_servers="127.0.0.1:1", shutdown_timeout_ms=0)
        dispatcher = Offline("jobs", Handler(sleep, "jobs", settings), settings, print)
        (consumer,) = consumers
        for _ in range(QUICK_JOBS):
            consumer.deliver(1, duration_ms=0)
            await sleep(1)
        consumer.deliver(consumer.capacity, duration_ms=duration_ms)
        await sleep(WAIT_MAX_MS - 2)
        assert consumer.returned == []
        await sleep(4)
        found = list(consumer.held), list(consumer.returned), consumer.capacity
        await dispatcher.stop()
        return found

    return run_in_virtual_time(scenario())


def test_slow_but_moving_worker_returns_only_its_newest_jobs_beyond_the_smaller_prefetch():
    held, returned, capacity = after_a_stall(duration_ms=WINDOW_MS - 5)

    assert len(held) == capacity > 1
    assert max(held) < min(returned)


def test_worker_that_finishes_no_job_keeps_only_the_running_one():
    held, _, capacity = after_a_stall(duration_ms=10 * WAIT_MAX_MS)

    assert (held, capacity) == ([QUICK_JOBS], 1)
