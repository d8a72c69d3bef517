"""Delays gRPC responses to enforce the client's request time quota (``request_percentage``).

``Publish`` and the calls of ``Log`` and ``Keys`` are left out: the services behind them count each
request, also on a stream (:mod:`ottla.cluster.serving.services.throttled_records`).
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Final, cast

import grpc

from ottla.cluster.api.access import CALLER, CLIENT_ID
from ottla.cluster.api.services import QuotasService
from ottla.common.runtime.busy_time import measured

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context

    Handler = grpc.RpcMethodHandler[Any, Any]
    ServerInterceptor = grpc.aio.ServerInterceptor[Any, Any]
    Method = Callable[[Any, Context], Awaitable[Any]]
else:
    ServerInterceptor = grpc.aio.ServerInterceptor

_LEFT_OUT: Final = ("/ottla.v1.Log/", "/ottla.v1.Keys/", "/ottla.v1.PubSub/Publish")


class RequestTime(ServerInterceptor):
    """Stands around every call of a server, and does nothing without a quota."""

    def __init__(self, quotas: QuotasService) -> None:
        self._quotas = quotas

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[Handler]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> Handler:
        """See :class:`grpc.aio.ServerInterceptor`."""
        handler = await continuation(handler_call_details)
        if (
            not self._quotas.limits_time
            or handler is None
            or handler.unary_unary is None
            or handler_call_details.method.startswith(_LEFT_OUT)
        ):
            return handler
        return grpc.unary_unary_rpc_method_handler(
            self._shaped(cast("Method", handler.unary_unary)),
            request_deserializer=handler.request_deserializer,
            response_serializer=handler.response_serializer,
        )

    def _shaped(self, method: Method) -> Method:
        async def shaped(request: Any, context: Context) -> Any:  # noqa: ANN401 -- any message
            spent: list[float] = []
            try:
                return await measured(method(request, context), spent.append)
            finally:
                # Who called is known now.
                user = CALLER.get().principal.removeprefix("User:")
                rate = self._quotas.time_rate(user, CLIENT_ID.get())
                if rate is not None:
                    rate.spend(sum(spent))
                    await asyncio.sleep(rate.wait_ms() / 1000)

        return shaped
