"""``DescribeProducers``: the producers that a partition remembers to recognise retries."""

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import ProduceService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    PartitionResponse,
    ProducerState,
    TopicResponse,
)
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.storage.log.producer_state import ProducerEntry


class DescribeProducersHandler:
    api = Api(ApiKey.DESCRIBE_PRODUCERS, 0, 0)

    def __init__(self, produce: ProduceService) -> None:
        self._produce = produce

    async def __call__(
        self, context: RequestContext, request: DescribeProducersRequest
    ) -> DescribeProducersResponse:
        """Respond with each partition's producers, or its error."""
        del context
        requested = [
            TopicPartition(topic.name, partition)
            for topic in request.topics
            for partition in topic.partition_indexes
        ]
        try:
            results = self._produce.describe_producers(requested)
        except OttlaError as error:
            results = [error] * len(requested)
        remaining = iter(results)
        topics = []
        for topic in request.topics:
            entry = TopicResponse(name=topic.name)
            for partition in topic.partition_indexes:
                result = next(remaining)
                described = PartitionResponse(partition_index=partition)
                if isinstance(result, OttlaError):
                    described.error_code, described.error_message = result.code, str(result)
                else:
                    described.active_producers = [_state(entry) for entry in result]
                entry.partitions.append(described)
            topics.append(entry)
        return DescribeProducersResponse(topics=topics)


def _state(entry: ProducerEntry) -> ProducerState:
    return ProducerState(
        producer_id=entry.producer_id,
        producer_epoch=entry.epoch,
        last_sequence=entry.last_sequence,
        last_timestamp=entry.timestamp_ms,
        coordinator_epoch=entry.coordinator_epoch,
        current_txn_start_offset=entry.transaction_first_offset,
    )
