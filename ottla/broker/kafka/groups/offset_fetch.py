"""``OffsetFetch``: returns the committed offsets of groups.

An unknown group has no offsets, which is not an error. The request has three forms: one group
(versions 1 to 7), several groups (8 and 9), and several groups with topic ids (10).

A client that gets the offset of a deleted record would apply its reset policy, by default to the
end of the log, and skip the remaining records. So it gets the log start offset instead, unless the
group has ``resume.at.log.start=false``. A request for all partitions comes from a tool, and gets
what was committed.

librdkafka does not repeat the request after ``NOT_COORDINATOR``, and its consumer then never starts
(https://github.com/confluentinc/librdkafka/issues/5586). It does repeat it, at the coordinator that
it has looked up meanwhile, if a partition is unstable. So when the coordinator is elsewhere or
still loading, the requested partitions carry ``UNSTABLE_OFFSET_COMMIT`` beside the group's error.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import Final
from uuid import UUID

from ottla.broker.kafka.data.current_leaders import Cluster
from ottla.broker.kafka.groups.common import code_of, of_each
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopic,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartition,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
)
from ottla.coordinator import requests as groups
from ottla.coordinator.requests import NO_LEADER_EPOCH, CommittedOffset
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    CoordinatorNotAvailableError,
    NotCoordinatorError,
    OttlaError,
    UnknownTopicIdError,
    UnstableOffsetCommitError,
)
from ottla.model.ids import NO_OFFSET, TopicId, TopicPartition
from ottla.model.replacing import replace

_GROUP_ERROR_FROM: Final = 2
"""Before, an error of the group is one of each partition."""
_UNSTABLE_FROM: Final = 7
_SEVERAL_FROM: Final = 8
_TOPIC_IDS_FROM: Final = 10


class OffsetFetchHandler:
    api = Api(ApiKey.OFFSET_FETCH, 1, 10)

    def __init__(self, service: GroupsService, cluster: Cluster) -> None:
        self._groups = service
        self._cluster = cluster

    async def __call__(
        self, context: RequestContext, request: OffsetFetchRequest
    ) -> OffsetFetchResponse:
        """Answer each group by itself."""
        if context.api_version < _SEVERAL_FROM:
            return await self._one_group(context, request)

        async def answer(requested: OffsetFetchRequestGroup) -> OffsetFetchResponseGroup:
            if context.api_version >= _TOPIC_IDS_FROM:
                return await self._by_ids(requested, require_stable=request.require_stable)
            return await self._by_names(requested, require_stable=request.require_stable)

        return OffsetFetchResponse(
            groups=await of_each(
                request.groups, answer, _refused, group_of=lambda requested: requested.group_id
            )
        )

    async def _fetch(self, request: groups.FetchOffsets) -> Sequence[CommittedOffset]:
        found = await self._groups.submit(replace(request, resumes=request.partitions is not None))
        return [
            one
            if one.resume_offset is None
            else replace(one, offset=one.resume_offset, leader_epoch=NO_LEADER_EPOCH)
            for one in found
        ]

    # --- One group ---

    async def _one_group(
        self, context: RequestContext, request: OffsetFetchRequest
    ) -> OffsetFetchResponse:
        error_code = 0
        try:
            offsets = await self._fetch(
                groups.FetchOffsets(
                    group_id=request.group_id,
                    partitions=_partitions(request.topics),
                    require_stable=request.require_stable,
                    verifies_epochs=True,
                )
            )
        except OttlaError as error:
            error = _as_known(error)
            partitions = _partitions(request.topics) or ()
            if context.api_version < _GROUP_ERROR_FROM:
                offsets = [CommittedOffset(topic_partition=one, error=error) for one in partitions]
            else:
                error_code = error.code
                offsets = (
                    _unstable(partitions, error) if context.api_version >= _UNSTABLE_FROM else []
                )
        return OffsetFetchResponse(
            error_code=error_code,
            topics=[
                OffsetFetchResponseTopic(
                    name=name,
                    partitions=[
                        OffsetFetchResponsePartition(
                            partition_index=one.topic_partition.partition,
                            committed_offset=one.offset,
                            committed_leader_epoch=one.leader_epoch,
                            metadata=one.metadata,
                            error_code=code_of(one.error),
                        )
                        for one in of_topic
                    ],
                )
                for name, of_topic in _by_topic(offsets)
            ],
        )

    # --- Several groups ---

    async def _by_names(
        self, requested: OffsetFetchRequestGroup, *, require_stable: bool
    ) -> OffsetFetchResponseGroup:
        offsets = await self._fetch(
            _fetch(requested, _partitions(requested.topics), require_stable=require_stable)
        )
        return OffsetFetchResponseGroup(group_id=requested.group_id, topics=_named(offsets))

    async def _by_ids(
        self, requested: OffsetFetchRequestGroup, *, require_stable: bool
    ) -> OffsetFetchResponseGroup:
        image = self._cluster.image
        known: dict[TopicPartition, None] | None = None
        unknown: list[OffsetFetchResponseTopics] = []
        ids: dict[str, UUID] = {}
        if requested.topics is not None:
            known = {}
            for topic in requested.topics:
                name = image.topic_names.get(TopicId(topic.topic_id))
                if name is None:
                    unknown.append(_unknown(topic))
                else:
                    ids[name] = topic.topic_id
                    known |= {
                        TopicPartition(name, number): None for number in topic.partition_indexes
                    }
        partitions = None if known is None else list(known)
        offsets = await self._fetch(_fetch(requested, partitions, require_stable=require_stable))
        # Topics that exist no more have no id.
        found = [
            OffsetFetchResponseTopics(
                topic_id=ids.get(name) or image.topics[name].topic_id,
                partitions=list(map(_answered, of_topic)),
            )
            for name, of_topic in _by_topic(offsets)
            if name in ids or name in image.topics
        ]
        return OffsetFetchResponseGroup(group_id=requested.group_id, topics=[*found, *unknown])


def _fetch(
    requested: OffsetFetchRequestGroup,
    partitions: Sequence[TopicPartition] | None,
    *,
    require_stable: bool,
) -> groups.FetchOffsets:
    return groups.FetchOffsets(
        group_id=requested.group_id,
        partitions=partitions,
        member_id=requested.member_id,
        member_epoch=requested.member_epoch,
        require_stable=require_stable,
        verifies_epochs=True,
    )


def _partitions(
    topics: Iterable[OffsetFetchRequestTopic | OffsetFetchRequestTopics] | None,
) -> list[TopicPartition] | None:
    """Return the partitions that are meant, each once; ``None``: all."""
    if topics is None:
        return None
    named = (TopicPartition(one.name, number) for one in topics for number in one.partition_indexes)
    return list(dict.fromkeys(named))


def _by_topic(
    offsets: Iterable[CommittedOffset],
) -> Iterator[tuple[str, Iterator[CommittedOffset]]]:
    """Return the offsets of each topic; a stable sort leaves partitions in the order asked."""

    def topic(one: CommittedOffset) -> str:
        return one.topic_partition.topic

    return groupby(sorted(offsets, key=topic), topic)


def _named(offsets: Iterable[CommittedOffset]) -> list[OffsetFetchResponseTopics]:
    return [
        OffsetFetchResponseTopics(name=name, partitions=list(map(_answered, of_topic)))
        for name, of_topic in _by_topic(offsets)
    ]


def _unstable(partitions: Iterable[TopicPartition], error: OttlaError) -> list[CommittedOffset]:
    """Return the partitions to send with a group's error; see the module."""
    if not isinstance(error, NotCoordinatorError | CoordinatorLoadInProgressError):
        return []
    unstable = UnstableOffsetCommitError(str(error))
    return [CommittedOffset(topic_partition=one, error=unstable) for one in partitions]


