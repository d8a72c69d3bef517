"""Routes every request of a client through :mod:`ottla.broker.grpc.admission` and the scheduler.

gRPC receives the request of a unary method before the method runs. So each such method is served
as a client stream, which is the same on the wire, and reads its one request when it is admitted.
Calls between brokers are left alone: they are few, and must not wait behind clients.

A method may also return a response that is serialized already, as ``bytes``.
"""

import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import grpc
from google.protobuf.message import DecodeError

from ottla.broker.grpc.admission import Reception, looks_compressed
from ottla.broker.grpc.call_work import WORK_BY_METHOD
from ottla.broker.grpc.callers import client_id_in, host_of
from ottla.broker.grpc.calls import Calls
from ottla.common.grpc.errors import Context, abort
from ottla.common.grpc.streams import next_request
from ottla.common.runtime.futures import drop_tracebacks
from ottla.common.runtime.scheduler import Work, scheduled, work_for
from ottla.common.security.identity import ANONYMOUS
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.load import NOT_LOGGED_IN

if TYPE_CHECKING:
    Handler = grpc.RpcMethodHandler[Any, Any]
    ServerInterceptor = grpc.aio.ServerInterceptor[Any, Any]
else:
    ServerInterceptor = grpc.aio.ServerInterceptor

_BRING_RECORDS: Final = (
    "/ottla.v1.Archives/CheckArchive",
    "/ottla.v1.Backups/RestoreBatches",
    "/ottla.v1.Keys/AppendIf",
    "/ottla.v1.Log/Produce",
    "/ottla.v1.Log/ProduceStream",
    "/ottla.v1.PubSub/Publish",
    "/ottla.v1.PubSub/PublishStream",
)


_WITHOUT_LOGIN: Final = "/grpc."
"""The services for health checks and reflection."""


class _Parser(NamedTuple):
    method: str
    unchecked_bytes: int
    deserialize: Callable[[bytes], object]


class AdmittedContext:
    """The context of a call, each of whose requests is admitted."""

    __slots__ = ("_context", "_parser", "reception", "write")

    def __init__(self, context: Context, reception: Reception, parser: _Parser) -> None:
        self.reception: Final = reception
        self.write: Final = context.write
        self._context = context
        self._parser = parser

    def __getattr__(self, name: str) -> object:
        return getattr(self._context, name)

    async def read(self) -> object:
        """Return the next request, or gRPC's mark for the end of the stream."""
        message = await self.reception.receive(self._context.read)
        if not isinstance(message, bytes):
            return message
        if looks_compressed(message):
            message = await self.reception.inflate(message)
        method, unchecked_bytes, deserialize = self._parser
        if len(message) > unchecked_bytes:
            await self.reception.check(message, method)
        try:
            return deserialize(message)
        except DecodeError as error:
            raise InvalidRequestError(f"the request is not valid protobuf: {error}") from None


class AdmittedCalls(ServerInterceptor):
    """Stands before the interceptors that serve a call."""

    def __init__(self, calls: Calls, services: Collection[str]) -> None:
        """Intercept the methods of ``services``, which are full names."""
        self._calls = calls
        self._admission = calls.admission
        self._prefixes = tuple(f"/{service}/" for service in services)
        self._wrapped: dict[str, tuple[Handler, Handler]] = {}
        """The latest handler of each method that exists, and the one that admits its calls."""

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[Handler]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> Handler:
        """See :class:`grpc.aio.ServerInterceptor`."""
        handler, method = await continuation(handler_call_details), handler_call_details.method
        if handler is None or not method.startswith(self._prefixes):
            return handler
        wrapped = self._wrapped.get(method)
        if wrapped is None or wrapped[0] is not handler:
            admitting = self._wrap(handler, method)
            wrapped = self._wrapped[method] = handler, admitting
        return wrapped[1]

    def _wrap(self, handler: Handler, method: str) -> Handler:
        assert handler.request_deserializer is not None, method
        parser = _Parser(method, self._admission.unchecked_bytes, handler.request_deserializer)
        brings_records = method in _BRING_RECORDS
        work = WORK_BY_METHOD.get(method, Work.BULK)
        serve = _serve_stream if handler.request_streaming else _serve_one
        make = (
            grpc.stream_stream_rpc_method_handler
            if handler.response_streaming
            else grpc.stream_unary_rpc_method_handler
        )

        async def admitted(requests: object, context: Context) -> object:
            client_id = client_id_in(dict(context.invocation_metadata() or ()))
            principal = ANONYMOUS if self._calls.callers is None else NOT_LOGGED_IN
            work_for(principal, client_id, host_of(context.peer()))
            reception = self._admission.reception(brings_records=brings_records)
            try:
                try:
                    serving = partial(
                        serve, handler, context, AdmittedContext(context, reception, parser)
                    )
                    if context.peer() not in self._calls.logins.known:
                        serving = partial(self._serve_stranger, method, handler, context, serving)
                    return await scheduled(serving(), work)
                except OttlaError as error:
                    await abort(context, error)
            except grpc.aio.AbortError as ended:
                drop_tracebacks(ended)  # gRPC keeps this exception with the call.
                raise
            finally:
                reception.release()
                del requests, context, serving

        return make(admitted, response_serializer=partial(_serialized, handler))

    async def _serve_stranger(
        self,
        method: str,
        handler: Handler,
        context: Context,
        serve: Callable[[], Awaitable[object]],
    ) -> object:
        """Serve a call on a connection that has not logged in."""
        calls = self._calls
        async with calls.logins.pending_call(context):
            if method.startswith(_WITHOUT_LOGIN):
                return await serve()
            is_stream = handler.request_streaming or handler.response_streaming
            begin = calls.stream if is_stream else calls.call
            await begin(method.rpartition("/")[2], context).log_in()
        return await serve()


async def _serve_one(handler: Any, context: Context, admitted: Any) -> object:  # noqa: ANN401
    if (request := await next_request(admitted)) is None:
        raise InvalidRequestError("the call ended without a request; send exactly one")
    if not handler.response_streaming:
        return await handler.unary_unary(request, context)
    admitted.reception.release()
    outcome = handler.unary_stream(request, context)
    return await (_write_all(outcome, context) if inspect.isasyncgen(outcome) else outcome)


async def _serve_stream(handler: Any, context: Context, admitted: Any) -> object:  # noqa: ANN401
    method = handler.stream_stream or handler.stream_unary
    outcome = method(_requests(admitted), admitted)
    return await (_write_all(outcome, context) if inspect.isasyncgen(outcome) else outcome)


async def _requests(context: Context) -> AsyncIterator[object]:
    while (request := await next_request(context)) is not None:
        yield request


async def _write_all(responses: AsyncIterator[object], context: Context) -> None:
    async for response in responses:
        await context.write(response)


def _serialized(handler: Any, response: object) -> bytes:  # noqa: ANN401
    return response if isinstance(response, bytes) else bytes(handler.response_serializer(response))
