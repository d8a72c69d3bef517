"""``CreateTopics``: each topic of a request succeeds or fails on its own.

-1 means the broker's default. From version 5 on, the response describes the new topic: its
partition count, its replication factor and all its settings, including defaults.
"""

from typing import Final

from ottla.broker.kafka.admin.config_entries import without_value
from ottla.broker.kafka.handling import (
    Api,
    RequestContext,
    Throttled,
    admin_timeout_ms,
    throttled_by,
)
from ottla.cluster.api.admin import ConfigsService
from ottla.cluster.api.services import Services, TopicsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfigs,
    CreatableTopicResult,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from ottla.common.wire.schema import NO_UUID
from ottla.controller.requests import Assignment, CreatedTopic, NewTopic
from ottla.model.acls import Operation, Resource, ResourceType
from ottla.model.errors import (
    InvalidConfigError,
    InvalidRequestError,
    OttlaError,
    Result,
    TopicAuthorizationError,
)
from ottla.model.ids import BrokerId

_NOT_GIVEN: Final = -1
_DESCRIBED_FROM: Final = 5


class CreateTopicsHandler:
    api = Api(ApiKey.CREATE_TOPICS, 2, 7)

    def __init__(self, services: Services) -> None:
        self._topics: TopicsService = services.topics
        self._configs: ConfigsService = services.configs
        self._access = services.access

    async def __call__(
        self, context: RequestContext, request: CreateTopicsRequest
    ) -> CreateTopicsResponse | Throttled[CreateTopicsResponse]:
        """Create them; waits until they can be used, or the time given is over."""
        refused = {
            topic.name: refusal
            for topic in request.topics
            if (refusal := _refusal(topic)) is not None
        }
        wanted = [topic for topic in request.topics if topic.name not in refused]
        try:
            created = await self._topics.create_topics(
                [_to_create(topic) for topic in wanted],
                validate_only=request.validate_only,
                timeout_ms=admin_timeout_ms(request.timeout_ms),
            )
        except OttlaError as error:
            created = [error for _ in wanted]
        results: dict[str, Result[CreatedTopic]] = dict(refused)
        for topic, result in zip(wanted, created, strict=True):
            results[topic.name] = result
        response = CreateTopicsResponse(
            topics=[
                # A topic that was asked for twice is answered once, as in Kafka.
                self._answer(context, name, results[name])
                for name in dict.fromkeys(topic.name for topic in request.topics)
            ]
        )
        return throttled_by(response, created)

    def _answer(
        self, context: RequestContext, name: str, result: Result[CreatedTopic]
    ) -> CreatableTopicResult:
        if isinstance(result, OttlaError):
            return CreatableTopicResult(
                name=name, error_code=result.code, error_message=str(result), configs=[]
            )
        answer = CreatableTopicResult(
            name=name,
            topic_id=result.topic_id or NO_UUID,
            num_partitions=result.partitions,
            replication_factor=result.replication_factor,
        )
        if context.api_version < _DESCRIBED_FROM:
            return answer
        rights = self._access.operations(Resource(ResourceType.TOPIC, name))
        if Operation.DESCRIBE_CONFIGS not in rights:
            answer.topic_config_error_code = TopicAuthorizationError.code
        else:
            answer.configs = [
                CreatableTopicConfigs(
                    name=entry.key,
                    value=entry.value,
                    read_only=entry.is_read_only,
                    config_source=entry.source.value,
                    is_sensitive=entry.is_sensitive,
                )
                for entry in self._configs.describe_new_topic(result.configs)
            ]
        return answer


def _refusal(topic: CreatableTopic) -> OttlaError | None:
    """Return why this topic cannot even be asked for."""
    values = {config.name: config.value for config in topic.configs}
    if len(values) != len(topic.configs):
        return InvalidRequestError(
            f"the request has a setting of topic {topic.name[:100]!r} twice; specify it once"
        )
    without = next((key for key, value in values.items() if value is None), None)
    return None if without is None else InvalidConfigError(without_value(without))


def _to_create(topic: CreatableTopic) -> NewTopic:
    return NewTopic(
        topic.name,
        partitions=_given(topic.num_partitions),
        replication_factor=_given(topic.replication_factor),
        configs={config.name: config.value or "" for config in topic.configs},
        assignments=tuple(
            Assignment(assigned.partition_index, tuple(map(BrokerId, assigned.broker_ids)))
            for assigned in topic.assignments
        ),
    )


def _given(number: int) -> int | None:
    return None if number == _NOT_GIVEN else number