def _answered(one: CommittedOffset) -> OffsetFetchResponsePartitions:
    return OffsetFetchResponsePartitions(
        partition_index=one.topic_partition.partition,
        committed_offset=one.offset,
        committed_leader_epoch=one.leader_epoch,
        metadata=one.metadata,
        error_code=code_of(one.error),
    )


def _unknown(topic: OffsetFetchRequestTopics) -> OffsetFetchResponseTopics:
    return OffsetFetchResponseTopics(
        topic_id=topic.topic_id,
        partitions=[
            OffsetFetchResponsePartitions(
                partition_index=number,
                committed_offset=NO_OFFSET,
                committed_leader_epoch=NO_LEADER_EPOCH,
                metadata="",
                error_code=UnknownTopicIdError.code,
            )
            for number in topic.partition_indexes
        ],
    )


def _refused(requested: OffsetFetchRequestGroup, error: OttlaError) -> OffsetFetchResponseGroup:
    error = _as_known(error)
    # Topics that were requested by id have no name.
    named = _partitions(topic for topic in requested.topics or () if topic.name) or ()
    return OffsetFetchResponseGroup(
        group_id=requested.group_id, error_code=error.code, topics=_named(_unstable(named, error))
    )


def _as_known(error: OttlaError) -> OttlaError:
    """Return the error that Kafka gives: clients before 3.9 take the other here for the end."""
    if isinstance(error, CoordinatorNotAvailableError):
        return NotCoordinatorError(str(error))
    return error
