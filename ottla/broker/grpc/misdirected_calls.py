"""Rejects calls that are meant for another cluster (:mod:`ottla.model.cluster_identity`)."""

from collections.abc import Awaitable, Callable, Collection
from typing import TYPE_CHECKING, Any, Final

import grpc

from ottla.broker.grpc.callers import host_of
from ottla.common.grpc.errors import Context, abort
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.cluster_identity import CLUSTER_ID_HEADER, is_misdirected, misdirection
from ottla.model.errors import BrokerNotAvailableError, InconsistentClusterIdError

if TYPE_CHECKING:
    Handler = grpc.RpcMethodHandler[Any, Any]
    ServerInterceptor = grpc.aio.ServerInterceptor[Any, Any]
else:
    ServerInterceptor = grpc.aio.ServerInterceptor

CALL_MISDIRECTED: Final = Event("grpc.call_for_another_cluster", Severity.WARNING)


class MisdirectedCalls(ServerInterceptor):
    """The outermost interceptor, because the caller's login is not for this cluster either."""

    def __init__(self, cluster_id: Callable[[], str], client_services: Collection[str]) -> None:
        self._cluster_id = cluster_id
        self._client_prefixes = tuple(f"/{service}/" for service in client_services)

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[Handler]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> Handler:
        """See :class:`grpc.aio.ServerInterceptor`."""
        for key, meant in handler_call_details.invocation_metadata or ():
            if key == CLUSTER_ID_HEADER and is_misdirected(
                meant=str(meant), reached=self._cluster_id()
            ):
                return self._rejecting(handler_call_details.method, str(meant))
        return await continuation(handler_call_details)

    def _rejecting(self, method: str, meant: str) -> Handler:
        own = self._cluster_id()
        # For a broker, the peer that it has called is down, and is retried until it is fenced.
        is_client = method.startswith(self._client_prefixes)
        kind = InconsistentClusterIdError if is_client else BrokerNotAvailableError
        error = kind(misdirection(meant=meant[:100], reached=own))

        async def reject(_requests: object, context: Context) -> None:
            host = host_of(context.peer())
            emit(CALL_MISDIRECTED, about=host, client=host, method=method, reason=str(error))
            await abort(context, error, trailers=((CLUSTER_ID_HEADER, own),))

        return grpc.stream_stream_rpc_method_handler(reject)  # on the wire, every kind is one
