"""The cluster as the planner needs it, read through an admin client from brokers of any version."""

import asyncio
from typing import Final, cast

from ottla.client.admin.admin import Admin
from ottla.client.admin.values import BrokerAddress, PartitionDescription
from ottla.controller.disk_usage import Disks, DiskUsage, ReplicaSize
from ottla.model.errors import OttlaError
from ottla.model.ids import (
    NO_BROKER_EPOCH,
    NO_METADATA,
    BrokerId,
    LeaderEpoch,
    MetadataOffset,
    PartitionEpoch,
    TopicId,
)
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage

CATCH_UP_POLLS_MAX: Final = 100
CATCH_UP_POLL_S: Final = 0.05
"""The responding broker usually applies a change within milliseconds of the controller."""


async def look_at(admin: Admin, *, at_least: int = NO_METADATA) -> ClusterImage:
    """Return the brokers and all partitions, after waiting for the metadata offset ``at_least``."""
    cluster = await admin.describe_cluster()
    for _ in range(CATCH_UP_POLLS_MAX):
        if cluster.metadata_offset >= at_least:
            break
        await asyncio.sleep(CATCH_UP_POLL_S)
        cluster = await admin.describe_cluster()
    topics = await admin.describe_topics(include_internal=True)
    brokers = {BrokerId(broker.broker_id): _broker(broker) for broker in cluster.brokers}
    used = {r for topic in topics for partition in topic.partitions for r in partition.replicas}
    if not used <= brokers.keys():  # a broker has joined between the two requests
        brokers |= {
            BrokerId(each.broker_id): _broker(each)
            for each in (await admin.describe_cluster()).brokers
        }
    return ClusterImage(
        cluster_id=cluster.cluster_id,
        metadata_offset=MetadataOffset(cluster.metadata_offset),
        metadata_level=cluster.metadata_level,
        brokers=brokers,
        topics={
            topic.name: TopicImage(
                topic_id=TopicId(topic.topic_id),
                name=topic.name,
                partitions=tuple(map(_partition, topic.partitions)),
                configs={},
            )
            for topic in topics
        },
    )


async def measure_disks(admin: Admin, image: ClusterImage) -> Disks:
    """Measure the unfenced brokers; those that do not respond are left out."""
    brokers = [broker.broker_id for broker in image.brokers.values() if not broker.fenced]
    answers = await asyncio.gather(*map(admin.describe_broker, brokers), return_exceptions=True)
    disks = {}
    for answer in answers:
        if isinstance(answer, OttlaError):
            continue
        if isinstance(answer, BaseException):
            raise answer
        for directory in answer.log_directories:
            disks[BrokerId(answer.broker_id)] = DiskUsage(
                usable_bytes=directory.usable_bytes,
                total_bytes=directory.total_bytes,
                replicas={
                    each.topic_partition: ReplicaSize(each.size_bytes, each.log_end_offset)
                    for each in directory.partitions
                },
            )
    return disks


def _broker(broker: BrokerAddress) -> BrokerImage:
    return BrokerImage(
        broker_id=BrokerId(broker.broker_id),
        broker_epoch=NO_BROKER_EPOCH,
        host=broker.address.host,
        grpc_port=broker.address.port,
        rack=broker.rack,
        incarnation_id=b"",
        fenced=broker.is_fenced,
        shutting_down=broker.is_shutting_down,
        draining=broker.is_draining,
        demotion=broker.demotion,
    )


def _partition(partition: PartitionDescription) -> PartitionImage:
    return PartitionImage(
        replicas=_ids(partition.replicas),
        in_sync_replicas=_ids(partition.in_sync_replicas),
        eligible_leader_replicas=_ids(partition.eligible_leader_replicas),
        leader=BrokerId(partition.leader),
        leader_epoch=LeaderEpoch(partition.leader_epoch),
        partition_epoch=PartitionEpoch(0),
        adding_replicas=_ids(partition.adding_replicas),
        removing_replicas=_ids(partition.removing_replicas),
    )


def _ids(brokers: tuple[int, ...]) -> tuple[BrokerId, ...]:
    return cast("tuple[BrokerId, ...]", brokers)
