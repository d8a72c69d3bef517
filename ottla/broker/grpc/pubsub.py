"""``ottla.v1.PubSub``: plain records, at any broker."""

from typing import TYPE_CHECKING

from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.publish import PublishCall, publish
from ottla.broker.grpc.subscribe import SubscribeCall
from ottla.cluster.api.publish import PublishService
from ottla.cluster.api.services import Services
from ottla.v1 import pubsub_pb2, pubsub_pb2_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


class PubSubServicer(pubsub_pb2_grpc.PubSubServicer):
    """Translates; see ``proto/ottla/v1/pubsub.proto`` for what each method means."""

    def __init__(self, services: Services, calls: Calls) -> None:
        self._services = services
        self._calls = calls

    async def Publish(  # type: ignore[override]  # the response is encoded already
        self, request: pubsub_pb2.PublishRequest, context: Context
    ) -> bytes:
        async with self._calls.call("Publish", context):
            return await publish(self._publish, request)

    async def PublishStream(  # type: ignore[override]
        self, request_iterator: object, context: Context
    ) -> None:
        del request_iterator  # The context reads, so that reading can pause.
        async with self._calls.stream("PublishStream", context) as call:
            await PublishCall(self._publish.open_stream(), context, call).run()

    async def Subscribe(  # type: ignore[override]
        self, request_iterator: object, context: Context
    ) -> None:
        del request_iterator
        service = self._services.subscribe
        assert service is not None, "a broker's services include it"
        async with self._calls.stream("Subscribe", context) as call:
            await SubscribeCall(context, self._calls.memory.responses).run(service, call.end)

    @property
    def _publish(self) -> PublishService:
        assert self._services.publish is not None, "a broker's services include it"
        return self._services.publish
