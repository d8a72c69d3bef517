"""Waits until brokers have checked their logs, so that a test can assert that nothing was deleted.

A check that deletes nothing leaves no trace. So each broker gets two *witnesses*: topics that only
it hosts, and that lose records at every check, whatever its clock shows. It logs those deletions.
"""

import asyncio
from collections.abc import Collection, Sequence
from typing import Final
from uuid import uuid4

from confluent_kafka.admin import AdminClient, NewTopic

from ottla.client import Admin, Producer
from ottla.cluster.replicas.compaction.compactor import COMPACTED
from ottla.cluster.replicas.partitions.maintenance import SEGMENTS_RETIRED
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.cluster_processes import ClusterProcesses
from tests.support.polling import until

_EVERY_WITNESS: Final = {
    "segment.index.bytes": "12",  # one batch per segment
    "retention.ms": "-1",
    "min.insync.replicas": "1",
}
_SETTINGS_BY_EVENT: Final = {
    SEGMENTS_RETIRED.name: {"cleanup.policy": "delete", "retention.bytes": "1"},
    COMPACTED.name: {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"},
}
_CHECKS_AWAITED: Final = 2
"""The first may not have reached the other topics yet."""


class _Witness:
    def __init__(self, broker_id: int, broker: BrokerProcess, event: str) -> None:
        self._broker, self._event = broker, event
        self.name = f"witness-of-{event}-on-{broker_id}-{uuid4().hex[:8]}"
        settings = _EVERY_WITNESS | _SETTINGS_BY_EVENT[event]
        self.topic = NewTopic(self.name, 1, replica_assignment=[[broker_id]], config=settings)

    def checks(self) -> int:
        return self._broker.stderr().count(f"{self._event} partition={self.name}-0")


async def wait_for_checks(cluster: ClusterProcesses, *, without: Collection[int] = ()) -> None:
    """Wait until each broker has run a whole check of retention, and one of compaction."""
    witnesses = [
        _Witness(broker_id, broker, event)
        for broker_id, broker in enumerate(cluster.brokers)
        if broker_id not in without
        for event in _SETTINGS_BY_EVENT
    ]
    await asyncio.to_thread(_create, cluster, witnesses)

    def unchecked() -> list[str]:
        return [each.name for each in witnesses if each.checks() < _CHECKS_AWAITED]

    async with Producer(cluster.bootstrap) as producer:

        async def are_checked() -> bool:
            for name in unchecked():
                await producer.send_and_wait(name, b"deleted soon", key=b"key")
            return not unchecked()

        await until(are_checked, unchecked, timeout_s=60, interval_s=0.2)
    async with Admin(cluster.bootstrap) as admin:
        await admin.delete_topics([each.name for each in witnesses])


def _create(cluster: ClusterProcesses, witnesses: Sequence[_Witness]) -> None:
    """Only Kafka's protocol lets a client choose the replicas of a new topic."""
    admin = AdminClient({"bootstrap.servers": cluster.kafka_bootstrap})
    for created in admin.create_topics([each.topic for each in witnesses]).values():
        created.result()
