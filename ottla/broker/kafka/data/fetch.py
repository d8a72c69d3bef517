"""``Fetch``: whole batches for Kafka's consumers.

A request takes one of three paths, which differ in cost but not in their results:

* a consumer with a session sends only changes (:mod:`ottla.broker.kafka.data.fetch_sessions`);
* for any other, the broker finds the changes itself
  (:mod:`ottla.broker.kafka.data.fetch_implicit`);
* the *plain* path keeps nothing. It serves unusual requests, and all when the sessions are full.

The service reads and waits. A response carries the log's bytes unchanged.

Kafka's brokers replicate with this request, but Ottla's use ``ottla.v1.Replication``, so a fetch
from a replica is rejected.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from ottla.broker.kafka.data.current_leaders import Cluster, CurrentLeaders
from ottla.broker.kafka.data.fetch_implicit import ImplicitSession, ImplicitSessions
from ottla.broker.kafka.data.fetch_partitions import (
    ReadOptions,
    SessionReader,
    Translation,
    replica_id_of,
)
from ottla.broker.kafka.data.fetch_responses import (
    Failures,
    Results,
    rejected,
    response_of,
    without_deleted,
)
from ottla.broker.kafka.data.fetch_sessions import (
    NO_SESSION,
    FetchSessions,
    Session,
    SessionRequest,
)
from ottla.broker.kafka.handling import Api, RequestContext, Throttled
from ottla.cluster.api.services import (
    FetchFailed,
    FetchLimits,
    FetchService,
    PartitionFetched,
    QuotasService,
)
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.files import Buffer
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.codec import read_message
from ottla.common.wire.frames import EncodedResponse
from ottla.common.wire.messages.fetch import (
    FetchRequest,
    FetchResponse,
)
from ottla.model.errors import (
    InvalidRequestError,
    OttlaError,
    ThrottlingQuotaExceededError,
)
from ottla.model.limits import FETCH_WAIT_MAX_MS

KAFKA_FETCH_THROTTLE_MS: Final = 1_000
"""The throttle time returned to a consumer when too many fetches are already waiting."""

_TOPIC_IDS_FROM: Final = 13

type _Response = FetchResponse | EncodedResponse | Throttled[FetchResponse]


class FetchHandler:
    api = Api(ApiKey.FETCH, 4, 18, takes_bytes=True)

    def __init__(
        self,
        fetch: FetchService,
        cluster: Cluster,
        leaders: CurrentLeaders,
        quotas: QuotasService,
        *,
        sessions: FetchSessions,
        response_bytes_max: int,
        clock: Clock,
    ) -> None:
        self._fetch = fetch
        self._cluster = cluster
        self._leaders = leaders
        self._quotas = quotas
        self._sessions = sessions
        self._implicit = ImplicitSessions(fetch, sessions)
        self._response_bytes_max = response_bytes_max
        self._clock = clock

    def __call__(self, context: RequestContext, received: Buffer) -> Awaitable[_Response]:
        """Respond when ``min_bytes`` are available, or after ``max_wait_ms``."""
        body = bytes(received)
        implicit = self._implicit.begin(context, body, self._cluster.image)
        if implicit is not None:
            return self._respond_implicitly(context, implicit)
        return self.handle_decoded(context, read_message(FetchRequest, context.api_version, body))

    async def handle_decoded(self, context: RequestContext, request: FetchRequest) -> _Response:
        """Respond in the consumer's own session, or on the plain path."""
        requested = _requested(context, request)
        if (replica_id := replica_id_of(request)) >= 0:
            return rejected(requested.partitions, _from_replica(replica_id), context.api_version)
        try:
            session = self._sessions.begin(requested, self._clock.now_ms())
        except OttlaError as error:
            return FetchResponse(error_code=error.code)
        options, image = ReadOptions.of(request, context.api_version), self._cluster.image
        if session is None:
            translation = Translation(options, image)
            fetch = partial(self._fetch.fetch, translation.add(requested.partitions))
            return await self._respond(context, request, translation, fetch, None)
        try:
            reader = session.reader
            if reader is not None and reader.is_current(options, image):
                reader.update(requested.partitions, requested.forgotten, session.topics)
            else:
                session.close_reader()
                reader = SessionReader(self._fetch, session.partitions, options, image)
                session.reader = reader
            return await self._respond(
                context, request, reader.translation, reader.session.fetch, session
            )
        finally:
            self._sessions.release(session)

    async def _respond_implicitly(
        self, context: RequestContext, session: ImplicitSession
    ) -> _Response:
        results = await self._read(context, session.request, session.translation, session.fetch)
        if isinstance(results, int):
            return _throttled(NO_SESSION, results)
        return session.response(results, Failures(self._leaders, context), self._cluster.image)

    async def _respond(
        self,
        context: RequestContext,
        request: FetchRequest,
        translation: Translation,
        fetch: Callable[[FetchLimits], Awaitable[Results]],
        session: Session | None,
    ) -> _Response:
        session_id = NO_SESSION if session is None else session.session_id
        try:
            results = await self._read(context, request, translation, fetch)
        except InvalidRequestError as error:
            named = (
                _requested(context, request).partitions if session is None else session.partitions
            )
            results = [FetchFailed(each.topic_partition, error) for each in translation.add(named)]
        if isinstance(results, int):
            return _throttled(session_id, results)
        if session is not None:
            results = session.changes(results, translation.keys)
            session_id = self._sessions.finish(session, self._clock.now_ms())
        return response_of(session_id, results, translation, Failures(self._leaders, context))

    async def _read(
        self,
        context: RequestContext,
        request: FetchRequest,
        translation: Translation,
        fetch: Callable[[FetchLimits], Awaitable[Results]],
    ) -> Results | int:
        """Fetch within the client's quota; return the results, or else a throttle time in ms."""
        rate, bytes_max = None, self._response_bytes_max
        if self._quotas.has_quotas:
            rate = self._quotas.consumer_rate(context.user, context.client_id, translation.keys)
        if rate is not None:
            if mute_ms := rate.wait_ms():
                return mute_ms
            bytes_max = min(bytes_max, rate.portion_bytes)
        # An unknown topic is reported at once. To the service, 0 bytes would mean the default.
        waits = request.min_bytes > 0 and request.max_wait_ms > 0 and not translation.unknown
        limits = FetchLimits(
            max_wait_ms=min(request.max_wait_ms, FETCH_WAIT_MAX_MS) if waits else 0,
            min_bytes=request.min_bytes if waits else 1,
            max_bytes=min(request.max_bytes, bytes_max) if request.max_bytes > 0 else 1,
            response_bytes_max=bytes_max,
            reservation=context.reservation,
            waited=context.leave_out,
        )
        try:
            results = await fetch(limits)
        except ThrottlingQuotaExceededError:
            return KAFKA_FETCH_THROTTLE_MS
        if not translation.advance(self._cluster.image):
            results = without_deleted(results, translation, self._cluster.image)
        if rate is not None:
            rate.spend(
                (each.topic_partition.topic, len(each.records))
                for each in results
                if isinstance(each, PartitionFetched)
            )
        return results


def _requested(context: RequestContext, request: FetchRequest) -> SessionRequest:
    by_id = context.api_version >= _TOPIC_IDS_FROM
    return SessionRequest(
        session_id=request.session_id,
        epoch=request.session_epoch,
        principal=context.connection.principal,
        by_topic_id=by_id,
        partitions=[
            (topic.topic_id if by_id else topic.topic, topic.partitions) for topic in request.topics
        ],
        forgotten=[
            (topic.topic_id if by_id else topic.topic, topic.partitions)
            for topic in request.forgotten_topics_data
        ],
        rack=request.rack_id,
    )


def _from_replica(replica_id: int) -> OttlaError:
    return InvalidRequestError(
        f"the fetch request comes from replica {replica_id}, but Kafka brokers cannot replicate "
        "from Ottla; only consumers may fetch"
    )


def _throttled(session_id: int, mute_ms: int) -> Throttled[FetchResponse]:
    """Return a response without records and with a throttle time, as Kafka does (KIP-219).

    The first response of a session must have all its partitions, so this one starts no session.
    """
    return Throttled(FetchResponse(throttle_time_ms=mute_ms, session_id=session_id), mute_ms)
