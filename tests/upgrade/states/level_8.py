"""The state that 0.8.0 added."""

from __future__ import annotations


async def write(servers, kafka, brokers, round_):
    pass


async def read(servers):
    return {}


async def load(servers, name, stop, replicas):
    return {}
