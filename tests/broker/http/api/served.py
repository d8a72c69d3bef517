"""A whole broker in this process, as an HTTP client sees it."""

import itertools
from contextlib import asynccontextmanager

from ottla.broker.lifecycle import Broker
from ottla.client import Admin, NewTopic
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.runtime.broker_memory import BrokerMemory
from tests.broker.http.port.clients import connected, request
from tests.cluster.world import SlowDisk

SETTINGS = {
    "grpc.listen": "127.0.0.1:0",
    "http.listen": "127.0.0.1:0",
    "listeners": "",
    "log.dir": "/data/broker-0",
    "num.partitions": "1",
    "offsets.topic.num.partitions": "1",
}
MEMBER = {"ottla_client_id": "test"}


class Served:
    def __init__(self, broker, admin, memory):
        self.broker, self.admin, self.memory = broker, admin, memory
        self.port = broker.http_address.port
        self._numbers = itertools.count()

    async def topic(self, *values, partitions=1):
        """Create a topic with these JSON values, and return its path."""
        name = f"topic-{next(self._numbers)}"
        await self.admin.create_topics([NewTopic(name, partitions=partitions)])
        if values:
            records = [{"value": value} for value in values]
            await self.ok("POST", f"/v1/topics/{name}/batch", {"records": records})
        return f"/v1/topics/{name}"

    async def request(self, method, path, body=None, **headers):
        return await request(self.port, method, path, body, **headers)

    async def ok(self, method, path, body=None, **headers):
        reply = await self.request(method, path, body, **headers)
        assert reply.status in (200, 204), reply
        return reply.json if reply.body else None

    @asynccontextmanager
    async def stream(self, path, **headers):
        """Yield a client that has received the event ``subscribed``, and that event."""
        async with connected(self.port) as client:
            client.send("GET", path, **headers)
            head = await client.head()
            assert (head.status, head.headers["content-type"]) == (200, "text/event-stream")
            first = await client.event()
            assert first["event"] == "subscribed"
            yield client, first


@asynccontextmanager
async def served(settings=None, memory=None, disk=None):
    memory = memory or BrokerMemory()
    config = broker_config(SETTINGS | (settings or {}))
    broker = Broker(config, file_system=disk or SlowDisk(seed=0), memory=memory)
    try:
        async with Admin(str((await broker.start()).grpc)) as admin:
            yield Served(broker, admin, memory)
    finally:
        await broker.stop()


def values(response):
    return [record["value"] for record in response["records"]]
