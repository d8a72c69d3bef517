"""``OffsetCommit``: commits a group's offsets.

Versions before 5 may set an offset's retention; otherwise ``offsets.retention.minutes`` applies.
"""

from typing import Final

from ottla.broker.kafka.data.current_leaders import Cluster
from ottla.broker.kafka.groups.common import code_of, names_of, offsets_to_commit
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
)
from ottla.coordinator import requests as groups
from ottla.model.errors import GroupAuthorizationError, OttlaError, UnknownTopicIdError

_STALE_EPOCHS_FROM: Final = 9
_TOPIC_IDS_FROM: Final = 10


class OffsetCommitHandler:
    """From version 10 on topics are named by their ids."""

    api = Api(ApiKey.OFFSET_COMMIT, 2, 10)

    def __init__(self, service: GroupsService, cluster: Cluster) -> None:
        self._groups = service
        self._cluster = cluster

    async def __call__(
        self, context: RequestContext, request: OffsetCommitRequest
    ) -> OffsetCommitResponse:
        """Answer for each partition by itself, once what is committed is replicated."""
        by_id = context.api_version >= _TOPIC_IDS_FROM
        names = names_of(request.topics, self._cluster, by_id=by_id)
        commit = groups.CommitOffsets(
            group_id=request.group_id,
            member_id=request.member_id,
            generation_or_member_epoch=request.generation_id_or_member_epoch,
            group_instance_id=request.group_instance_id,
            offsets=offsets_to_commit(request.topics, names, by_id=by_id),
            retention_ms=request.retention_time_ms if request.retention_time_ms >= 0 else None,
            understands_stale_epochs=context.api_version >= _STALE_EPOCHS_FROM,
        )
        of_unknown_id = UnknownTopicIdError.code
        try:
            codes = iter([code_of(outcome) for outcome in await self._groups.submit(commit)])
        except OttlaError as error:
            codes = iter([error.code] * len(commit.offsets))
            if isinstance(error, GroupAuthorizationError):
                of_unknown_id = error.code
        answered = []
        for topic, name in zip(request.topics, names, strict=True):
            answer = OffsetCommitResponseTopic(topic_id=topic.topic_id, name=topic.name)
            answer.partitions = [
                OffsetCommitResponsePartition(
                    partition_index=partition.partition_index,
                    error_code=of_unknown_id if name is None else next(codes),
                )
                for partition in topic.partitions
            ]
            answered.append(answer)
        return OffsetCommitResponse(topics=answered)
