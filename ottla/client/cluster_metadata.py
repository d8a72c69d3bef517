"""The client's view of the cluster: brokers, partitions and leaders.

A snapshot is immutable; each response from a broker produces a new one. Brokers may be at different
positions in the metadata log, so each response carries its metadata offset, and older metadata
never replaces newer. A client that knows a new leader therefore does not return to the old one
because of a lagging broker.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from ottla.client.addresses import Address
from ottla.client.rpc import error_from_message
from ottla.common.grpc.contracts import contract_in
from ottla.model.contract import Contract
from ottla.model.errors import (
    LeaderNotAvailableError,
    MetadataError,
    OttlaError,
    StorageError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.topic_names import no_partition_error
from ottla.v1 import cluster_pb2, topics_pb2


@dataclass(frozen=True, slots=True)
class PartitionLeader:
    """The leader of a partition; ``broker_id`` is -1 while there is none."""

    broker_id: int
    leader_epoch: int


@dataclass(frozen=True, slots=True)
class TopicLeaders:
    """The partitions of a topic, from 0 on, or the reason why they are not known."""

    partitions: tuple[PartitionLeader, ...]
    error: OttlaError | None
    metadata_offset: int = 0
    """The end of the metadata log that the broker had applied."""

    in_sync_replicas: tuple[frozenset[int], ...] = ()
    """Of each partition. Not part of what a leader is: they come and go while it leads."""

    offline_reasons: tuple[str, ...] = ()
    """Of each partition: why it has no leader, as far as the broker asked knows."""

    max_message_bytes: int = 0
    """The topic's ``max.message.bytes``."""

    topic_id: bytes = b""

    has_plain_keys: bool = False
    """Whether the topic is known to have no keys in JSON's quotes."""

    contract: Contract | None = None
    """``None`` for an internal topic, and from an older broker."""


@dataclass(frozen=True, slots=True)
class ClusterMetadata:
    """The cluster as brokers described it."""

    cluster_id: str = ""
    controller_id: int = NO_BROKER
    brokers: Mapping[int, Address] = field(default_factory=dict)
    topics: Mapping[str, TopicLeaders] = field(default_factory=dict)
    metadata_offset: int = -1

    def leader_of(self, topic_partition: TopicPartition) -> PartitionLeader | None:
        """Return the leader if there is one and its address is known."""
        topic = self.topics.get(topic_partition.topic)
        if topic is None or not 0 <= topic_partition.partition < len(topic.partitions):
            return None
        leader = topic.partitions[topic_partition.partition]
        return leader if leader.broker_id in self.brokers else None

    def in_sync_replicas(self, topic_partition: TopicPartition) -> frozenset[int]:
        """Return the brokers that have all that is committed, the leader among them."""
        topic = self.topics.get(topic_partition.topic)
        if topic is None or not 0 <= topic_partition.partition < len(topic.in_sync_replicas):
            return frozenset()
        return topic.in_sync_replicas[topic_partition.partition]

    def newer_leader(
        self, topic_partition: TopicPartition, known: PartitionLeader | None
    ) -> PartitionLeader | None:
        """Return the leader if it was elected after ``known``."""
        leader = self.leader_of(topic_partition)
        if leader is None or (known is not None and leader.leader_epoch <= known.leader_epoch):
            return None
        return leader

    def why_no_leader(self, topic_partition: TopicPartition) -> OttlaError:
        """Return the reason why a partition has no leader, from this snapshot."""
        topic = self.topics.get(topic_partition.topic)
        if topic is not None and topic.error is not None:
            return topic.error
        if topic is not None and topic_partition.partition >= len(topic.partitions):
            return no_partition_error(*topic_partition, len(topic.partitions))
        reason = ""
        if topic is not None and topic_partition.partition < len(topic.offline_reasons):
            reason = topic.offline_reasons[topic_partition.partition]
        if reason:
            return StorageError(f"{topic_partition} is offline: {reason}")
        return LeaderNotAvailableError(f"{topic_partition} has no leader at the moment")

    def available_partitions(self, topic: str) -> list[int]:
        """Return the partitions of a topic that have a leader whose address is known."""
        return [
            number
            for number, leader in enumerate(self.topics[topic].partitions)
            if leader.broker_id in self.brokers
        ]

    def with_cluster(self, answer: cluster_pb2.DescribeClusterResponse) -> ClusterMetadata:
        """Return the snapshot after an answer that is about no topic."""
        metadata = cluster_pb2.GetMetadataResponse(
            cluster_id=answer.cluster_id,
            controller_id=answer.controller_id,
            brokers=answer.brokers,
            metadata_offset=answer.metadata_offset,
        )
        return self.with_metadata(metadata, wanted=())

    def with_metadata(
        self,
        answer: cluster_pb2.GetMetadataResponse,
        *,
        wanted: Collection[str],
        deleted: Iterable[str] = (),
    ) -> ClusterMetadata:
        """Return the snapshot after an answer; topics that are not used are left out."""
        offset = answer.metadata_offset
        is_same = answer.cluster_id == self.cluster_id
        topics = {name: self.topics[name] for name in wanted if is_same and name in self.topics}
        received = {topic.name: _leaders(topic, offset) for topic in answer.topics}
        received |= {name: _deleted(name, offset) for name in deleted}
        for name, leaders in received.items():
            known = topics.get(name)
            if name in wanted and (known is None or known.metadata_offset <= offset):
                topics[name] = leaders
        if is_same and offset < self.metadata_offset:
            return ClusterMetadata(
                self.cluster_id, self.controller_id, self.brokers, topics, self.metadata_offset
            )
        return ClusterMetadata(
            answer.cluster_id, answer.controller_id, _addresses(answer.brokers), topics, offset
        )


def _addresses(brokers: Iterable[cluster_pb2.Broker]) -> dict[int, Address]:
    # A fenced broker is known, but serves no clients. A demoted one may be slow, so it comes last.
    ordered = sorted(brokers, key=lambda broker: broker.HasField("demotion"))
    return {broker.id: Address(broker.host, broker.port) for broker in ordered if not broker.fenced}


def _leaders(topic: topics_pb2.DescribeTopicsResponse.Topic, offset: int) -> TopicLeaders:
    if topic.error.code:
        return TopicLeaders((), error_from_message(topic.error), offset)
    described = sorted(topic.partitions, key=lambda partition: partition.partition)
    if not described:
        none = LeaderNotAvailableError(f"{topic.name!r} has no partitions yet")
        return TopicLeaders((), none, offset)
    if [partition.partition for partition in described] != list(range(len(described))):
        gaps = MetadataError(f"the partitions of {topic.name!r} have gaps")
        return TopicLeaders((), gaps, offset)
    return TopicLeaders(
        tuple(PartitionLeader(each.leader, each.leader_epoch) for each in described),
        None,
        offset,
        tuple(frozenset(each.in_sync_replicas) for each in described),
        tuple(each.offline_reason for each in described),
        topic.max_message_bytes,
        topic.topic_id,
        topic.has_plain_keys,
        contract_in(topic.contract) if topic.HasField("contract") else None,
    )


def _deleted(name: str, offset: int) -> TopicLeaders:
    return TopicLeaders((), UnknownTopicOrPartitionError(f"topic {name!r} was deleted"), offset)
