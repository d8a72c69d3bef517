"""Probes of a link share one call, so they never wait until the server accepts another."""

import asyncio
from contextlib import asynccontextmanager

import grpc
import pytest

from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.probes import LinkProbes, ProbesServicer
from ottla.common.config.addresses import Address
from ottla.testing.ports import HeldPort
from ottla.v1.probes_pb2 import ProbeLinkRequest
from ottla.v1.probes_pb2_grpc import ProbesStub
from tests.broker.grpc.running_broker import RunningBroker


class Counting(ProbesServicer):
    def __init__(self):
        super().__init__(metadata=None)
        self.calls = 0
        self.has_ended_a_call = asyncio.Event()

    async def ProbeLink(self, request_iterator, context):  # noqa: N802
        self.calls += 1
        await super().ProbeLink(request_iterator, context)
        self.has_ended_a_call.set()


@asynccontextmanager
async def serving():
    server, servicer = grpc.aio.server(), Counting()
    servicer.add_to(server)
    address = Address("127.0.0.1", server.add_insecure_port("127.0.0.1:0"))
    await server.start()
    try:
        yield servicer, address
    finally:
        await server.stop(None)


@pytest.fixture
async def probes():
    channels = BrokerChannels()
    yield LinkProbes(channels)
    await channels.close()


async def test_probes_share_one_call(probes):
    async with serving() as (servicer, address):
        assert [await probes.probe(address) for _ in range(3)] == [True] * 3
        assert servicer.calls == 1


async def test_probe_without_a_server_fails(probes):
    held = HeldPort()
    try:
        assert not await probes.probe(Address("127.0.0.1", held.port))
    finally:
        held.release()


async def test_call_that_has_ended_is_replaced(probes):
    async with serving() as (servicer, address):
        await probes.probe(address)
        servicer.close()

        assert [await probes.probe(address) for _ in range(2)] == [False] * 2
        assert servicer.calls > 1


async def test_call_that_ended_while_it_was_idle_costs_no_probe(probes):
    async with serving() as (_, address):
        await probes.probe(address)
        probes._idle[address].cancel()

        assert await probes.probe(address)


async def test_broker_that_stops_ends_the_calls_without_waiting_to_cancel_them():
    running = await RunningBroker().start()
    async with grpc.aio.insecure_channel(str(running.broker.grpc_address)) as channel:
        call = ProbesStub(channel).ProbeLink()
        await call.write(ProbeLinkRequest())
        await call.read()

        await running.stop()

        assert await call.code() is grpc.StatusCode.OK


async def test_closed_servicer_ends_an_idle_call(probes):
    async with serving() as (servicer, address):
        await probes.probe(address)

        servicer.close()

        await asyncio.wait_for(servicer.has_ended_a_call.wait(), 30)
