"""``RestoredAnswersByKey``: a restored topic's keys have the last records of its restored log.

Each backup is restored as a new cluster, and one also as a topic of its source.
"""

from collections.abc import Mapping, Sequence
from typing import ClassVar

from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.tools.backup.capture import Capture
from simulation.checks.checker import committed_values
from simulation.checks.key_history import Entry
from simulation.checks.restored import KEEP_RECORDS, RestoredCluster, Source
from simulation.machines.network import Network
from simulation.workloads.backups import BackupOperator
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.clients.key_clients import TOPIC, SimulatedKeys
from simulation.workloads.clients.key_users import entry_of
from simulation.workloads.workload import Site
from simulation.world import Violation

Log = tuple[int, Sequence[RecordBatch]]
"""The start offset and the batches."""


def committed_entries(batches: Sequence[RecordBatch]) -> list[Entry]:
    """Return what a reader of committed records sees."""
    offsets = committed_values(batches)
    data = (batch for batch in batches if not batch.header.is_control)
    return [entry_of(r) for batch in data for r in iterate_records(batch) if r.offset in offsets]


class RestoredReader(CoroutineClient):
    """Reads all keys of a topic that is not being written, and compares them with its logs."""

    def __init__(
        self, network: Network, number: int, brokers: list[int], topic: str, logs: Sequence[Log]
    ) -> None:
        super().__init__(network.world, network, number, brokers)
        self._topic = topic
        self._expected: dict[str, Entry | None] = {"never written": None}
        for start_offset, batches in logs:
            for entry in committed_entries(batches):
                is_absent = entry.change.deletes or entry.offset < start_offset
                self._expected[entry.change.key] = None if is_absent else entry

    async def live(self) -> None:
        async with SimulatedKeys(self._topic, self, self._network) as keys:
            records = await keys.get_many(list(self._expected))
        for (key, expected), record in zip(self._expected.items(), records, strict=True):
            if (None if record is None else entry_of(record)) != expected:
                what = f"{key} of {self._topic} has {record}, and not {expected}"
                raise Violation("RestoredAnswersByKey", what)


class _RestoredKeys(RestoredCluster):
    def _check_services(self) -> None:
        logs = [log for partition, log in self._restored.items() if partition.topic == TOPIC]
        reader = RestoredReader(self._network, 0, [self._machine.id], TOPIC, logs)
        self._run(reader)
        self._wait(lambda: None if reader.has_ended else "no response", "RestoredAnswersByKey")


class KeyBackupOperator(BackupOperator):
    """See the module."""

    restored_cluster = _RestoredKeys
    restored_configs: ClassVar[Mapping[str, str]] = {**KEEP_RECORDS, "key.ttl.ms": "-1"}
    pauses_max_ms = (3_000,)

    def __init__(self, site: Site, source: Source) -> None:
        super().__init__(site, source, Capture)
        self._restores_topic = True
