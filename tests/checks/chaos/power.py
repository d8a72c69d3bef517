"""A cluster of processes with a disk each, whose power can be cut."""

import asyncio
import hashlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.chaos.processes import ProcessCluster
from tests.support.loop_disk import LoopDisk, broker_disks
from tests.support.polling import wait_until

FALSE_ALARMS: Final = (
    "broker.checkpoint_damaged",
    "broker.directory_copied",
    "broker.directory_damaged",
    "broker.failed",
    "broker.journal_damaged",
    "broker.log_offline",
    "broker.log_suspect",
    "broker.records_lost",
    "replica.committed_differs",
    "replica.committed_truncated",
    "replica.records_kept",
    "is missing",
    "Traceback",
)
"""A power cut damages nothing that was synced, so no broker may log any of these."""

_RECOVERED: Final = "broker.logs_opened"


class PoweredCluster(ProcessCluster):
    """See the module; ``disks`` are by broker id."""

    def __init__(self, processes: ClusterProcesses, disks: Sequence[LoopDisk]) -> None:
        super().__init__(processes.brokers, links={})
        self.processes = processes
        self.disks = disks

    async def cut_power(self, broker_id: int) -> None:
        """End a broker, and lose what it has not synced. Its disk is then mounted again.

        The process is frozen first, because a machine without power cannot react to disk errors.
        Concurrent calls freeze all their brokers before any of them waits.
        """
        broker, disk = self.brokers[broker_id], self.disks[broker_id]
        broker.pause()
        for step in (disk.cut_power, broker.kill, disk.restore_power):
            await asyncio.to_thread(step)

    async def power_cycle(self, *broker_ids: int) -> None:
        """Cut the power of brokers at once, start them again, and wait until they serve."""
        await asyncio.gather(*map(self.cut_power, broker_ids))
        await asyncio.gather(*map(self.start, broker_ids))

    async def cut_power_in_recovery(self, broker_id: int, *, open_logs: int) -> bool:
        """Launch a broker, and cut its power when it has opened this many logs.

        Returns whether its recovery was unfinished; on a busy machine the cut can be late.
        """
        broker = self.brokers[broker_id]
        recoveries = broker.stderr().count(_RECOVERED)

        def freeze() -> None:
            wait_until(
                lambda: _count_open_logs(broker.pid) >= open_logs, broker.stderr, interval_s=0.001
            )
            broker.pause()

        broker.launch()
        await asyncio.to_thread(freeze)
        await self.cut_power(broker_id)
        return broker.stderr().count(_RECOVERED) == recoveries

    def false_alarms(self) -> list[str]:
        """Return the lines in which a broker reports damage or fails."""
        lines = [line for broker in self.brokers for line in broker.stderr().splitlines()]
        return [line for line in lines if any(alarm in line for alarm in FALSE_ALARMS)]

    def replica_digests(self, topic: str) -> list[dict[str, str]]:
        """Return for each stopped broker a digest of the batches of each partition."""
        return [
            {log.name: _digest(log) for log in disk.directory.glob(f"{topic}-[0-9]")}
            for disk in self.disks
        ]


def _count_open_logs(pid: int) -> int:
    directories = set()
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            if (file := descriptor.readlink()).suffix == ".log":
                directories.add(file.parent)
    return len(directories)


def _digest(log: Path) -> str:
    """Replicas may roll their segments at different offsets."""
    batches = b"".join(segment.read_bytes() for segment in sorted(log.glob("*.log")))
    return f"{len(batches)} bytes, {hashlib.sha256(batches).hexdigest()[:16]}"


@contextmanager
def powered_cluster(
    directory: Path, kind: str, *, free_bytes: int, size: int = 3, **options: object
) -> Iterator[PoweredCluster]:
    """Run brokers on file systems of ``kind``; ``options`` are those of ``ClusterProcesses``."""
    with (
        broker_disks(directory, kind, count=size, free_bytes=free_bytes) as disks,
        ClusterProcesses(
            size=size, data_directory=directory, start_timeout_s=60, **options
        ) as processes,
    ):
        cluster = PoweredCluster(processes, disks)
        try:
            yield cluster
        finally:  # pytest shows this if the test has failed
            for broker_id, broker in enumerate(cluster.brokers):
                if broker.is_running:
                    print(f"--- the end of broker {broker_id}'s log\n{cluster.logs(broker_id)}")
