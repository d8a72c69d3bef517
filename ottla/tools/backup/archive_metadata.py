"""Turns an archive's description, or what the user supplies, into a backup's metadata. No I/O."""

from collections.abc import Mapping, Sequence
from typing import Final

from ottla.controller.state import MetadataState
from ottla.model.data_protection import DataProtection
from ottla.model.ids import (
    NO_BROKER,
    NO_BROKER_EPOCH,
    BrokerId,
    LeaderEpoch,
    MetadataOffset,
    PartitionEpoch,
    ProducerId,
    TopicId,
)
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage
from ottla.model.limits import PARTITIONS_PER_TOPIC_MAX
from ottla.model.metadata_levels import LATEST_LEVEL, METADATA_FEATURE
from ottla.model.registry import FIRST_SCHEMA_ID, Registry
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS, check_topic_name
from ottla.storage.chunks.description import DescribedTopic, Description
from ottla.tools.backup.errors import BackupError

NO_DESCRIPTION: Final = Description(brokers={0: ""}, next_schema_id=FIRST_SCHEMA_ID)

UNDESCRIBED_CONFIGS: Final = {"remote.storage.enable": "true", "retention.ms": "-1"}
"""The default retention would delete the records that were just restored."""

UNDESCRIBED_REPLICAS: Final = 3
"""The replicas of a topic without a description, unless the cluster has fewer brokers."""

PRODUCER_IDS_PER_MS: Final = 1_000
"""The source's next producer id is unknown, and its producers may still run. No cluster issues ids
at this rate, so one that is derived from the time is above all of them."""


def named_topic(topic_id: TopicId, text: str, stored_partitions: int) -> DescribedTopic:
    """Return a topic that has no description, from ``NAME`` or ``NAME:PARTITIONS``."""
    name, has_count, count = text.partition(":")
    check_topic_name(name)
    if name in INTERNAL_TOPICS:
        raise BackupError(f"{name} is an internal topic; specify another name")
    counts = range(stored_partitions, PARTITIONS_PER_TOPIC_MAX + 1)
    if has_count and count not in map(str, counts):
        raise BackupError(
            f"topic {name} cannot have {count!r} partitions; specify a number from {counts[0]}, "
            f"which the archive has, to {counts[-1]}"
        )
    return DescribedTopic(
        name=name,
        topic_id=topic_id,
        configs=UNDESCRIBED_CONFIGS,
        replication_factor=UNDESCRIBED_REPLICAS,
        archives=(None,) * int(count or stored_partitions),
    )


def source_metadata(
    description: Description, registry: Registry, leader_epochs: Mapping[str, Sequence[int]]
) -> MetadataState:
    """Return the source's state, as far as it is known; ``leader_epochs`` are by partition."""
    settings = {**description.defaults, **description.cluster_settings}
    protection = DataProtection(restricts_clients=True) if description.has_access_control else None
    image = ClusterImage(
        cluster_id="",
        metadata_offset=MetadataOffset(1),
        brokers={each: _broker(each) for each in map(BrokerId, description.brokers)},
        voters=dict.fromkeys(map(BrokerId, description.voters), b""),
        topics={each.name: _topic(each, leader_epochs[each.name]) for each in description.topics},
        broker_configs={None: settings} if settings else {},
        registry=replace(registry, next_id=max(registry.next_id, description.next_schema_id)),
        data_protection=protection,
        metadata_level=LATEST_LEVEL,
    )
    return MetadataState(
        image=image,
        next_producer_id=ProducerId(description.time_ms * PRODUCER_IDS_PER_MS),
        feature_levels={METADATA_FEATURE: LATEST_LEVEL},
    )


def _broker(broker_id: BrokerId) -> BrokerImage:
    return BrokerImage(
        broker_id=broker_id,
        broker_epoch=NO_BROKER_EPOCH,
        host="",
        grpc_port=0,
        rack="",
        incarnation_id=b"",
        fenced=True,
    )


def _topic(topic: DescribedTopic, leader_epochs: Sequence[int]) -> TopicImage:
    partitions = (
        PartitionImage(
            replicas=(NO_BROKER,) * topic.replication_factor,  # so the restore places them
            in_sync_replicas=(),
            eligible_leader_replicas=(),
            leader=NO_BROKER,
            leader_epoch=LeaderEpoch(epoch),
            partition_epoch=PartitionEpoch(0),
            archive=archive,
        )
        for archive, epoch in zip(topic.archives, leader_epochs, strict=True)
    )
    return TopicImage(
        topic_id=topic.topic_id, name=topic.name, partitions=(*partitions,), configs=topic.configs
    )
