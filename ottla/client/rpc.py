"""Makes one call to one broker, and maps its failure to an error class.

A request that fails as a whole ends with a gRPC status. If the broker ended it, the status details
carry an ``ottla.v1.Error``, whose code selects the class. Otherwise gRPC generated the status (no
server, a broken connection, a timeout), and the table below maps it to an error.
"""

import re
import sys
from collections.abc import Iterable
from enum import IntEnum
from typing import TYPE_CHECKING, Any, Final

from google.protobuf.message import DecodeError

from ottla.client import slow_links
from ottla.client.addresses import Address
from ottla.client.errors import (
    AccessDeniedError,
    BrokerUnavailableError,
    NoResponseError,
    TransientWrongClusterError,
)
from ottla.model.cluster_identity import CLUSTER_ID_HEADER
from ottla.model.errors import (
    AuthenticationError,
    InvalidRequestError,
    MessageTooLargeError,
    OttlaError,
    UnsupportedVersionError,
    error_for,
)
from ottla.model.limits import KIB, REQUEST_BYTES_MAX
from ottla.v1 import types_pb2

if TYPE_CHECKING:
    import grpc


DETAILS_KEY: Final = "grpc-status-details-bin"

RESPONSE_BYTES_MAX: Final = REQUEST_BYTES_MAX + 64 * KIB
"""A batch that just fitted a request comes back with more about it than it was sent with."""

PING_INTERVAL_MS: Final = 1_000
PING_TIMEOUT_MS: Final = 1_500
"""After both, the calls to a silent broker fail; for grpcio, see ``ANY_PING_TIMEOUT_MS``. Only
connections with calls in progress are pinged, and a broker responds without Python."""

ANY_PING_TIMEOUT_MS: Final = 5_000
"""For a ping that may wait behind data. Recent versions of grpcio apply it to all pings."""


class Status(IntEnum):
    """gRPC's status codes, for clients that do not load grpcio."""

    OK = 0
    CANCELLED = 1
    UNKNOWN = 2
    INVALID_ARGUMENT = 3
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    ALREADY_EXISTS = 6
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    ABORTED = 10
    OUT_OF_RANGE = 11
    UNIMPLEMENTED = 12
    INTERNAL = 13
    UNAVAILABLE = 14
    DATA_LOSS = 15
    UNAUTHENTICATED = 16


class StatusError(Exception):
    """How a call of :mod:`ottla.client.sockets` ended, with the methods of grpcio's error."""

    def __init__(
        self, status: Status, text: str = "", trailers: Iterable[tuple[str, str | bytes]] = ()
    ) -> None:
        super().__init__(text)
        self._status = status
        self._trailers = list(trailers)

    def code(self) -> Status:
        return self._status

    def details(self) -> str:
        return str(self)

    def trailing_metadata(self) -> list[tuple[str, str | bytes]]:
        return self._trailers


class MisdirectedError(StatusError):
    """A broker of another cluster has rejected a call; ``error`` says whether that may end."""

    def __init__(self, error: OttlaError) -> None:
        super().__init__(Status.FAILED_PRECONDITION, str(error))
        self.error = error


_ERRORS_BY_STATUS: Final[dict[Status, type[OttlaError]]] = {
    Status.INVALID_ARGUMENT: InvalidRequestError,
    Status.OUT_OF_RANGE: InvalidRequestError,
    Status.UNIMPLEMENTED: UnsupportedVersionError,
    Status.UNAUTHENTICATED: AccessDeniedError,
    Status.PERMISSION_DENIED: AccessDeniedError,
}
"""Everything else -- UNAVAILABLE, CANCELLED, ABORTED, INTERNAL, UNKNOWN, DATA_LOSS -- is what a
connection, or a broker that dies in the middle of a call or has too many of them, may look like:
BrokerUnavailableError."""

_TOO_LARGE: Final = "larger than max"
"""gRPC refuses messages and calls that are too many with the same status, and other words."""

