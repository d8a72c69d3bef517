"""A topic whose records every broker must keep, whatever its own clock or settings say."""

import asyncio
from typing import Final

from ottla.client import Admin, NewTopic, Producer
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.v1 import types_pb2
from tests.checks.chaos.cluster import wait_healed
from tests.support.cluster_requests import DEADLINE_S, fetch, have_lead

CHECK_INTERVAL_MS: Final = 500
FREQUENT_CHECKS: Final = {
    key: str(CHECK_INTERVAL_MS)
    for key in (
        "log.retention.check.interval.ms",
        "log.cleaner.backoff.ms",
        "offsets.retention.check.interval.ms",
    )
}


class KeptRecords:
    """A partition per broker, so that each leads one and follows the others.

    All records have the same key, so compaction would remove them too.
    """

    def __init__(self, cluster: ClusterProcesses, topic: str = "orders") -> None:
        self._cluster = cluster
        self._topic = topic
        self._values: list[bytes] = []
        self._partitions = range(cluster.size)

    async def create(self, configs: dict[str, str] | None = None) -> None:
        """Create the topic, and write its first records."""
        async with Admin(self._cluster.bootstrap) as admin:
            wanted = NewTopic(self._topic, len(self._partitions), configs=configs or {})
            await admin.create_topics([wanted])
        await self.write()

    async def write(self, *, timestamp_ms: int | None = None) -> None:
        """Add records to every partition; raises if one is rejected."""
        values = [b"%d" % (len(self._values) + number) for number in range(20)]
        async with Producer(self._cluster.bootstrap, delivery_timeout_ms=40_000) as producer:
            deliveries = [
                await producer.send(
                    self._topic, value, key=b"key", partition=partition, timestamp_ms=timestamp_ms
                )
                for partition in self._partitions
                for value in values
            ]
            for delivery in deliveries:
                await delivery
        self._values += values

    async def check_every_replica(self) -> None:
        """Let each broker lead all partitions in turn, and read them from that broker."""
        await wait_healed(self._cluster.bootstrap, self._topic)
        async with Admin(self._cluster.bootstrap) as admin:
            for broker_id, broker in enumerate(self._cluster.brokers):
                for partition in self._partitions:
                    await have_lead(admin, self._topic, broker_id, partition=partition)
                for partition in self._partitions:
                    values = await self._read(broker.grpc_address, partition)
                    assert values == self._values, f"partition {partition} on broker {broker_id}"

    async def _read(self, address: str, partition: int) -> list[bytes]:
        values: list[bytes] = []
        offset = 0
        async with asyncio.timeout(DEADLINE_S):
            while offset < len(self._values):
                fetched = await fetch(address, self._topic, offset, partition=partition)
                if fetched.error.code == types_pb2.Error.OFFSET_OUT_OF_RANGE:
                    break
                values += [record.value for record in fetched.records]
                offset = max(offset, fetched.next_offset)
                await asyncio.sleep(0.01)
        return values
