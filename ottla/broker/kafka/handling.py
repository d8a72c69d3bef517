"""How requests of Kafka's protocol are handled: the types that the listener and handlers share.

A handler takes a decoded request and its :class:`RequestContext`, and returns an awaitable for the
response. A connection's requests are handled strictly in sequence, as Kafka clients expect: an
offset commit completes before its member leaves. One exception makes producing fast: a handler may
return :class:`Begun`, at once or when awaited, to say that all order-sensitive work is done and
only the acknowledgement is pending. The next request then starts meanwhile. Responses are always
sent in request order. A handler is called outside any task; only its result is awaited in one.

Handlers do not raise operational errors, which have codes in the responses. A failure that a
response cannot express is raised as :exc:`DisconnectError` and closes the connection, as in Kafka.
"""

import asyncio
from collections.abc import Awaitable, Callable, Hashable, Iterable
from math import inf
from typing import Any, Final, NamedTuple, Protocol

from msgspec import Struct, field

from ottla.common.config.addresses import Address
from ottla.common.runtime.response_memory import Reservation
from ottla.common.security.session import SaslSession
from ottla.common.wire.api_keys import ApiKey
from ottla.model.errors import OttlaError, ThrottlingQuotaExceededError
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.limits import ADMIN_TIMEOUT_DEFAULT_MS, ADMIN_TIMEOUT_MAX_MS

Message = Any
"""A request or response of :mod:`ottla.common.wire.messages`."""


BARE_TOKEN_VERSION: Final = -1
"""Stands for a ``SaslAuthenticate`` without header; see :mod:`ottla.broker.kafka.security.sasl`."""


class DisconnectError(OttlaError):
    """The connection must be closed: no response can report the error."""


class Awaited(Struct):
    """What the client has announced but not yet sent; handlers record it here."""

    offsets_are_missing: Callable[[], bool] | None = None
    """Returns whether the offsets that a transaction announced have yet to arrive; see
    :mod:`ottla.broker.kafka.transactions.add_offsets_to_txn`."""


class QuotaUse(Struct):
    """A connection's use of a producer quota."""

    has_begun: bool = False
    """Whether a request has counted, so that the connection is throttled like the others."""


class KnownBrokers(Struct):
    """The brokers that a producer may be connected to; see ``data/lost_brokers.py``."""

    broker_ids: set[BrokerId] = field(default_factory=set)
    next_check_ms: float = -inf


class Connection(Struct, frozen=True, kw_only=True):
    """The client, and its listener."""

    listener: str
    """The listener's name, as in the setting ``listeners``."""
    client: Address
    local: Address
    """The broker's address that the client connected to."""
    principal: str
    """The principal: ``User:ANONYMOUS``, the name in the client's certificate, or its SASL user."""
    number: int
    """Identifies the connection; it is not reused while the broker runs."""
    sasl: SaslSession | None = None
    """The state of authentication, on a SASL listener."""
    awaited: Awaited = field(default_factory=Awaited)
    quota: QuotaUse = field(default_factory=QuotaUse)
    known_brokers: KnownBrokers = field(default_factory=KnownBrokers)
    on_close: dict[Hashable, Callable[[], None]] = field(default_factory=dict)
    """What handlers must release when the connection is gone."""


class RequestContext(Struct, frozen=True, kw_only=True):
    """A request's header fields and connection, for its handler."""

    api_version: int
    client_id: str
    connection: Connection
    leave_out: Callable[[float], None] = lambda _: None
    """Called with the seconds that the client asked to wait, as in a long poll. They are excluded
    from the request's duration."""
    reservation: Reservation | None = None
    """The memory for the records of a Fetch; the connection releases it when they are sent."""

    @property
    def user(self) -> str:
        """The client's name, as quotas have it."""
        return self.connection.principal.removeprefix("User:")


class Throttled[M](Struct, frozen=True):
    """A response, after which no request of the connection is begun for ``mute_ms`` (KIP-219).

    A handler returns this to a client that exceeds its quota
    (:class:`~ottla.cluster.api.services.QuotasService`). The response has the throttle time, so
    newer clients also wait by themselves. A Produce is still handled, because its records were
    already sent. A Fetch gets a response without records.
    """

    response: M
    mute_ms: int


