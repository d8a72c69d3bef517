"""The states and lags of the groups that this broker coordinates, for its metrics and history.

A coordinator knows its groups' committed offsets. It measures the lag in its own replica if that is
in sync, and otherwise asks the leader. In a partition of the group's topics without a committed
offset, all records count, as in ``ottla group lag``, because the group may be stuck at its first
record.

The numbers of series are bounded. All lags are measured, in pages, and the healthy ones are omitted
first (:mod:`ottla.cluster.coordination.coordinator.lag_selection`). A group whose trouble the page
might not show is counted as *unchecked*.
"""

import asyncio
from bisect import insort
from collections import Counter, defaultdict
from collections.abc import (
    Awaitable,
    Callable,
    Collection,
    Hashable,
    Iterable,
    Iterator,
    Mapping,
    Sequence,
)
from itertools import chain, islice
from typing import Final, NamedTuple

from ottla.cluster.coordination.coordinator.group_shard import HostedGroups
from ottla.cluster.coordination.coordinator.lag_selection import LagSelection, Sweep, is_trouble
from ottla.cluster.replicas.partitions.lag_meter import Lag, Position
from ottla.common.metrics.samples import GroupLagSample, GroupSample, GroupsSample
from ottla.common.runtime.scheduler import paced
from ottla.coordinator.requests import GroupSummary
from ottla.model.group_states import REBALANCING
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import GROUP_LAG_SERIES_MAX
from ottla.model.missed_records import Loss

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


class _Group(NamedTuple):
    summary: GroupSummary
    shard: HostedGroups


async def sample_groups(
    shards: Iterable[HostedGroups],
    image: ClusterImage,
    measure: Measure,
    *,
    broker_id: BrokerId,
    sweep: Sweep | None = None,
    has_time: Callable[[], bool] = lambda: True,
    groups_max: int = GROUP_SERIES_MAX,
    lags_max: int = GROUP_LAG_SERIES_MAX,
) -> GroupsSample:
    """Look at the groups of ``shards``, which ``broker_id`` leads, while there is time."""
    hosted, sweep = list(shards), sweep or Sweep()
    groups = await _sorted_groups(hosted)
    index_of = {each.summary.group_id: index async for index, each in paced(enumerate(groups))}
    suspects, start = sweep.suspects, sweep.next_index
    pending = chain(
        [each async for each in paced(groups) if each.summary.group_id in suspects],
        (each for each in groups[start:] + groups[:start] if each.summary.group_id not in suspects),
    )
    selection, unchecked, undated = LagSelection(lags_max), set[str](), set[Hashable]()
    wanted = sum(shard.committed_count for shard in hosted)
    while page := await _next_page(pending, image, lags_max):
        lags = await _measured(page, image, measure, broker_id)
        async for each in paced(page):
            wanted += each.committed is None
            if (lag := lags.get(each)) is None:
                partition = image.partition(each.topic_partition)
                if partition is not None and partition.leader != NO_BROKER:
                    unchecked.add(each.group_id)
                continue
            if lag.seconds is None:
                undated.add(each[:3])
                if each[:3] in sweep.undated:  # A group that has moved on is not stuck.
                    unchecked.add(each.group_id)
            index = index_of[each.group_id]
            if _has_short_id(each.group_id) and (index < groups_max or is_trouble(lag)):
                has_members = bool(groups[index].summary.members)
                selection.offer(lag, group_index=index, has_members=has_members)
            else:
                selection.omit(lag)
        if not has_time():
            break
    unreached = [each.summary.group_id async for each in paced(pending)]
    sweep.suspects, sweep.undated = selection.troubled | suspects.intersection(unreached), undated
    sweep.next_index = next((index_of[name] for name in unreached if name not in suspects), 0)
    shown, hidden = await _shown_groups(groups, selection.troubled, groups_max)
    complete = sum([lag.seconds is not None async for lag in paced(selection.lags())])
    return GroupsSample(
        states=Counter([each.summary.state async for each in paced(groups)]),
        groups=shown,
        lags=selection.lags(),
        lags_left_out=max(0, wanted - complete),
        unchecked=len(unchecked.union(selection.incomplete, unreached, hidden)),
    )


