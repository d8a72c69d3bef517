"""Timeouts exclude the time of slow transfers, and only a given-up connection raises suspicion."""

import asyncio

import pytest

from ottla.client import slow_links
from ottla.client.addresses import Address
from ottla.client.rpc import Status, StatusError, error_from_status
from ottla.client.sockets.pace import ALLOWANCE_BYTES_MIN, Pace

ADDRESS = Address("slow.test", 1)


async def test_timeout_is_extended_by_the_time_of_transfers_and_then_expires():
    loop = asyncio.get_running_loop()
    await asyncio.sleep(0.05)  # the time to be counted
    began_s, before_ms = loop.time(), slow_links.transfer_ms()

    with pytest.raises(TimeoutError):  # noqa: PT012
        async with slow_links.timeout(0.001):
            slow_links.count_transfer(40)
            await asyncio.Event().wait()

    assert loop.time() - began_s >= 0.04
    assert slow_links.transfer_ms() - before_ms == pytest.approx(40)


def test_concurrent_transfers_count_once():
    slow_links.count_transfer(0)
    before_ms = slow_links.transfer_ms()

    slow_links.count_transfer(60_000)

    assert slow_links.transfer_ms() - before_ms < 30_000


@pytest.mark.parametrize(
    ("text", "is_suspected"),
    [
        ("ping timeout", True),
        ("GOAWAY received; Error code: 11; Debug Text: ping_timeout", True),
        ("keepalive watchdog timeout", True),
        ("Stream removed (recvmsg:Connection timed out)", True),
        ("failed to connect to all addresses; last error: connection attempt timed out", False),
        ("Socket closed", False),
    ],
)
def test_only_a_timeout_of_an_established_connection_raises_suspicion(text, is_suspected):
    error_from_status(StatusError(Status.UNAVAILABLE, text), ADDRESS)
    found = slow_links.is_suspected(ADDRESS)
    slow_links.acquit(ADDRESS)

    assert found is is_suspected


@pytest.mark.parametrize("bytes_per_tick", [0, 5_000, 5_000_000])
def test_allowance_follows_a_link_that_has_become_slower(bytes_per_tick):
    pace = Pace()
    pace.arrived(10**9)
    for _ in range(2):
        pace.tick()
        pace.arrived(bytes_per_tick)

    assert pace.allowance_bytes == ALLOWANCE_BYTES_MIN + 4 * bytes_per_tick
