"""A slow broker keeps its chance while later ones are asked."""

import asyncio
import math
import random
from typing import NamedTuple

import pytest

from ottla.client.addresses import Address
from ottla.client.errors import BrokerUnavailableError, NoResponseError
from ottla.client.hedging import hedge
from simulation.loop import run_in_virtual_time

DELAY_MS = 1_000


class Broker(NamedTuple):
    takes_ms: int
    succeeds: bool


def run(brokers):
    """Return the errors' classes, the duration, and the attempts that are still running."""
    by_address = {Address("broker", port): each for port, each in enumerate(brokers, 1)}
    running = set()

    async def attempt(address):
        running.add(address)
        try:
            await asyncio.sleep(by_address[address].takes_ms / 1000)
        finally:
            running.remove(address)
        if not by_address[address].succeeds:
            raise BrokerUnavailableError("refused")

    async def timed():
        loop = asyncio.get_running_loop()
        began_s = loop.time()
        errors = await hedge(list(by_address), attempt, delay_ms=DELAY_MS)
        took_ms = round((loop.time() - began_s) * 1000)
        return [type(each) for each in errors.values()], took_ms, len(running)

    return run_in_virtual_time(timed())


def expected(brokers):
    start_ms, ends_ms, first_success_ms = 0, [], math.inf
    for takes_ms, succeeds in brokers:
        ends_ms.append(start_ms + takes_ms)
        if succeeds:
            first_success_ms = min(first_success_ms, ends_ms[-1])
        start_ms += min(takes_ms, DELAY_MS)
    if first_success_ms <= ends_ms[-1]:
        return [], first_success_ms, 0
    kinds = [NoResponseError if end > ends_ms[-1] else BrokerUnavailableError for end in ends_ms]
    return kinds, ends_ms[-1], 0


def test_first_of_many_slow_brokers_responds():
    assert run([Broker(2_500, succeeds=True)] * 5) == ([], 2_500, 0)


def test_it_ends_with_the_first_success_or_the_last_attempt():
    generator = random.Random(1)
    for _ in range(200):
        # Each has a bit of its own in the milliseconds, so that no two events coincide.
        brokers = [
            Broker(generator.choice([0, 400, 1_600, 4_000]) + 2**number, generator.random() < 0.3)
            for number in range(generator.randint(1, 5))
        ]

        assert run(brokers) == expected(brokers), brokers


async def test_unexpected_exception_is_raised():
    async def attempt(_address):
        raise KeyError

    with pytest.raises(KeyError):
        await hedge([Address("broker", 1)], attempt, delay_ms=DELAY_MS)
