"""Administration of topics, their partitions, and the settings of any resource."""

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING
from uuid import UUID

from ottla.client.addresses import Address
from ottla.client.admin import convert as admin_convert
from ottla.client.admin.doubt import Doubt
from ottla.client.admin.session import Answers, SessionOwner
from ottla.client.admin.values import (
    CreatedTopic,
    NewTopic,
    TopicDescription,
)
from ottla.client.connections import BrokerConnection
from ottla.client.offset_lookup import FirstFrom, OffsetFound, OffsetLookup
from ottla.client.routing import ask_leaders, leaders_in
from ottla.client.rpc import error_from_message
from ottla.common.grpc.mapping import value_of
from ottla.model.administration import (
    ConfigChange,
    ConfigEntry,
    ConfigResource,
    ConfigResourceType,
)
from ottla.model.errors import (
    InvalidPartitionsError,
    TopicAlreadyExistsError,
    UnknownTopicIdError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.v1 import configs_pb2, log_pb2, topics_pb2

if TYPE_CHECKING:
    import grpc


class TopicAdmin(SessionOwner):
    """The methods of :class:`ottla.client.Admin` for topics, settings and offsets."""

    # --- Topics -------------------------------------------------------------------------------

    async def create_topics(
        self,
        topics: Iterable[NewTopic],
        *,
        validate_only: bool = False,
        timeout_ms: int = 30_000,
    ) -> list[CreatedTopic]:
        """Create topics, and wait up to ``timeout_ms`` until every partition has a leader.

        With ``validate_only``, only validate the request. Errors per topic:
        TopicAlreadyExistsError, InvalidTopicError, InvalidPartitionsError,
        InvalidReplicationFactorError, InvalidConfigError.
        """
        doubt = Doubt()

        async def attempt(wanted: Sequence[NewTopic]) -> Answers[CreatedTopic]:
            response = await self._usable().call_any(
                lambda broker: broker.topics.CreateTopics,
                topics_pb2.CreateTopicsRequest(
                    topics=[
                        topics_pb2.NewTopic(
                            name=topic.name,
                            partitions=topic.partitions,
                            replication_factor=topic.replication_factor,
                            configs=topic.configs,
                        )
                        for topic in wanted
                    ],
                    validate_only=validate_only,
                    timeout_ms=timeout_ms,
                ),
                failed=None if validate_only else doubt.failed,
            )
            return {
                answer.name: doubt.explained(
                    error_from_message(answer.error), TopicAlreadyExistsError
                )
                if answer.error.code
                else admin_convert.created_topic(answer)
                for answer in response.topics
            }

        return await self._usable().call_each(list(topics), lambda topic: topic.name, attempt)

    async def delete_topics(
        self, names: Iterable[str], *, topic_ids: Mapping[str, UUID] | None = None
    ) -> None:
        """Delete topics with all their records.

        A topic in ``topic_ids`` is deleted only if it has that id; otherwise the error is
        UnknownTopicIdError.

        Errors: UnknownTopicOrPartitionError, PolicyViolationError for a protected topic,
        TopicDeletionDisabledError.
        """
        doubt = Doubt()

        async def attempt(wanted: Sequence[str]) -> Answers[None]:
            response = await self._usable().call_any(
                lambda broker: broker.topics.DeleteTopics,
                topics_pb2.DeleteTopicsRequest(names=wanted, topic_ids=_as_bytes(topic_ids)),
                failed=doubt.failed,
            )
            return {
                answer.name: doubt.unless_deleted(
                    error_from_message(answer.error),
                    UnknownTopicIdError
                    if answer.name in (topic_ids or ())
                    else UnknownTopicOrPartitionError,
                )
                if answer.error.code
                else None
                for answer in response.topics
            }

        await self._usable().call_each(list(names), str, attempt)

    async def create_partitions(
        self, totals: Mapping[str, int], *, validate_only: bool = False
    ) -> None:
        """Raise the number of partitions of topics to new totals.

        Records stay where they are, so keys may map to other partitions from then on. Errors:
        UnknownTopicOrPartitionError, InvalidPartitionsError, also for a compacted topic that has
        records.
        """
        doubt = Doubt()

        async def attempt(wanted: Sequence[str]) -> Answers[None]:
            response = await self._usable().call_any(
                lambda broker: broker.topics.CreatePartitions,
                topics_pb2.CreatePartitionsRequest(
                    topics=[
                        topics_pb2.CreatePartitionsRequest.Topic(name=name, partitions=totals[name])
                        for name in wanted
                    ],
                    validate_only=validate_only,
                ),
                failed=None if validate_only else doubt.failed,
            )
            return {
                answer.name: doubt.explained(
                    error_from_message(answer.error), InvalidPartitionsError
                )
                if answer.error.code
                else None
                for answer in response.topics
            }

        await self._usable().call_each(list(totals), str, attempt)

    async def list_topics(self, *, include_internal: bool = False) -> list[str]:
        """Return the names of all topics, sorted."""
        topics = await self.describe_topics(include_internal=include_internal)
        return sorted(topic.name for topic in topics)

    async def describe_topics(
        self, names: Iterable[str] | None = None, *, include_internal: bool = False
    ) -> list[TopicDescription]:
        """Describe the topics named, or all of them. Error: UnknownTopicOrPartitionError."""
        wanted = None if names is None else list(names)
        if wanted is None:
            response = await self._usable().call_any(
                lambda broker: broker.topics.DescribeTopics,
                topics_pb2.DescribeTopicsRequest(include_internal=include_internal),
            )
            return [admin_convert.topic_description(answer) for answer in response.topics]

        async def attempt(left: Sequence[str]) -> Answers[TopicDescription]:
            response = await self._usable().call_any(
                lambda broker: broker.topics.DescribeTopics,
                topics_pb2.DescribeTopicsRequest(names=left),
            )
            return {
                answer.name: error_from_message(answer.error)
                if answer.error.code
                else admin_convert.topic_description(answer)
                for answer in response.topics
            }

        return await self._usable().call_each(wanted, str, attempt)

    # --- Configuration ------------------------------------------------------------------------

    async def describe_configs(
        self, resources: Iterable[ConfigResource], *, keys: Iterable[str] = ()
    ) -> dict[ConfigResource, list[ConfigEntry]]:
        """Return the settings of topics and brokers, optionally only ``keys``.

        Each broker is asked for its own settings. Of the cluster-wide defaults, only those that are
        set are returned. Errors: UnknownTopicOrPartitionError, ResourceNotFoundError,
        BrokerIdNotRegisteredError, InvalidConfigError.
        """
        wanted_keys = list(keys)

        async def attempt(
            wanted: Sequence[ConfigResource],
        ) -> Answers[tuple[ConfigResource, list[ConfigEntry]]]:
            answers: Answers[tuple[ConfigResource, list[ConfigEntry]]] = {}
            for broker_id, requested in _by_broker(wanted).items():
                request = configs_pb2.DescribeConfigsRequest(
                    resources=[
                        configs_pb2.DescribeConfigsRequest.Resource(
                            resource=_resource(resource), keys=wanted_keys
                        )
                        for resource in requested
                    ]
                )
                response = (
                    await self._usable().call_any(_describe_configs, request)
                    if broker_id is None
                    else await self._usable().call_one(broker_id, _describe_configs, request)
                )
                for resource, answer in zip(requested, response.resources, strict=True):
                    answers[str(resource)] = (
                        error_from_message(answer.error)
                        if answer.error.code
                        else (resource, [value_of(ConfigEntry, each) for each in answer.entries])
                    )
            return answers

        return dict(await self._usable().call_each(list(resources), str, attempt))

    async def alter_configs(
        self,
        changes: Mapping[ConfigResource, Iterable[ConfigChange]],
        *,
        validate_only: bool = False,
    ) -> None:
        """Change the given settings and keep the others, atomically for each resource.

        Broker settings that are not read-only can be changed for one broker or as the cluster-wide
        default. Errors: UnknownTopicOrPartitionError, BrokerIdNotRegisteredError,
        InvalidConfigError.
        """
        listed = {resource: list(each) for resource, each in changes.items()}

        async def attempt(wanted: Sequence[ConfigResource]) -> Answers[None]:
            response = await self._usable().call_any(
                lambda broker: broker.configs.AlterConfigs,
                configs_pb2.AlterConfigsRequest(
                    resources=[
                        configs_pb2.AlterConfigsRequest.Resource(
                            resource=_resource(resource),
                            changes=[_change(change) for change in listed[resource]],
                        )
                        for resource in wanted
                    ],
                    validate_only=validate_only,
                ),
            )
            return {
                str(resource): error_from_message(answer.error) if answer.error.code else None
                for resource, answer in zip(wanted, response.resources, strict=True)
            }

        await self._usable().call_each(list(listed), str, attempt)

    # --- Partitions ---------------------------------------------------------------------------

    async def list_offsets(
        self, positions: Mapping[TopicPartition, int]
    ) -> dict[TopicPartition, OffsetFound]:
        """Find offsets by time, in milliseconds since 1970, or EARLIEST, LATEST or MAX_TIMESTAMP.

        These three are constants of :mod:`ottla.client`. Raises UnknownTopicOrPartitionError, or
        the error of a leader that could not return the offset.
        """
        session = self._usable()
        lookup = OffsetLookup(session.connections, session.metadata, self._usable().settings)
        return await lookup.find(positions)

    async def times_written(
        self, offsets: Mapping[TopicPartition, int]
    ) -> dict[TopicPartition, int | None]:
        """Return the time of the first record at or after each offset, accurate to a second.

        Times are milliseconds since 1970, or None if there is no record. The age of the record at a
        group's committed offset is the group's lag in time. Raises the same errors as list_offsets.
        """
        session = self._usable()
        lookup = OffsetLookup(session.connections, session.metadata, self._usable().settings)
        found = await lookup.find({each: FirstFrom(offset) for each, offset in offsets.items()})
        return {each: None if at.offset < 0 else at.timestamp_ms for each, at in found.items()}

    async def delete_records(
        self,
        before_offsets: Mapping[TopicPartition, int],
        *,
        topic_ids: Mapping[str, UUID] | None = None,
    ) -> dict[TopicPartition, int]:
        """Delete the records before an offset (-1: all committed); return the log start offsets.

        A topic in ``topic_ids`` must have that id; otherwise the error is UnknownTopicIdError.

        Errors: OffsetOutOfRangeError above the high watermark, PolicyViolationError on compacted
        or protected topics, UnknownTopicOrPartitionError.
        """
        session = self._usable()
        for topic in sorted({partition.topic for partition in before_offsets}):
            await session.metadata.topic(topic, timeout_ms=session.settings.request_timeout_ms)

        async def delete(
            address: Address, partitions: Sequence[TopicPartition]
        ) -> Sequence[log_pb2.DeleteRecordsResponse.Partition]:
            request = log_pb2.DeleteRecordsRequest(topic_ids=_as_bytes(topic_ids))
            for each in partitions:
                request.partitions.add(
                    topic=each.topic, partition=each.partition, before_offset=before_offsets[each]
                )
            response = await session.call_at(address, lambda to: to.log.DeleteRecords, request)
            return response.partitions

        async def attempt(wanted: Sequence[TopicPartition]) -> Answers[tuple[TopicPartition, int]]:
            done, errors = await ask_leaders(leaders_in(session.metadata.snapshot, wanted), delete)
            return {
                str(each): (each, done[each].log_start_offset) if each in done else errors[each]
                for each in wanted
            }

        return dict(await session.call_each(list(before_offsets), str, attempt))


def _as_bytes(topic_ids: Mapping[str, UUID] | None) -> dict[str, bytes]:
    return {name: topic_id.bytes for name, topic_id in (topic_ids or {}).items()}


def _describe_configs(
    broker: BrokerConnection,
) -> grpc.aio.UnaryUnaryMultiCallable[
    configs_pb2.DescribeConfigsRequest, configs_pb2.DescribeConfigsResponse
]:
    return broker.configs.DescribeConfigs


def _by_broker(resources: Sequence[ConfigResource]) -> dict[int | None, list[ConfigResource]]:
    """Sort resources by the broker that must be asked; ``None``: any."""
    by_broker: dict[int | None, list[ConfigResource]] = {}
    for resource in resources:
        is_one = resource.type is ConfigResourceType.BROKER and resource.name.isdecimal()
        by_broker.setdefault(int(resource.name) if is_one else None, []).append(resource)
    return by_broker


def _resource(resource: ConfigResource) -> configs_pb2.ConfigResource:
    return configs_pb2.ConfigResource(
        type=configs_pb2.ConfigResource.Type.Name(resource.type),
        name=resource.name,
    )


def _change(change: ConfigChange) -> configs_pb2.AlterConfigsRequest.Change:
    return configs_pb2.AlterConfigsRequest.Change(
        key=change.key, value=change.value, operation=change.operation.name
    )
