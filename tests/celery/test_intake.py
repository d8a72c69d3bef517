"""A record that is delivered again does not run twice, but another one at its offset does run."""

import asyncio
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest

from ottla.celery import frames
from ottla.celery._internal.intake import Intake
from ottla.client import ConsumerRecord
from ottla.client.worker.delivery import ACCEPTED, RETURNED, Delivery, Origin, released
from ottla.model.ids import TopicPartition
from simulation.loop import let_pass
from tests.support.virtual_time import in_virtual_time


class Cluster:
    """The operations and topics of a cluster with one priority step."""

    layout = SimpleNamespace(steps=(0,), order="round_robin")
    settings = SimpleNamespace(allow_auto_create_topics=True)

    def __init__(self):
        self.topics, self.revocations = self, SimpleNamespace(topics=set())

    async def connect(self):
        pass

    async def of_queue(self, queue):
        return queue

    async def existing(self, queue):
        return {0: queue}


class Queue:
    """An intake, with the tasks that it gave to the worker; is also its share consumer."""

    def __init__(self):
        self.tasks = []
        self.intake = Intake(Cluster(), self._take, new_consumer=self._open)

    def _take(self, *sent):
        self.tasks += [each for each in sent if isinstance(each, frames.Task)]

    def _open(self, *_, received, **__):
        self._received = received
        return self

    async def deliver(self, *, value=b"task", partition=0, offset=0, **origin):
        record = ConsumerRecord("jobs", partition, offset, 0, 0, None, value, ())
        delivery = Delivery(record, TopicPartition("jobs", partition), 1, 5, 0, Origin(**origin))
        self._received([delivery])
        await let_pass(1)
        return delivery

    def settle(self, delivery, outcome):
        delivery.outcome = outcome
        return True

    def forbid_retry(self, delivery):
        delivery.no_retry = True

    async def start(self):
        pass

    async def stop(self):
        pass

    def set_capacity(self, _count):
        pass

    def send(self):
        pass


@asynccontextmanager
async def queue_with_one_task(outcome):
    queue = Queue()
    queue.intake.set_prefetch(2)
    queue.intake.consume("jobs")
    await let_pass(1)
    await queue.deliver()
    if outcome is not None:
        queue.intake.settle(queue.tasks[0].tag, outcome)
    try:
        yield queue
    finally:
        await queue.intake.stop(RETURNED)


@pytest.mark.parametrize("outcome", [ACCEPTED, None], ids=["finished", "running"])
@pytest.mark.parametrize(
    "difference",
    [{"value": b"new"}, {"topic_id": b"new"}, {"leader_epoch": 1}, {"partition": 1}, {"offset": 1}],
    ids=lambda difference: next(iter(difference)),
)
@in_virtual_time
async def test_new_task_is_not_mistaken_for_an_earlier_one(outcome, difference):
    async with queue_with_one_task(outcome) as queue:
        new = await queue.deliver(**difference)

        assert (len(queue.tasks), new.outcome) == (2, None)


@in_virtual_time
async def test_finished_task_that_is_delivered_again_is_accepted_without_running():
    async with queue_with_one_task(ACCEPTED) as queue:
        again = await queue.deliver(lock_duration_ms=5_000)

        assert (len(queue.tasks), again.outcome) == (1, ACCEPTED)


@in_virtual_time
async def test_running_task_that_is_delivered_again_gets_the_new_lock():
    async with queue_with_one_task(None) as queue:
        again = await queue.deliver()
        queue.intake.settle(queue.tasks[0].tag, ACCEPTED)

        assert (len(queue.tasks), again.outcome) == (1, ACCEPTED)


@pytest.mark.parametrize("outcome", [RETURNED, released("failed")], ids=["returned", "released"])
@in_virtual_time
async def test_unfinished_task_runs_again(outcome):
    async with queue_with_one_task(outcome) as queue:
        await queue.deliver()

        assert len(queue.tasks) == 2


@in_virtual_time
async def test_task_without_acks_late_frees_its_place_but_keeps_its_job_beyond_its_channel():
    queue = Queue()
    queue.intake.set_prefetch(1)
    queue.intake.consume("jobs")
    await let_pass(1)
    running = await queue.deliver()
    queue.intake.start_run(tag := queue.tasks[0].tag)
    queue.intake.settle(tag, ACCEPTED)
    prefetched = await queue.deliver(offset=1)

    stopping = asyncio.create_task(queue.intake.stop(RETURNED))
    await let_pass(1)
    assert (len(queue.tasks), prefetched.outcome) == (2, RETURNED)
    assert (running.no_retry, running.outcome, stopping.done()) == (True, None, False)

    queue.intake.end_run(tag, ACCEPTED)
    await stopping
    assert running.outcome is ACCEPTED
