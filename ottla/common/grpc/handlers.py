"""Puts a step in front of a method of a gRPC server, whatever its kind."""

from collections.abc import Awaitable, Callable, Mapping
from typing import TYPE_CHECKING, Any, Final

import grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context

    Handler = grpc.RpcMethodHandler[Any, Any]

HANDLER_KINDS: Final[Mapping[str, Callable[..., Handler]]] = {
    "unary_unary": grpc.unary_unary_rpc_method_handler,
    "unary_stream": grpc.unary_stream_rpc_method_handler,
    "stream_unary": grpc.stream_unary_rpc_method_handler,
    "stream_stream": grpc.stream_stream_rpc_method_handler,
}


def wrapped(handler: Handler, before: Callable[[Context], Awaitable[object]]) -> Handler:
    """Return a handler whose coroutine gets the context that ``before`` returns."""
    if handler is None:
        return handler  # type: ignore[unreachable]  # as for an unknown method
    kind = next(kind for kind in HANDLER_KINDS if getattr(handler, kind) is not None)
    serve = getattr(handler, kind)

    async def served(request: object, context: Context) -> object:
        try:
            return await serve(request, await before(context))
        finally:
            del request, context  # gRPC keeps the traceback of an aborted call with the call

    return HANDLER_KINDS[kind](
        served,
        request_deserializer=handler.request_deserializer,
        response_serializer=handler.response_serializer,
    )
