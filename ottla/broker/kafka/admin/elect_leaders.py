"""``ElectLeaders``: elect preferred leaders, or unclean ones (KIP-460)."""

from typing import Final

from ottla.broker.kafka.handling import Api, RequestContext, by_topic
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.elect_leaders import (
    ElectLeadersRequest,
    ElectLeadersResponse,
    PartitionResult,
    ReplicaElectionResult,
)
from ottla.model.acls import CLUSTER, Operation
from ottla.model.errors import ClusterAuthorizationError, InvalidRequestError, OttlaError
from ottla.model.ids import TopicPartition

_PREFERRED: Final = 0
_UNCLEAN: Final = 1


class ElectLeadersHandler:
    api = Api(ApiKey.ELECT_LEADERS, 0, 2)

    def __init__(self, services: Services) -> None:
        self._access = services.access
        self._administration = services.administration

    async def __call__(
        self, _context: RequestContext, request: ElectLeadersRequest
    ) -> ElectLeadersResponse:
        """Elect a leader for each partition named; null: for all that need one."""
        named = request.topic_partitions
        partitions = [
            TopicPartition(topic.topic, partition)
            for topic in named or ()
            for partition in topic.partitions
        ]
        error_code = 0
        try:
            if request.election_type not in {_PREFERRED, _UNCLEAN}:
                raise InvalidRequestError(
                    f"unknown election type {request.election_type}; use {_PREFERRED} (preferred) "
                    f"or {_UNCLEAN} (unclean)"
                )
            if named is not None and not partitions:
                self._access.check(Operation.ALTER, CLUSTER)
                return ElectLeadersResponse()
            results = await self._administration.elect_leaders(
                partitions, unclean=request.election_type == _UNCLEAN
            )
        except OttlaError as error:
            # There is no place for a message about all of them but with each.
            results = [(partition, error) for partition in partitions]
            if not partitions or isinstance(error, ClusterAuthorizationError):
                error_code = error.code
        return ElectLeadersResponse(
            error_code=error_code,
            replica_election_results=[
                ReplicaElectionResult(
                    topic=topic,
                    partition_result=[
                        PartitionResult(
                            partition_id=partition,
                            error_code=0 if error is None else error.code,
                            error_message=None if error is None else str(error),
                        )
                        for partition, error in of_topic
                    ],
                )
                for topic, of_topic in by_topic(results).items()
            ],
        )
