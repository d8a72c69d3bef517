"""A connection's requests wait for their turns before they are decoded, and keep their order."""

import asyncio
import random

import pytest

from ottla.broker.kafka.handling import DisconnectError, KnownResponse
from ottla.broker.kafka.network.pipeline import KAFKA_LOOKUPS_PER_TURN_MAX
from ottla.common.runtime.scheduler import SLICE_S, Client, Scheduler, Work, running_scheduler
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.frames import write_request_frame
from ottla.common.wire.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from ottla.common.wire.messages.produce import ProduceResponse
from tests.broker.kafka.network.servers import alive, served


class Handlers:
    """Heartbeats of a given cost, and writes; both note their clients."""

    def __init__(self, cost_s=10 * SLICE_S):
        self.served, self._cost_s = [], cost_s

    async def heartbeat(self, context, request):
        self.served.append(context.client_id)
        running_scheduler().charge(self._cost_s)
        return await alive(context, request)

    def produce(self, _context, _request):
        self.served.append("write")
        return KnownResponse(ProduceResponse())


async def known_clients(server, client_id, count):
    clients = [await server.connect() for _ in range(count)]
    for client in clients:
        client.beat(client_id=client_id)
        await client.beaten()
    return clients


async def test_write_and_another_application_pass_a_flood_of_heartbeats(make):
    handlers = Handlers()
    server = await make(heartbeat=handlers.heartbeat, produce=handlers.produce)
    (other,), flood = await known_clients(server, "other", 1), await known_clients(server, "a", 30)
    writer = await server.connect()
    handlers.served.clear()

    for client in flood:
        client.beat(client_id="a")
    other.beat(client_id="other")
    writer.produce()
    await asyncio.gather(writer.produced(), *(client.beaten() for client in (other, *flood)))

    assert {"write", "other"} <= set(handlers.served[:10])


async def test_pipelined_requests_are_answered_in_order(make):
    handlers = Handlers(SLICE_S / 5)
    clients = await known_clients(await make(heartbeat=handlers.heartbeat), "a", 10)

    for client in clients:
        for number in range(20):
            client.beat(number)

    for client in clients:
        assert [await client.beaten() for _ in range(20)] == list(range(20))


async def looking_up(make, kinds):
    """Send a ListOffsets request of each kind at once; return the client."""

    async def later(response):
        return response

    def look_up(_context, request):
        response = ListOffsetsResponse(throttle_time_ms=request.replica_id)
        if kinds[request.replica_id] == "fatal":
            raise DisconnectError("no")
        return KnownResponse(response) if kinds[request.replica_id] == "known" else later(response)

    server = await make(others=[served(ApiKey.LIST_OFFSETS, (7, 7), look_up)])
    client = await server.connect()
    client.writer.writelines(
        part
        for number in range(len(kinds))
        for part in write_request_frame(
            ApiKey.LIST_OFFSETS, 7, number, "a", ListOffsetsRequest(replica_id=number)
        )
    )
    return client


@pytest.mark.parametrize("seed", range(10))
async def test_lookups_before_a_fatal_one_are_all_answered_in_order(make, seed):
    chance = random.Random(seed)
    kinds = chance.choices(["known", "read"], [20, 1], k=chance.randrange(1, 100))
    client = await looking_up(make, [*kinds, "fatal", "known"])

    for number in range(len(kinds)):
        correlation_id, response = await client.receive(ApiKey.LIST_OFFSETS, 7)
        assert correlation_id == response.throttle_time_ms == number
    assert await client.reader.read() == b""


async def test_consecutive_lookups_share_a_bounded_turn(make):
    client = await looking_up(make, ["known"] * (KAFKA_LOOKUPS_PER_TURN_MAX + 1))

    for _ in range(KAFKA_LOOKUPS_PER_TURN_MAX + 1):
        await client.receive_frame()

    assert running_scheduler().lanes[Work.REQUEST].turns == 2


async def test_cost_of_a_request_is_charged_to_its_client(make):
    await known_clients(await make(heartbeat=Handlers(1).heartbeat), "billing", 1)

    assert running_scheduler().take_costs()[Client("User:ANONYMOUS", "billing", "127.0.0.1")] >= 1


async def test_duration_of_a_request_includes_the_wait_for_its_turn(make):
    hours = []
    Scheduler(asyncio.get_running_loop(), lambda: 3600 * len(hours))

    def produce(_context, _request):
        hours.append(1)
        return KnownResponse(ProduceResponse())

    server = await make(produce=produce)
    writers = await known_clients(server, "a", 5)
    for writer in writers:
        writer.produce()
    await asyncio.gather(*(writer.produced() for writer in writers))

    assert server.counted.metrics.request_seconds.labels("kafka.Produce").total >= 3600