def throttled_by[M](response: M, results: Iterable[object]) -> M | Throttled[M]:
    """Return the response, with a throttle time if a quota rejected some of the results."""
    refusals = (each for each in results if isinstance(each, ThrottlingQuotaExceededError))
    wait_ms = max((refusal.wait_ms for refusal in refusals), default=0)
    if not wait_ms:
        return response
    response.throttle_time_ms = wait_ms  # type: ignore[attr-defined]  # all responses here have it
    return Throttled(response, wait_ms)


def _unchanged[M](response: M) -> M:
    return response


class Begun[M]:
    """A request whose order-sensitive work is done; only its response is outstanding."""

    __slots__ = ()

    def when_ready(self, ready: Callable[[], None]) -> None:
        """Call ``ready`` once, as soon as :meth:`build` may be called; possibly at once."""
        raise NotImplementedError

    def build(self) -> M | None:
        """Return the response, or raise as a handler does."""
        raise NotImplementedError

    def abandon(self) -> None:
        """Stop any work for a response that nobody will read."""

    async def response(self) -> M | None:
        """Wait for the response."""
        is_ready = asyncio.Event()
        self.when_ready(is_ready.set)
        await is_ready.wait()
        return self.build()


class KnownResponse[M](Begun[M]):
    """A response that only waits for its turn."""

    __slots__ = ("_response",)

    def __init__(self, response: M | None) -> None:
        self._response = response

    def when_ready(self, ready: Callable[[], None]) -> None:
        ready()

    def build(self) -> M | None:
        return self._response


class FutureResponse[M](Begun[M]):
    """A response that ``respond`` makes from the result of a future or a coroutine."""

    __slots__ = ("_future", "_respond")

    def __init__(
        self, outstanding: Awaitable[Any], respond: Callable[[Any], M | None] = _unchanged
    ) -> None:
        self._future = asyncio.ensure_future(outstanding)
        self._respond = respond

    def when_ready(self, ready: Callable[[], None]) -> None:
        self._future.add_done_callback(lambda _: ready())

    def build(self) -> M | None:
        return self._respond(self._future.result())

    def abandon(self) -> None:
        self._future.cancel()


Handler = Callable[
    [RequestContext, Message], "Awaitable[Message | Begun[Message] | None] | Begun[Message]"
]
"""Handles a request. If it returns ``None``, no response is sent (Produce with acks=0)."""


class ServedApi(Struct, frozen=True, kw_only=True):
    """An API with the versions that are served and advertised."""

    api_key: ApiKey
    min_version: int
    max_version: int
    handler: Handler
    advertised_min_version: int | None = None
    """The lowest advertised version, if it differs from ``min_version``."""
    takes_bytes: bool = False
    """Whether the handler gets a view of a request's undecoded body."""


ADVERTISED_FROM: Final = {ApiKey.PRODUCE: 0}
"""Clients up to librdkafka 2.11.0 compress only if version 0 is offered, and none sends it."""


class Api(NamedTuple):
    """An API of Kafka's protocol, and the versions that a handler serves."""

    key: ApiKey
    first: int
    last: int
    takes_bytes: bool = False
    """Whether the handler gets a view of a request's undecoded body."""


class ApiHandler(Protocol):
    """A handler with the API and versions that it serves."""

    @property
    def api(self) -> Api:
        """The API and the versions that it handles."""

    def __call__(
        self, context: RequestContext, request: Message, /
    ) -> Awaitable[Message | None] | Begun[Message]:
        """Handle a request."""


def served(*handlers: ApiHandler) -> list[ServedApi]:
    """Return the APIs of these handlers."""
    return [
        ServedApi(
            api_key=handler.api.key,
            min_version=handler.api.first,
            max_version=handler.api.last,
            handler=handler,
            advertised_min_version=ADVERTISED_FROM.get(handler.api.key),
            takes_bytes=handler.api.takes_bytes,
        )
        for handler in handlers
    ]


def admin_timeout_ms(timeout_ms: int) -> int:
    """Return how long to wait for a request with ``timeout_ms``.

    Some clients send 0 to mean the default. In Kafka, such a request times out as soon as it has to
    wait.
    """
    if timeout_ms <= 0:
        return ADMIN_TIMEOUT_DEFAULT_MS
    return min(timeout_ms, ADMIN_TIMEOUT_MAX_MS)


def by_topic[R](results: Iterable[tuple[TopicPartition, R]]) -> dict[str, list[tuple[int, R]]]:
    """Return partition and result of each topic, all in the order in which they come."""
    topics: dict[str, list[tuple[int, R]]] = {}
    for (topic, partition), result in results:
        topics.setdefault(topic, []).append((partition, result))
    return topics
