"""Stopping commits only what the application has confirmed; see also ``tests/endings``."""

import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from ottla.client import Producer
from ottla.client.consumer.delivered import DeliveredToThread
from ottla.model.ids import TopicPartition
from tests.client.consumer.test_consumer import WEB_0, fill
from tests.client.consumer.test_groups import committed, member


async def test_record_in_hand_is_left_to_the_next_member(cluster):
    await fill(cluster, 3)
    async with member(cluster, "web") as consumer:
        await consumer.getone()
        await consumer.getone()

    assert await committed(cluster) == {WEB_0: 1}


async def test_input_of_an_aborted_transaction_is_not_committed(cluster):
    await fill(cluster, 3)
    async with (
        member(cluster, "web") as consumer,
        Producer(cluster.bootstrap, transactional_id="bank") as producer,
    ):
        await consumer.getone()
        with suppress(ConnectionError):
            async with producer.transaction():
                await producer.send_offsets_to_transaction({WEB_0: 1}, consumer.group_metadata())
                raise ConnectionError
        await consumer.getone()

    assert not await committed(cluster)


async def test_stopping_keeps_what_was_committed_by_hand(cluster):
    await fill(cluster, 3)
    async with member(cluster, "web") as consumer:
        await consumer.getone()
        await consumer.commit()

    assert await committed(cluster) == {WEB_0: 1}


async def test_unfinished_record_comes_again_after_unsubscribe_and_subscribe(cluster):
    await fill(cluster, 3)
    async with member(cluster, "web") as consumer:
        await consumer.getone()
        await consumer.getone()
        await consumer.unsubscribe()
        consumer.subscribe("web")

        assert (await consumer.getone()).offset == 1


@pytest.fixture
def handle_signal():
    previous = signal.getsignal(signal.SIGUSR1)
    yield lambda handler: signal.signal(signal.SIGUSR1, handler)
    signal.signal(signal.SIGUSR1, previous)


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
