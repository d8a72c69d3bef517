"""Wires erasures: what applies them to this broker's files, and what starts and reports on them."""

from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from functools import partial
from typing import Final

from ottla.broker.control_wiring import ControlParts
from ottla.broker.index_parts import IndexParts
from ottla.cluster.api.access import AccessService
from ottla.cluster.api.erasures import LogEnds, PartitionId
from ottla.cluster.api.holdings import Holdings, HoldingSource
from ottla.cluster.coordination.coordinator.shards import GroupShards
from ottla.cluster.replicas.compaction.compactor import Compactor
from ottla.cluster.replicas.erasure.replica_eraser import ReplicaEraser
from ottla.cluster.replicas.partitions.kept_eraser import KeptEraser
from ottla.cluster.replicas.partitions.maintenance import Maintenance
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.cluster.rpc.erasures import ErasurePeersServicer, get_log_ends, list_holdings
from ottla.cluster.serving.erasures.reach import led_here
from ottla.cluster.serving.erasures.service import BrokerErasuresService
from ottla.cluster.serving.forwarding.copy_gate import CopyGate
from ottla.common.config.addresses import Address
from ottla.model.erasures import Holding
from ottla.model.ids import BrokerId
from ottla.model.image import BrokerImage


class ErasureParts:
    """The parts of one broker. The eraser of its replicas runs in the compactor's task."""

    def __init__(
        self,
        control: ControlParts,
        replicas: ReplicaManager,
        gate: CopyGate,
        address_of: Callable[[BrokerImage], Address],
        *,
        eraser: ReplicaEraser,
        kept: KeptEraser,
        archive: HoldingSource,
        groups: GroupShards,
    ) -> None:
        self._control = control
        self._address_of = address_of
        self._led_here = partial(led_here, replicas, gate, groups.shards)
        self.kept: Final = kept
        self.holdings: Final = Holdings(
            control.metadata,
            archive,
            eraser.holdings,
            eraser.cached,
            kept.holdings,
            kept.journal_holdings,
        )
        self.servicer: Final = ErasurePeersServicer(
            control.broker_id, self._led_here, self.holdings
        )

    def service(self, access: AccessService, workers: Executor) -> BrokerErasuresService:
        """Return the service for clients, which checks their rights itself."""
        control = self._control
        return BrokerErasuresService(
            control.controller,
            control.metadata,
            catch_up=control.catch_up,
            access=access,
            ask_log_ends=self._ask_log_ends,
            ask_holdings=self._ask_holdings,
            workers=workers,
            clock=control.surroundings.clock,
        )

    async def _ask_log_ends(
        self, broker_id: BrokerId, erasure_id: str, partitions: Sequence[PartitionId]
    ) -> LogEnds:
        control = self._control
        if broker_id == control.broker_id:
            return await self._led_here(erasure_id, partitions)
        address = self._address_of(control.metadata.broker(broker_id))
        return await get_log_ends(
            control.channels, address, erasure_id, partitions, caller=control.broker_id
        )

    async def _ask_holdings(
        self, broker: BrokerImage, erasure_ids: Sequence[str]
    ) -> Sequence[Holding] | None:
        control = self._control
        if broker.broker_id == control.broker_id:
            return await self.holdings.of(erasure_ids)
        return await list_holdings(
            control.channels,
            self._address_of(broker),
            erasure_ids,
            caller=control.broker_id,
            called=broker.broker_id,
        )


def replica_eraser(
    control: ControlParts,
    replicas: ReplicaManager,
    compactor: Compactor,
    maintenance: Maintenance,
    rounds: Rounds,
    *,
    indexes: IndexParts,
) -> ReplicaEraser:
    """Return what applies erasures to this broker's replicas."""
    return ReplicaEraser(
        control.broker_id,
        replicas,
        control.metadata.erasures,
        compactor,
        sweep=maintenance.sweep,
        wait_for_syncs=rounds.barrier,
        discard_index=indexes.forget_erased,
        clock=control.surroundings.clock,
    )
