"""Errors as gRPC reports them.

A failed *part* of a request is an ``ottla.v1.Error`` in the response. A failed *request* is a gRPC
status, with the same ``Error`` as a detail (``google.rpc.Status`` in the trailer
``grpc-status-details-bin``). The name of its code is also in the text trailer ``ottla-error``.

An unexpected exception is an *incident*: it is logged with its traceback under a number, and the
caller gets only that number. Such an exception affects one request and says nothing about the state
of the log, whose invariants are assertions that stop the broker.
"""

import logging
import uuid
from typing import TYPE_CHECKING, Any, Final, NamedTuple, NoReturn, cast

from ottla.model.errors import OttlaError
from ottla.v1 import types_pb2

if TYPE_CHECKING:
    import grpc

DETAILS_TRAILER: Final = "grpc-status-details-bin"
NAME_TRAILER: Final = "ottla-error"

MESSAGE_CHARACTERS_MAX: Final = 500
"""The greatest length of an error's message. A status is sent as headers, all of which together
have 8 KiB, and contains the message twice; a character may take three bytes."""

type Context = "grpc.aio.ServicerContext[Any, Any]"

_LOGGER = logging.getLogger(__name__)


class Status(NamedTuple):
    """How a call has ended."""

    code: grpc.StatusCode
    message: str
    trailers: tuple[tuple[str, str | bytes], ...] = ()


def to_message(error: OttlaError) -> types_pb2.Error:
    """Describe a failed part of a request."""
    return types_pb2.Error(
        code=cast("types_pb2.Error.Code", error.code),
        message=_shortened(str(error)),
        retriable=error.retriable,
    )


def status_of(error: OttlaError) -> Status:
    """Describe a failed request."""
    # Imported late: importing the client must not load gRPC, and most brokers never get here.
    import grpc  # noqa: PLC0415
    from google.protobuf import any_pb2  # noqa: PLC0415
    from google.rpc import status_pb2  # noqa: PLC0415

    code = grpc.StatusCode[error.status]
    message = to_message(error)
    detail = any_pb2.Any()
    detail.Pack(message)
    status = status_pb2.Status(code=code.value[0], message=message.message, details=[detail])
    trailers = ((DETAILS_TRAILER, status.SerializeToString()), (NAME_TRAILER, error.name))
    return Status(code, message.message, trailers)


async def abort(
    context: Context, error: OttlaError, *, trailers: tuple[tuple[str, str], ...] = ()
) -> NoReturn:
    """End the call with the status of ``error`` and its details."""
    code, message, own = status_of(error)
    await context.abort(code, message, trailing_metadata=(*own, *trailers))


def incident(method: str, error: Exception) -> OttlaError:
    """Log a bug, and return the error that the caller gets instead."""
    number = uuid.uuid4().hex[:12]
    _LOGGER.error("request_failed method=%s incident=%s", method, number, exc_info=error)
    return OttlaError(
        f"internal error in the broker; for details, search its log for incident {number}"
    )


async def abort_incident(context: Context, method: str, error: Exception) -> NoReturn:
    """End the call because of a bug, and log what it was."""
    await abort(context, incident(method, error))


def _shortened(message: str) -> str:
    """Cut a message that repeats something long which a client sent."""
    if len(message) <= MESSAGE_CHARACTERS_MAX:
        return message
    return f"{message[:MESSAGE_CHARACTERS_MAX]}... ({len(message)} characters)"
