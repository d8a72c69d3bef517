"""Maps Kafka requests to their handlers, and decodes and encodes their messages.

The table is built once from the lists of APIs. ``ApiVersions`` returns what is served, with one
exception that Kafka also makes (see :class:`~ottla.broker.kafka.handling.ServedApi`). An
unsupported request closes the connection, because its sender could not parse any response. This is
detected before the request's body is received.

A connection's consecutive requests mostly differ only in their correlation id and body. So each
connection has a :class:`Dispatcher`, which decodes the header only when it changes.
"""

import time
from collections.abc import Awaitable, Iterable
from typing import Final

import msgspec
from msgspec.structs import replace

from ottla.broker.kafka.handling import (
    BARE_TOKEN_VERSION,
    Begun,
    Connection,
    DisconnectError,
    Message,
    RequestContext,
    ServedApi,
    Throttled,
)
from ottla.broker.kafka.network.framing import SIZE_BYTES, Frame
from ottla.broker.kafka.network.instruments import ApiInstruments, KafkaInstruments
from ottla.broker.kafka.security.sasl import check_session
from ottla.cluster.api.access import CLIENT_ID
from ottla.cluster.api.services import ClientRate, QuotasService
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.response_memory import Reservation, ResponseMemory
from ottla.common.runtime.scheduler import work_for
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.frames import RequestCodec, read_correlation_id, write_response_frame
from ottla.common.wire.messages.catalogue import APIS
from ottla.common.wire.messages.sasl_authenticate import SaslAuthenticateRequest
from ottla.model.limits import MIB
from ottla.model.load import NOT_LOGGED_IN

WIRE_CONTROL_FRAME_BYTES_MAX: Final = 1 * MIB
"""The largest Kafka request without records. Offsets for 10,000 partitions fill half of it, as does
a classic group's assignment for 1,000 members at a few hundred bytes each.
``WIRE_REQUEST_ELEMENTS_MAX`` also bounds the work.
"""

KAFKA_ASSIGNMENT_REQUEST_BYTES_MAX: Final = 8 * MIB
"""The largest request in which a group's leader sends the assignment: 1,000 members with 100
partitions each.
"""

_PRODUCE: Final = int(ApiKey.PRODUCE)
_FETCHES: Final = (int(ApiKey.FETCH), int(ApiKey.SHARE_FETCH))

Outcome = Awaitable[Message | None] | Begun[Message]


class _Served:
    """One API with its size limit and its metrics."""

    __slots__ = ("api", "bytes_max", "instruments", "name")

    def __init__(self, api: ServedApi, *, bytes_max: int, instruments: KafkaInstruments) -> None:
        self.api = api
        self.name = APIS[api.api_key].name
        self.bytes_max = bytes_max
        self.instruments: ApiInstruments = instruments.api(self.name)


class Request(msgspec.Struct, eq=False):
    """One request from its first byte to its response."""

    served: _Served
    api_version: int
    size: int
    """The bytes of request memory to release after the response."""
    started_s: float
    queued_s: float = 0.0
    """The wait for a first turn, before ``started_s``. It counts as latency, not for a quota."""
    waited_s: float = 0.0
    correlation_id: int = 0
    time_rate: ClientRate | None = None
    reservation: Reservation | None = None
    """The memory for the records of its response."""
    codec: RequestCodec | None = None
    """``None`` for a request without a header that this broker can decode."""
    begun: Begun[Message] | None = None
    """The response, while it waits in the connection's line."""
    is_ready: bool = False
    """Whether :attr:`begun` can build the response."""

    def abandon(self) -> None:
        """Release the memory of a response that will not be sent."""
        if self.begun is not None:
            self.begun.abandon()
            self.begun = None  # A commit waiter may keep this request, but not its records.
        if self.reservation is not None:
            self.reservation.release()

    def leave_out(self, seconds: float) -> None:
        """Exclude time that the client asked to wait from the request's duration."""
        self.waited_s += seconds

    def count_time(self, rate: ClientRate) -> None:
        """Charge the time so far to the client's request quota; the pipeline charges the rest."""
        self.time_rate = rate
        rate.spend((time.perf_counter() - self.started_s) * 1_000_000)

    def throttle(self, response: Message | None) -> Message | None:
        """Return the response; :class:`Throttled` if the client exceeds its request quota."""
        wait_ms = 0 if self.time_rate is None else self.time_rate.wait_ms()
        if not wait_ms:
            return response
        if isinstance(response, Throttled):
            wait_ms = max(wait_ms, response.mute_ms)
            response = response.response
        if response is not None and hasattr(response, "throttle_time_ms"):
            response.throttle_time_ms = wait_ms
        return Throttled(response, wait_ms)

    def encode(self, response: Message) -> list[Buffer]:
        """Return the encoded response, and count the request."""
        if self.codec is not None:
            parts = self.codec.write(self.correlation_id, response)
        elif self.api_version == BARE_TOKEN_VERSION:
            self.finished()
            return [len(response.auth_bytes).to_bytes(SIZE_BYTES) + response.auth_bytes]
        else:
            parts = write_response_frame(ApiKey.API_VERSIONS, 0, self.correlation_id, response)
        self.finished(getattr(response, "error_code", 0))
        return parts

    def finished(self, error_code: int = 0) -> None:
        """Count the request."""
        seconds = self.queued_s + time.perf_counter() - self.started_s - self.waited_s
        self.served.instruments.finished(error_code, max(seconds, 0.0))

    def throttled(self, seconds: float) -> None:
        """Count the client's throttle time."""
        self.served.instruments.throttled(seconds)

    def failed(self, error: str) -> None:
        """Count a request that gets no response and closes the connection."""
        self.served.instruments.failed(error)

    def __str__(self) -> str:
        if self.api_version == BARE_TOKEN_VERSION:
            return "SASL token"
        return f"{self.served.name} version {self.api_version}"


