"""A reader of committed transactions sees each as a whole, or nothing of it."""

from ottla.client.consumer.consumer import Consumer
from ottla.client.producer.producer import Producer
from ottla.model.ids import TopicPartition
from tests.client.fake_broker import FakeCluster

WEB = TopicPartition("web", 0)


def reader(cluster: FakeCluster, **options: object) -> Consumer:
    return Consumer(
        "web", bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest", **options
    )


async def values(consumer: Consumer, *, timeout_ms: float) -> list[bytes | None]:
    fetched = await consumer.getmany(timeout_ms=timeout_ms)
    return [record.value for records in fetched.values() for record in records]


async def test_records_come_when_their_transaction_is_committed(cluster: FakeCluster) -> None:
    writer = Producer(cluster.bootstrap, transactional_id="bank")
    async with writer, reader(cluster) as consumer:
        await writer.begin_transaction()
        await writer.send_and_wait("web", b"x")
        assert await values(consumer, timeout_ms=50) == []
        await writer.commit_transaction()

        assert await values(consumer, timeout_ms=5_000) == [b"x"]


async def test_records_of_aborted_transactions_are_left_out(cluster: FakeCluster) -> None:
    writer = Producer(cluster.bootstrap, transactional_id="bank")
    async with writer, reader(cluster) as consumer:
        await writer.begin_transaction()
        await writer.send_and_wait("web", b"never")
        await writer.abort_transaction()
        async with writer.transaction():
            await writer.send("web", b"x")

        assert (await consumer.getone()).value == b"x"


async def test_reader_of_everything_does_not_wait_for_transactions(cluster: FakeCluster) -> None:
    writer = Producer(cluster.bootstrap, transactional_id="bank")
    async with writer, reader(cluster, isolation_level="read_uncommitted") as consumer:
        await writer.begin_transaction()
        await writer.send_and_wait("web", b"x")

        assert await values(consumer, timeout_ms=5_000) == [b"x"]
        await writer.abort_transaction()


async def test_end_is_where_the_oldest_open_transaction_begins(cluster: FakeCluster) -> None:
    writer = Producer(cluster.bootstrap, transactional_id="bank")
    async with writer, reader(cluster) as consumer:
        async with writer.transaction():
            await writer.send("web", b"x")
        await writer.begin_transaction()
        await writer.send_and_wait("web", b"y")

        assert await consumer.end_offsets([WEB]) == {WEB: 2}
        await writer.abort_transaction()
