"""``DeleteRecords``: advances the log start offsets of partitions."""

from ottla.broker.kafka.handling import Api, RequestContext, admin_timeout_ms
from ottla.cluster.api.services import OffsetsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.delete_records import (
    DeleteRecordsPartitionResult,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopicResult,
)
from ottla.model.errors import OttlaError
from ottla.model.ids import NO_OFFSET, Offset, TopicPartition


class DeleteRecordsHandler:
    api = Api(ApiKey.DELETE_RECORDS, 0, 2)

    def __init__(self, offsets: OffsetsService) -> None:
        self._offsets = offsets

    async def __call__(
        self, context: RequestContext, request: DeleteRecordsRequest
    ) -> DeleteRecordsResponse:
        """Respond with each partition's new log start offset, or its error."""
        del context
        before = [
            (TopicPartition(topic.name, requested.partition_index), Offset(requested.offset))
            for topic in request.topics
            for requested in topic.partitions
        ]
        try:
            results = await self._offsets.delete_records(
                before, timeout_ms=admin_timeout_ms(request.timeout_ms)
            )
        except OttlaError as error:
            results = [error] * len(before)
        remaining = iter(results)
        topics = []
        for topic in request.topics:
            entry = DeleteRecordsTopicResult(name=topic.name)
            for requested in topic.partitions:
                result = next(remaining)
                entry.partitions.append(
                    DeleteRecordsPartitionResult(
                        partition_index=requested.partition_index,
                        low_watermark=NO_OFFSET if isinstance(result, OttlaError) else result,
                        error_code=result.code if isinstance(result, OttlaError) else 0,
                    )
                )
            topics.append(entry)
        return DeleteRecordsResponse(topics=topics)
