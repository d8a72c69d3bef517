"""``CreatePartitions``: raise the number of partitions of topics."""

from ottla.broker.kafka.handling import (
    Api,
    RequestContext,
    Throttled,
    admin_timeout_ms,
    throttled_by,
)
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
    CreatePartitionsTopicResult,
)
from ottla.controller.requests import NewPartitions
from ottla.model.errors import OttlaError, Result
from ottla.model.ids import BrokerId


class CreatePartitionsHandler:
    api = Api(ApiKey.CREATE_PARTITIONS, 0, 3)

    def __init__(self, services: Services) -> None:
        self._topics = services.topics

    async def __call__(
        self, _context: RequestContext, request: CreatePartitionsRequest
    ) -> CreatePartitionsResponse | Throttled[CreatePartitionsResponse]:
        """Add them; waits until they can be used, or the time given is over."""
        try:
            results: list[Result[None]] = await self._topics.create_partitions(
                [_to_create(topic) for topic in request.topics],
                validate_only=request.validate_only,
                timeout_ms=admin_timeout_ms(request.timeout_ms),
            )
        except OttlaError as error:
            results = [error for _ in request.topics]
        # A topic that was asked for twice is answered once, as in Kafka.
        by_name = dict(zip((topic.name for topic in request.topics), results, strict=True))
        response = CreatePartitionsResponse(results=[_answer(*item) for item in by_name.items()])
        return throttled_by(response, results)


def _to_create(topic: CreatePartitionsTopic) -> NewPartitions:
    assignments = topic.assignments
    return NewPartitions(
        topic.name,
        topic.count,
        assignments=(
            None
            if assignments is None
            else tuple(tuple(map(BrokerId, assigned.broker_ids)) for assigned in assignments)
        ),
    )


def _answer(name: str, result: Result[None]) -> CreatePartitionsTopicResult:
    if result is None:
        return CreatePartitionsTopicResult(name=name)
    return CreatePartitionsTopicResult(name=name, error_code=result.code, error_message=str(result))
