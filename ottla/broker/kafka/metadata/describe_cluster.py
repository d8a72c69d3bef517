"""``DescribeCluster``: the brokers and the controller, without topics (KIP-700).

Fenced brokers are listed on request (version 2), with the addresses that they registered.
"""

from collections.abc import Iterator
from typing import Final

from ottla.broker.kafka.authorized_operations import (
    NOT_REQUESTED,
    EveryRight,
    Rights,
    operation_bits,
)
from ottla.broker.kafka.data.current_leaders import AddressOf
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.broker.kafka.metadata.reachable_brokers import ReachableBrokers
from ottla.cluster.api.services import ClusterService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.describe_cluster import (
    DescribeClusterBroker,
    DescribeClusterRequest,
    DescribeClusterResponse,
)
from ottla.model.acls import CLUSTER
from ottla.model.errors import (
    MismatchedEndpointTypeError,
    OttlaError,
    UnsupportedEndpointTypeError,
)

_BROKERS: Final = 1
_CONTROLLERS: Final = 2
_ENDPOINT_TYPES_FROM: Final = 1


class DescribeClusterHandler:
    api = Api(ApiKey.DESCRIBE_CLUSTER, 0, 2)

    def __init__(
        self, cluster: ClusterService, address_of: AddressOf, rights: Rights | None = None
    ) -> None:
        """Without ``rights`` the caller may do everything."""
        self._cluster = cluster
        self._rights = rights or EveryRight()
        self._address_of = address_of

    async def __call__(
        self, context: RequestContext, request: DescribeClusterRequest
    ) -> DescribeClusterResponse:
        """Answer from this broker's metadata."""
        refusal = _wrong_endpoint_type(context.api_version, request.endpoint_type)
        if refusal is not None:
            return DescribeClusterResponse(
                error_code=refusal.code,
                error_message=str(refusal),
                endpoint_type=request.endpoint_type,
            )
        image = self._cluster.image
        reachable = ReachableBrokers(image, context.connection, self._address_of)
        return DescribeClusterResponse(
            cluster_id=image.cluster_id,
            controller_id=reachable.controller_id,
            brokers=list(self._brokers(context, request, reachable)),
            cluster_authorized_operations=(
                operation_bits(self._rights, CLUSTER)
                if request.include_cluster_authorized_operations
                else NOT_REQUESTED
            ),
        )

    def _brokers(
        self, context: RequestContext, request: DescribeClusterRequest, reachable: ReachableBrokers
    ) -> Iterator[DescribeClusterBroker]:
        for broker_id, broker in sorted(self._cluster.image.brokers.items()):
            if broker_id not in reachable and not request.include_fenced_brokers:
                continue
            address = self._address_of(broker, context.connection)
            if address is not None:
                yield DescribeClusterBroker(
                    broker_id=broker_id,
                    host=address.host,
                    port=address.port,
                    rack=broker.rack or None,
                    is_fenced=broker.fenced,
                )


def _wrong_endpoint_type(version: int, endpoint_type: int) -> OttlaError | None:
    if version < _ENDPOINT_TYPES_FROM or endpoint_type == _BROKERS:
        return None
    if endpoint_type == _CONTROLLERS:
        return MismatchedEndpointTypeError(
            "Ottla's controllers do not serve client requests; connect to brokers "
            "(bootstrap.servers, not bootstrap.controllers)"
        )
    return UnsupportedEndpointTypeError(
        f"there are no endpoints of type {endpoint_type}; request brokers, type {_BROKERS}"
    )