class Dispatch:
    """A broker's table of the APIs that it serves."""

    def __init__(
        self,
        apis: Iterable[ServedApi],
        *,
        request_bytes_max: int,
        instruments: KafkaInstruments,
        quotas: QuotasService,
        responses: ResponseMemory,
    ) -> None:
        """``request_bytes_max`` limits the requests that carry records."""
        self.quotas = quotas
        self.responses = responses
        limits = {
            ApiKey.PRODUCE: request_bytes_max,
            ApiKey.SYNC_GROUP: KAFKA_ASSIGNMENT_REQUEST_BYTES_MAX,
        }
        self.served: dict[int, _Served] = {}
        for api in apis:
            assert api.api_key not in self.served, api
            self.served[api.api_key] = _Served(
                api,
                bytes_max=min(
                    request_bytes_max, limits.get(api.api_key, WIRE_CONTROL_FRAME_BYTES_MAX)
                ),
                instruments=instruments,
            )
        assert ApiKey.API_VERSIONS in self.served, "clients ask it first"

    def check(self, size: int, api_key: int, api_version: int) -> None:
        """Raise :exc:`DisconnectError` for a request that is not supported, or too large."""
        served = self.served.get(api_key)
        if served is None:
            raise DisconnectError(f"requests with API key {api_key} are not supported")
        api = served.api
        if api_version < api.min_version or (
            # A client may ask for the versions of the protocol in a newer one (KIP-511).
            api_version > api.max_version and api_key != ApiKey.API_VERSIONS
        ):
            raise DisconnectError(
                f"{served.name} is supported in versions {api.min_version} to {api.max_version}, "
                f"not {api_version}"
            )
        if size > served.bytes_max:
            raise DisconnectError(
                f"a {served.name} request of {size} bytes exceeds the limit of {served.bytes_max}"
            )


class Dispatcher:
    """Passes the requests of one connection to their handlers."""

    __slots__ = ("_codec", "_connection", "_context", "_dispatch")

    _context: RequestContext
    """The context of the requests that ``_codec`` decodes."""

    def __init__(self, dispatch: Dispatch, connection: Connection) -> None:
        self._dispatch = dispatch
        self._connection = connection
        self._codec: RequestCodec | None = None

    def request(self, frame: Frame) -> Request:
        """Return the request of a frame that passed :meth:`Dispatch.check`, without handling it."""
        served = self._dispatch.served[frame.api_key]
        return Request(served, frame.api_version, frame.size, time.perf_counter())

    def begin(self, request: Request, frame: Frame) -> Outcome:
        """Call the handler of a request.

        Raises:
            MalformedError: the request cannot be decoded; close the connection.
            DisconnectError: the handler closes the connection.
        """
        if self._connection.sasl is not None:
            check_session(self._connection.sasl, frame.api_key)
        api = request.served.api
        message: Message
        if BARE_TOKEN_VERSION < frame.api_version <= api.max_version:
            codec = self._read_header(request, frame.content)
            message = codec.body(frame.content) if api.takes_bytes else codec.read(frame.content)
        else:
            message = self._decode_without_header(request, frame)
        context = self._context
        if frame.api_key != _PRODUCE:  # which has neither a long poll nor records in its response
            if frame.api_key in _FETCHES:
                request.reservation = self._dispatch.responses.reservation()
            context = replace(context, leave_out=request.leave_out, reservation=request.reservation)
        outcome = api.handler(context, message)
        quotas = self._dispatch.quotas
        rate = quotas.time_rate(context.user, context.client_id) if quotas.has_quotas else None
        if rate is not None:
            request.count_time(rate)
        return outcome

    def _read_header(self, request: Request, content: memoryview) -> RequestCodec:
        codec = self._codec
        if codec is None or (correlation_id := codec.correlation_id(content)) is None:
            self._codec = codec = RequestCodec(content)
            self._change_context(request.api_version, codec.client_id)
            correlation_id = read_correlation_id(content)
        request.codec, request.correlation_id = codec, correlation_id
        return codec

    def _decode_without_header(self, request: Request, frame: Frame) -> Message | None:
        self._codec = None
        self._change_context(frame.api_version, "")
        if frame.api_version == BARE_TOKEN_VERSION:
            return SaslAuthenticateRequest(auth_bytes=bytes(frame.content))
        # ApiVersions in an unknown version, which gets its response in version 0.
        request.api_version = 0
        request.correlation_id = read_correlation_id(frame.content)
        return None

    def _change_context(self, api_version: int, client_id: str) -> None:
        connection = self._connection
        CLIENT_ID.set(client_id)
        is_unknown = connection.sasl is not None and connection.sasl.principal is None
        work_for(
            NOT_LOGGED_IN if is_unknown else connection.principal, client_id, connection.client.host
        )
        self._context = RequestContext(
            api_version=api_version, client_id=client_id, connection=connection
        )
