"""Clusters that succeed a lost one: on older copies of its disks, or from its archive alone.

Each has a world of its own and a copy of the store, so the source continues, and can be lost again.
"""

from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.model.errors import OttlaError
from ottla.model.ids import BrokerId, MetadataOffset, Offset, TopicPartition
from ottla.model.image import ClusterImage
from simulation.checks.watcher import passive_watcher
from simulation.machines.machine import ClusterSettings, Machinery
from simulation.machines.network import Network
from simulation.machines.node import BrokerMachine, BrokerProcess
from simulation.workloads.clients.conversation import Deleted, Fetch
from simulation.workloads.clients.producers_consumers import values_in
from simulation.workloads.service_workload import Plan
from simulation.world import World

WAIT_MAX_MS: Final = 40_000
"""Covers elections, and the retries of a broker that backs off."""


class Successor:
    """See the module. Its events appear in the source's history."""

    def __init__(self, source: Plan) -> None:
        assert source.invariants.archives is not None
        self.world: Final = World(source.world.random.getrandbits(32))
        self.world.now_ms, self.world.history = source.world.now_ms, source.world.history
        self.archives: Final = source.invariants.archives.on_copy_of_store(self.world)
        self.store: Final = self.archives.store
        self.machines: list[BrokerMachine] = []
        self.image = ClusterImage(cluster_id="")
        """The newest that any of its brokers has."""
        self._network = Network(self.world)

    def add_machine(self, settings: ClusterSettings, machinery: Machinery) -> BrokerMachine:
        """Return a new one, with an empty disk."""
        machine = BrokerMachine(
            *(self.world, self._network, len(self.machines)),
            settings=settings,
            machinery=machinery,
            watcher=passive_watcher(metadata_applied=self._note_image),
        )
        self.machines.append(machine)
        return machine

    def _note_image(
        self, _broker: BrokerId, index: MetadataOffset, _entry: bytes, image: ClusterImage
    ) -> None:
        if index > self.image.metadata_offset:
            self.image = image

    def close(self) -> None:
        """Leave nothing behind that runs."""
        for machine in self.machines:
            if machine.process is not None:
                machine.kill(power=True)

    def at_leader[T](
        self,
        name: TopicPartition,
        work: Callable[[BrokerProcess, Partition], Awaitable[T]],
        invariant: str,
    ) -> T:
        """Repeat ``work`` until it succeeds; if it never does, that violates ``invariant``."""
        results: list[T] = []
        problem, is_running = "no leader has responded", False

        async def attempt(process: BrokerProcess, partition: Partition) -> None:
            nonlocal problem, is_running
            try:
                results.append(await work(process, partition))
            except OttlaError as error:
                problem, is_running = str(error), False

        def missing() -> str | None:
            nonlocal is_running
            if not is_running and (leader := self._leader(name)):
                is_running = True
                leader[0].run("operator", lambda: leader[0].spawn(attempt(*leader)))
            return None if results else f"{name} of a successor: {problem}"

        self.world.run_until_nothing(missing, WAIT_MAX_MS, invariant)
        return results[0]

    def _leader(self, name: TopicPartition) -> tuple[BrokerProcess, Partition] | None:
        for process in (machine.process for machine in self.machines):
            partition = process.partition(name) if process and process.is_serving else None
            if process and partition and partition.is_leader:
                return process, partition
        return None

    def read(self, name: TopicPartition, end_offset: int) -> tuple[int, Mapping[Offset, bytes]]:
        """Consume a partition; return its start offset, and the values before ``end_offset``."""
        start_offset = offset = Offset(0)
        values: dict[Offset, bytes] = {}

        async def consume(process: BrokerProcess, _: Partition) -> None:
            nonlocal start_offset, offset
            while offset < end_offset:
                fetched = await process.fetch(Fetch(name, offset, read_committed=True))
                if isinstance(fetched, Deleted):
                    start_offset = offset = fetched.log_start_offset
                else:
                    values.update(it for it in values_in(fetched) if offset <= it[0] < end_offset)
                    offset = fetched.next_offset

        self.at_leader(name, consume, "LossIsNamed")
        return start_offset, values
