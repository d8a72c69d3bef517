"""``ottla.v1.Topics``: create, delete, add partitions, describe."""

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.expected_topics import topic_id_in
from ottla.broker.grpc.guards import GuardedServices
from ottla.cluster.api.services import Services, TopicDescription
from ottla.common.grpc.contracts import contract_message
from ottla.common.grpc.errors import to_message
from ottla.common.grpc.mapping import message_of, value_of
from ottla.common.runtime.scheduler import Work, paced
from ottla.common.wire.schema import NO_UUID
from ottla.controller.requests import NewPartitions, NewTopic
from ottla.model.administration import ArchiveStatus, SizeLimitStatus
from ottla.model.errors import OttlaError, Result
from ottla.v1 import topics_pb2, topics_pb2_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


def _archive(status: ArchiveStatus | None) -> topics_pb2.ArchiveStatus | None:
    """Convert the status of a partition's archive, if it has one."""
    return None if status is None else message_of(topics_pb2.ArchiveStatus, status)


def _size_limit(status: SizeLimitStatus | None) -> topics_pb2.SizeLimitStatus | None:
    return None if status is None else message_of(topics_pb2.SizeLimitStatus, status)


async def add_topics(
    add: Callable[..., topics_pb2.DescribeTopicsResponse.Topic],
    found: Iterable[tuple[str, Result[TopicDescription]]],
    work: Work,
) -> None:
    """Add topics to a description or to metadata, in turns of ``work``."""
    async for name, result in paced(found, work):
        if isinstance(result, OttlaError):
            add(name=name, error=to_message(result))
            continue
        topic = add(
            name=name,
            topic_id=result.topic.topic_id.bytes,
            internal=result.internal,
            max_message_bytes=result.max_message_bytes,
            has_plain_keys=result.has_plain_keys,
            contract=result.contract and contract_message(result.contract),
        )
        async for part in paced(result.partitions, work):
            topic.partitions.add(
                partition=part.partition,
                leader=part.image.leader,
                leader_epoch=part.image.leader_epoch,
                replicas=part.image.replicas,
                in_sync_replicas=part.image.in_sync_replicas,
                eligible_leader_replicas=part.image.eligible_leader_replicas,
                log_start_offset=part.log_start_offset,
                high_watermark=part.high_watermark,
                size_bytes=part.size_bytes,
                adding_replicas=part.image.adding_replicas,
                removing_replicas=part.image.removing_replicas,
                offline_reason=part.offline_reason,
                archive=_archive(part.archive),
                size_limit=_size_limit(part.size_limit),
                mirror=part.mirror and message_of(topics_pb2.MirrorStatus, part.mirror),
            )


class TopicsServicer(topics_pb2_grpc.TopicsServicer):
    """Translates; see ``proto/ottla/v1/topics.proto`` for what each method means."""

    def __init__(self, services: Services, calls: Calls) -> None:
        self._topics = services.topics
        self._guarded = GuardedServices(services)
        self._calls = calls

    async def CreateTopics(
        self, request: topics_pb2.CreateTopicsRequest, context: Context
    ) -> topics_pb2.CreateTopicsResponse:
        async with self._calls.call("CreateTopics", context):
            results = await self._guarded.create_topics(
                [value_of(NewTopic, topic, assignments=()) for topic in request.topics],
                validate_only=request.validate_only,
                timeout_ms=request.timeout_ms,
            )
            response = topics_pb2.CreateTopicsResponse()
            for topic, result in zip(request.topics, results, strict=True):
                answer = response.topics.add(name=topic.name)
                if isinstance(result, OttlaError):
                    answer.error.CopyFrom(to_message(result))
                else:
                    answer.topic_id = (result.topic_id or NO_UUID).bytes
                    answer.partitions = result.partitions
                    answer.replication_factor = result.replication_factor
            return response

    async def DeleteTopics(
        self, request: topics_pb2.DeleteTopicsRequest, context: Context
    ) -> topics_pb2.DeleteTopicsResponse:
        async with self._calls.call("DeleteTopics", context):
            ids = request.topic_ids
            results = await self._topics.delete_topics(
                [topic_id_in(name, ids[name]) if name in ids else name for name in request.names]
            )
            response = topics_pb2.DeleteTopicsResponse()
            for name, result in zip(request.names, results, strict=True):
                answer = response.topics.add(name=name)
                if result is not None:
                    answer.error.CopyFrom(to_message(result))
            return response

    async def CreatePartitions(
        self, request: topics_pb2.CreatePartitionsRequest, context: Context
    ) -> topics_pb2.CreatePartitionsResponse:
        async with self._calls.call("CreatePartitions", context):
            results = await self._topics.create_partitions(
                [NewPartitions(topic.name, topic.partitions) for topic in request.topics],
                validate_only=request.validate_only,
            )
            response = topics_pb2.CreatePartitionsResponse()
            for topic, result in zip(request.topics, results, strict=True):
                answer = response.topics.add(name=topic.name)
                if result is not None:
                    answer.error.CopyFrom(to_message(result))
            return response

    async def DescribeTopics(
        self, request: topics_pb2.DescribeTopicsRequest, context: Context
    ) -> topics_pb2.DescribeTopicsResponse:
        async with self._calls.call("DescribeTopics", context):
            found = self._topics.describe_topics(
                list(request.names), include_internal=request.include_internal
            )
            response = topics_pb2.DescribeTopicsResponse()
            await add_topics(response.topics.add, found, Work.BULK)
            return response
