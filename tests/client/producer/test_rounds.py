"""A producer works in rounds: many small records share a request, and none waits without need."""

import asyncio

import pytest

from ottla.client.producer.producer import Producer
from ottla.client.producer.stream import ROUND_WAIT_MAX_MS
from tests.client.call_count import CallCount
from tests.support.polling import until

VALUE = bytes(500)
LONG_MS = 60_000


async def let_tasks_run():
    for _ in range(5):
        await asyncio.sleep(0)


async def send_to_each(producer, partitions):
    await asyncio.gather(
        *(producer.send_and_wait("web", VALUE, partition=number) for number in range(partitions))
    )


async def send_in_tasks(producer, *, tasks, records):
    async def send(task):
        for number in range(records):
            await producer.send_and_wait("web", VALUE, key=b"%d-%d" % (task, number))

    await asyncio.gather(*map(send, range(tasks)))


async def hold_a_request(cluster, producer):
    """Leave a request unanswered; return its task and a time before it was sent."""
    await producer.send_and_wait("web", b"first", partition=0)
    cluster.acks_flow.clear()
    started_s = asyncio.get_running_loop().time()
    held = asyncio.ensure_future(producer.send_and_wait("web", b"held", partition=0))
    await let_tasks_run()
    return held, started_s


async def test_records_sent_while_a_request_is_unanswered_share_the_next(cluster):
    cluster.create("web", 12)
    async with Producer(cluster.bootstrap) as producer:
        held, started_s = await hold_a_request(cluster, producer)
        waiting = []
        for number in range(36):
            sending = producer.send_and_wait("web", VALUE, partition=number % 12)
            waiting.append(asyncio.ensure_future(sending))
            await let_tasks_run()
        cluster.acks_flow.set()
        await asyncio.gather(held, *waiting)
        # On a busy machine, the bound of the wait may end rounds early.
        ended_early = (asyncio.get_running_loop().time() - started_s) * 1000 // ROUND_WAIT_MAX_MS

    assert cluster.calls["ProduceRequest"] <= 3 + ended_early


@pytest.mark.extended
async def test_unanswered_request_does_not_hold_back_other_records_for_ever(cluster):
    (_, other) = cluster.create("web", 2)
    async with Producer(cluster.bootstrap, linger_ms=0) as producer:
        await send_to_each(producer, 2)
        held, _ = await hold_a_request(cluster, producer)
        for end_offset in (2, 3):
            await producer.send("web", VALUE, partition=1)

            await until(lambda: other.log_end_offset == end_offset, timeout_s=10)  # noqa: B023

        cluster.acks_flow.set()
        await held


async def test_small_batches_of_many_partitions_fit_one_request(cluster):
    cluster.create("web", 48)
    async with Producer(cluster.bootstrap) as producer:
        await producer.partitions_for("web")
        await send_to_each(producer, 48)

    assert cluster.calls["ProduceRequest"] == 1


async def test_request_keeps_to_max_request_size(cluster):
    cluster.create("web", 12)
    async with Producer(cluster.bootstrap, batch_size=600, max_request_size=2_000) as producer:
        await producer.partitions_for("web")
        await send_to_each(producer, 12)

    assert cluster.calls["ProduceRequest"] == 4


@pytest.mark.extended
async def test_many_waiting_tasks_cost_few_requests_and_calls_per_record(trio):
    trio.create("web", 12)
    async with Producer(trio.bootstrap) as producer:
        await send_to_each(producer, 12)
        with CallCount("ottla/client/", "ottla/common/record/builder.py") as calls:
            await send_in_tasks(producer, tasks=64, records=10)

    assert trio.calls["ProduceRequest"] / 640 < 0.25
    assert calls.total / 640 < 36


@pytest.mark.extended
async def test_waiting_tasks_send_to_all_brokers_in_one_round(trio):
    trio.create("web", 12)
    async with Producer(trio.bootstrap) as producer:
        await send_to_each(producer, 12)
        await send_in_tasks(producer, tasks=8, records=50)

    assert trio.calls["ProduceRequest"] / 400 < 0.43


@pytest.mark.extended
async def test_lone_record_costs_one_request_and_few_calls(cluster):
    async with Producer(cluster.bootstrap, linger_ms=LONG_MS) as producer:
        await send_to_each(producer, 1)
        costs = []
        for _ in range(20):
            with CallCount("ottla/client/", "ottla/common/record/builder.py") as calls:
                await send_in_tasks(producer, tasks=1, records=1)
            costs.append(calls.total)

    assert cluster.calls["ProduceRequest"] == 21
    # The least, because other tasks run during some sends, such as the watch of the metadata.
    assert min(costs) < 85
