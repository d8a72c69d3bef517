"""Wires the leader's side of topics with a key index. It is imported and built at its first use."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from functools import cached_property
from typing import TYPE_CHECKING

from ottla.broker.control_wiring import ControlParts
from ottla.cluster.replicas.partitions.maintenance import Maintenance
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.partitions.shared import Waiters
from ottla.cluster.replicas.replication.follower_streams import FollowerStreams
from ottla.cluster.serving.services.produce import BrokerProduceService
from ottla.common.record.validation import RecordCheck
from ottla.common.runtime.tasks import TaskSupervisor

if TYPE_CHECKING:
    from ottla.cluster.serving.forwarding.copy_gate import CopyGate
    from ottla.cluster.serving.keys.admission import KeyAdmission
    from ottla.cluster.serving.keys.indexes import KeyIndexes
    from ottla.cluster.serving.keys.leader import LocalKeys


class KeyLeaderParts:
    """Reads by key, conditional appends, and the admission of all writes to such topics."""

    def __init__(
        self,
        control: ControlParts,
        replicas: ReplicaManager,
        indexes: Callable[[], KeyIndexes],
        streams: FollowerStreams,
        waiters: Waiters,
        *,
        readers: Executor,
        maintenance: Maintenance,
    ) -> None:
        self._control = control
        self._replicas = replicas
        self._indexes = indexes
        self._confirmations = streams.confirmations
        self._waiters = waiters
        self._readers = readers
        self._remove_later = maintenance.remove_later
        self._local: LocalKeys | None = None
        self._failures: asyncio.Queue[BaseException] = asyncio.Queue()
        self._tasks = TaskSupervisor(lambda _name, error: self._failures.put_nowait(error))
        self.produce = BrokerProduceService(
            replicas,
            commits=waiters.commits,
            clock=control.surroundings.clock,
            accepts_publishers=True,
            catch_up=control.catch_up,
            admit_keys=self.admit,
        )
        """Appends the batches that brokers have built, to any topic."""

    def local(self, copies: CopyGate) -> LocalKeys:
        """Return the :class:`~ottla.cluster.api.keys.KeyLeader` of this broker."""
        self._local = self._local or self._new_local(copies)
        return self._local

    def _new_local(self, copies: CopyGate) -> LocalKeys:
        from ottla.cluster.serving.keys.result_gate import ResultGate  # noqa: PLC0415 -- see the module

        surroundings = self._control.surroundings
        return surroundings.key_leader()(
            self._replicas,
            self._indexes(),
            produce=self.produce,
            confirmations=self._confirmations,
            waiters=self._waiters,
            clock=surroundings.clock,
            readers=self._readers,
            remove_later=self._remove_later,
            tasks=self._tasks,
            check_results=ResultGate(self._control.metadata, copies).check,
        )

    @cached_property
    def _admission(self) -> KeyAdmission:
        from ottla.cluster.serving.keys.admission import KeyAdmission  # noqa: PLC0415 -- see the module

        return KeyAdmission(self._indexes(), self._control.metadata)

    async def admit(self, partition: Partition, other: RecordCheck | None) -> RecordCheck:
        """See :data:`~ottla.cluster.serving.services.produce.AdmitKeys`."""
        return await self._admission.admit(partition, other)

    async def run(self) -> None:
        """Own the partitions' tasks until cancelled; raise the error of one that fails."""
        try:
            raise await self._failures.get()
        finally:
            self._tasks.cancel_all()
