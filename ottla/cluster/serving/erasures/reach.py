"""Finds the offsets to which a new erasure applies: those that the leaders have assigned so far.

The caller has caught up with the metadata. A leader of that image's epoch, or of a later one, has
every record that was acknowledged before the request arrived.
"""

import asyncio
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.erasures import AskLogEnds, LogEnds, PartitionId
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.coordination.coordinator.group_shard import HostedGroups
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.serving.forwarding.copy_gate import CopyGate
from ottla.common.runtime.backoff import Backoff
from ottla.common.runtime.scheduler import paced
from ottla.model.erasure_requests import ErasureRequest, OffsetRange
from ottla.model.erasures import PartitionReach, ReachKind, TopicReach
from ottla.model.errors import LeaderNotAvailableError, OffsetOutOfRangeError
from ottla.model.ids import BrokerId
from ottla.model.image import TopicImage
from ottla.model.replacing import replace
from ottla.model.topic_names import CONSUMER_OFFSETS, no_partition_error, replaced_topic_error

LEADERS_TIMEOUT_MS: Final = 5_000
"""Enough for an election. Clients retry for longer."""

_PAUSE_MIN_MS: Final = 20
_PAUSE_MAX_MS: Final = 500


async def led_here(
    replicas: ReplicaManager,
    gate: CopyGate,
    groups: Mapping[int, HostedGroups],
    erasure_id: str,
    partitions: Sequence[PartitionId],
) -> LogEnds:
    """Return the whole logs of those partitions that this broker leads, and hold their copies.

    A partition of ``__consumer_offsets`` without errors of jobs counts as empty.
    """

    def end_of(replica: Partition) -> int:
        topic, number = replica.topic_partition
        shard = groups.get(number) if topic == CONSUMER_OFFSETS else None
        return 0 if shard and not shard.may_have_job_errors else replica.log.log_end_offset

    if not await gate.hold(erasure_id, partitions):
        return {}
    return {
        each: PartitionReach(
            partition=each.partition,
            leader_epoch=replica.leader.leader_epoch,
            end_offset=end_of(replica),
        )
        async for each in paced(partitions)
        if (replica := replicas.by_topic_id(*each)) is not None and replica.is_leader
    }


async def find_reach(
    request: ErasureRequest,
    topics: Sequence[tuple[TopicImage, ReachKind]],
    metadata: MetadataCache,
    ask: AskLogEnds,
) -> tuple[TopicReach, ...]:
    """Return the reach in each of the topics."""
    selected = [(topic, kind, _ranges(request, topic, kind)) for topic, kind in topics]
    wanted = {
        PartitionId(topic.topic_id, each.partition): topic.name
        for topic, _, ranges in selected
        async for each in paced(ranges)
    }
    ends = await _log_ends(request.erasure_id, wanted, metadata, ask)
    reaches = []
    for topic, kind, ranges in selected:
        partitions = [
            _within(ends[PartitionId(topic.topic_id, each.partition)], each, topic.name)
            async for each in paced(ranges)
        ]
        reaches.append(
            TopicReach(
                topic_id=topic.topic_id, name=topic.name, kind=kind, partitions=tuple(partitions)
            )
        )
    return tuple(reaches)


def _ranges(request: ErasureRequest, topic: TopicImage, kind: ReachKind) -> Sequence[OffsetRange]:
    count = len(topic.partitions)
    if kind is ReachKind.NAMED and request.topic_ids and topic.topic_id not in request.topic_ids:
        raise replaced_topic_error(topic.name)
    if kind is not ReachKind.NAMED or request.offsets is None:
        return [OffsetRange(partition=number) for number in range(count)]
    for each in request.offsets:
        if not 0 <= each.partition < count:
            raise no_partition_error(topic.name, each.partition, count)
    return request.offsets


def _within(log: PartitionReach, offsets: OffsetRange, topic: str) -> PartitionReach:
    if offsets.start_offset > log.end_offset:
        raise OffsetOutOfRangeError(
            f"partition {log.partition} of {topic!r} ends at offset {log.end_offset}, before "
            f"{offsets.start_offset}; specify offsets that have been written"
        )
    end_offset = log.end_offset if offsets.end_offset is None else offsets.end_offset
    return replace(
        log, start_offset=offsets.start_offset, end_offset=min(end_offset, log.end_offset)
    )


async def _log_ends(
    erasure_id: str, topic_names: dict[PartitionId, str], metadata: MetadataCache, ask: AskLogEnds
) -> LogEnds:
    deadline, backoff = Deadline(LEADERS_TIMEOUT_MS), Backoff(_PAUSE_MIN_MS, _PAUSE_MAX_MS)
    ends: dict[PartitionId, PartitionReach] = {}
    missing = topic_names
    while True:
        ends |= await _ask_leaders(erasure_id, missing, metadata, ask)
        missing = {each: name for each, name in missing.items() if each not in ends}
        if not missing:
            return ends
        if not deadline.left_ms:
            first, name = next(iter(missing.items()))
            raise LeaderNotAvailableError(
                f"the erasure was not started, because partition {first.partition} of {name!r} "
                "has no available leader; start the brokers that are down, and retry"
            )
        await backoff.pause()


async def _ask_leaders(
    erasure_id: str, topic_names: dict[PartitionId, str], metadata: MetadataCache, ask: AskLogEnds
) -> LogEnds:
    image = metadata.image
    epochs: defaultdict[BrokerId, dict[PartitionId, int]] = defaultdict(dict)
    async for each, name in paced(topic_names.items()):
        topic = image.topics.get(name)
        if topic is not None and topic.topic_id == each.topic_id:
            partition = topic.partitions[each.partition]
            if partition.leader in image.brokers:
                epochs[partition.leader][each] = partition.leader_epoch
    responses = await asyncio.gather(
        *(ask(leader, erasure_id, list(led)) for leader, led in epochs.items())
    )
    return {
        each: end
        for led, response in zip(epochs.values(), responses, strict=True)
        for each, end in response.items()
        if end.leader_epoch >= led[each]
    }
