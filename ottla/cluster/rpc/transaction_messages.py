"""Converts messages about transactions between brokers to and from values."""

from collections.abc import Iterable
from typing import Final
from uuid import UUID

from ottla.cluster.api.transactions import Leadership, Outcome, TransactionMarker
from ottla.common.grpc.errors import to_message
from ottla.model.errors import InvalidRequestError, error_for
from ottla.model.ids import LeaderEpoch, ProducerEpoch, ProducerId, TopicId, TopicPartition
from ottla.model.transactions import ProducerIdentity
from ottla.v1 import transaction_markers_pb2 as pb

_TOPIC_ID_BYTES: Final = 16


def marker_message(marker: TransactionMarker) -> pb.WriteMarkersRequest.Marker:
    """Describe a marker that is to be written."""
    return pb.WriteMarkersRequest.Marker(
        producer_id=marker.producer.producer_id,
        producer_epoch=marker.producer.epoch,
        coordinator_epoch=marker.coordinator_epoch,
        commit=marker.commit,
        epoch_is_raised=marker.epoch_is_raised,
        partitions=map(partition_message, marker.partitions),
        leaderships=[
            pb.WriteMarkersRequest.Leadership(topic_id=topic_id.bytes, leader_epoch=leader_epoch)
            for topic_id, leader_epoch in marker.leaderships
        ],
        coordinator_partition=marker.coordinator_partition,
        decided_at_ms=marker.decided_at_ms,
    )


def marker(message: pb.WriteMarkersRequest.Marker) -> TransactionMarker:
    """Read what :func:`marker_message` wrote; :exc:`InvalidRequestError` if it is malformed."""
    if len(message.leaderships) not in (0, len(message.partitions)) or any(
        len(each.topic_id) != _TOPIC_ID_BYTES for each in message.leaderships
    ):
        raise InvalidRequestError(
            f"a marker for {len(message.partitions)} partitions needs either no leaderships or one "
            f"per partition, each with a topic id of {_TOPIC_ID_BYTES} bytes"
        )
    return TransactionMarker(
        producer=producer(message.producer_id, message.producer_epoch),
        coordinator_epoch=message.coordinator_epoch,
        commit=message.commit,
        partitions=list(map(partition, message.partitions)),
        epoch_is_raised=message.epoch_is_raised,
        leaderships=tuple(
            Leadership(TopicId(UUID(bytes=each.topic_id)), LeaderEpoch(each.leader_epoch))
            for each in message.leaderships
        ),
        coordinator_partition=message.coordinator_partition
        if message.HasField("coordinator_partition")
        else None,
        decided_at_ms=message.decided_at_ms if message.HasField("decided_at_ms") else None,
    )


def producer(producer_id: int, epoch: int) -> ProducerIdentity:
    """Take a producer from two fields of a message."""
    return ProducerIdentity(ProducerId(producer_id), ProducerEpoch(epoch))


def partition_message(topic_partition: TopicPartition) -> pb.TransactionPartition:
    """Name a partition."""
    return pb.TransactionPartition(topic=topic_partition.topic, partition=topic_partition.partition)


def partition(message: pb.TransactionPartition) -> TopicPartition:
    """Read what :func:`partition_message` wrote."""
    return TopicPartition(message.topic, message.partition)


def outcomes_message(outcomes: Iterable[Outcome]) -> pb.PartitionOutcomes:
    """Say what became of partitions."""
    message = pb.PartitionOutcomes()
    for outcome in outcomes:
        answer = message.outcomes.add()
        if outcome is not None:
            answer.error.CopyFrom(to_message(outcome))
    return message


def outcomes(message: pb.PartitionOutcomes) -> list[Outcome]:
    """Read what :func:`outcomes_message` wrote."""
    return [
        error_for(each.error.code, each.error.message) if each.HasField("error") else None
        for each in message.outcomes
    ]
