"""A broker in a container of 512 MiB outlives floods of readers and requests, and a kill."""

import asyncio
import os
import random
import re
import time
from collections.abc import Iterator
from functools import cache
from typing import Any

import pytest

from ottla.model.limits import MIB
from tests.checks.containers import floods
from tests.checks.containers.compose import READY_TIMEOUT_S, is_ready
from tests.checks.containers.floods import LARGE_BYTES, PRODUCE, Clients, produce_request
from tests.support.repository import ROOT

pytestmark = [pytest.mark.containers, pytest.mark.timeout(1200)]

LIMIT_BYTES = 512 * MIB
SERVED_OR_REJECTED = {"OK", "RESOURCE_EXHAUSTED"}
LARGEST_BYTES = 33_000_000
FLOOD_S = 6
SIZES = {"ordinary": 1_000_000, "large": LARGE_BYTES}


class Limited:
    """The broker's container."""

    def __init__(self, container: Any) -> None:
        self.container = container

    def clients(self) -> Clients:
        return Clients(
            grpc_port=self._port(7092), kafka_port=self._port(9092), http_port=self._port(8092)
        )

    def start(self) -> None:
        self.container.start()
        self.container.reload()
        http_port = self._port(8092)
        deadline_s = time.monotonic() + READY_TIMEOUT_S
        while not is_ready(http_port):
            assert time.monotonic() < deadline_s, self.container.logs().decode()[-4000:]
            time.sleep(0.1)

    def check_alive(self) -> None:
        self.container.reload()
        state, logs = self.container.attrs["State"], self.container.logs().decode()
        assert state["Running"], (state, logs[-4000:])
        assert "MemoryError" not in logs
        status = self.container.exec_run("cat /proc/1/status").output.decode()
        assert int(re.findall(r"VmHWM:\s+(\d+)", status)[0]) * 1024 < LIMIT_BYTES

    def _port(self, inside: int) -> int:
        return int(self.container.ports[f"{inside}/tcp"][0]["HostPort"])


async def fill(broker: Limited) -> None:
    async with broker.clients() as clients:
        await clients.create("ordinary", count=60, size_bytes=SIZES["ordinary"])
        await clients.create("large", count=2, size_bytes=SIZES["large"])
        await clients.create("flooded", count=0, size_bytes=0, **{"retention.bytes": "100000000"})
        await clients.create("compacted", count=0, size_bytes=0, **{"cleanup.policy": "compact"})


@pytest.fixture(scope="module")
def limited(docker_engine: Any) -> Iterator[Limited]:
    docker_engine.images.build(path=str(ROOT), tag="ottla", rm=True)
    container = docker_engine.containers.create(
        "ottla",
        name=f"ottla-test-memory-{os.getpid()}",
        environment={"OTTLA_ALLOW_OPEN_LISTENERS": "true"},
        mem_limit=LIMIT_BYTES,
        memswap_limit=LIMIT_BYTES,
        ports={f"{port}/tcp": ("127.0.0.1", None) for port in (7092, 8092, 9092)},
        healthcheck={"test": ["NONE"]},
    )
    try:
        broker = Limited(container)
        broker.start()
        asyncio.run(fill(broker))
        yield broker
    finally:
        container.remove(force=True, v=True)


async def test_two_hundred_readers_at_once_are_all_served(limited: Limited) -> None:
    async with limited.clients() as clients:
        readers = (clients.read_by_kafka, clients.read_by_grpc) * 100
        sizes = await asyncio.gather(*(read("ordinary") for read in readers))

    assert min(sizes) > SIZES["ordinary"]
    limited.check_alive()


@pytest.mark.parametrize("topic", SIZES)
async def test_two_hundred_readers_that_never_read_do_not_starve_others(limited, topic) -> None:
    async with limited.clients() as clients:
        stalled = [await ask(topic) for ask in (clients.ask_by_kafka, clients.ask_by_grpc) * 100]
        for read in (clients.read_by_kafka, clients.read_by_grpc):
            async with asyncio.timeout(180):
                while await read(topic) < SIZES[topic]:
                    pass  # The broker had no memory, and said so.
        del stalled

    limited.check_alive()


