"""``UnregisterBroker``: removes a permanently lost broker from the cluster."""

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.unregister_broker import (
    UnregisterBrokerRequest,
    UnregisterBrokerResponse,
)
from ottla.controller.requests import UnregisterBroker
from ottla.model.errors import OttlaError
from ottla.model.ids import BrokerId


class UnregisterBrokerHandler:
    api = Api(ApiKey.UNREGISTER_BROKER, 0, 0)

    def __init__(self, services: Services) -> None:
        self._administration = services.administration

    async def __call__(
        self, _context: RequestContext, request: UnregisterBrokerRequest
    ) -> UnregisterBrokerResponse:
        """Forget it, if it runs no more and has nothing."""
        try:
            await self._administration.submit(
                UnregisterBroker(broker_id=BrokerId(request.broker_id))
            )
        except OttlaError as error:
            return UnregisterBrokerResponse(error_code=error.code, error_message=str(error))
        return UnregisterBrokerResponse()
