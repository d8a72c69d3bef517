"""``OffsetForLeaderEpoch``: the end offset of a partition's leader epoch (KIP-320).

A consumer that has records of that epoch beyond this offset has read records that were never
committed.
"""

from typing import Final

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import EpochToFind, OffsetsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.offset_for_leader_epoch import (
    EpochEndOffset,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse,
    OffsetForLeaderTopicResult,
)
from ottla.model.errors import OttlaError
from ottla.model.ids import NO_OFFSET, LeaderEpoch, TopicPartition

_NO_EPOCH: Final = -1


class OffsetForLeaderEpochHandler:
    api = Api(ApiKey.OFFSET_FOR_LEADER_EPOCH, 2, 4)

    def __init__(self, offsets: OffsetsService) -> None:
        self._offsets = offsets

    async def __call__(
        self, context: RequestContext, request: OffsetForLeaderEpochRequest
    ) -> OffsetForLeaderEpochResponse:
        """Respond with each partition's epoch and end offset; both are -1 for an unknown epoch."""
        del context
        queries = [
            EpochToFind(
                TopicPartition(topic.topic, requested.partition),
                LeaderEpoch(requested.leader_epoch),
                None
                if requested.current_leader_epoch < 0
                else LeaderEpoch(requested.current_leader_epoch),
            )
            for topic in request.topics
            for requested in topic.partitions
        ]
        try:
            results = self._offsets.end_offsets_of_epochs(queries)
        except OttlaError as error:
            results = [error] * len(queries)
        remaining = iter(results)
        topics = []
        for topic in request.topics:
            entry = OffsetForLeaderTopicResult(topic=topic.topic)
            for requested in topic.partitions:
                result = next(remaining)
                end = EpochEndOffset(
                    partition=requested.partition, leader_epoch=_NO_EPOCH, end_offset=NO_OFFSET
                )
                if isinstance(result, OttlaError):
                    end.error_code = result.code
                elif result is not None:
                    end.leader_epoch, end.end_offset = result
                entry.partitions.append(end)
            topics.append(entry)
        return OffsetForLeaderEpochResponse(topics=topics)
