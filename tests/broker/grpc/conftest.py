"""A server on a free port in front of services that keep everything in lists."""

from collections.abc import AsyncIterator

import grpc
import pytest
import pytest_asyncio

from ottla.cluster.api.gate import Gate
from tests.broker.grpc.fakes import ListedLogs, Server, new_server
from tests.broker.grpc.running_broker import RunningBroker


@pytest.fixture
async def running() -> AsyncIterator[Server]:
    logs, gate = ListedLogs(), Gate()
    running = Server(logs, gate, new_server(logs, gate))
    running.port = await running.server.start("127.0.0.1", 0)
    gate.open()
    await running.server.announce(serving=True)
    yield running
    logs.acknowledging.set()
    await running.server.stop(grace_s=0)


@pytest.fixture
async def channel(running: Server) -> AsyncIterator[grpc.aio.Channel]:
    options = [("grpc.max_send_message_length", 32 << 20)]
    async with grpc.aio.insecure_channel(running.address, options=options) as opened:
        yield opened


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def module_broker() -> AsyncIterator[RunningBroker]:
    running = await RunningBroker().start()
    yield running
    await running.end()


@pytest_asyncio.fixture(loop_scope="module")
async def emptied_broker(module_broker: RunningBroker) -> RunningBroker:
    """The module's broker without topics, for tests that change nothing but topics."""
    await module_broker.delete_topics()
    return module_broker


@pytest_asyncio.fixture(loop_scope="module")
async def own_broker() -> AsyncIterator[RunningBroker]:
    """For a test that restarts a broker, or changes its disk or its settings."""
    running = await RunningBroker().start()
    yield running
    await running.end()
