"""Reports the certificate of each call on a port where gRPC performs the handshake.

See :mod:`ottla.common.security.vouched_connections`.
"""

from collections.abc import Awaitable, Callable
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

import grpc

from ottla.broker.grpc.callers import address_of
from ottla.common.grpc.errors import Context
from ottla.common.grpc.handlers import wrapped
from ottla.common.runtime.dropping import Ends

if TYPE_CHECKING:
    from ottla.common.security.vouched_connections import VouchedConnections

    Handler = grpc.RpcMethodHandler[Any, Any]
    ServerInterceptor = grpc.aio.ServerInterceptor[Any, Any]
else:
    ServerInterceptor = grpc.aio.ServerInterceptor

_PEERS_REMEMBERED: Final = 4_096


class CertifiedCalls(ServerInterceptor):
    """Of one listener that requires client certificates. Its handlers are all coroutines."""

    def __init__(self, connections: VouchedConnections) -> None:
        self._connections = connections
        self._port = 0

    def listens_at(self, port: int) -> None:
        """Call it before the server starts."""
        self._port = port
        self._connections.expect_calls(port)

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[Handler]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> Handler:
        """See :class:`grpc.aio.ServerInterceptor`."""
        return wrapped(await continuation(handler_call_details), self._recorded)

    async def _recorded(self, context: Context) -> Context:
        shown = context.auth_context()
        pem = b"".join((*shown.get("x509_pem_cert", ()), *shown.get("x509_pem_cert_chain", ())))
        self._connections.called(_ends_of(self._port, context.peer()), pem)
        return context


@lru_cache(maxsize=_PEERS_REMEMBERED)
def _ends_of(port: int, peer: str) -> Ends:
    return Ends.of(port, address_of(peer))
