"""``ShareAcknowledge``, and the acknowledgements that a ``ShareFetch`` carries."""

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import groupby
from typing import Final

from ottla.broker.kafka.data.current_leaders import CODES, Cluster, CurrentLeaders, Leader
from ottla.broker.kafka.data.share_sessions import (
    CLOSING_EPOCH,
    OPENING_EPOCH,
    KafkaShareSession,
    ShareSessions,
)
from ottla.broker.kafka.handling import Api, Begun, FutureResponse, KnownResponse, RequestContext
from ottla.cluster.api.request_errors import unknown_topic_id
from ottla.cluster.api.share import PartitionAcknowledged, PartitionToAcknowledge
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages import share_acknowledge as messages
from ottla.common.wire.messages import share_fetch
from ottla.model.errors import (
    FencedStateEpochError,
    GroupAuthorizationError,
    InvalidRequestError,
    InvalidShareSessionEpochError,
    NotLeaderOrFollowerError,
    OttlaError,
)
from ottla.model.ids import BrokerId, TopicId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.share_delivery import Acknowledgement, AcknowledgeType
from ottla.model.share_state import SharePartitionId

RENEWAL_FROM: Final = 2

_Request = messages.ShareAcknowledgeRequest | share_fetch.ShareFetchRequest
_Batch = messages.AcknowledgementBatch | share_fetch.AcknowledgementBatch


def name_of(partition: SharePartitionId, image: ClusterImage) -> TopicPartition | None:
    """Return a partition with the name of its topic; ``None`` for an unknown id."""
    topic = image.topic_names.get(partition.topic_id)
    return None if topic is None else TopicPartition(topic, partition.partition)


class PartitionErrors:
    """Describes the errors of one response's partitions, and collects the leaders that it names."""

    def __init__(self, cluster: Cluster, leaders: CurrentLeaders) -> None:
        self._cluster = cluster
        self._leaders = leaders
        self.named: Final[dict[BrokerId, None]] = {}

    def describe(
        self, partition: SharePartitionId, error: OttlaError
    ) -> tuple[int, str | None, Leader | None]:
        """Return the code, the message and the leader to go to."""
        code = error.code
        if isinstance(error, FencedStateEpochError):
            code = NotLeaderOrFollowerError.code  # Share consumers know only this one.
        name = name_of(partition, self._cluster.image)
        if name is not None and not self._leaders.is_visible(name.topic):
            return code, None, None  # The message would reveal the topic's name.
        leader = self._leaders.of(name) if name is not None and code in CODES else None
        if leader is not None:
            self.named[leader.broker_id] = None
        return code, str(error), leader


class Acknowledging:
    """The acknowledgements of one request, which are applied when it is created."""

    def __init__(
        self, session: KafkaShareSession, request: _Request, image: ClusterImage, version: int
    ) -> None:
        """Raises what :meth:`ShareSession.acknowledge` raises."""
        self._errors: dict[SharePartitionId, OttlaError | None] = {}
        self._applied: list[SharePartitionId] = []
        may_renew = version >= RENEWAL_FROM and request.is_renew_ack
        partitions = []
        for topic in request.topics:
            for each in topic.partitions:
                if not each.acknowledgement_batches:
                    continue
                key = SharePartitionId(TopicId(topic.topic_id), each.partition_index)
                name = name_of(key, image)
                self._errors[key] = None
                if name is None:
                    self._errors[key] = unknown_topic_id(key.topic_id)
                    continue
                try:
                    ranges = list(_ranges(each.acknowledgement_batches, may_renew=may_renew))
                except InvalidRequestError as error:
                    self._errors[key] = error
                    continue
                self._applied.append(key)
                partitions.append(PartitionToAcknowledge(name, ranges, is_atomic=True))
        self.stored: Final = session.session.acknowledge(partitions)

    def errors(
        self, results: Sequence[PartitionAcknowledged]
    ) -> dict[SharePartitionId, OttlaError | None]:
        """Return the outcome of each partition, given the result of :attr:`stored`."""
        for key, result in zip(self._applied, results, strict=True):
            self._errors[key] = self._errors[key] or result.error
        return self._errors


