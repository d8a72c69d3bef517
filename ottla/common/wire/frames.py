"""Frames of Kafka's protocol: the header of a request, and a response with its header and size.

A frame is a four-byte size followed by that many bytes. A request begins with its API key and
version, a correlation id that the response repeats, and the client id; from the first flexible
version on, tagged fields follow (header version 2). A response begins with the correlation id,
followed by tagged fields from the first flexible version on. Only the ``ApiVersions`` response
never has those, because the client does not yet know what the broker supports (KIP-511).

Kafka's ``RequestHeader.json`` and ``ResponseHeader.json`` define the layouts.
"""

from struct import Struct
from struct import error as StructError  # noqa: N812 -- it is an exception
from typing import Final

import msgspec

from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.codec import read_with, request_reader, response_writer, write_parts
from ottla.common.wire.malformed import MalformedError, bad_length
from ottla.common.wire.messages.catalogue import APIS
from ottla.common.wire.schema import Buffer, Message
from ottla.common.wire.varint import skip_tags
from ottla.common.wire.writer import BY_REFERENCE_BYTES_MIN, Writer
from ottla.model.errors import UnsupportedVersionError
from ottla.model.limits import WIRE_REQUEST_ELEMENTS_MAX

_REQUEST: Final = Struct(">hhih")  # kind, version, correlation id, bytes of the client's name
_SIZE: Final = Struct(">i")
_SIZE_AND_ID: Final = Struct(">ii")
_RESPONSE_HEADERS: Final = {8: _SIZE_AND_ID, 9: Struct(">iix")}
"""The layouts of a response header, by their size: without and with tagged fields."""

_CORRELATION_ID_AT: Final = 4
_CLIENT_ID_AT: Final = 8
_HEADER_1_SIZE: Final = 10
_REMEMBERED_HEADER_BYTES_MAX: Final = 1_024
"""Client ids are far shorter. A longer header is decoded for every request."""
_API_VERSIONS: Final = int(ApiKey.API_VERSIONS)


class RequestHeader(msgspec.Struct, gc=False):
    """What stands before every request."""

    api_key: int
    api_version: int
    correlation_id: int
    client_id: str
    """The client's id; empty if the client gave none."""


class EncodedResponse(msgspec.Struct, gc=False):
    """A response whose fields are encoded already, except for its throttle time."""

    parts: list[Buffer]
    """The fields after the throttle time, in at least one buffer."""
    throttle_time_ms: int = 0
    head: bytes = b""
    """The fields before the throttle time."""


class UnsupportedRequestError(UnsupportedVersionError):
    """A well-formed header names a kind or version of request that this code does not know.

    If :attr:`header` asks for ``ApiVersions``, Kafka's brokers answer version 0 with this code and
    the versions they have (KIP-511), so that the client can ask again; otherwise the connection
    is closed, since the client cannot read an answer to what it asked.
    """

    def __init__(self, header: RequestHeader) -> None:
        super().__init__(
            f"the client requested version {header.api_version} of request {header.api_key}, which "
            "this broker does not support; ApiVersions lists the supported versions"
        )
        self.header = header


def read_request_header(frame: memoryview) -> tuple[RequestHeader, int]:
    """Return the header of a request (its frame without the size) and where its body begins.

    Raises:
        UnsupportedRequestError: there is no such request, or no such version of it.
        MalformedError: the header is cut short or its strings are none.
    """
    try:
        api_key, version, correlation_id, length = _REQUEST.unpack_from(frame, 0)
        position = _HEADER_1_SIZE
        client_id = ""
        if length > 0:
            position += length
            if position > frame.nbytes:
                raise bad_length(length, len(frame) - _HEADER_1_SIZE)
            client_id = frame[_HEADER_1_SIZE:position].tobytes().decode()
        elif length < -1:
            raise bad_length(length, len(frame) - _HEADER_1_SIZE)
        header = RequestHeader(api_key, version, correlation_id, client_id)
        api = APIS.get(api_key)
        if api is None or not api.version_first <= version <= api.version_last:
            raise UnsupportedRequestError(header)
        if version >= api.version_flexible:
            if frame[position]:
                position, _ = skip_tags(frame, position, len(frame), WIRE_REQUEST_ELEMENTS_MAX)
            else:
                position += 1
    except (IndexError, StructError) as error:
        raise MalformedError(
            f"the request header is incomplete: it ends at byte {len(frame)}"
        ) from error
    except UnicodeDecodeError as error:
        raise MalformedError(f"the client id is not UTF-8: {error}") from error
    return header, position


def read_correlation_id(frame: memoryview) -> int:
    """Return the correlation id of a request of any version."""
    correlation_id: int = _SIZE.unpack_from(frame, _CORRELATION_ID_AT)[0]
    return correlation_id


