"""Partitions are sent together, a lone request never waits, and a slow leader costs little."""

import asyncio
from typing import NamedTuple

import pytest

from ottla.cluster.serving.forwarding.flights import (
    PAUSE_BYTES_MAX,
    PAUSE_REQUESTS_MIN,
    Flights,
)
from simulation.loop import let_pass, now_ms
from tests.support.virtual_time import in_virtual_time


class Queue(NamedTuple):
    name: str
    takes_ms: int = 0
    leader: int = 1
    size_bytes: int = 100
    failure: Exception | None = None


class Broker:
    """Sends runs that take as long as their queues specify."""

    def __init__(self):
        self.flights, self.began_ms, self.sent_ms = Flights(self.send), now_ms(), {}

    def send(self, queue):
        self.sent_ms[queue.name] = now_ms() - self.began_ms
        asyncio.get_running_loop().call_later(queue.takes_ms / 1000, self.respond, queue)

    def respond(self, queue):
        self.flights.responded(queue.leader, queue.takes_ms / 1000)
        self.flights.landed(queue)

    async def request(self, *queues, then_ms=1):
        for queue in queues:
            self.flights.new_requests += 1
            self.flights.add(queue, queue.leader)
        await let_pass(then_ms)


@in_virtual_time
async def test_partitions_that_get_records_during_a_flight_are_sent_when_it_has_landed():
    broker = Broker()

    await broker.request(Queue("first", takes_ms=8))
    await broker.request(Queue("second"))
    await broker.request(Queue("third", leader=2), then_ms=100)

    assert broker.sent_ms == {"first": 0, "second": 8, "third": 8}


@pytest.mark.parametrize(
    ("takes_ms", "size_bytes", "sent_ms"), [(8, 100, 16), (30, 100, 50), (8, PAUSE_BYTES_MAX, 8)]
)
@in_virtual_time
async def test_only_small_requests_wait_for_a_bounded_pause(takes_ms, size_bytes, sent_ms):
    broker = Broker()
    await broker.request(Queue("first", takes_ms))

    later = [Queue(f"{number}", size_bytes=size_bytes) for number in range(PAUSE_REQUESTS_MIN)]
    await broker.request(*later, then_ms=100)

    assert {broker.sent_ms[queue.name] for queue in later} == {sent_ms}


@in_virtual_time
async def test_slow_leader_delays_the_others_only_once():
    broker = Broker()

    await broker.request(Queue("slow", takes_ms=1_000, leader=2))
    await broker.request(Queue("delayed"), then_ms=99)
    await broker.request(Queue("slow again", takes_ms=1_000, leader=2))
    await broker.request(Queue("prompt"))

    assert (broker.sent_ms["delayed"], broker.sent_ms["prompt"]) == (50, 101)


@in_virtual_time
async def test_leader_that_is_fast_again_is_waited_for():
    broker = Broker()
    await broker.request(Queue("slow", takes_ms=60))
    await broker.request(Queue("fast"), then_ms=99)

    await broker.request(Queue("first", takes_ms=8))
    await broker.request(Queue("second"), then_ms=100)

    assert broker.sent_ms["second"] == 108
