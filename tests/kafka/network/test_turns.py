"""A connection's requests wait for their turns before they are decoded, and keep their order."""

import asyncio

from ottla.kafka.handling import KnownResponse
from ottla.runtime.scheduler import SLICE_S, Client, Scheduler, running_scheduler
from ottla.wire.messages.produce import ProduceResponse
from tests.kafka.network.servers import alive


class Handlers:
    """Heartbeats of a given cost, and writes; both note their clients."""

    def __init__(self, cost_s=10 * SLICE_S):
        self.served, self.tasks, self._cost_s = [], set(), cost_s

    async def heartbeat(self, context, request):
        self.served.append(context.client_id)
        self.tasks.add(asyncio.current_task())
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


async def test_pipelined_requests_share_workers_and_are_answered_in_order(make):
    handlers = Handlers(SLICE_S / 5)
    clients = await known_clients(await make(heartbeat=handlers.heartbeat), "a", 10)

    for client in clients:
        for number in range(20):
            client.beat(number)

    for client in clients:
        assert [await client.beaten() for _ in range(20)] == list(range(20))
    assert len(handlers.tasks) < len(handlers.served) * 3 / 4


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
