"""Callers that have not logged in hold bounded memory, and keep no real client out."""

import asyncio

import pytest

from ottla.common.runtime.pending_logins import (
    CONNECTION_BYTES,
    LOGIN_GRACE_MS,
    WAITER_BYTES,
    PendingLogins,
)
from simulation.loop import let_pass, now_ms, run_in_virtual_time

PLACES = 4


class Port:
    def __init__(self):
        self.logins = PendingLogins("test", bytes_max=PLACES * CONNECTION_BYTES)
        self.tasks, self.fullest_bytes = [], 0

    async def visit(self, host, login_ms):
        """Return how long the caller has waited; it is cancelled if it loses its place."""
        close, began_ms = asyncio.current_task().cancel, now_ms()
        try:
            await self.logins.wait(host, close)
            waited_ms = now_ms() - began_ms
            self.fullest_bytes = max(self.fullest_bytes, self.logins.used_bytes)
            await let_pass(login_ms)
        finally:
            self.logins.release(close)
        return waited_ms

    async def flood(self, count, host="flooder"):
        self.tasks += [asyncio.create_task(self.visit(host, 3_600_000)) for _ in range(count)]
        await let_pass(1)


def with_port(test):
    async def scenario():
        port = Port()
        await test(port)
        for task in port.tasks:
            task.cancel()
        await asyncio.gather(*port.tasks, return_exceptions=True)
        assert port.logins.used_bytes == 0
        assert port.fullest_bytes <= port.logins.bytes_max

    return lambda: run_in_virtual_time(scenario())


@with_port
async def test_crowd_of_real_clients_is_served_in_turns(port):
    waits_ms = await asyncio.gather(*(port.visit("office", 100) for _ in range(50 * PLACES)))

    assert max(waits_ms) == pytest.approx(49 * 100, abs=50)


@with_port
async def test_client_after_a_flood_from_its_own_host_waits_for_one_grace(port):
    await port.flood(100)

    assert await port.visit("flooder", 100) <= LOGIN_GRACE_MS


@with_port
async def test_client_from_another_host_than_a_flood_does_not_wait(port):
    await port.flood(100)

    assert await port.visit("office", 100) == 0


@with_port
async def test_slow_caller_keeps_its_place_while_nobody_needs_it(port):
    await port.flood(PLACES)
    await let_pass(10 * LOGIN_GRACE_MS)

    assert not any(task.done() for task in port.tasks)


@with_port
async def test_oldest_waiter_is_rejected_when_too_many_wait(port):
    await port.flood(PLACES + port.logins.bytes_max // WAITER_BYTES + 1)

    assert [task for task in port.tasks if task.done()] == [port.tasks[PLACES]]
    assert isinstance(port.tasks[PLACES].exception(), TimeoutError)
