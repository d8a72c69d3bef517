"""After an answer that throttles its client, a connection begins nothing for as long as it says."""

import asyncio
from contextlib import aclosing
from typing import Any

from ottla.broker.kafka.handling import Begun, FutureResponse, RequestContext, Throttled
from ottla.common.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from ottla.common.wire.messages.produce import ProduceRequest, ProduceResponse
from tests.broker.kafka.network.servers import Server, answering
from tests.cluster.world import until


async def test_throttled_connection_keeps_quiet_for_a_while_after_its_answer() -> None:
    async def throttled(request: HeartbeatRequest) -> Any:
        return Throttled(HeartbeatResponse(throttle_time_ms=request.generation_id), mute_ms=50)

    async with aclosing(await Server(heartbeat=answering(throttled)).open()) as kafka_server:
        client = await kafka_server.connect()
        began = asyncio.get_running_loop().time()
        client.beat(1)
        client.beat(2)

        assert [await client.beaten(), await client.beaten()] == [1, 2]
        assert asyncio.get_running_loop().time() - began >= 0.05
        assert kafka_server.counted.throttled_seconds == {"Heartbeat": 0.1}


async def test_of_two_answers_that_throttle_the_longer_silence_counts() -> None:
    acknowledged = asyncio.Event()

    async def answered(mute_ms: int) -> Any:
        await acknowledged.wait()
        return Throttled(ProduceResponse(throttle_time_ms=mute_ms), mute_ms)

    def throttled(context: RequestContext, request: ProduceRequest) -> Begun[Any]:
        del context
        return FutureResponse(answered(request.timeout_ms))

    async with aclosing(await Server(produce=throttled).open()) as kafka_server:
        client = await kafka_server.connect()
        for mute_ms in (60_000, 1):
            client.produce(timeout_ms=mute_ms)
        await until(lambda: kafka_server.connection()._pipeline.requests_begun == 2)
        acknowledged.set()
        assert [(await client.produced()).throttle_time_ms for _ in range(2)] == [60_000, 1]

        mute = kafka_server.connection()._pipeline._mute
        assert mute is not None
        assert mute.when() - asyncio.get_running_loop().time() > 50
