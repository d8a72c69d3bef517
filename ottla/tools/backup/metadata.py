"""Derives the metadata of a restored cluster from that of a backup. No I/O.

The result is the state of a cluster whose brokers have all stopped cleanly: they are registered and
fenced, every replica is in sync, and no partition has a leader. Each broker is registered with the
id of its restored directory, so one that starts with an empty directory cannot be elected.

Each server can restore its own broker, so the result must depend only on the backup and the
options. The cluster id is derived from both: brokers of the source cluster, or of a restore with
other options, cannot join.

The voters, the controller, moves of replicas in progress and the archive belong to the source's
brokers, and are not restored.

Erasures are restored, also later ones. New records get higher leader epochs than any erasure
reaches, because they may take the offsets of records that the backup lacks. The source's external
copies still have its records, so the restored cluster's erasures wait for them too.

``__transaction_state`` is not restored. No transaction is open in the restored logs, and a producer
of the source cannot commit a transaction of which the backup has only a part.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Final
from uuid import UUID, uuid5

from msgspec import Struct

from ottla import __version__
from ottla.controller.decisions import Decision
from ottla.controller.features import migrate, set_feature_level
from ottla.controller.placement import place
from ottla.controller.requests import SetFeatureLevel
from ottla.controller.snapshot import decode_snapshot
from ottla.controller.state import MetadataState, Replay
from ottla.model.erasures import Erasure
from ottla.model.ids import (
    NO_BROKER,
    BrokerEpoch,
    BrokerId,
    LeaderEpoch,
    MetadataOffset,
    PartitionEpoch,
    ProducerId,
    TopicId,
)
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage
from ottla.model.metadata_levels import ERASURES, METADATA_FEATURE, SCHEMAS, SELECTIONS
from ottla.model.registry import NUMBER_MAX, Registry
from ottla.model.replacing import replace
from ottla.storage.chunks.chunk import StoredFile
from ottla.storage.uuid_text import uuid_to_text
from ottla.tools.backup.manifest import Manifest
from ottla.v1.metadata_record_pb2 import MetadataSnapshot

PRODUCER_IDS_SKIPPED: Final = 10**9
"""The source may have issued more producer ids after the backup, to producers that still run."""

SCHEMA_IDS_SKIPPED: Final = 10_000
"""The same for schema ids, which running clients have cached. Those have only 31 bits."""

_NAMESPACE: Final = UUID("0b1c5a0e-6f57-4c58-9f0c-6f74746c6162")


class Layout(Struct, frozen=True):
    """The brokers of a restored cluster."""

    brokers: frozenset[BrokerId]
    voters: frozenset[BrokerId]


def decode_metadata(snapshot: bytes, earlier: ClusterImage | None = None) -> MetadataState:
    """Read a snapshot; raises ``UnsupportedVersionError`` for the state of a newer version.

    The erasures of an ``earlier`` image of the same cluster are not decoded again.
    """
    known = earlier.erasures if earlier else ()
    content = _without_erasures(snapshot, len(known)) if known else snapshot
    empty = MetadataState(image=ClusterImage(cluster_id="", erasures=known))
    state = decode_snapshot(content, empty=empty).state
    is_same = earlier is None or earlier.cluster_id == state.image.cluster_id
    return state if is_same else decode_metadata(snapshot)


def _without_erasures(content: bytes, count: int) -> bytes:
    """A snapshot has its erasures one after another, oldest first."""
    snapshot = MetadataSnapshot.FromString(content)
    kinds = (each.WhichOneof("kind") for each in snapshot.records)
    if (first := next((n for n, it in enumerate(kinds) if it == "erasure_recorded"), None)) is None:
        return content
    del snapshot.records[first : first + count]
    return snapshot.SerializeToString()


def upgraded_for_erasures(state: MetadataState, erasures: Iterable[Erasure]) -> MetadataState:
    """Return a backup's metadata after the upgrades that came before later erasures."""
    level = (
        SELECTIONS if any(it.covers_namesakes or it.has_offsets for it in erasures) else ERASURES
    )
    if state.image.metadata_level >= level:
        return state
    brokers = {n: replace(it, metadata_level=level) for n, it in state.image.brokers.items()}
    state = replace(state, image=replace(state.image, brokers=brokers))
    state = _after(state, migrate(state, broker_configs=state.image.settings_of_broker(None, {})))
    request = SetFeatureLevel(name=METADATA_FEATURE, level=level)
    return _after(state, set_feature_level(state, request))


def _after(state: MetadataState, decision: Decision[str] | Decision[None]) -> MetadataState:
    replay = Replay(state)
    for record in decision.records:
        replay.record(record)
    return replay.state(metadata_offset=state.image.metadata_offset, version=state.version)


