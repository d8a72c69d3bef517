"""``ShareFetch``: applies a share consumer's acknowledgements, and acquires records for it.

The acknowledgements are replicated while the request waits for records. ``MinBytes`` and
``BatchSize`` are ignored: a response is sent as soon as there is a record, because a locked record
should not wait for others.
"""

import asyncio
from typing import Final

from ottla.broker.kafka.data.current_leaders import Cluster, CurrentLeaders
from ottla.broker.kafka.data.fetch import KAFKA_FETCH_THROTTLE_MS
from ottla.broker.kafka.data.share_acknowledge import (
    Acknowledging,
    PartitionErrors,
    name_of,
)
from ottla.broker.kafka.data.share_sessions import (
    CLOSING_EPOCH,
    OPENING_EPOCH,
    KafkaShareSession,
    ShareSessions,
)
from ottla.broker.kafka.handling import Api, RequestContext, Throttled
from ottla.cluster.api.request_errors import unknown_topic_id
from ottla.cluster.api.services import QuotasService
from ottla.cluster.api.share import AcquireLimits, PartitionAcquired, PartitionToShare
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.share_fetch import (
    AcquiredRecords,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionData,
    ShareFetchableTopicResponse,
    ShareFetchRequest,
    ShareFetchResponse,
)
from ottla.model.errors import (
    GroupAuthorizationError,
    InvalidRequestError,
    OttlaError,
    ShareSessionLimitReachedError,
    StorageError,
    ThrottlingQuotaExceededError,
)
from ottla.model.ids import TopicId
from ottla.model.limits import FETCH_WAIT_MAX_MS
from ottla.model.share_state import SharePartitionId

STORAGE_ERROR_PAUSE_MS: Final = 200
"""Delays a response that has nothing but storage errors, because clients repeat it at once."""

_BATCH_OPTIMIZED: Final = 0
_RECORD_LIMIT: Final = 1

_Fetched = dict[SharePartitionId, PartitionAcquired | OttlaError]


