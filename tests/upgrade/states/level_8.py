"""The state that 0.8.0 added."""

from __future__ import annotations

from ottla.client import Admin, NewTopic


async def write(servers, kafka, brokers, round_):
    if not round_:
        async with Admin(servers) as admin:
            await admin.create_topics([NewTopic("quoted", 1, brokers, {"quoted.keys": "true"})])


async def read(servers):
    return {}


async def load(servers, name, stop, replicas):
    return {}
