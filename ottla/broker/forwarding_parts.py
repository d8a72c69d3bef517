"""Wires a broker's forwarder, and the service that accepts what other brokers forward."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor

from msgspec import Struct

from ottla.broker.control_wiring import ControlParts
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.rpc.forwarding import ForwardingServicer, RemoteLeaders
from ottla.cluster.serving.forwarding.copy_gate import CopyGate
from ottla.cluster.serving.forwarding.forwarder import BrokerForwarder
from ottla.cluster.serving.forwarding.leader import LocalLeader
from ottla.cluster.serving.services.produce import BrokerProduceService
from ottla.common.config.addresses import Address
from ottla.common.runtime.memory import memory_budget
from ottla.model.ids import BrokerId
from ottla.model.image import BrokerImage
from ottla.model.publishers import publisher_id


class ForwardingParts(Struct, frozen=True, kw_only=True):
    """Both sides of forwarding in one broker."""

    forwarder: BrokerForwarder
    remote: RemoteLeaders
    servicer: ForwardingServicer
    gate: CopyGate

    async def run(self) -> None:
        """Forward until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.remote.run())
            tasks.create_task(self.gate.run())
            await self.forwarder.run()


def wire_forwarding(
    control: ControlParts,
    replicas: ReplicaManager,
    *,
    produce: BrokerProduceService,
    readers: Executor,
    address_of: Callable[[BrokerImage], Address],
) -> ForwardingParts:
    """Make the parts. Transactional batches, and those for coordinators, cannot be forwarded."""

    def address_by_id(wanted: BrokerId) -> Address:
        return address_of(control.metadata.broker(wanted))

    gate = CopyGate(control.metadata, control.catch_up, control.surroundings.clock)
    local = LocalLeader(replicas, produce, readers, gate)
    remote = RemoteLeaders(control.channels, address_by_id, broker_id=control.broker_id)
    forwarder = BrokerForwarder(
        control.metadata,
        leader_at=lambda leader: local if leader == control.broker_id else remote.at(leader),
        clock=control.surroundings.clock,
        producer_id=publisher_id("", control.incarnation_id.hex()),
        bytes_max=memory_budget().forwarding_bytes,
    )
    return ForwardingParts(
        forwarder=forwarder, remote=remote, servicer=ForwardingServicer(local), gate=gate
    )