class ShareFetchHandler:
    api = Api(ApiKey.SHARE_FETCH, 1, 2)

    def __init__(
        self,
        sessions: ShareSessions,
        cluster: Cluster,
        leaders: CurrentLeaders,
        quotas: QuotasService,
        *,
        response_bytes_max: int,
    ) -> None:
        self._sessions = sessions
        self._cluster = cluster
        self._leaders = leaders
        self._quotas = quotas
        self._response_bytes_max = response_bytes_max

    async def __call__(
        self, context: RequestContext, request: ShareFetchRequest
    ) -> ShareFetchResponse | Throttled[ShareFetchResponse]:
        """Respond when there are records or the wait ends, and the acknowledgements are stored."""
        session, is_closing = None, request.share_session_epoch == CLOSING_EPOCH
        fetched: _Fetched = {}
        mute_ms = 0
        try:
            session = self._session(context, request)
            _check(request)
            begun = Acknowledging(session, request, self._cluster.image, context.api_version)
            if not is_closing:
                self._update(session, request, {} if request.is_renew_ack else fetched)
                if not request.is_renew_ack:
                    mute_ms = await self._fetch(context, request, session, fetched)
        except OttlaError as error:
            is_closing |= isinstance(error, GroupAuthorizationError)
            if isinstance(error, ShareSessionLimitReachedError):  # The client retries at once.
                await asyncio.sleep(_wait_ms(request) / 1000)
                context.leave_out(_wait_ms(request) / 1000)
            return ShareFetchResponse(error_code=error.code, error_message=str(error))
        finally:
            if session is not None and is_closing:
                self._sessions.close(session)
        response = self._response(context, fetched, begun.errors(await begun.stored))
        response.acquisition_lock_timeout_ms = session.session.lock_duration_ms
        response.throttle_time_ms = mute_ms
        return Throttled(response, mute_ms) if mute_ms else response

    def _session(self, context: RequestContext, request: ShareFetchRequest) -> KafkaShareSession:
        ids = context.connection, request.group_id or "", request.member_id or ""
        if request.share_session_epoch != OPENING_EPOCH:
            return self._sessions.resume(*ids, request.share_session_epoch)
        if any(one.acknowledgement_batches for each in request.topics for one in each.partitions):
            self._sessions.check_group(request.group_id or "")
            raise InvalidRequestError(
                "the request opens a share session, but has acknowledgements; a new session holds "
                "no records"
            )
        return self._sessions.open(*ids)

    async def _fetch(
        self,
        context: RequestContext,
        request: ShareFetchRequest,
        session: KafkaShareSession,
        fetched: _Fetched,
    ) -> int:
        """Add records and errors to ``fetched``; return for how long the client is throttled."""
        max_bytes, rate = min(max(request.max_bytes, 1), self._response_bytes_max), None
        if self._quotas.has_quotas:
            topics = {each.topic: None for each in session.reading}
            rate = self._quotas.consumer_rate(context.user, context.client_id, topics)
        if rate is not None:
            if mute_ms := rate.wait_ms():
                return mute_ms
            max_bytes = min(max_bytes, rate.portion_bytes)
        limits = AcquireLimits(
            max_wait_ms=0 if fetched else _wait_ms(request),
            max_records=request.max_records if request.max_bytes > 0 else 0,
            max_bytes=max_bytes,
            is_strict=request.share_acquire_mode == _RECORD_LIMIT,
        )
        try:
            results = await session.session.acquire(
                limits, reservation=context.reservation, waited=context.leave_out
            )
        except ThrottlingQuotaExceededError:
            return KAFKA_FETCH_THROTTLE_MS
        for result in results:
            if (key := session.reading.get(result.topic_partition)) is None:
                continue  # The error of a partition that the client only acknowledged.
            fetched[key] = result.error or result
            if result.error is not None:
                session.inactive[session.reading.pop(result.topic_partition)] = None
        # This cannot fail, because the service has counted their errors until now.
        session.session.count_inactive(len(session.inactive))
        if rate is not None:
            rate.spend((each.topic_partition.topic, len(each.records)) for each in results)
        if results and all(isinstance(each.error, StorageError) for each in results):
            pause_s = min(limits.max_wait_ms, STORAGE_ERROR_PAUSE_MS) / 1000
            await asyncio.sleep(pause_s)
            context.leave_out(pause_s)
        return 0

    def _update(
        self, session: KafkaShareSession, request: ShareFetchRequest, fetched: _Fetched
    ) -> None:
        """Apply the request's partitions; close the session if it cannot keep them."""
        try:
            _add_and_forget(session, request)
            self._activate(session, fetched)
        except OttlaError:
            self._sessions.close(session)
            raise

    def _activate(self, session: KafkaShareSession, fetched: _Fetched) -> None:
        """Pass the session's new and failed partitions to the service."""
        image, added = self._cluster.image, []
        for key in list(session.inactive):
            name = name_of(key, image)
            if name is None:
                fetched[key] = unknown_topic_id(key.topic_id)
                continue
            del session.inactive[key]
            previous = session.reading.get(name)
            if previous != key:
                if previous is not None:  # of an earlier topic with this name
                    session.inactive[previous] = None
                session.reading[name] = key
                added.append(PartitionToShare(name, key.topic_id))
        session.session.count_inactive(len(session.inactive))
        if added:
            session.session.update(added)

    def _response(
        self,
        context: RequestContext,
        fetched: _Fetched,
        acknowledged: dict[SharePartitionId, OttlaError | None],
    ) -> ShareFetchResponse:
        errors = PartitionErrors(self._cluster, self._leaders)
        topics: dict[TopicId, list[PartitionData]] = {}
        for key in {**fetched, **acknowledged}:
            data = PartitionData(partition_index=key.partition, records=b"")
            result, leader = fetched.get(key), None
            if (error := acknowledged.get(key)) is not None:
                described = errors.describe(key, error)
                data.acknowledge_error_code, data.acknowledge_error_message, leader = described
            if isinstance(result, OttlaError):
                data.error_code, data.error_message, leader = errors.describe(key, result)
            elif result is not None:
                data.records, data.acquired_records = result.records, _acquired(result)
            leader_id, leader_epoch = leader or (-1, -1)
            data.current_leader = LeaderIdAndEpoch(leader_id=leader_id, leader_epoch=leader_epoch)
            topics.setdefault(key.topic_id, []).append(data)
        return ShareFetchResponse(
            responses=[
                ShareFetchableTopicResponse(topic_id=topic_id, partitions=partitions)
                for topic_id, partitions in topics.items()
            ],
            node_endpoints=[
                NodeEndpoint(node_id=node_id, host=at.host, port=at.port, rack=rack)
                for node_id, at, rack in self._leaders.endpoints(errors.named, context.connection)
            ],
        )


def _check(request: ShareFetchRequest) -> None:
    if request.share_acquire_mode not in {_BATCH_OPTIMIZED, _RECORD_LIMIT}:
        raise InvalidRequestError(
            f"ShareAcquireMode is {request.share_acquire_mode}; use 0 (batch_optimized) or 1 "
            "(record_limit)"
        )
    limits = request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records
    if request.is_renew_ack and any(limits):
        raise InvalidRequestError(
            f"a request with IsRenewAck has MaxWaitMs, MinBytes, MaxBytes and MaxRecords {limits}; "
            "set all to 0"
        )


def _add_and_forget(session: KafkaShareSession, request: ShareFetchRequest) -> None:
    session.add(
        SharePartitionId(TopicId(topic.topic_id), each.partition_index)
        for topic in request.topics
        for each in topic.partitions
    )
    session.forget(
        SharePartitionId(TopicId(topic.topic_id), number)
        for topic in request.forgotten_topics_data
        for number in topic.partitions
    )


def _wait_ms(request: ShareFetchRequest) -> int:
    return min(max(request.max_wait_ms, 0), FETCH_WAIT_MAX_MS)


def _acquired(result: PartitionAcquired) -> list[AcquiredRecords]:
    return [
        AcquiredRecords(
            first_offset=each.first_offset,
            last_offset=each.end_offset - 1,
            delivery_count=each.delivery_count,
        )
        for each in result.acquired
    ]
