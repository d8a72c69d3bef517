"""``ListOffsets``: looks up offsets by timestamp or special position.

Kafka encodes special positions as negative timestamps, and adds more every few versions.
"""

from collections import Counter
from collections.abc import Awaitable
from typing import Final

from ottla.broker.kafka.handling import Api, Begun, KnownResponse, RequestContext
from ottla.cluster.api.request_errors import named_twice
from ottla.cluster.api.services import OffsetFound, OffsetsService, OffsetToFind, SpecialPosition
from ottla.common.runtime.scheduler import Work, paced
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopicResponse,
)
from ottla.model.errors import (
    LeaderNotAvailableError,
    OffsetNotAvailableError,
    OttlaError,
    Result,
    UnsupportedVersionError,
)
from ottla.model.ids import NO_OFFSET, LeaderEpoch, TopicPartition

_POSITIONS: Final = {
    -1: (1, SpecialPosition.LATEST),
    -2: (1, SpecialPosition.EARLIEST),
    -3: (7, SpecialPosition.MAX_TIMESTAMP),
    -4: (8, SpecialPosition.EARLIEST_LOCAL),
    -5: (9, SpecialPosition.LATEST_ARCHIVED),
    -6: (11, SpecialPosition.EARLIEST_UNARCHIVED),
}
"""The first version that supports each negative timestamp, and its position."""

_OFFSET_NOT_AVAILABLE_FROM: Final = 5
_READ_COMMITTED: Final = 1


class ListOffsetsHandler:
    api = Api(ApiKey.LIST_OFFSETS, 1, 11)

    def __init__(self, offsets: OffsetsService) -> None:
        self._offsets = offsets

    def __call__(
        self, context: RequestContext, request: ListOffsetsRequest
    ) -> Awaitable[ListOffsetsResponse] | Begun[ListOffsetsResponse]:
        """Respond with each partition's offset, or its error."""
        known = self._known(request, context.api_version)
        return (
            self._look_up(request, context.api_version) if known is None else KnownResponse(known)
        )

    def _known(self, request: ListOffsetsRequest, version: int) -> ListOffsetsResponse | None:
        """Respond without a task to what librdkafka asks: the start or end of one partition."""
        if len(request.topics) != 1 or len(request.topics[0].partitions) != 1:
            return None
        name, requested = request.topics[0].name, request.topics[0].partitions[0]
        if requested.timestamp >= 0:
            return None
        partition = TopicPartition(name, requested.partition_index)
        read_committed = request.isolation_level == _READ_COMMITTED
        query = _query(partition, requested, version, read_committed=read_committed)
        result = self._offsets.known_offset(query) if isinstance(query, OffsetToFind) else query
        if result is None:
            return None
        response = ListOffsetsPartitionResponse(partition_index=requested.partition_index)
        _fill(response, result, version)
        topic = ListOffsetsTopicResponse(name=name, partitions=[response])
        return ListOffsetsResponse(topics=[topic])

    async def _look_up(self, request: ListOffsetsRequest, version: int) -> ListOffsetsResponse:
        named = Counter(
            (topic.name, partition.partition_index)
            for topic in request.topics
            for partition in topic.partitions
        )
        read_committed = request.isolation_level == _READ_COMMITTED
        topics: list[ListOffsetsTopicResponse] = []
        queries: list[OffsetToFind] = []
        expected: list[ListOffsetsPartitionResponse] = []
        async for topic in paced(request.topics, Work.REQUEST):
            topics.append(ListOffsetsTopicResponse(name=topic.name))
            for requested in topic.partitions:
                response = ListOffsetsPartitionResponse(partition_index=requested.partition_index)
                topics[-1].partitions.append(response)
                partition = TopicPartition(topic.name, requested.partition_index)
                query = _query(partition, requested, version, read_committed=read_committed)
                if named[partition] > 1:
                    _fill(response, named_twice(partition), version)
                elif isinstance(query, OffsetToFind):
                    queries.append(query)
                    expected.append(response)
                else:
                    _fill(response, query, version)
        try:
            results = await self._offsets.list_offsets(queries)
        except OttlaError as error:
            results = [error] * len(queries)
        async for response, result in paced(zip(expected, results, strict=True), Work.REQUEST):
            _fill(response, result, version)
        return ListOffsetsResponse(topics=topics)


def _query(
    partition: TopicPartition,
    requested: ListOffsetsPartition,
    version: int,
    *,
    read_committed: bool,
) -> OffsetToFind | OttlaError:
    """Translate one partition into the service's query, or return its error."""
    position: SpecialPosition | int = requested.timestamp
    if requested.timestamp < 0:
        since, position = _POSITIONS.get(
            requested.timestamp, (version + 1, SpecialPosition.EARLIEST)
        )
        if version < since:
            return UnsupportedVersionError(
                f"{partition}: version {version} of ListOffsets does not support the timestamp "
                f"{requested.timestamp}"
            )
    epoch = requested.current_leader_epoch
    return OffsetToFind(
        partition, position, None if epoch < 0 else LeaderEpoch(epoch), read_committed
    )


def _fill(
    response: ListOffsetsPartitionResponse, result: Result[OffsetFound], version: int
) -> None:
    if isinstance(result, OttlaError):
        response.error_code = _code(result, version)
        return
    response.offset = result.offset
    response.timestamp = result.timestamp_ms
    response.leader_epoch = -1 if result.offset == NO_OFFSET else result.leader_epoch


def _code(error: OttlaError, version: int) -> int:
    if isinstance(error, OffsetNotAvailableError) and version < _OFFSET_NOT_AVAILABLE_FROM:
        return LeaderNotAvailableError.code
    return error.code
