"""``ListConfigResources``: the names of everything that has settings (KIP-1142).

Version 0 asks for client metrics alone, of which there are none.
"""

from collections.abc import Iterator
from typing import Final

from ottla.broker.kafka.admin.config_entries import BROKER_LOGGER, CLIENT_METRICS
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.list_config_resources import (
    ConfigResource,
    ListConfigResourcesRequest,
    ListConfigResourcesResponse,
)
from ottla.model.acls import Operation
from ottla.model.administration import ConfigResourceType
from ottla.model.errors import ClusterAuthorizationError, UnsupportedVersionError
from ottla.model.image import ClusterImage

_TYPES_FROM: Final = 1
_TOPIC: Final = ConfigResourceType.TOPIC.value
_BROKER: Final = ConfigResourceType.BROKER.value
_GROUP: Final = ConfigResourceType.GROUP.value
_TYPES: Final = frozenset({_TOPIC, _BROKER, BROKER_LOGGER, CLIENT_METRICS, _GROUP})


class ListConfigResourcesHandler:
    api = Api(ApiKey.LIST_CONFIG_RESOURCES, 0, 1)

    def __init__(self, services: Services) -> None:
        self._access = services.access

    async def __call__(
        self, context: RequestContext, request: ListConfigResourcesRequest
    ) -> ListConfigResourcesResponse:
        """Answer from this broker's metadata."""
        try:
            image = self._access.whole_image(Operation.DESCRIBE_CONFIGS)
        except ClusterAuthorizationError as error:
            return ListConfigResourcesResponse(error_code=error.code)
        if context.api_version < _TYPES_FROM:
            return ListConfigResourcesResponse()
        types = frozenset(request.resource_types) or _TYPES
        if not types <= _TYPES:
            return ListConfigResourcesResponse(error_code=UnsupportedVersionError.code)
        return ListConfigResourcesResponse(
            config_resources=[
                ConfigResource(resource_name=name, resource_type=type_code)
                for type_code, name in _resources(image)
                if type_code in types
            ]
        )


def _resources(image: ClusterImage) -> Iterator[tuple[int, str]]:
    for name in sorted(image.topics):
        yield _TOPIC, name
    for broker_id in sorted(image.brokers):
        yield _BROKER, str(broker_id)
        yield BROKER_LOGGER, str(broker_id)
    for group_id in sorted(image.group_configs):
        yield _GROUP, group_id
