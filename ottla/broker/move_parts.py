"""Wires replica moves: the controller's loop, and the throttle of a broker being filled."""

import asyncio
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import Executor

from ottla.broker.control_wiring import ControlParts
from ottla.cluster.quorum.controller.replica_moves import MeasureDisks, ReplicaMoves
from ottla.cluster.rpc.disks import measure_disk
from ottla.cluster.serving.services.replica_description import ReplicaDescription
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import catch_up_rate
from ottla.common.config.brokers.fill_settings import fill_config
from ottla.controller.disk_usage import Disks, DiskUsage
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.image import BrokerImage, ClusterImage


def disk_meter(
    control: ControlParts,
    description: ReplicaDescription,
    address_of: Callable[[BrokerImage], Address],
) -> MeasureDisks:
    """Return the function with which this broker measures the cluster's disks."""

    async def measure(
        broker: BrokerImage, partitions: Collection[TopicPartition] | None
    ) -> DiskUsage | None:
        if broker.broker_id == control.broker_id:
            return description.disk_usage(partitions)
        return await measure_disk(
            control.channels, address_of(broker), partitions, caller=control.broker_id
        )

    async def measure_all(
        image: ClusterImage, partitions: Collection[TopicPartition] | None
    ) -> Disks:
        brokers = [broker for _, broker in sorted(image.brokers.items()) if not broker.fenced]
        disks = await asyncio.gather(*(measure(broker, partitions) for broker in brokers))
        return {
            broker.broker_id: disk
            for broker, disk in zip(brokers, disks, strict=True)
            if disk is not None
        }

    return measure_all


def wire_moves(control: ControlParts, measure: MeasureDisks, workers: Executor) -> ReplicaMoves:
    """Return the loop that moves replicas while this broker is the controller."""
    return ReplicaMoves(
        mover=control.mover,
        controller=control.driver,
        metadata=control.applied,
        measure=measure,
        workers=workers,
        clock=control.surroundings.clock,
    )


def copying_rate(
    image: ClusterImage, broker_id: BrokerId, configured: Mapping[str, str]
) -> int | None:
    """Return the bytes per second at which a broker's replicas catch up; ``None``: no limit."""
    values = image.settings_of_broker(broker_id, configured)
    rate, fill = catch_up_rate(values), fill_config(values)
    is_filled = any(goal.has_started and goal.broker_id == broker_id for goal in image.move_goals)
    if not (is_filled and fill.is_enabled):
        return rate
    return fill.bytes_per_second if rate is None else min(rate, fill.bytes_per_second)
