"""``DescribeQuorum``: the metadata quorum, as this broker sees it (KIP-595).

Kafka keeps its metadata in a partition. Ottla's metadata log has another format, but is described
as if it were that partition. The controller sends each broker's position to all brokers.
"""

from collections.abc import Iterator
from typing import Final
from uuid import UUID

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.admin import MetadataPosition
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    Listener,
    Node,
    ReplicaState,
    RequestTopicData,
    ResponsePartitionData,
    ResponseTopicData,
)
from ottla.common.wire.schema import NO_UUID
from ottla.model.acls import CLUSTER, Operation
from ottla.model.errors import (
    ClusterAuthorizationError,
    InvalidRequestError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage

METADATA_TOPIC: Final = "__cluster_metadata"
_DIRECTORY_ID_BYTES: Final = 16


class DescribeQuorumHandler:
    api = Api(ApiKey.DESCRIBE_QUORUM, 0, 2)

    def __init__(self, services: Services) -> None:
        self._access = services.access
        self._administration = services.administration
        self._cluster = services.cluster

    async def __call__(
        self, _context: RequestContext, request: DescribeQuorumRequest
    ) -> DescribeQuorumResponse:
        """Answer from this broker's place in the quorum."""
        try:
            self._access.check(Operation.DESCRIBE, CLUSTER)
        except ClusterAuthorizationError as error:
            return DescribeQuorumResponse(error_code=error.code, error_message=str(error))
        image = self._cluster.image
        count = sum(len(topic.partitions) for topic in request.topics)
        if count > 1:
            return DescribeQuorumResponse(
                error_code=InvalidRequestError.code,
                error_message=f"the request has {count} partitions, but the metadata log has only "
                "one",
            )
        return DescribeQuorumResponse(
            topics=[self._topic(topic, image) for topic in request.topics],
            nodes=list(_nodes(image)),
        )

    def _topic(self, requested: RequestTopicData, image: ClusterImage) -> ResponseTopicData:
        return ResponseTopicData(
            topic_name=requested.topic_name,
            partitions=[
                self._quorum(image)
                if requested.topic_name == METADATA_TOPIC and partition.partition_index == 0
                else ResponsePartitionData(
                    partition_index=partition.partition_index,
                    error_code=UnknownTopicOrPartitionError.code,
                    error_message=f"the metadata is in partition 0 of {METADATA_TOPIC}",
                )
                for partition in requested.partitions
            ],
        )

    def _quorum(self, image: ClusterImage) -> ResponsePartitionData:
        quorum = self._administration.describe_quorum()
        voters = {BrokerId(node.broker_id) for node in quorum.nodes}
        positions = {position.broker_id: position for position in quorum.positions}
        leader = positions.get(BrokerId(quorum.leader_id))
        latest = quorum.applied_index if leader is None else leader.metadata_offset
        return ResponsePartitionData(
            leader_id=quorum.leader_id,
            leader_epoch=quorum.term,
            # Positions are inclusive in the metadata log, and exclusive in Kafka's.
            high_watermark=latest + 1,
            current_voters=[
                _replica(voter, image, positions.get(voter)) for voter in sorted(voters)
            ],
            observers=[
                _replica(broker_id, image, positions.get(broker_id))
                for broker_id in sorted(image.brokers)
                if broker_id not in voters
            ],
        )


def directory_of(broker_id: BrokerId, image: ClusterImage) -> UUID:
    """Return the directory with which a broker votes, or else the one that it has registered."""
    directory_id = image.voters.get(broker_id, b"")
    if broker_id in image.brokers and not directory_id:
        directory_id = image.brokers[broker_id].directory_id
    return UUID(bytes=directory_id) if len(directory_id) == _DIRECTORY_ID_BYTES else NO_UUID


def _replica(
    broker_id: BrokerId, image: ClusterImage, position: MetadataPosition | None
) -> ReplicaState:
    return ReplicaState(
        replica_id=broker_id,
        replica_directory_id=directory_of(broker_id, image),
        log_end_offset=-1 if position is None else position.metadata_offset + 1,
        last_fetch_timestamp=-1 if position is None else position.heard_at_ms,
        last_caught_up_timestamp=-1 if position is None else position.caught_up_at_ms,
    )


def _nodes(image: ClusterImage) -> Iterator[Node]:
    for broker_id in sorted(image.voters):
        broker = image.brokers.get(broker_id)
        if broker is not None:
            yield Node(
                node_id=broker_id,
                listeners=[
                    Listener(name=listener.name, host=listener.host, port=listener.port)
                    for listener in broker.listeners
                ],
            )
