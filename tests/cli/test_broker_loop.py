"""A broker's loop keeps receiving over gRPC when it has more events than iterations."""

import subprocess
import sys

import pytest

PROGRAM = """
import asyncio, sys, time
import grpc, uvloop
from ottla.cli.server.broker_loop import BrokerLoop

async def echo(requests, context):
    async for request in requests:
        yield request

async def main():
    server = grpc.aio.server()
    methods = {"Echo": grpc.stream_stream_rpc_method_handler(echo)}
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("Test", methods)])
    channel = grpc.aio.insecure_channel(f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}")
    await server.start()
    iterations, longest = 0, 0

    def be_busy():
        nonlocal iterations
        iterations += 1
        time.sleep(0.003)
        asyncio.get_running_loop().call_soon(be_busy)

    async def round_trips(stream, count):
        nonlocal longest
        for _ in range(count):
            began = iterations
            await stream.write(b"ping")
            await stream.read()
            longest = max(longest, iterations - began)

    streams = [channel.stream_stream("/Test/Echo")() for _ in range(10)]
    await asyncio.gather(*(round_trips(stream, 1) for stream in streams))
    be_busy()
    await asyncio.gather(*(round_trips(stream, 20) for stream in streams))
    print(longest)
    await channel.close()
    await server.stop(0)

uvloop.run(main(), loop_factory=BrokerLoop)
"""


@pytest.mark.extended
def test_round_trip_takes_few_iterations_of_a_busy_loop():
    longest = int(subprocess.check_output([sys.executable, "-c", PROGRAM], timeout=50))

    assert longest < 150  # with gRPC's thread blocked, over 200
