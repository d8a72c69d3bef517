"""Probes of a link share one call, so they never wait until the server accepts another."""

import asyncio
from contextlib import asynccontextmanager

import grpc
import pytest

from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.probes import LinkProbes, ProbesServicer
from ottla.config.addresses import Address
from ottla.testing.ports import HeldPort
from tests.polling import until


class Counting(ProbesServicer):
    def __init__(self):
        super().__init__(metadata=None)
        self.calls = self.ended_calls = 0

    async def ProbeLink(self, request_iterator, context):  # noqa: N802
        self.calls += 1
        try:
            await super().ProbeLink(request_iterator, context)
        finally:
            self.ended_calls += 1


@asynccontextmanager
async def serving():
    server, servicer = grpc.aio.server(), Counting()
    servicer.add_to(server)
    address = Address("127.0.0.1", server.add_insecure_port("127.0.0.1:0"))
    await server.start()
    try:
        yield server, servicer, address
    finally:
        await server.stop(None)


@pytest.fixture
async def probes():
    channels = BrokerChannels()
    yield LinkProbes(channels)
    await channels.close()


async def test_probes_share_one_call(probes):
    async with serving() as (_, servicer, address):
        assert [await probes.probe(address) for _ in range(3)] == [True] * 3
        assert servicer.calls == 1


async def test_probe_without_a_server_fails(probes):
    held = HeldPort()
    try:
        assert not await probes.probe(Address("127.0.0.1", held.port))
    finally:
        held.release()


async def test_call_that_has_ended_is_replaced(probes):
    async with serving() as (_, servicer, address):
        await probes.probe(address)
        servicer.close()
        await until(lambda: servicer.ended_calls)

        await until(lambda: probes.probe(address))

        assert servicer.calls == 2


async def test_closed_servicer_does_not_delay_the_stop_of_its_server(probes):
    async with serving() as (server, servicer, address):
        await probes.probe(address)

        servicer.close()

        await asyncio.wait_for(server.stop(grace=3_600), 30)
        assert servicer.ended_calls == 1