async def lags_for_history(
    shards: Iterable[HostedGroups],
    image: ClusterImage,
    measure: Measure,
    *,
    broker_id: BrokerId,
    first: Collection[str],
    lags_max: int,
) -> list[GroupLagSample]:
    """Return all lags of as many groups as fit, beginning with the groups ``first``."""
    groups = [
        each
        async for each in paced(await _sorted_groups(shards))
        if _has_short_id(each.summary.group_id)
    ]
    groups.sort(key=lambda each: each.summary.group_id not in first)
    page: list[_Progress] = []
    async for group in paced(groups[:lags_max]):
        room = lags_max - len(page)
        its = [each async for each in paced(islice(_progress(*group, image), room + 1))]
        if len(its) > room:
            break
        page += its
    lags = await _measured(page, image, measure, broker_id)
    return [lags[each] async for each in paced(page) if each in lags]


async def _sorted_groups(shards: Iterable[HostedGroups]) -> list[_Group]:
    """Return those with members first, in an order that stays the same."""
    groups: list[_Group] = []
    async for shard in paced(list(shards)):
        async for summary in paced(shard.summaries()):
            insort(groups, _Group(summary, shard), key=_precedence)
    return groups


def _precedence(group: _Group) -> tuple[bool, bool, str]:
    summary = group.summary
    return not _has_short_id(summary.group_id), not summary.members, summary.group_id


def _has_short_id(group_id: str) -> bool:
    return len(group_id) <= GROUP_SERIES_ID_MAX


async def _shown_groups(
    groups: Sequence[_Group], troubled: Collection[str], groups_max: int
) -> tuple[list[GroupSample], list[str]]:
    """Return the groups that get series, and the ids of the rebalancing ones that do not."""
    rebalancing: list[GroupSample] = []
    behind: list[GroupSample] = []
    healthy: list[GroupSample] = []
    hidden = []
    async for (name, state, members, _), _ in paced(groups):
        kind = rebalancing if state in REBALANCING else behind if name in troubled else healthy
        if _has_short_id(name) and len(kind) < groups_max:
            kind.append(GroupSample(name, state, members))
        elif kind is rebalancing:
            hidden.append(name)
    return (rebalancing + behind + healthy)[:groups_max], hidden


async def _next_page(groups: Iterator[_Group], image: ClusterImage, size: int) -> list[_Progress]:
    """Take whole groups until the page is full."""
    page: list[_Progress] = []
    async for group in paced(groups):
        page += [each async for each in paced(_progress(*group, image))]
        if len(page) >= size:
            break
    return page


def _progress(group: GroupSummary, shard: HostedGroups, image: ClusterImage) -> Iterator[_Progress]:
    committed = dict(shard.committed_offsets(group.group_id))  # They may change between turns.
    losses = shard.losses(group.group_id)
    for topic_partition, offset in committed.items():
        is_current = shard.committed_offset(group.group_id, topic_partition) is not None
        loss = losses.get(topic_partition, Loss()) if is_current else None
        yield _Progress(group.group_id, topic_partition, offset, loss)
    for topic in (name for name in group.topics if name in image.topics):
        for number in range(len(image.topics[topic].partitions)):
            if (topic_partition := TopicPartition(topic, number)) not in committed:
                yield _Progress(group.group_id, topic_partition, None)


async def _measured(
    progress: Sequence[_Progress], image: ClusterImage, measure: Measure, broker_id: BrokerId
) -> dict[_Progress, GroupLagSample]:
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

    async def ask(broker: BrokerId, positions: Sequence[Position]) -> dict[Position, Lag]:
        found: dict[Position, Lag] = {}
        for start in range(0, len(positions), GROUP_LAG_SERIES_MAX):
            found |= await measure(broker, positions[start : start + GROUP_LAG_SERIES_MAX])
            if not found:
                break  # The broker does not respond.
        return found

    answers = await asyncio.gather(*(ask(at, list(its)) for at, its in distinct.items()))
    return {
        each: GroupLagSample(
            each.group_id,
            *each.topic_partition,
            lag.records,
            lag.seconds,
            each.loss.missed(each.committed, lag.start_offset) if each.loss else 0,
        )
        for positions, lags in zip(asked.values(), answers, strict=True)
        async for each, position in paced(positions.items())
        if (lag := lags.get(position)) is not None
    }
