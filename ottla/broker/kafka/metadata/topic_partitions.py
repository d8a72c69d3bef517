"""Caches the partitions of topics in the form that ``Metadata`` returns.

Every client requests metadata every few minutes, and all do when a leader fails. A partition's
entry depends on the partition, the serving brokers and the client's listener, so it is cached until
one of these changes.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from ottla.broker.kafka.metadata.reachable_brokers import ReachableBrokers
from ottla.common.wire.messages.metadata import MetadataResponsePartition
from ottla.common.wire.writer import ConstantList
from ottla.model.errors import LeaderNotAvailableError, ReplicaNotAvailableError
from ottla.model.ids import NO_BROKER, BrokerId, TopicId
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage
from ottla.model.shared_map import removed_keys

_FIRST_VERSION: Final = 0
"""Knows no offline replicas: they are left out, and their absence is an error."""
_LISTENER_NOT_FOUND_FROM: Final = 6


class _View(NamedTuple):
    listener: str
    version: int
    """The first of those that are answered alike."""


class TopicPartitions:
    """Keeps the messages of the latest image."""

    def __init__(self) -> None:
        self._brokers: Mapping[BrokerId, BrokerImage] = {}
        self._topic_names: Mapping[TopicId, str] = {}
        """The names of all topics. An image's ``topics`` are only those that its caller may see."""
        self._kept: dict[_View, dict[str, tuple[TopicImage, list[MetadataResponsePartition]]]] = {}

    def of(
        self, image: ClusterImage, topic: TopicImage, reachable: ReachableBrokers, *, version: int
    ) -> list[MetadataResponsePartition]:
        """Return the partitions of ``topic``, one of those in ``image``; not to be changed."""
        self._forget(image)
        view = _View(reachable.listener, _answered_like(version))
        kept = self._kept.setdefault(view, {})
        found = kept.get(topic.name)
        if found is not None and found[0] is topic:
            return found[1]
        partitions = ConstantList(
            _described(number, partition, reachable, view.version)
            for number, partition in enumerate(topic.partitions)
        )
        kept[topic.name] = topic, partitions
        return partitions

    def _forget(self, image: ClusterImage) -> None:
        """Forget what a newer image has made untrue, or does not have any more."""
        if image.brokers is not self._brokers:
            self._kept.clear()
            self._brokers = image.brokers
        elif self._kept:
            for topic_id in removed_keys(self._topic_names, image.topic_names):
                for kept in self._kept.values():
                    kept.pop(self._topic_names[topic_id], None)
        self._topic_names = image.topic_names


def _answered_like(version: int) -> int:
    if version >= _LISTENER_NOT_FOUND_FROM:
        return _LISTENER_NOT_FOUND_FROM
    return min(version, _FIRST_VERSION + 1)


def _described(
    number: int, partition: PartitionImage, reachable: ReachableBrokers, version: int
) -> MetadataResponsePartition:
    led = partition.leader in reachable
    error_code = 0
    if not led:
        error_code = reachable.why_leaderless(partition.leader)
        if version < _LISTENER_NOT_FOUND_FROM:
            error_code = LeaderNotAvailableError.code
    described = MetadataResponsePartition(
        error_code=error_code,
        partition_index=number,
        leader_id=partition.leader if led else NO_BROKER,
        leader_epoch=partition.leader_epoch,
        replica_nodes=list(partition.replicas),
        isr_nodes=list(partition.in_sync_replicas),
        offline_replicas=reachable.offline(partition.replicas),
    )
    if version == _FIRST_VERSION and described.offline_replicas:
        described.error_code = error_code or ReplicaNotAvailableError.code
        described.replica_nodes = [r for r in partition.replicas if r in reachable]
        described.isr_nodes = [r for r in partition.in_sync_replicas if r in reachable]
    return described
