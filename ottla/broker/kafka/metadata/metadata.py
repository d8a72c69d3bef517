"""``Metadata``: the brokers, and the topics with their leaders.

If the client and the broker allow it, a missing topic is created before the response, so that the
response can name its leaders; Kafka makes the client retry instead. A transient obstacle is
reported as an unavailable leader, which every client retries.
"""

from collections.abc import Iterable
from typing import Final
from uuid import UUID

from ottla.broker.kafka.authorized_operations import (
    NOT_REQUESTED,
    EveryRight,
    Rights,
    operation_bits,
)
from ottla.broker.kafka.data.current_leaders import AddressOf
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.broker.kafka.metadata.reachable_brokers import ReachableBroker, ReachableBrokers
from ottla.broker.kafka.metadata.topic_partitions import TopicPartitions
from ottla.cluster.api.services import ClusterService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponseTopic,
)
from ottla.common.wire.schema import NO_UUID
from ottla.model.acls import CLUSTER, Resource, ResourceType
from ottla.model.errors import (
    InvalidRequestError,
    LeaderNotAvailableError,
    OttlaError,
    Result,
    TopicAuthorizationError,
    UnknownTopicIdError,
)
from ottla.model.ids import TopicId
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.topic_names import INTERNAL_TOPICS

_FIRST_VERSION: Final = 0
"""Where no topics mean all of them; later null does."""
_TOPIC_IDS_FROM: Final = 12
_CLUSTER_OPERATIONS: Final = range(8, 11)
_TOPIC_OPERATIONS_FROM: Final = 8


class MetadataHandler:
    api = Api(ApiKey.METADATA, 0, 13)

    def __init__(
        self, cluster: ClusterService, address_of: AddressOf, rights: Rights | None = None
    ) -> None:
        """Without ``rights`` the caller may do everything."""
        self._cluster = cluster
        self._rights = rights or EveryRight()
        self._address_of = address_of
        self._partitions = TopicPartitions()

    async def __call__(self, context: RequestContext, request: MetadataRequest) -> MetadataResponse:
        """Answer; waits for topics that are created."""
        version = context.api_version
        try:
            # Whatever is waited for, the brokers and leaders are returned as they are afterwards.
            described = await self._described(context, request)
        except OttlaError as error:
            described = None
            refusal = error
        image = self._cluster.image
        reachable = ReachableBrokers(image, context.connection, self._address_of)
        listed = list(reachable)
        # For clients of topics (serving/services/failover.py); tools see only who serves.
        listed += (
            ReachableBroker(fenced, address)
            for fenced in (self._cluster.just_fenced() if request.topics else ())
            if (address := self._address_of(fenced, context.connection)) is not None
        )
        response = MetadataResponse(
            brokers=[
                MetadataResponseBroker(
                    node_id=broker.broker_id,
                    host=address.host,
                    port=address.port,
                    rack=broker.rack or None,
                )
                for broker, address in listed
            ],
            cluster_id=image.cluster_id or None,
            controller_id=reachable.controller_id,
            cluster_authorized_operations=(
                operation_bits(self._rights, CLUSTER)
                if request.include_cluster_authorized_operations and version in _CLUSTER_OPERATIONS
                else NOT_REQUESTED
            ),
        )
        if described is None:
            response.topics = list(_all_refused(request, refusal))
            response.error_code = refusal.code
            return response
        shows_rights = (
            request.include_topic_authorized_operations and version >= _TOPIC_OPERATIONS_FROM
        )
        for topic in described:
            if isinstance(topic, TopicImage):
                response.topics.append(
                    MetadataResponseTopic(
                        name=topic.name,
                        topic_id=topic.topic_id,
                        is_internal=topic.name in INTERNAL_TOPICS,
                        partitions=self._partitions.of(image, topic, reachable, version=version),
                        topic_authorized_operations=operation_bits(
                            self._rights, Resource(ResourceType.TOPIC, topic.name)
                        )
                        if shows_rights
                        else NOT_REQUESTED,
                    )
                )
            else:
                if shows_rights and topic.name and topic.error_code != TopicAuthorizationError.code:
                    resource = Resource(ResourceType.TOPIC, topic.name)
                    topic.topic_authorized_operations = operation_bits(self._rights, resource)
                response.topics.append(topic)
        return response

    async def _described(
        self, context: RequestContext, request: MetadataRequest
    ) -> list[TopicImage | MetadataResponseTopic]:
        """Return the topics asked for, those that cannot be described as their error."""
        topics = request.topics
        if topics is None or (not topics and context.api_version == _FIRST_VERSION):
            return list(self._cluster.image.topics.values())
        by_id = any(topic.topic_id != NO_UUID for topic in topics)
        _check_topics(topics, context.api_version, by_id=by_id)
        if by_id:
            ids = dict.fromkeys(topic.topic_id for topic in topics if topic.topic_id != NO_UUID)
            return [_named_by_id(self._cluster.image, topic_id) for topic_id in ids]
        names = list(dict.fromkeys(topic.name for topic in topics if topic.name is not None))
        found = await self._cluster.find_topics(
            names, allow_auto_creation=request.allow_auto_topic_creation
        )
        return [_named(name, result) for name, result in found]


def _check_topics(topics: Iterable[MetadataRequestTopic], version: int, *, by_id: bool) -> None:
    if version < _TOPIC_IDS_FROM and (by_id or any(topic.name is None for topic in topics)):
        raise InvalidRequestError(
            f"requesting topics by id needs version {_TOPIC_IDS_FROM} or later, but this is "
            f"version {version}; specify topic names"
        )
    if not by_id and any(topic.name is None for topic in topics):
        raise InvalidRequestError("a topic has neither name nor id; specify one of them")


def _named_by_id(image: ClusterImage, topic_id: UUID) -> TopicImage | MetadataResponseTopic:
    name = image.topic_names.get(TopicId(topic_id))
    if name is not None and name in image.topics:
        return image.topics[name]
    error = UnknownTopicIdError if name is None else TopicAuthorizationError
    return MetadataResponseTopic(error_code=error.code, name=None, topic_id=topic_id)


def _named(name: str, result: Result[TopicImage]) -> TopicImage | MetadataResponseTopic:
    if isinstance(result, TopicImage):
        return result
    code = result.code
    if result.retriable and not result.refreshes_metadata:
        code = LeaderNotAvailableError.code
    return MetadataResponseTopic(error_code=code, name=name, is_internal=name in INTERNAL_TOPICS)


def _all_refused(request: MetadataRequest, error: OttlaError) -> Iterable[MetadataResponseTopic]:
    for topic in request.topics or ():
        yield MetadataResponseTopic(
            error_code=error.code, name=topic.name or "", topic_id=topic.topic_id
        )
