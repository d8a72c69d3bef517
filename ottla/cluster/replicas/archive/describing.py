"""Chooses what the archive's description has of an image. No I/O.

It has no secrets: no users, no rules, and no setting whose value is free text. Brokers do not read
records, so they cannot tell which schemas these need, and the description has all of them.
"""

from collections.abc import Iterable, Iterator, Mapping

from ottla.common.config.effective_settings import Settings
from ottla.common.config.topic_settings import (
    TOPIC_SETTINGS,
    foreign_setting,
    is_being_restored,
)
from ottla.controller.erasure_records import erasure_recorded
from ottla.controller.schema_records import snapshot_records
from ottla.model.erasures import Erasure
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.registry import Registry
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.storage.chunks.description import DescribedTopic, Description, json_line
from ottla.v1.metadata_record_pb2 import MetadataSnapshot


def described_cluster(image: ClusterImage, configured: Mapping[str, str]) -> Description:
    """Return the description without its topics; ``configured`` has this broker's settings."""
    settings = image.settings_of_broker(None, configured)
    return Description(
        brokers={number: broker.directory_id.hex() for number, broker in image.brokers.items()},
        voters=tuple(sorted(image.voter_ids or image.voters)),
        defaults={
            row.synonym: settings[row.synonym]
            for row in TOPIC_SETTINGS.values()
            if settings.get(row.synonym, row.default) != row.default
        },
        cluster_settings=dict(image.broker_configs.get(None, {})),
        has_access_control=image.has_access_control,
        has_key_marks=True,
        next_schema_id=image.registry.next_id,
    )


def topic_lines(image: ClusterImage, defaults: Mapping[str, str]) -> Iterator[bytes]:
    """Yield the rest of a ``.topics`` object."""
    for name in sorted(image.topics.keys() - INTERNAL_TOPICS):
        yield json_line(_described_topic(image.topics[name], defaults))


def schema_pieces(registry: Registry) -> Iterator[bytes]:
    """Yield the body of a ``.schemas`` object; concatenated Protobuf messages are merged."""
    for record in snapshot_records(registry):
        yield MetadataSnapshot(records=[record]).SerializeToString(deterministic=True)


def erasure_pieces(erasures: Iterable[Erasure]) -> Iterator[bytes]:
    """Yield the body of an ``.erasures`` object."""
    for record in map(erasure_recorded, erasures):
        yield MetadataSnapshot(records=[record]).SerializeToString(deterministic=True)


def _described_topic(topic: TopicImage, defaults: Mapping[str, str]) -> DescribedTopic:
    if not _is_archived(topic, defaults):
        return DescribedTopic(name=topic.name, topic_id=topic.topic_id)
    return DescribedTopic(
        name=topic.name,
        topic_id=topic.topic_id,
        configs={key: text for key, text in topic.configs.items() if not foreign_setting(key)},
        replication_factor=len(topic.partitions[0].target_replicas),
        archives=tuple(each.archive for each in topic.partitions),
        leader_epochs=tuple(each.leader_epoch for each in topic.partitions),
    )


def _is_archived(topic: TopicImage, defaults: Mapping[str, str]) -> bool:
    settings = Settings(topic.configs, defaults)
    if settings.discards_archive or is_being_restored(topic.configs):
        return False
    if any(each.archive and not each.archive.is_empty for each in topic.partitions):
        return True
    return settings.value("remote.storage.enable") == "true" and not settings.has_policy("compact")
