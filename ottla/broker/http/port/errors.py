"""Errors as the APIs of the HTTP port report them: a status, and a JSON body.

The status follows from the error's gRPC status, so a new error class needs no entry here.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from ottla.model.errors import (
    AuthenticationError,
    ConflictError,
    InvalidRequestError,
    MessageTooLargeError,
    OttlaError,
    OutcomeUnknownError,
    RecordListTooLargeError,
    TopicFullError,
)

Headers = Sequence[tuple[str, str]]

JSON: Final = "application/json"
LOGIN: Final = ("WWW-Authenticate", 'Basic realm="Ottla", charset="UTF-8"')

MESSAGE_CHARACTERS_MAX: Final = 1_000
"""A message may repeat something long that the client sent."""

RETRY_AFTER_S: Final = 1
"""About the time of a leader election."""

_STATUSES: Final = {
    "INVALID_ARGUMENT": 400,
    "UNAUTHENTICATED": 401,
    "PERMISSION_DENIED": 403,
    "NOT_FOUND": 404,
    "ALREADY_EXISTS": 409,
    "ABORTED": 409,
    "FAILED_PRECONDITION": 409,
    "OUT_OF_RANGE": 416,
    "RESOURCE_EXHAUSTED": 429,
    "UNIMPLEMENTED": 501,
    "UNAVAILABLE": 503,
    "DEADLINE_EXCEEDED": 504,
}


class HttpRequestError(InvalidRequestError):
    """A request is rejected for a reason that only HTTP has, such as its method or origin."""

    def __init__(self, http_status: int, message: str, *headers: tuple[str, str]) -> None:
        super().__init__(message)
        self.http_status = http_status
        self.headers = headers


def status_of(error: OttlaError) -> int:
    """Return the HTTP status of a response with this error."""
    if isinstance(error, HttpRequestError):
        return error.http_status
    if isinstance(error, MessageTooLargeError | RecordListTooLargeError):
        return 413
    if isinstance(error, ConflictError):
        return 412
    if isinstance(error, TopicFullError):
        return 507
    return _STATUSES.get(error.status, 500)


def headers_of(error: OttlaError) -> Headers:
    """Return the headers that tell a client how to continue."""
    if isinstance(error, HttpRequestError):
        return error.headers
    if isinstance(error, AuthenticationError):
        return (LOGIN,)
    return (("Retry-After", str(RETRY_AFTER_S)),) if is_transient(error) else ()


def is_transient(error: OttlaError) -> bool:
    """Return whether a client should repeat its request."""
    return status_of(error) in {429, 503, 504} and not isinstance(error, OutcomeUnknownError)


def body_of(error: OttlaError) -> bytes:
    """Return the error as one line of JSON."""
    message = str(error)[:MESSAGE_CHARACTERS_MAX].encode(errors="replace").decode()
    fields = {"code": error.name, "message": message, "retriable": error.retriable}
    return msgspec.json.encode({"error": fields}) + b"\n"