def _ranges(batches: Sequence[_Batch], *, may_renew: bool) -> Iterator[Acknowledgement]:
    type_max = AcknowledgeType.RENEW if may_renew else AcknowledgeType.REJECT
    for batch in batches:
        offset, end, types = batch.first_offset, batch.last_offset + 1, batch.acknowledge_types
        if len(types) != 1 and (not types or len(types) != end - offset):
            raise InvalidRequestError(
                f"offsets {offset} to {batch.last_offset} have {len(types)} acknowledge types; "
                "send one, or one for each offset"
            )
        for kind, run in groupby(types):
            if not 0 <= kind <= type_max:
                raise InvalidRequestError(
                    f"offset {offset} has the acknowledge type {kind}; use 0 to 3, or 4 with "
                    "IsRenewAck"
                )
            run_end = end if len(types) == 1 else offset + len(list(run))
            yield Acknowledgement(offset, run_end, kind)
            offset = run_end


class ShareAcknowledgeHandler:
    api = Api(ApiKey.SHARE_ACKNOWLEDGE, 1, 2)

    def __init__(self, sessions: ShareSessions, cluster: Cluster, leaders: CurrentLeaders) -> None:
        self._sessions = sessions
        self._cluster = cluster
        self._leaders = leaders

    def __call__(
        self, context: RequestContext, request: messages.ShareAcknowledgeRequest
    ) -> Begun[messages.ShareAcknowledgeResponse]:
        """Apply the acknowledgements now, and respond when they are replicated."""
        epoch, session = request.share_session_epoch, None
        try:
            session = self._session(context, request)
            begun = Acknowledging(session, request, self._cluster.image, context.api_version)
        except OttlaError as error:
            if session is not None and isinstance(error, GroupAuthorizationError):
                self._sessions.close(session)
            return KnownResponse(
                messages.ShareAcknowledgeResponse(error_code=error.code, error_message=str(error))
            )
        finally:
            if session is not None and epoch == CLOSING_EPOCH:
                self._sessions.close(session)
        return FutureResponse(begun.stored, partial(self._response, context, session, begun))

    def _session(
        self, context: RequestContext, request: messages.ShareAcknowledgeRequest
    ) -> KafkaShareSession:
        group_id, epoch = request.group_id or "", request.share_session_epoch
        if epoch == OPENING_EPOCH:
            self._sessions.check_group(group_id)
            raise InvalidShareSessionEpochError(
                "ShareAcknowledge has share session epoch 0; open the session with ShareFetch"
            )
        return self._sessions.resume(context.connection, group_id, request.member_id or "", epoch)

    def _response(
        self,
        context: RequestContext,
        session: KafkaShareSession,
        begun: Acknowledging,
        results: Sequence[PartitionAcknowledged],
    ) -> messages.ShareAcknowledgeResponse:
        errors = PartitionErrors(self._cluster, self._leaders)
        topics: dict[TopicId, list[messages.PartitionData]] = {}
        for key, error in begun.errors(results).items():
            data = messages.PartitionData(partition_index=key.partition)
            if error is not None:
                data.error_code, data.error_message, leader = errors.describe(key, error)
                leader_id, leader_epoch = leader or (-1, -1)
                data.current_leader = messages.LeaderIdAndEpoch(
                    leader_id=leader_id, leader_epoch=leader_epoch
                )
            topics.setdefault(key.topic_id, []).append(data)
        endpoints = self._leaders.endpoints(errors.named, context.connection)
        return messages.ShareAcknowledgeResponse(
            acquisition_lock_timeout_ms=session.session.lock_duration_ms,
            responses=[
                messages.ShareAcknowledgeTopicResponse(topic_id=topic_id, partitions=partitions)
                for topic_id, partitions in topics.items()
            ],
            node_endpoints=[
                messages.NodeEndpoint(node_id=node_id, host=at.host, port=at.port, rack=rack)
                for node_id, at, rack in endpoints
            ],
        )
