"""Stopping commits only what the application has confirmed; see also ``tests/client/endings``."""

import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from ottla.client import Consumer, Producer, UncommittedRecordsError, blocking
from ottla.client.consumer.delivered import DeliveredToThread
from ottla.model.ids import TopicPartition
from tests.client.consumer.test_consumer import WEB_0, fill, offsets, take
from tests.client.consumer.test_groups import committed, member
from tests.client.served import ServedCluster
from tests.support.polling import until


def plain(cluster, *topics, **options):
    return Consumer(*topics, bootstrap_servers=cluster.bootstrap, group_id="mine", **options)


@pytest.mark.extended
@pytest.mark.parametrize(("is_automatic", "start"), [(True, 1), (False, 0)])
async def test_block_that_ends_normally_raises_for_uncommitted_records(
    cluster, is_automatic, start
):
    await fill(cluster, 3)

    async def job():
        async with plain(cluster, "web", enable_auto_commit=is_automatic) as consumer:
            await anext(consumer)
            await anext(consumer)

    with pytest.raises(UncommittedRecordsError, match=r"commit\(\).*rewind\(\)") as raised:
        await job()

    assert raised.value.offsets == {WEB_0: range(start, 2)}


def test_blocking_block_raises_only_for_the_records_that_were_returned():
    with ServedCluster() as served:
        with blocking.Producer(served.bootstrap) as producer:
            for _ in range(3):
                producer.send("web", b"x", partition=0)
        consumer = blocking.Consumer("web", bootstrap_servers=served.bootstrap, group_id="mine")

        with pytest.raises(UncommittedRecordsError) as raised, consumer:
            next(consumer)

    assert raised.value.offsets == {WEB_0: range(1)}


@pytest.mark.extended
@pytest.mark.parametrize(("is_automatic", "start"), [(True, 2), (False, 1)])
async def test_rewind_gives_back_the_records_that_are_not_confirmed(cluster, is_automatic, start):
    await fill(cluster, 4)
    async with plain(cluster, "web", enable_auto_commit=is_automatic) as consumer:
        await consumer.getone()
        await consumer.commit()
        await take(consumer, 1)
        await take(consumer, 1)
        consumer.rewind()
        assert (await consumer.getone()).offset == start
        consumer.rewind()

    assert await committed(cluster) == {WEB_0: start}


async def test_rewind_does_not_undo_a_commit(cluster):
    await fill(cluster, 3)
    async with plain(cluster, "web") as consumer:
        await consumer.getone()
        await consumer.commit()
        consumer.rewind()

    assert await committed(cluster) == {WEB_0: 1}


async def test_block_raises_for_records_that_were_kept_until_the_member_was_removed(cluster):
    await fill(cluster, 3)

    async def slow_job():
        async with plain(cluster, "web", max_poll_interval_ms=50) as consumer:
            await consumer.getone()
            await until(lambda: not consumer.assignment())

    with pytest.raises(UncommittedRecordsError):
        await slow_job()


async def test_exception_that_ends_the_block_is_not_replaced(cluster, caplog):
    await fill(cluster, 3)

    async def failing_job():
        async with plain(cluster, "web") as consumer:
            await consumer.getone()
            raise ConnectionError

    with pytest.raises(ConnectionError):
        await failing_job()

    assert "uncommitted records (web-0 from offset 0)" in caplog.text


async def test_clearing_a_returned_batch_confirms_nothing(cluster):
    await fill(cluster, 3)
    async with member(cluster, "web") as consumer:
        (await consumer.getmany(timeout_ms=30_000)).clear()

    assert await committed(cluster) == {WEB_0: 0}


async def test_consumer_of_assigned_partitions_continues_after_the_processed_records(cluster):
    await fill(cluster, 5)
    read = []
    for _ in range(2):
        async with plain(cluster) as consumer:
            consumer.assign([WEB_0])
            read.append(offsets([await anext(consumer) for _ in range(3)]))
            consumer.rewind()

    assert read == [[0, 1, 2], [2, 3, 4]]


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

    assert seen
    assert all(each == {WEB_0: 7} for each in seen)
