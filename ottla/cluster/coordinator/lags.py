"""The states and lags of the groups that this broker coordinates, for its metrics and history.

A coordinator knows its groups' committed offsets. It measures the lag in its own replica if that is
in sync, and otherwise asks the leader. If members subscribe to a partition without a committed
offset, all its records count, as in ``ottla group lag``, because the group may be stuck at its
first record.

The numbers of groups and lags are bounded. Groups with members come first; those beyond the bounds,
and lags that cannot be measured, are only counted.
"""

from __future__ import annotations

import asyncio
from bisect import insort
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Final, NamedTuple

from ottla.cluster.coordinator.group_shard import HostedGroups
from ottla.cluster.partitions.lag_meter import Lag, Position
from ottla.coordinator.requests import GroupSummary
from ottla.metrics.samples import GroupLagSample, GroupSample, GroupsSample
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import GROUP_LAG_SERIES_MAX
from ottla.model.missed_records import Loss
from ottla.runtime.scheduler import paced

GROUP_SERIES_MAX: Final = 2_000
"""Groups that one broker names in ``/metrics``. Clients that generate a new id at each start leave
thousands of empty groups.
"""

GROUP_SERIES_ID_MAX: Final = 255
"""The longest group id in ``/metrics``. Every series repeats it, and a client may send 32,767
characters.
"""

Measure = Callable[[BrokerId, Sequence[Position]], Awaitable[Mapping[Position, Lag]]]
"""Returns the lags that a broker knows, be it this one."""


class _Progress(NamedTuple):
    group_id: str
    topic_partition: TopicPartition
    committed: int | None
    loss: Loss | None = None
    """``None``: the group has no offset for the present topic of that name."""


async def sample_groups(
    shards: Iterable[HostedGroups],
    image: ClusterImage,
    measure: Measure,
    *,
    broker_id: BrokerId,
    groups_max: int = GROUP_SERIES_MAX,
    lags_max: int = GROUP_LAG_SERIES_MAX,
) -> GroupsSample:
    """Look at the groups of ``shards``, which ``broker_id`` leads."""
    hosted = list(shards)
    states: Counter[str] = Counter()
    shown: list[tuple[GroupSummary, HostedGroups]] = []
    async for shard in paced(hosted):
        async for group in paced(shard.summaries()):
            states[group.state] += 1
            if len(group.group_id) <= GROUP_SERIES_ID_MAX:
                insort(shown, (group, shard), key=lambda one: _precedence(one[0]))
                del shown[groups_max:]
    progress: list[_Progress] = []
    wanted = sum(shard.committed_count for shard in hosted)
    async for group, shard in paced(shown):
        async for each in paced(islice(_progress(group, shard, image), lags_max - len(progress))):
            progress.append(each)
            wanted += each.committed is None
    lags = await _measured(progress, image, measure, broker_id)
    complete = sum([lag.seconds is not None async for lag in paced(lags)])
    return GroupsSample(
        states=states,
        groups=[
            GroupSample(each.group_id, each.state, each.members) async for each, _ in paced(shown)
        ],
        lags=lags,
        lags_left_out=max(0, wanted - complete),
    )


def _precedence(group: GroupSummary) -> tuple[bool, str]:
    """The same from one scrape to the next, so that series do not come and go."""
    return not group.members, group.group_id


def _progress(group: GroupSummary, shard: HostedGroups, image: ClusterImage) -> Iterator[_Progress]:
    committed = dict(shard.committed_offsets(group.group_id))  # They may change between turns.
    losses = shard.losses(group.group_id)
    for topic_partition, offset in committed.items():
        is_current = shard.committed_offset(group.group_id, topic_partition) is not None
        loss = losses.get(topic_partition, Loss()) if is_current else None
        yield _Progress(group.group_id, topic_partition, offset, loss)
    for topic in sorted(name for name in group.topics if name in image.topics):
        for number in range(len(image.topics[topic].partitions)):
            if (topic_partition := TopicPartition(topic, number)) not in committed:
                yield _Progress(group.group_id, topic_partition, None)


async def _measured(
    progress: Sequence[_Progress], image: ClusterImage, measure: Measure, broker_id: BrokerId
) -> list[GroupLagSample]:
    asked: dict[BrokerId, dict[_Progress, Position]] = defaultdict(dict)
    distinct: dict[BrokerId, dict[Position, None]] = defaultdict(dict)
    async for each in paced(progress):
        partition = image.partition(each.topic_partition)
        if partition is not None:
            topic, number = each.topic_partition
            is_here = broker_id in partition.in_sync_replicas or partition.leader == NO_BROKER
            position = Position(image.topics[topic].topic_id, number, each.committed or 0)
            broker = broker_id if is_here else partition.leader
            asked[broker][each], distinct[broker][position] = position, None
    answers = await asyncio.gather(*(measure(at, list(its)) for at, its in distinct.items()))
    return [
        GroupLagSample(
            each.group_id,
            *each.topic_partition,
            lag.records,
            lag.seconds,
            each.loss.missed(each.committed, lag.start_offset) if each.loss else 0,
        )
        for positions, lags in zip(asked.values(), answers, strict=True)
        async for each, position in paced(positions.items())
        if (lag := lags.get(position)) is not None
    ]
