"""``AddRaftVoter`` and ``RemoveRaftVoter``: change the voters of the metadata quorum (KIP-853).

Both name the voter's data directory, which must be the one that ``DescribeQuorum`` reports. The
listeners in a request are ignored, because brokers reach each other by gRPC. The response comes
when the change is committed, whatever the request asks for.
"""

from ottla.broker.kafka.admin.describe_quorum import directory_of
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse
from ottla.common.wire.messages.remove_raft_voter import (
    RemoveRaftVoterRequest,
    RemoveRaftVoterResponse,
)
from ottla.model.acls import CLUSTER, Operation
from ottla.model.errors import (
    DuplicateVoterError,
    InconsistentClusterIdError,
    InvalidRequestError,
    OttlaError,
    VoterNotFoundError,
)
from ottla.model.ids import BrokerId
from ottla.storage.uuid_text import uuid_to_text


class AddRaftVoterHandler:
    api = Api(ApiKey.ADD_RAFT_VOTER, 0, 1)

    def __init__(self, services: Services) -> None:
        self._services = services

    async def __call__(
        self, _context: RequestContext, request: AddRaftVoterRequest
    ) -> AddRaftVoterResponse:
        """Make a running broker a voter."""
        try:
            self._check(request)
            await self._services.administration.add_voter(BrokerId(request.voter_id))
        except OttlaError as error:
            return AddRaftVoterResponse(error_code=error.code, error_message=str(error))
        return AddRaftVoterResponse(error_message=None)

    def _check(self, request: AddRaftVoterRequest) -> None:
        broker_id, image = BrokerId(request.voter_id), self._services.cluster.image
        if broker_id in _checked_voters(self._services, request.cluster_id):
            raise DuplicateVoterError(f"broker {broker_id} is already a voter")
        directory = directory_of(broker_id, image)
        if broker_id in image.brokers and request.voter_directory_id != directory:
            raise InvalidRequestError(
                f"broker {broker_id} has the data directory {uuid_to_text(directory)}, not "
                f"{uuid_to_text(request.voter_directory_id)}; specify its current directory"
            )


class RemoveRaftVoterHandler:
    api = Api(ApiKey.REMOVE_RAFT_VOTER, 0, 0)

    def __init__(self, services: Services) -> None:
        self._services = services

    async def __call__(
        self, _context: RequestContext, request: RemoveRaftVoterRequest
    ) -> RemoveRaftVoterResponse:
        """Make a voter an observer."""
        try:
            self._check(request)
            await self._services.administration.remove_voter(BrokerId(request.voter_id))
        except OttlaError as error:
            return RemoveRaftVoterResponse(error_code=error.code, error_message=str(error))
        return RemoveRaftVoterResponse(error_message=None)

    def _check(self, request: RemoveRaftVoterRequest) -> None:
        broker_id = BrokerId(request.voter_id)
        if broker_id not in _checked_voters(self._services, request.cluster_id):
            raise VoterNotFoundError(f"broker {broker_id} is not a voter")
        directory = directory_of(broker_id, self._services.cluster.image)
        if request.voter_directory_id != directory:
            raise VoterNotFoundError(
                f"voter {broker_id} has the data directory {uuid_to_text(directory)}, not "
                f"{uuid_to_text(request.voter_directory_id)}; specify that directory"
            )


def _checked_voters(services: Services, cluster_id: str | None) -> set[int]:
    """Return the voters, if the caller may change them and means this cluster."""
    services.access.check(Operation.ALTER, CLUSTER)
    actual = services.cluster.image.cluster_id
    if cluster_id not in (None, actual):
        raise InconsistentClusterIdError(
            f"the request is for cluster {cluster_id!r:.100}, but this is cluster {actual!r}"
        )
    return {node.broker_id for node in services.administration.describe_quorum().nodes}
