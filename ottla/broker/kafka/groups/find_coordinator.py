"""``FindCoordinator``: which broker coordinates a group or a transactional id, and where it is.

The first such request in a cluster creates the coordinator's topic and waits for it; Kafka clients
retry when they receive a retriable error.
"""

from enum import IntEnum
from typing import Final

from ottla.broker.kafka.data.current_leaders import AddressOf, Cluster
from ottla.broker.kafka.groups.common import of_each
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.cluster.api.transactions import TransactionsService
from ottla.common.config.addresses import Address
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.find_coordinator import (
    Coordinator,
    FindCoordinatorRequest,
    FindCoordinatorResponse,
)
from ottla.model.errors import (
    CoordinatorNotAvailableError,
    InvalidRequestError,
    OttlaError,
)
from ottla.model.ids import NO_BROKER, BrokerId

_SEVERAL_FROM: Final = 4
_NOWHERE: Final = Address("", -1)


class _KeyType(IntEnum):
    """What is coordinated; the numbers are Kafka's."""

    GROUP = 0
    TRANSACTION = 1


class FindCoordinatorHandler:
    """Before version 4 a request has one key."""

    api = Api(ApiKey.FIND_COORDINATOR, 0, 6)

    def __init__(
        self,
        groups: GroupsService,
        transactions: TransactionsService,
        cluster: Cluster,
        address_of: AddressOf,
    ) -> None:
        self._groups = groups
        self._transactions = transactions
        self._cluster = cluster
        self._address_of = address_of

    async def __call__(
        self, context: RequestContext, request: FindCoordinatorRequest
    ) -> FindCoordinatorResponse:
        """Answer each key by itself."""

        async def find(key: str) -> Coordinator:
            return await self._find(context, request.key_type, key)

        if context.api_version >= _SEVERAL_FROM:
            found = await of_each(request.coordinator_keys, find, _refused)
            return FindCoordinatorResponse(coordinators=found)
        (only,) = await of_each([request.key], find, _refused)
        return FindCoordinatorResponse(
            error_code=only.error_code,
            error_message=only.error_message,
            node_id=only.node_id,
            host=only.host,
            port=only.port,
        )

    async def _find(self, context: RequestContext, key_type: int, key: str) -> Coordinator:
        if key_type == _KeyType.TRANSACTION:
            broker_id = await self._transactions.coordinator_of(key)
        elif key_type == _KeyType.GROUP:
            broker_id = await self._groups.coordinator_of(key)
        else:
            raise InvalidRequestError(
                f"unsupported coordinator type {key_type}; use 0 for a group, or 1 for a "
                "transactional id"
            )
        address = self._reachable(context, broker_id)
        return Coordinator(key=key, node_id=broker_id, host=address.host, port=address.port)

    def _reachable(self, context: RequestContext, broker_id: BrokerId) -> Address:
        broker = self._cluster.image.brokers.get(broker_id)
        address = None
        if broker is not None and not broker.fenced:
            address = self._address_of(broker, context.connection)
        if address is None:
            raise CoordinatorNotAvailableError(
                f"the coordinator, broker {broker_id}, is currently not reachable through "
                f"listener {context.connection.listener}"
            )
        return address


def _refused(key: str, error: OttlaError) -> Coordinator:
    return Coordinator(
        key=key,
        node_id=NO_BROKER,
        host=_NOWHERE.host,
        port=_NOWHERE.port,
        error_code=error.code,
        error_message=str(error),
    )
