"""An implicit session pays nothing for idle partitions, is bounded, and skips unusual requests."""

import asyncio
from functools import partial
from random import Random

import pytest

from ottla.broker.kafka.handling import Throttled
from ottla.common.wire.codec import read_message
from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.messages.fetch import FetchRequest
from tests.broker.kafka.data.consumers import ListingConsumer, calls_of, entries
from tests.broker.kafka.data.server import DataServer, begun
from tests.broker.kafka.data.test_fetch_news import Consumer, racks  # noqa: F401
from tests.broker.kafka.data.test_quotas import set_quota
from tests.cluster.serving.services.test_follower_reads import THERE
from tests.cluster.world import OTHER
from tests.support.batches import batch


@pytest.mark.parametrize("version", [4, 11, 12, 16])
async def test_idle_partitions_cost_no_calls_in_any_order(kafka_server, version):
    await kafka_server.world.create_topic("wide", partitions=30)
    costs = []
    for count in (2, 30):
        consumer = ListingConsumer(kafka_server, version).add("wide", *range(count))
        await consumer.fetch()
        consumer.rows.reverse()
        costs.append(calls_of(partial(consumer.send, consumer.body())))

    assert costs[0] == costs[1]


async def test_idle_topics_cost_almost_no_calls_when_the_partitions_rotate(kafka_server):
    for number in range(24):
        await kafka_server.world.create_topic(f"t{number}")
    costs = []
    for count in (6, 24):
        consumer = ListingConsumer(kafka_server)
        for number in range(count):
            consumer.add(f"t{number}", 0)
        await consumer.fetch()
        await consumer.fetch()
        consumer.rows.append(consumer.rows.pop(0))
        costs.append(calls_of(partial(consumer.send, consumer.body())))

    assert costs[1] - costs[0] <= 4


async def test_array_whose_length_takes_two_bytes_is_served(kafka_server):
    consumer = ListingConsumer(kafka_server).add("web", *range(200))

    assert (len(entries(await consumer.fetch())), consumer.was_implicit) == (200, True)


async def test_plain_path_serves_while_the_sessions_are_full(kafka_server):
    server = DataServer(kafka_server.world, weight_max=20)
    first, second = (ListingConsumer(server).add("web", 0, 1) for _ in range(2))
    await first.fetch()

    await second.fetch()
    assert (first.was_implicit, second.was_implicit) == (True, False)

    first.disconnect()
    await second.fetch()
    assert second.was_implicit


async def test_implicit_sessions_leave_space_for_others(kafka_server):
    server = DataServer(kafka_server.world, weight_max=24)
    for _ in range(3):
        await ListingConsumer(server).add("web", 0, 1).fetch()
    consumer = Consumer(server)

    await consumer.fetch(dict.fromkeys(range(13), 0))

    assert consumer.session_id


@pytest.mark.parametrize("has_begun", [False, True])
async def test_disconnection_ends_a_fetch_and_leaves_nothing(kafka_server, has_begun):
    consumer = ListingConsumer(kafka_server).add("web", 0, 1)
    waiting = asyncio.create_task(consumer.send(consumer.body(max_wait_ms=60_000)))
    if has_begun:
        await begun(waiting)

    consumer.disconnect()
    await waiting

    assert (kafka_server.sessions.weight, kafka_server.world.waiters.reads.armed) == (
        0,
        {},
    )


async def test_connection_can_change_its_version(kafka_server):
    consumer = ListingConsumer(kafka_server).add("web", 0, 1)

    for consumer.version in (4, 5, 12, 13, 4):
        assert (len(entries(await consumer.fetch())), consumer.was_implicit) == (2, True)


async def test_row_with_a_tagged_field_takes_the_plain_path(kafka_server):
    consumer = ListingConsumer(kafka_server, 18).add("web", 0, 1)
    await consumer.fetch()
    consumer.rows[0][1].high_watermark = 0

    await consumer.fetch()

    assert (consumer.was_implicit, kafka_server.sessions.weight) == (False, 0)


async def test_redirection_to_a_follower_is_sent_every_time(racks):  # noqa: F811
    consumer = ListingConsumer(racks, rack_id=THERE).add("orders", 0)
    await consumer.fetch()
    await racks.world.commit()
    consumer.rows[0][1].fetch_offset = 2

    for _ in range(2):
        assert entries(await consumer.fetch())[0].preferred_read_replica == OTHER


async def test_throttled_consumer_gets_its_records_later(kafka_server):
    consumer = ListingConsumer(kafka_server).add("web", 0, 1)
    await kafka_server.produced(batch(bytes(5_000)))
    set_quota(kafka_server, consumer_byte_rate=1_000)
    await consumer.send(consumer.body())
    consumer.rows[0][1].fetch_offset = 1
    await kafka_server.produced(index=1)

    assert isinstance(await consumer.send(consumer.body()), Throttled)
    kafka_server.world.clock.passed_ms += 60_000
    assert [bool(each.records) for each in entries(await consumer.fetch())] == [False, True]


@pytest.mark.parametrize("version", [4, 11, 12, 16])
async def test_damaged_request_is_handled_as_on_the_plain_path(kafka_server, version):
    await kafka_server.world.create_topic("logs")
    consumer = ListingConsumer(kafka_server, version, min_bytes=0).add("web", 0, 1).add("logs", 0)
    whole, random = consumer.body(), Random(version)
    for position in range(1, len(whole)):
        changed = bytes([random.choice([0, 1, 2, 0x80, 0xFF])])
        for body in (whole[:position], whole[:position] + changed + whole[position + 1 :]):
            await consumer.send(whole)
            try:
                read_message(FetchRequest, version, body)
            except MalformedError:
                with pytest.raises(MalformedError):
                    consumer.send(body)
            else:
                await consumer.fetch(body)
