"""Tenants that misbehave without a cluster."""

import signal


def stall(_, tally):
    tally.begin()
    signal.pause()


async def crash(_, tally):
    tally.advance(5)
    raise ConnectionError("lost the broker")