class RequestCodec:
    """Decodes requests whose headers differ only in the correlation id, and encodes responses."""

    __slots__ = ("_header", "_known", "_reader", "_response_header", "_writer", "client_id")

    def __init__(self, frame: memoryview) -> None:
        """Decode the header of the first request; raises as :func:`read_request_header`."""
        header, body_at = read_request_header(frame)
        api_key, version = header.api_key, header.api_version
        self.client_id: Final = header.client_id
        self._header = Struct(f">ii{body_at - _CLIENT_ID_AT}s")
        """The API key with the version, the correlation id, and the rest."""
        kind, _, rest = self._header.unpack_from(frame)
        self._known = (kind, rest) if body_at <= _REMEMBERED_HEADER_BYTES_MAX else None
        self._reader = request_reader(api_key, version)
        self._writer = response_writer(api_key, version)
        self._response_header = _RESPONSE_HEADERS[_response_header_bytes(api_key, version)]

    def correlation_id(self, frame: memoryview) -> int | None:
        """Return a request's correlation id; ``None`` if its header differs in anything else."""
        correlation_id: int
        try:
            kind, correlation_id, rest = self._header.unpack_from(frame)
        except StructError:
            return None
        return correlation_id if (kind, rest) == self._known else None

    def read(self, frame: memoryview) -> Message:
        """Decode the body; raises :exc:`MalformedError`."""
        return read_with(self._reader, frame, self._header.size, WIRE_REQUEST_ELEMENTS_MAX)[0]

    def body(self, frame: memoryview) -> memoryview:
        """Return the undecoded body."""
        return frame[self._header.size :]

    def write(self, correlation_id: int, response: Message | EncodedResponse) -> list[Buffer]:
        """Return a response as :func:`write_response_frame` does."""
        header = self._response_header
        if not isinstance(response, EncodedResponse):
            return _response_frame(self._writer, header.size, correlation_id, response)
        start, parts = response.head + _SIZE.pack(response.throttle_time_ms), response.parts
        if len(parts[0]) < BY_REFERENCE_BYTES_MIN:  # With TLS, each buffer is encrypted alone.
            start, parts = start + parts[0], parts[1:]
        size = header.size - _SIZE.size + len(start) + sum(map(len, parts))
        return [header.pack(size, correlation_id) + start, *parts]


def write_request_frame(
    api_key: int, version: int, correlation_id: int, client_id: str | None, request: Message
) -> list[Buffer]:
    """Return a request as a client sends it, with header and size, for tests and tools."""
    name = b"" if client_id is None else client_id.encode()
    start = bytearray(_SIZE.size)
    length = -1 if client_id is None else len(name)
    start += _REQUEST.pack(api_key, version, correlation_id, length)
    start += name
    if version >= APIS[api_key].version_flexible:
        start.append(0)
    return _with_size(write_parts(request, version, start))


def write_response_frame(
    api_key: int, version: int, correlation_id: int, response: Message
) -> list[Buffer]:
    """Return a response with header and size, as buffers to be sent one after another.

    Big records among them are those of the message, not copies.
    """
    writer, header_bytes = (
        response_writer(api_key, version),
        _response_header_bytes(api_key, version),
    )
    return _response_frame(writer, header_bytes, correlation_id, response)


def _response_header_bytes(api_key: int, version: int) -> int:
    has_tags = version >= APIS[api_key].version_flexible and api_key != _API_VERSIONS
    return _SIZE_AND_ID.size + has_tags


def _response_frame(
    writer: Writer, header_bytes: int, correlation_id: int, response: Message
) -> list[Buffer]:
    start = bytearray(header_bytes)
    parts: list[Buffer] = []
    parts.append(writer(response, start, parts))
    size = -_SIZE.size
    for part in parts:
        size += len(part)
    _SIZE_AND_ID.pack_into(start, 0, size, correlation_id)
    return parts


def read_response_header(api_key: int, version: int, frame: memoryview) -> tuple[int, int]:
    """Return the correlation id of a response (without the size) and where its body begins.

    Raises:
        MalformedError: the header is cut short.
    """
    try:
        (correlation_id,) = _SIZE.unpack_from(frame, 0)
        position = _SIZE.size
        if version >= APIS[api_key].version_flexible and api_key != _API_VERSIONS:
            position, _ = skip_tags(frame, position, len(frame), WIRE_REQUEST_ELEMENTS_MAX)
    except (IndexError, StructError) as error:
        raise MalformedError(
            f"the response header is incomplete: it ends at byte {len(frame)}"
        ) from error
    return correlation_id, position


def _with_size(parts: list[Buffer]) -> list[Buffer]:
    first = parts[0]
    assert isinstance(first, bytearray)
    _SIZE.pack_into(first, 0, sum(map(len, parts)) - _SIZE.size)
    return parts
