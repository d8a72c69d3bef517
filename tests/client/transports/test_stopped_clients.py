"""A client that has stopped has closed its connections, without a garbage collection."""

import asyncio
import gc
from contextlib import asynccontextmanager, suppress

import pytest

from ottla.client import Admin, Consumer, Keys, OttlaError, Producer, Worker, blocking, host_process
from ottla.model.ids import TopicPartition
from tests.broker.grpc.running_broker import RunningBroker
from tests.support.polling import until


class Relay:
    """Forwards connections to a port, and counts those that are open."""

    def __init__(self):
        self.target = 0
        self.opened = 0
        self.writers = set()

    async def serve(self, reader, writer):
        self.opened += 1
        self.writers.add(writer)
        their_reader, their_writer = await asyncio.open_connection("127.0.0.1", self.target)
        await asyncio.gather(copy(reader, their_writer), copy(their_reader, writer))
        self.writers.remove(writer)


async def copy(reader, writer):
    with suppress(OSError):
        while data := await reader.read(65_536):
            writer.write(data)
    writer.close()


@asynccontextmanager
async def relayed_broker():
    relay = Relay()
    async with await asyncio.start_server(relay.serve, "127.0.0.1") as server:
        address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        broker = await RunningBroker(
            grpc__advertised=address,
            offsets__topic__num__partitions="1",
            transaction__state__log__num__partitions="1",
            group__consumer__assignment__interval__ms="0",
        ).start()
        relay.target = broker.broker.grpc_address.port
        try:
            await broker.create_topic("web", 1, key_index="true")
            async with Producer(address) as producer:
                await producer.send_and_wait("web", b"1", key=b"k")
            yield relay, address
        finally:
            await broker.end()
            await until(lambda: not relay.writers)


@pytest.fixture(params=["grpcio", "sockets"])
def _transport(request):
    """Clients use sockets in a process that was forked while gRPC was running."""
    before, host_process.state.has_lost_grpc = (
        host_process.state.has_lost_grpc,
        request.param == "sockets",
    )
    gc.disable()
    yield
    gc.enable()
    host_process.state.has_lost_grpc = before


async def produce(address):
    async with Producer(address, transactional_id="one") as producer, producer.transaction():
        await producer.send("web", b"2", key=b"k")
    return producer


async def consume(address):
    options = {"group_id": "readers", "auto_offset_reset": "earliest"}
    async with Consumer("web", bootstrap_servers=address, **options) as consumer:
        await consumer.getone()
        consumer.rewind()
    return consumer


async def use_keys(address):
    async with Keys("web", address) as keys:
        await keys.get(b"k")
    return keys


async def work(address):
    is_done = asyncio.Event()

    async def handle(_):
        is_done.set()

    async with Worker("web", handle, bootstrap_servers=address) as worker:
        await is_done.wait()
    return worker


async def keep_an_error(address):
    async with Admin(address) as admin:
        with pytest.raises(OttlaError) as raised:
            await admin.describe_group("missing")
    return raised.value


async def keep_a_cancelled_task(address):
    async with Admin(address) as admin:
        task = asyncio.create_task(admin.list_offsets({TopicPartition("web", 0): -1}))
        await asyncio.sleep(0)
        task.cancel()
        await asyncio.wait([task])
    return task


def use_blocking_clients(address):
    with (
        blocking.Producer(address) as producer,
        blocking.Consumer("web", bootstrap_servers=address, auto_offset_reset="earliest") as reader,
        blocking.Keys("web", address) as keys,
        blocking.Admin(address) as admin,
        blocking.Worker("web", len, bootstrap_servers=address) as worker,
    ):
        producer.send_and_wait("web", b"2", key=b"k")
        reader.getone()
        keys.get(b"k")
        admin.list_topics()
    return producer, reader, keys, admin, worker


async def block(address):
    return await asyncio.to_thread(use_blocking_clients, address)


@pytest.mark.extended
@pytest.mark.usefixtures("_transport")
@pytest.mark.parametrize(
    "use", [produce, consume, use_keys, work, keep_an_error, keep_a_cancelled_task, block]
)
async def test_no_connection_outlives_its_client(use):
    async with relayed_broker() as (relay, address):
        before = relay.opened

        _kept_by_the_application = await use(address)

        await until(lambda: not relay.writers, "connections are open", timeout_s=5)
        assert relay.opened > before
