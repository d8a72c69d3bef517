"""``Describe-``, ``Alter-`` and ``DeleteShareGroupOffsets``: the progress of share groups."""

from uuid import UUID

from ottla.broker.kafka.data.current_leaders import Cluster
from ottla.broker.kafka.groups.common import code_of, of_each
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition,
    AlterShareGroupOffsetsResponseTopic,
)
from ottla.common.wire.messages.delete_share_group_offsets import (
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsResponseTopic,
)
from ottla.common.wire.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsResponseGroup,
    DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
)
from ottla.common.wire.schema import NO_UUID
from ottla.coordinator.share.requests import (
    AlterShareOffsets,
    DeleteShareOffsets,
    DescribeShareOffsets,
)
from ottla.model.errors import OttlaError, UnknownTopicOrPartitionError
from ottla.model.ids import Offset, TopicPartition


class _OffsetsHandler:
    def __init__(self, service: GroupsService, cluster: Cluster) -> None:
        self._groups = service
        self._cluster = cluster

    def _id_of(self, name: str) -> UUID:
        """Return the id of a topic that exists and that the caller may describe."""
        topic = self._cluster.image.topics.get(name)
        return NO_UUID if topic is None else topic.topic_id


class DescribeShareGroupOffsetsHandler(_OffsetsHandler):
    api = Api(ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS, 0, 1)

    async def __call__(
        self, context: RequestContext, request: DescribeShareGroupOffsetsRequest
    ) -> DescribeShareGroupOffsetsResponse:
        """Respond for each group separately."""
        del context

        def refuse(
            group: DescribeShareGroupOffsetsRequestGroup, error: OttlaError
        ) -> DescribeShareGroupOffsetsResponseGroup:
            return DescribeShareGroupOffsetsResponseGroup(
                group_id=group.group_id, error_code=error.code, error_message=str(error)
            )

        return DescribeShareGroupOffsetsResponse(
            groups=await of_each(
                request.groups, self._describe, refuse, group_of=lambda group: group.group_id
            )
        )

    async def _describe(
        self, group: DescribeShareGroupOffsetsRequestGroup
    ) -> DescribeShareGroupOffsetsResponseGroup:
        partitions = None
        if group.topics is not None:
            partitions = [
                TopicPartition(topic.topic_name, number)
                for topic in group.topics
                for number in topic.partitions
            ]
        offsets = await self._groups.submit(
            DescribeShareOffsets(group_id=group.group_id, partitions=partitions)
        )
        topics: dict[str, list[DescribeShareGroupOffsetsResponsePartition]] = {}
        for each in offsets:
            # As in Kafka, a partition that does not exist has no offset, and that is not an error.
            error = None if isinstance(each.error, UnknownTopicOrPartitionError) else each.error
            topics.setdefault(each.topic_partition.topic, []).append(
                DescribeShareGroupOffsetsResponsePartition(
                    partition_index=each.topic_partition.partition,
                    start_offset=each.start_offset,
                    leader_epoch=each.leader_epoch,
                    lag=each.lag,
                    error_code=code_of(error),
                    error_message=_message_of(error),
                )
            )
        return DescribeShareGroupOffsetsResponseGroup(
            group_id=group.group_id,
            topics=[
                DescribeShareGroupOffsetsResponseTopic(
                    topic_name=name, topic_id=self._id_of(name), partitions=described
                )
                for name, described in topics.items()
            ],
        )


class AlterShareGroupOffsetsHandler(_OffsetsHandler):
    api = Api(ApiKey.ALTER_SHARE_GROUP_OFFSETS, 0, 0)

    async def __call__(
        self, context: RequestContext, request: AlterShareGroupOffsetsRequest
    ) -> AlterShareGroupOffsetsResponse:
        """Respond with the outcome of each partition."""
        del context
        offsets = [
            (TopicPartition(topic.topic_name, each.partition_index), Offset(each.start_offset))
            for topic in request.topics
            for each in topic.partitions
        ]
        try:
            outcomes = iter(
                await self._groups.submit(
                    AlterShareOffsets(group_id=request.group_id, offsets=offsets)
                )
            )
        except OttlaError as error:
            return AlterShareGroupOffsetsResponse(error_code=error.code, error_message=str(error))
        return AlterShareGroupOffsetsResponse(
            responses=[
                AlterShareGroupOffsetsResponseTopic(
                    topic_name=topic.topic_name,
                    topic_id=self._id_of(topic.topic_name),
                    partitions=[
                        AlterShareGroupOffsetsResponsePartition(
                            partition_index=each.partition_index,
                            error_code=code_of(outcome),
                            error_message=_message_of(outcome),
                        )
                        for each, outcome in zip(topic.partitions, outcomes, strict=False)
                    ],
                )
                for topic in request.topics
            ]
        )


class DeleteShareGroupOffsetsHandler(_OffsetsHandler):
    api = Api(ApiKey.DELETE_SHARE_GROUP_OFFSETS, 0, 0)

    async def __call__(
        self, context: RequestContext, request: DeleteShareGroupOffsetsRequest
    ) -> DeleteShareGroupOffsetsResponse:
        """Respond with the outcome of each topic."""
        del context
        names = [topic.topic_name for topic in request.topics]
        try:
            outcomes = await self._groups.submit(
                DeleteShareOffsets(group_id=request.group_id, topics=names)
            )
        except OttlaError as error:
            return DeleteShareGroupOffsetsResponse(error_code=error.code, error_message=str(error))
        return DeleteShareGroupOffsetsResponse(
            responses=[
                DeleteShareGroupOffsetsResponseTopic(
                    topic_name=name,
                    topic_id=self._id_of(name),
                    error_code=code_of(outcome),
                    error_message=_message_of(outcome),
                )
                for name, outcome in zip(names, outcomes, strict=True)
            ]
        )


def _message_of(error: OttlaError | None) -> str | None:
    return None if error is None else str(error)
