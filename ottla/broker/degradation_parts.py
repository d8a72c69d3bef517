"""Wires the measurement of delays, and the demotion of degraded brokers."""

import asyncio

from ottla.broker.control_wiring import ControlParts
from ottla.broker.wiring import address_of
from ottla.cluster.quorum.degradation.demoter import Demoter
from ottla.cluster.quorum.degradation.prober import Prober
from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.replication.replica_fetcher import ReplicaFetcher
from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.cluster.rpc.probes import LinkProbes
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.demotion_settings import demotes_automatically
from ottla.storage.directory.disk_probe import DiskProbe


class DegradationParts:
    """The components of one broker that measure delays and demote degraded brokers."""

    def __init__(
        self,
        config: BrokerConfig,
        control: ControlParts,
        directory: DataDirectory,
        commits: CommitWaiters,
        fetcher: ReplicaFetcher,
    ) -> None:
        surroundings, applied = control.surroundings, control.applied
        self._thread = surroundings.threads("ottla-disk-probe", 1)
        write = DiskProbe(directory.path, file_system=surroundings.file_system).write
        # On the quorum's connections no records are ahead of a probe. And if a link loses its large
        # packets, the controller loses its votes instead of fencing healthy brokers.
        links = LinkProbes(control.quorum_channels)
        self.prober = Prober(
            broker_id=control.broker_id,
            applied=applied,
            clock=surroundings.clock,
            probe_link=lambda peer: links.probe(address_of(config, peer)),
            leaders=fetcher.leaders,
            probe_disk=lambda: asyncio.get_running_loop().run_in_executor(self._thread, write),
            directory=directory,
            waiting_writers=commits.foremost,
            processor_times=surroundings.processor_times,
        )
        self.demoter = Demoter(
            surroundings.degradation(),
            self.prober,
            broker_id=control.broker_id,
            controller=control.driver,
            applied=applied,
            clock=surroundings.clock,
            is_enabled=lambda: demotes_automatically(
                applied.image.settings_of_broker(control.broker_id, config.values)
            ),
            linked_voters=lambda: control.links.voters & control.links.present,
            resign=control.raft.resign,
        )

    async def run(self) -> None:
        """Measure and demote, until cancelled."""
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self.prober.run())
                tasks.create_task(self.demoter.run())
        finally:
            self._thread.shutdown(wait=False)