_METADATA_TOO_LARGE: Final = "metadata size exceeds hard limit"

_TIMED_OUT: Final = re.compile(
    r"(?!.*failed to connect).*(ping.timeout|keepalive.*timeout|timed out)", re.IGNORECASE
)
"""How grpcio reports that either side has given up on an established connection."""


def call_errors() -> tuple[type[StatusError | grpc.aio.AioRpcError], ...]:
    """Return the classes that a failed call raises, without loading grpcio."""
    return StatusError, getattr(sys.modules.get("grpc.aio"), "AioRpcError", StatusError)


async def call[Request, Response](
    method: grpc.aio.UnaryUnaryMultiCallable[Request, Response],
    request: Request,
    *,
    address: Address,
    timeout_ms: float,
) -> Response:
    """Make one call; raise the :exc:`OttlaError` that its failure amounts to."""
    try:
        response = await method(request, timeout=max(0.001, timeout_ms / 1000))
    except call_errors() as error:
        raise error_from_status(error, address) from error
    if response is None:
        raise invalid_response(address)
    return response


def invalid_response(address: Address) -> OttlaError:
    """Return the error for a message that is missing or malformed; grpcio returns ``None``."""
    return BrokerUnavailableError(
        f"the response of {address} is not valid; check that the address leads to a broker's gRPC "
        "port, and that any proxy supports gRPC"
    )


def error_from_status(error: StatusError | grpc.aio.AioRpcError, address: Address) -> OttlaError:
    """Return the error that a call to ``address`` ended with."""
    if isinstance(error, MisdirectedError):
        return error.error
    if reached := cluster_reached(error):
        return TransientWrongClusterError.at_advertised(address, error.details() or "", reached)
    described = _described_by_broker(error.trailing_metadata() or ())
    if described is not None:
        return described
    status = Status[error.code().name]
    if status is Status.DEADLINE_EXCEEDED:
        return NoResponseError(
            f"{address} did not respond in time, and may still carry out the request; it waits for "
            "another broker or for a controller, or it hangs"
        )
    if _METADATA_TOO_LARGE in (error.details() or ""):
        return AuthenticationError(
            f"the token or password and the client id are too large for {address} "
            f"({error.details()}); use shorter ones"
        )
    if status is Status.UNAVAILABLE and _TIMED_OUT.match(error.details() or ""):
        slow_links.suspect(address)
    kind = _ERRORS_BY_STATUS.get(status, BrokerUnavailableError)
    if status is Status.RESOURCE_EXHAUSTED and _TOO_LARGE in (error.details() or ""):
        kind = MessageTooLargeError
    return kind(f"{address}: {error.details() or status.name}")


def cluster_reached(error: StatusError | grpc.aio.AioRpcError) -> str:
    """Return the id of the cluster that has rejected a call as meant for another, if one has."""
    trailers: Iterable[Any] = error.trailing_metadata() or ()
    return next((str(value) for key, value in trailers if key == CLUSTER_ID_HEADER), "")


def error_from_message(error: types_pb2.Error) -> OttlaError:
    """Return what a broker reported about one part of a request."""
    return error_for(error.code, error.message)


def _described_by_broker(trailer: Iterable[Any]) -> OttlaError | None:
    # Pairs of a key and, for "-bin" keys, bytes; gRPC's types say less than that.
    for key, value in trailer:
        if key == DETAILS_KEY and isinstance(value, bytes):
            try:
                return _first_error(value)
            except DecodeError:
                # A proxy's, perhaps. The status itself still says something.
                return None
    return None


def _first_error(details: bytes) -> OttlaError | None:
    from google.rpc import status_pb2  # noqa: PLC0415 -- only for failures

    for detail in status_pb2.Status.FromString(details).details:
        if detail.Is(types_pb2.Error.DESCRIPTOR):
            return error_from_message(types_pb2.Error.FromString(detail.value))
    return None
