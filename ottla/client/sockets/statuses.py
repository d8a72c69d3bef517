"""The gRPC status of a response or a reset, which may also come from a proxy or a web server.

The rules are those of gRPC's documents PROTOCOL-HTTP2 and http-grpc-status-mapping.
"""

import base64
from collections.abc import Mapping
from contextlib import suppress
from typing import Final
from urllib.parse import unquote

from h2.errors import ErrorCodes

from ottla.client.rpc import DETAILS_KEY, Status, StatusError
from ottla.model.cluster_identity import CLUSTER_ID_HEADER

_GRPC: Final = b"application/grpc"

_BY_NUMBER: Final = {b"%d" % status: status for status in Status}
_BY_HTTP_STATUS: Final = {
    b"400": Status.INTERNAL,
    b"401": Status.UNAUTHENTICATED,
    b"403": Status.PERMISSION_DENIED,
    b"404": Status.UNIMPLEMENTED,
    b"429": Status.UNAVAILABLE,
    b"502": Status.UNAVAILABLE,
    b"503": Status.UNAVAILABLE,
    b"504": Status.UNAVAILABLE,
}
_BY_RESET_CODE: Final[Mapping[int, Status]] = {
    ErrorCodes.REFUSED_STREAM: Status.UNAVAILABLE,
    ErrorCodes.CANCEL: Status.CANCELLED,
    ErrorCodes.ENHANCE_YOUR_CALM: Status.RESOURCE_EXHAUSTED,
    ErrorCodes.INADEQUATE_SECURITY: Status.PERMISSION_DENIED,
}


def is_grpc(headers: Mapping[bytes, bytes]) -> bool:
    """Return whether the body after these headers consists of gRPC messages."""
    kind = headers.get(b"content-type", _GRPC)
    return headers.get(b":status") == b"200" and kind.lower().startswith(_GRPC)


def is_of_broker(headers: Mapping[bytes, bytes]) -> bool:
    """Return whether a response is not one with which proxies report a missing server."""
    is_unavailable = headers.get(b"grpc-status") == b"%d" % Status.UNAVAILABLE
    return is_grpc(headers) and (not is_unavailable or DETAILS_KEY.encode() in headers)


def of_response(headers: Mapping[bytes, bytes]) -> StatusError:
    """Return the outcome of a call with these headers and trailers."""
    if (number := headers.get(b"grpc-status")) is None:
        code, kind = headers.get(b":status", b""), headers.get(b"content-type", b"none")
        text = b"the response has HTTP status %s, content type %s, and no gRPC status" % (
            code,
            kind,
        )
        return StatusError(_BY_HTTP_STATUS.get(code, Status.UNKNOWN), text.decode("latin-1"))
    trailers: list[tuple[str, str | bytes]] = []
    if details := headers.get(DETAILS_KEY.encode()):
        with suppress(ValueError):
            trailers.append((DETAILS_KEY, base64.b64decode(details + b"==")))
    if reached := headers.get(CLUSTER_ID_HEADER.encode()):
        trailers.append((CLUSTER_ID_HEADER, reached.decode("latin-1")))
    status = _BY_NUMBER.get(number, Status.UNKNOWN)
    return StatusError(status, unquote(headers.get(b"grpc-message", b"")), trailers)


def of_reset(code: int) -> StatusError:
    """Return the outcome of a call whose stream was reset."""
    text = f"the call was reset with HTTP/2 error {getattr(code, 'name', code)}"
    return StatusError(_BY_RESET_CODE.get(code, Status.INTERNAL), text)
