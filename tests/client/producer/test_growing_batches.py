"""Batches grow with a partition's backlog, because only five of them may be in flight."""

import pytest

from ottla.client.errors import BufferFullError
from ottla.client.producer.delivery import Appended
from ottla.client.producer.producer import Producer
from ottla.client.settings import ProducerSettings
from ottla.model.errors import InvalidConfigError, RecordListTooLargeError
from ottla.model.limits import KIB, MIB
from tests.client.producer.test_accumulator import Desk

DEFAULT_BYTES = ProducerSettings().batch_size
VALUE = bytes(10_000)


def largest_after_filling(desk):
    with pytest.raises(BufferFullError):  # noqa: PT012
        while True:
            desk.add(VALUE)
    return max(batch.size_bytes for batch in desk.accumulator.unsettled.values())


@pytest.mark.parametrize(
    ("options", "topic_bytes", "limit_bytes"),
    [
        ({}, 0, 1_000_000),
        ({}, 200_000, 200_000),
        ({"max_request_size": 300_000}, 0, 300_000),
        ({"batch_size_max": DEFAULT_BYTES}, 0, DEFAULT_BYTES),
        ({"batch_size": 32 * KIB}, 0, 32 * KIB),
        ({"batch_size": 32 * KIB, "batch_size_max": 500_000}, 0, 500_000),
    ],
)
def test_batches_of_a_backlog_grow_up_to_the_smallest_limit(options, topic_bytes, limit_bytes):
    desk = Desk(**{"batch_size": DEFAULT_BYTES, "buffer_memory": 8 * MIB, **options})
    desk.topic.max_message_bytes = topic_bytes

    assert limit_bytes - 2 * len(VALUE) < largest_after_filling(desk) <= limit_bytes


def test_grown_batches_stay_within_the_buffer_and_use_all_of_it():
    desk = Desk(batch_size=DEFAULT_BYTES, buffer_memory=4 * MIB)

    largest_after_filling(desk)

    assert 0 <= desk.accumulator.available_bytes < DEFAULT_BYTES
    assert all(b.size_bytes <= b.reserved_bytes for b in desk.accumulator.unsettled.values())


def test_batch_that_lacks_memory_to_grow_stays_open_and_grows_later():
    desk = Desk(batch_size=DEFAULT_BYTES, buffer_memory=6 * MIB + 400_000)
    largest_after_filling(desk)
    queue = desk.topic.queues[0]
    batch = queue.open_batch

    for _ in range(3):
        queue.acknowledged(queue.next_to_send(), Appended(0, -1))

    assert desk.add(VALUE).batch is batch


def test_batches_are_small_again_once_the_backlog_is_acknowledged():
    desk = Desk(batch_size=DEFAULT_BYTES, buffer_memory=4 * MIB)
    largest_after_filling(desk)
    desk.accumulator.make_everything_due()
    desk.send()

    handles = [desk.add(VALUE) for _ in range(20)]

    assert {each.batch.reserved_bytes for each in handles} == {DEFAULT_BYTES}


def test_batch_that_exceeds_a_segment_is_split_and_later_ones_grow_less():
    desk = Desk(batch_size=DEFAULT_BYTES, buffer_memory=4 * MIB)
    queue, handles = desk.topic.queues[0], [desk.add(VALUE) for _ in range(7)]

    (sent := queue.next_to_send()).seal()
    queue.refused(sent, RecordListTooLargeError("larger than segment.bytes"))
    desk.send()

    assert handles[0].exception() is None
    assert largest_after_filling(desk) <= DEFAULT_BYTES


def test_limit_below_the_batch_size_is_rejected():
    with pytest.raises(InvalidConfigError, match="batch_size_max"):
        ProducerSettings(batch_size_max=DEFAULT_BYTES - 1).validate()


@pytest.mark.extended
async def test_backlog_arrives_in_order_in_few_requests(cluster):
    cluster.create("web", 1)
    async with Producer(cluster.bootstrap) as producer:
        await producer.send_and_wait("web", VALUE)
        cluster.acks_flow.clear()
        handles = [await producer.send("web", VALUE) for _ in range(600)]
        cluster.acks_flow.set()
        offsets = [(await handle).offset for handle in handles]

    assert offsets == list(range(1, 601))
    assert cluster.calls["ProduceRequest"] < 40