def restored_metadata(
    source: MetadataState,
    manifest: Manifest,
    layout: Layout,
    *,
    until_ms: int | None,
    skipped: Iterable[StoredFile],
    configs: Mapping[str, Mapping[str, str]],
    archive_location: str | None = None,
    skipped_erasures: Iterable[str] = (),
) -> MetadataState:
    """Return the first state of the restored cluster; ``configs`` has each topic's settings."""
    image = source.image
    options = (
        *(manifest.cluster_id, manifest.time_ms, until_ms),
        *(sorted(layout.brokers), sorted(layout.voters), sorted(file.name for file in skipped)),
        sorted((name, sorted(its.items())) for name, its in configs.items()),
        # Another version might cut other objects from the same records.
        *(() if archive_location is None else (archive_location, __version__)),
        *(each.erasure_id for each in image.erasures),
        *(f"without {each}" for each in sorted(skipped_erasures)),
    )
    cluster_id = uuid5(_NAMESPACE, repr(options))
    version = source.version + 1
    brokers = {
        each: _stopped_broker(each, cluster_id, BrokerEpoch(version), image.metadata_level)
        for each in sorted(layout.brokers)
    }
    topics, erased_epochs = {}, _erased_epochs(image)
    for rotation, backup in enumerate(manifest.topics):
        topic = image.topics[backup.name]
        topic = replace(topic, partitions=topic.partitions[: len(backup.partitions)])
        replicas = _replicas(topic, image, brokers, rotation)
        partitions = (
            _stopped(each, replicas[number], erased_epochs.get((topic.topic_id, number), 0))
            for number, each in enumerate(topic.partitions)
        )
        topics[topic.name] = replace(topic, partitions=(*partitions,), configs=configs[topic.name])
    restored = ClusterImage(
        cluster_id=uuid_to_text(cluster_id),
        metadata_offset=MetadataOffset(image.metadata_offset + 1),
        brokers=brokers,
        topics=topics,
        topic_names={topic.topic_id: name for name, topic in topics.items()},
        broker_configs={
            owner: {**its, **lowered_settings(its, layout)}
            for owner, its in image.broker_configs.items()
            if owner is None or owner in brokers
        },
        group_configs=image.group_configs,
        client_quotas=image.client_quotas,
        acls=image.acls,
        user_credentials=image.user_credentials,
        data_protection=image.data_protection,
        registry=_restored_registry(image),
        erasures=image.erasures,
        external_copies=image.external_copies,
        metadata_level=image.metadata_level,
    )
    next_producer_id = ProducerId(source.next_producer_id + PRODUCER_IDS_SKIPPED)
    return replace(source, image=restored, version=version, next_producer_id=next_producer_id)


def lowered_settings(broker_configs: Mapping[str, str], layout: Layout) -> dict[str, str]:
    """Return new values for the settings that need more brokers than the restored cluster has."""
    count = len(layout.brokers)
    return {
        key: str(count)
        for key, value in broker_configs.items()
        if key.endswith(".replication.factor") and int(value) > count
    }


def _stopped_broker(
    broker_id: BrokerId, cluster_id: UUID, epoch: BrokerEpoch, metadata_level: int
) -> BrokerImage:
    return BrokerImage(
        broker_id=broker_id,
        broker_epoch=epoch,
        host="",
        grpc_port=0,
        rack="",
        incarnation_id=bytes(16),
        fenced=True,
        directory_id=uuid5(cluster_id, str(broker_id)).bytes,
        metadata_level=metadata_level,
        reports_logs=True,
    )


def _restored_registry(source: ClusterImage) -> Registry:
    registry = source.registry
    if source.metadata_level < SCHEMAS:
        return registry
    return replace(registry, next_id=min(registry.next_id + SCHEMA_IDS_SKIPPED, NUMBER_MAX + 1))


def _replicas(
    topic: TopicImage, source: ClusterImage, brokers: Mapping[BrokerId, BrokerImage], rotation: int
) -> Sequence[tuple[BrokerId, ...]]:
    """Keep the placement, which may follow racks, if the brokers are the same."""
    settled = [
        tuple(each for each in partition.replicas if each not in partition.adding_replicas)
        for partition in topic.partitions
    ]
    if brokers.keys() == source.brokers.keys() and brokers.keys() >= set().union(*settled):
        return settled
    return place(
        (replace(broker, fenced=False) for broker in brokers.values()),
        partitions=range(len(settled)),
        replication_factor=min(len(brokers), max(map(len, settled))),
        rotation=rotation,
    )


def _erased_epochs(image: ClusterImage) -> dict[tuple[TopicId, int], int]:
    """Return the last leader epoch that an erasure reaches, by partition."""
    epochs: defaultdict[TopicId, dict[int, int]] = defaultdict(dict)
    for topic in (topic for erasure in image.erasures for topic in erasure.topics):
        its = epochs[topic.topic_id]
        for reach in topic.partitions:
            its[reach.partition] = max(reach.leader_epoch, its.get(reach.partition, 0))
    return {(topic_id, n): epoch for topic_id, its in epochs.items() for n, epoch in its.items()}


def _stopped(
    source: PartitionImage, replicas: tuple[BrokerId, ...], erased_epoch: int
) -> PartitionImage:
    return PartitionImage(
        replicas=replicas,
        in_sync_replicas=replicas,
        eligible_leader_replicas=(),
        leader=NO_BROKER,
        leader_epoch=LeaderEpoch(max(source.leader_epoch, erased_epoch) + 1),
        partition_epoch=PartitionEpoch(source.partition_epoch + 1),
    )
