"""Makes one call to one broker, and maps its failure to an error class.

A request that fails as a whole ends with a gRPC status. If the broker ended it, the status details
carry an ``ottla.v1.Error``, whose code selects the class. Otherwise gRPC generated the status (no
server, a broken connection, a timeout), and the table below maps it to an error.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final, TypeVar

import grpc
from google.protobuf.message import DecodeError
from google.rpc import status_pb2

from ottla.client.addresses import Address
from ottla.client.errors import AccessDeniedError, BrokerUnavailableError
from ottla.model.errors import (
    AuthenticationError,
    InvalidRequestError,
    MessageTooLargeError,
    OttlaError,
    RequestTimedOutError,
    UnsupportedVersionError,
    error_for,
)
from ottla.v1 import types_pb2

Request = TypeVar("Request")
Response = TypeVar("Response")

_DETAILS_KEY: Final = "grpc-status-details-bin"

_ERRORS_BY_STATUS: Final[dict[grpc.StatusCode, type[OttlaError]]] = {
    grpc.StatusCode.INVALID_ARGUMENT: InvalidRequestError,
    grpc.StatusCode.OUT_OF_RANGE: InvalidRequestError,
    grpc.StatusCode.UNIMPLEMENTED: UnsupportedVersionError,
    grpc.StatusCode.UNAUTHENTICATED: AccessDeniedError,
    grpc.StatusCode.PERMISSION_DENIED: AccessDeniedError,
}
"""Everything else -- UNAVAILABLE, CANCELLED, ABORTED, INTERNAL, UNKNOWN, DATA_LOSS -- is what a
connection, or a broker that dies in the middle of a call or has too many of them, may look like:
BrokerUnavailableError."""

_TOO_LARGE: Final = "larger than max"
"""gRPC refuses messages and calls that are too many with the same status, and other words."""

_METADATA_TOO_LARGE: Final = "metadata size exceeds hard limit"


async def call(
    method: grpc.aio.UnaryUnaryMultiCallable[Request, Response],
    request: Request,
    *,
    address: Address,
    timeout_ms: float,
) -> Response:
    """Make one call; raise the :exc:`OttlaError` that its failure amounts to."""
    try:
        return await method(request, timeout=max(0.001, timeout_ms / 1000))
    except grpc.aio.AioRpcError as error:
        raise error_from_status(error, address) from error


def error_from_status(error: grpc.aio.AioRpcError, address: Address) -> OttlaError:
    """Return the error that a call to ``address`` ended with."""
    described = _described_by_broker(error.trailing_metadata() or ())
    if described is not None:
        return described
    if error.code() is grpc.StatusCode.DEADLINE_EXCEEDED:
        return RequestTimedOutError(
            f"{address} did not respond in time, and may still carry out the request; it hangs, or "
            "waits for a broker that hangs"
        )
    if _METADATA_TOO_LARGE in (error.details() or ""):
        return AuthenticationError(
            f"the token or password and the client id are too large for {address} "
            f"({error.details()}); use shorter ones"
        )
    kind = _ERRORS_BY_STATUS.get(error.code(), BrokerUnavailableError)
    if error.code() is grpc.StatusCode.RESOURCE_EXHAUSTED and _TOO_LARGE in (error.details() or ""):
        kind = MessageTooLargeError
    return kind(f"{address}: {error.details() or error.code().name}")


def error_from_message(error: types_pb2.Error) -> OttlaError:
    """Return what a broker reported about one part of a request."""
    return error_for(error.code, error.message)


def _described_by_broker(trailer: Iterable[Any]) -> OttlaError | None:
    # Pairs of a key and, for "-bin" keys, bytes; gRPC's types say less than that.
    for key, value in trailer:
        if key == _DETAILS_KEY and isinstance(value, bytes):
            try:
                return _first_error(value)
            except DecodeError:
                # A proxy's, perhaps. The status itself still says something.
                return None
    return None


def _first_error(details: bytes) -> OttlaError | None:
    for detail in status_pb2.Status.FromString(details).details:
        if detail.Is(types_pb2.Error.DESCRIPTOR):
            return error_from_message(types_pb2.Error.FromString(detail.value))
    return None
