"""``ListPartitionReassignments``: the partitions that are being moved."""

from collections.abc import Iterable

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment,
    OngoingTopicReassignment,
)
from ottla.model.acls import Operation
from ottla.model.errors import ClusterAuthorizationError
from ottla.model.image import PartitionImage, TopicImage


class ListPartitionReassignmentsHandler:
    api = Api(ApiKey.LIST_PARTITION_REASSIGNMENTS, 0, 0)

    def __init__(self, services: Services) -> None:
        self._access = services.access

    async def __call__(
        self, _context: RequestContext, request: ListPartitionReassignmentsRequest
    ) -> ListPartitionReassignmentsResponse:
        """Answer from this broker's metadata; null asks for every topic."""
        try:
            topics = self._access.whole_image(Operation.DESCRIBE).topics
        except ClusterAuthorizationError as error:
            return ListPartitionReassignmentsResponse(
                error_code=error.code, error_message=str(error)
            )
        if request.topics is None:
            found = [_moving(topic, range(len(topic.partitions))) for topic in topics.values()]
        else:
            found = [
                _moving(topics[requested.name], requested.partition_indexes)
                for requested in request.topics
                if requested.name in topics
            ]
        return ListPartitionReassignmentsResponse(
            topics=[topic for topic in found if topic.partitions]
        )


def _moving(topic: TopicImage, numbers: Iterable[int]) -> OngoingTopicReassignment:
    return OngoingTopicReassignment(
        name=topic.name,
        partitions=[
            _described(number, topic.partitions[number])
            for number in numbers
            if 0 <= number < len(topic.partitions) and _is_moving(topic.partitions[number])
        ],
    )


def _is_moving(partition: PartitionImage) -> bool:
    return bool(partition.adding_replicas or partition.removing_replicas)


def _described(number: int, partition: PartitionImage) -> OngoingPartitionReassignment:
    return OngoingPartitionReassignment(
        partition_index=number,
        replicas=list(partition.replicas),
        adding_replicas=list(partition.adding_replicas),
        removing_replicas=list(partition.removing_replicas),
    )
