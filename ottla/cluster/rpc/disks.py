"""``ottla.v1.Disks``, both ends: the controller measures the disks and replicas of brokers."""

from collections.abc import Callable, Collection
from typing import Final

import grpc

from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.serving import for_brokers
from ottla.common.config.addresses import Address
from ottla.controller.disk_usage import DiskUsage, ReplicaSize
from ottla.model.ids import BrokerId, TopicPartition
from ottla.v1 import disks_pb2 as pb
from ottla.v1 import disks_pb2_grpc as pb_grpc

MEASURE_TIMEOUT_MS: Final = 3_000
"""A broker with the most replicas responds in a tenth of this. One that hangs is fenced by then."""


async def measure_disk(
    channels: BrokerChannels,
    address: Address,
    partitions: Collection[TopicPartition] | None,
    *,
    caller: BrokerId,
) -> DiskUsage | None:
    """Return the disk usage of another broker; ``None`` if it does not respond in time."""
    request = pb.MeasureDiskRequest(broker_id=caller)
    for topic, partition in partitions or ():
        request.partitions.add(topic=topic, partition=partition)
    response = await channels.ask(
        address,
        lambda it: pb_grpc.DisksStub(it).MeasureDisk,
        request,
        timeout_ms=MEASURE_TIMEOUT_MS,
    )
    if response is None:
        return None
    return DiskUsage(
        usable_bytes=response.usable_bytes,
        total_bytes=response.total_bytes,
        withheld_bytes=response.withheld_bytes,
        replicas={
            TopicPartition(each.topic, each.partition): ReplicaSize(
                each.size_bytes, each.end_offset
            )
            for each in response.replicas
        },
    )


class DisksServicer(pb_grpc.DisksServicer):
    """Serves the controller."""

    def __init__(self, measure: Callable[[Collection[TopicPartition] | None], DiskUsage]) -> None:
        self._measure = measure

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_DisksServicer_to_server(self, server)

    @for_brokers
    async def MeasureDisk(self, request: pb.MeasureDiskRequest) -> pb.MeasureDiskResponse:
        disk = self._measure(
            [TopicPartition(each.topic, each.partition) for each in request.partitions] or None
        )
        response = pb.MeasureDiskResponse(
            usable_bytes=disk.usable_bytes,
            total_bytes=disk.total_bytes,
            withheld_bytes=disk.withheld_bytes,
        )
        for (topic, partition), (size_bytes, end_offset) in disk.replicas.items():
            response.replicas.add(
                topic=topic, partition=partition, size_bytes=size_bytes, end_offset=end_offset
            )
        return response