@pytest.mark.parametrize("connections", [1, 100])
async def test_a_hundred_large_requests_are_served_or_rejected(limited, connections) -> None:
    request = produce_request("unknown", LARGE_BYTES)
    async with limited.clients() as clients:
        codes = await clients.send_at_once(PRODUCE, request, calls=100, connections=connections)

    assert codes["OK"]
    assert set(codes) <= SERVED_OR_REJECTED
    limited.check_alive()


async def test_large_requests_to_a_method_without_records_are_shed(limited: Limited) -> None:
    unknown_field = b"\x7a\x80\x87\xa7\x0e" + bytes(LARGE_BYTES)
    async with limited.clients() as clients:
        codes = await clients.send_at_once(
            "/ottla.v1.Log/ListOffsets", unknown_field, calls=30, connections=3
        )

    assert set(codes) <= SERVED_OR_REJECTED
    limited.check_alive()


async def test_streams_that_all_turn_to_large_requests_are_shed(limited: Limited) -> None:
    async with limited.clients() as clients:
        codes = await clients.grow_at_once("unknown", LARGE_BYTES, streams=20)

    # Python's client reports INTERNAL if a call ends while it writes.
    assert set(codes) <= {*SERVED_OR_REJECTED, "INTERNAL"}
    limited.check_alive()


@cache
def encoded(protocol: str, size_bytes: int, *, compressed: bool) -> bytes:
    make = {"grpc": floods.publish_message, "http": floods.http_request}
    return make.get(protocol, floods.kafka_request)(size_bytes, compressed=compressed)


@pytest.mark.parametrize("seed", range(int(os.environ.get("MIXES", "3"))))
async def test_no_mix_of_requests_gets_it_killed_or_stops_other_writers(limited, seed) -> None:
    draw = random.Random(seed)
    kinds = [
        (
            draw.choice(["grpc", "grpc", "http", "kafka"]),
            draw.choice([1_000_000, 7_000_000, LARGE_BYTES, LARGEST_BYTES, 99_000_000]),
            draw.random() < 0.5,
            draw.random() < 0.3,
        )
        for _ in range(draw.choice([1, 2, 5, 20]))
    ]
    async with limited.clients() as clients:
        sends = []
        for protocol, size_bytes, compressed, stalls in draw.choices(kinds, k=100):
            request = encoded(protocol, size_bytes, compressed=compressed)
            if protocol == "grpc":
                sends.append((await clients.open_stream()).send(request, stalls=stalls))
            else:
                sends.append(clients.upload(protocol, request, stalls=stalls))
        readers = [await ask("large") for ask in (clients.ask_by_kafka, clients.ask_by_grpc) * 5]
        flood = list(map(asyncio.create_task, sends))
        await asyncio.wait(flood, timeout=FLOOD_S)
        limited.check_alive()
        small = produce_request("flooded", 1_000, as_batch=True)
        async with asyncio.timeout(60):
            while not (await clients.send_at_once(PRODUCE, small, calls=1, connections=1))["OK"]:
                pass  # The broker had no memory, and said so.
        for each in flood:
            each.cancel()
        await asyncio.wait(flood)
        del readers

    limited.check_alive()


async def test_after_a_kill_it_recovers_the_largest_batches_and_serves_them(limited) -> None:
    size_bytes = LARGEST_BYTES
    async with limited.clients() as clients:
        await clients.create("largest", count=2, size_bytes=size_bytes)
    limited.container.kill()
    limited.container.wait()

    limited.start()

    async with limited.clients() as clients:
        assert await clients.read_by_kafka("largest") > size_bytes
        assert await clients.read_by_grpc("largest") > size_bytes
    limited.check_alive()
