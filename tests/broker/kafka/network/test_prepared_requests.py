"""A request that has to be prepared holds the next one back until it has begun, and no longer."""

import asyncio
from contextlib import aclosing
from typing import Any

from ottla.broker.kafka.handling import Begun, FutureResponse, RequestContext
from ottla.common.wire.messages.produce import ProduceRequest, ProduceResponse
from tests.broker.kafka.network.servers import Server
from tests.cluster.world import until


async def test_next_request_begins_once_the_one_before_is_prepared() -> None:
    requested: list[int] = []
    is_prepared, is_acknowledged = asyncio.Event(), asyncio.Event()

    async def acknowledged(number: int) -> ProduceResponse:
        await is_acknowledged.wait()
        return ProduceResponse(throttle_time_ms=number)

    async def produce(context: RequestContext, request: ProduceRequest) -> Begun[Any]:
        del context
        requested.append(request.timeout_ms)
        await is_prepared.wait()
        return FutureResponse(acknowledged(request.timeout_ms))

    async with aclosing(await Server(produce=produce).open()) as kafka_server:
        client = await kafka_server.connect()
        client.produce(timeout_ms=1)
        client.produce(timeout_ms=2)
        await until(lambda: requested == [1])

        is_prepared.set()
        await until(lambda: requested == [1, 2])

        is_acknowledged.set()
        assert [(await client.produced()).throttle_time_ms for _ in range(2)] == [1, 2]
