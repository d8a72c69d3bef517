"""A record that cannot be deserialized is passed only on request, and only once it is safe."""

import pytest

from ottla.client import Consumer, DeserializationError, Producer, blocking
from ottla.model.errors import InvalidConfigError
from tests.client.consumer.test_consumer import WEB_0, WEB_1, offsets, reading, take
from tests.client.consumer.test_groups import committed, member
from tests.support.polling import until


async def send(cluster, *values, partition=0):
    async with Producer(cluster.bootstrap) as producer:
        for value in values:
            await producer.send("web", value, key=b"k", headers={"via": "x"}, partition=partition)


@pytest.mark.extended
async def test_error_carries_the_raw_record(cluster):
    await send(cluster, b"bad")
    async with reading(cluster, "web", value_type=int, key_type=str) as consumer:
        with pytest.raises(DeserializationError) as raised:
            await consumer.getone()

    record = raised.value.record
    assert (record.key, record.value, record.headers) == (b"k", b"bad", (("via", b"x"),))


@pytest.mark.extended
@pytest.mark.parametrize("one_by_one", [True, False])
async def test_skipping_returns_every_other_record(cluster, one_by_one):
    await send(cluster, b"bad", 1, b"bad", b"bad", 4, b"bad")
    await send(cluster, 6)
    async with reading(cluster, "web", value_type=int, on_deserialization_error="skip") as consumer:
        records = (
            [await anext(consumer) for _ in range(3)] if one_by_one else await take(consumer, 3)
        )

    assert [record.value for record in records] == offsets(records) == [1, 4, 6]


@pytest.mark.extended
async def test_failed_callback_commits_nothing_and_is_called_again(cluster):
    await send(cluster, 0, b"bad", 2)
    calls = []

    async def put_aside(error):
        calls.append(error.offset)
        if len(calls) == 1:
            raise OSError("disk full")

    async with member(cluster, "web", value_type=int, on_deserialization_error=put_aside) as one:
        await one.getone()
        with pytest.raises(OSError, match="disk full"):
            await one.getone()
        await one.commit()
        assert (await committed(cluster))[WEB_0] == 1

        assert ((await one.getone()).offset, calls) == (2, [1, 1])


@pytest.mark.extended
async def test_busy_partition_does_not_starve_one_that_waits_at_a_record(cluster):
    cluster.create("web", 2)
    await send(cluster, b"bad", 1)
    await send(cluster, *range(300), partition=1)
    options = {"value_type": int, "on_deserialization_error": "skip", "max_poll_records": 5}
    async with reading(cluster, "web", **options) as consumer:
        await until(lambda: consumer.highwater(WEB_0) and consumer.highwater(WEB_1))
        polls = [await consumer.getmany() for _ in range(6)]

    assert any(WEB_0 in each for each in polls)


async def test_dead_letter_topic_gets_the_record_with_its_position(cluster):
    cluster.create("aside")
    await send(cluster, b"bad", 1)
    async with member(cluster, "web", value_type=int, dead_letter_topic="aside") as consumer:
        assert (await consumer.getone()).offset == 1
    async with reading(cluster, "aside") as consumer:
        copy = await consumer.getone()

    headers = dict(copy.headers)
    assert (copy.key, copy.value, headers["via"]) == (b"k", b"bad", b"x")
    assert (headers["__dlq.errors.offset"], headers["__dlq.errors.group"]) == (b"0", b"mine")


async def test_record_is_not_passed_if_its_copy_fails(cluster):
    await send(cluster, b"bad", 1)
    async with reading(cluster, "web", value_type=int, dead_letter_topic="web") as consumer:
        for _ in range(2):
            with pytest.raises(DeserializationError, match="copying it to web failed"):
                await consumer.getone()

        assert await consumer.position(WEB_0) == 0


async def test_seek_during_the_callback_wins(cluster):
    await send(cluster, b"bad", 1, 2)
    options = {"value_type": int, "on_deserialization_error": lambda _: consumer.seek(WEB_0, 2)}
    async with reading(cluster, "web", **options) as consumer:
        assert (await consumer.getone()).offset == 2


@pytest.mark.slow
@pytest.mark.integration
def test_callback_of_a_blocking_consumer_may_use_a_blocking_client(
    ottla_shared_broker, ottla_topic
):
    with blocking.Producer(ottla_shared_broker.grpc) as producer:
        producer.send_and_wait(ottla_topic, b"bad")
        with blocking.Consumer(
            ottla_topic,
            bootstrap_servers=ottla_shared_broker.grpc,
            auto_offset_reset="earliest",
            value_type=int,
            on_deserialization_error=lambda error: producer.send_and_wait(ottla_topic, 7),
        ) as consumer:
            assert consumer.getone().value == 7


@pytest.mark.parametrize(
    "options",
    [
        {"on_deserialization_error": "ignore"},
        {"on_deserialization_error": "raise", "dead_letter_topic": "aside"},
    ],
)
def test_invalid_combination_is_rejected(options):
    with pytest.raises(InvalidConfigError, match="on_deserialization_error"):
        Consumer("web", **options)
