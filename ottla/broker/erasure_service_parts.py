"""Wires the service that starts erasures and reports on them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from functools import partial

from ottla.broker.control_wiring import ControlParts
from ottla.broker.erasure_parts import holdings_asker
from ottla.cluster.api.access import AccessService
from ottla.cluster.api.erasures import LogEnds, PartitionId
from ottla.cluster.api.holdings import Holdings
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.rpc.log_ends import LogEndsServicer, get_log_ends
from ottla.cluster.serving.erasures.reach import led_here
from ottla.cluster.serving.erasures.service import BrokerErasuresService
from ottla.cluster.serving.forwarding.copy_gate import CopyGate
from ottla.config.addresses import Address
from ottla.model.ids import BrokerId
from ottla.model.image import BrokerImage


def erasures_service(
    control: ControlParts,
    replicas: ReplicaManager,
    holdings: Holdings,
    access: AccessService,
    *,
    gate: CopyGate,
    workers: Executor,
    address_of: Callable[[BrokerImage], Address],
) -> BrokerErasuresService:
    """Return the service, which checks the caller's rights itself."""

    async def ask_log_ends(
        broker_id: BrokerId, erasure_id: str, partitions: Sequence[PartitionId]
    ) -> LogEnds:
        if broker_id == control.broker_id:
            return await led_here(replicas, gate, erasure_id, partitions)
        address = address_of(control.metadata.broker(broker_id))
        return await get_log_ends(
            control.channels, address, erasure_id, partitions, caller=control.broker_id
        )

    return BrokerErasuresService(
        control.controller,
        control.metadata,
        catch_up=control.catch_up,
        access=access,
        ask_log_ends=ask_log_ends,
        ask_holdings=holdings_asker(control, holdings, address_of),
        workers=workers,
        clock=control.surroundings.clock,
    )


def log_ends_servicer(replicas: ReplicaManager, gate: CopyGate) -> LogEndsServicer:
    """Return what serves the broker that starts an erasure."""
    return LogEndsServicer(partial(led_here, replicas, gate))
