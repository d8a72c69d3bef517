"""Stopping commits the record in hand unless something shows that it is unfinished.

``tests/endings`` has whole programs; these are the cases that they do not reach.
"""

import asyncio
import inspect
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from ottla.client import Consumer
from ottla.client.consumer.delivered import DeliveredToThread
from ottla.client.consumer.endings import Recipient
from ottla.model.ids import TopicPartition
from tests.client.consumer.test_consumer import WEB_0, fill
from tests.client.consumer.test_groups import committed, member


def test_frameworks_see_that_stop_must_be_awaited():
    assert inspect.iscoroutinefunction(Consumer("web").stop)


async def test_record_that_a_finished_task_has_taken_is_committed(cluster):
    await fill(cluster, 3)
    async with member(cluster, "web") as consumer:
        await asyncio.create_task(consumer.getone())

    assert await committed(cluster) == {WEB_0: 1}


async def test_strict_consumer_keeps_what_was_committed_by_hand(cluster):
    await fill(cluster, 3)
    async with member(cluster, "web", strict_auto_commit=True) as consumer:
        await consumer.getone()
        await consumer.commit()

    assert await committed(cluster) == {WEB_0: 1}


async def test_unfinished_record_comes_again_after_unsubscribe_and_subscribe(cluster):
    await fill(cluster, 3)
    async with member(cluster, "web", strict_auto_commit=True) as consumer:
        await consumer.getone()
        await consumer.getone()
        await consumer.unsubscribe()
        consumer.subscribe("web")

        assert (await consumer.getone()).offset == 1


def test_idle_thread_of_a_pool_has_finished():
    recipient = Recipient()
    with ThreadPoolExecutor(1) as pool:
        pool.submit(recipient.note_thread).result()

        assert recipient.has_finished()


def test_closing_a_generator_around_the_loop_is_not_a_failure():
    recipient, verdicts = Recipient(), []

    def records():
        try:
            recipient.note_thread()
            yield
        finally:
            verdicts.append(recipient.has_finished())

    with closing(records()) as generator:
        next(generator)

    assert verdicts == [True]


@pytest.fixture
def handle_signal():
    previous = signal.getsignal(signal.SIGUSR1)
    yield lambda handler: signal.signal(signal.SIGUSR1, handler)
    signal.signal(signal.SIGUSR1, previous)


def test_signal_handler_is_recognized_after_it_has_removed_itself(handle_signal):
    recipient, verdicts = Recipient(), []

    def handler(number, _frame):
        signal.signal(number, signal.SIG_IGN)
        verdicts.append(recipient.has_finished())

    handle_signal(handler)
    signal.raise_signal(signal.SIGUSR1)

    assert verdicts == [False]


def test_signal_handler_inside_a_take_lets_the_event_loop_see_the_record(handle_signal):
    class Interrupting:
        @property
        def offset(self):
            if threading.current_thread() is threading.main_thread():
                signal.raise_signal(signal.SIGUSR1)
            return 7

    def handler(*_):
        with delivered.unlocked():
            seen.append(pool.submit(delivered.unsettled).result(timeout=30))

    delivered, seen, pool = DeliveredToThread(), [], ThreadPoolExecutor(1)
    delivered.put({TopicPartition("web", 0): [Interrupting()]})
    handle_signal(handler)
    with pool:
        delivered.take_one()

    assert seen == [{WEB_0: 7}]
