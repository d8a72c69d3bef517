"""Reads the state of some copies from both clusters. It changes neither, and needs no mirror."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain

from msgspec import Struct

from ottla.mirror.groups import GROUPS_AT_ONCE, by_copy, selected
from ottla.mirror.origin import Stop, stop_at
from ottla.mirror.settings import Selection
from ottla.mirror.source import Bounds, Place, Source, SourceCluster
from ottla.mirror.status import (
    MISSING_AT_SOURCE,
    GroupStatus,
    PartitionStatus,
    TopicStatus,
    group_state,
)
from ottla.mirror.target import UNKNOWN_OFFSET, Copy, Target
from ottla.model.errors import GroupIdNotFoundError, OttlaError, Result
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.runtime.bounded_map import for_each


class Survey(Struct, frozen=True):
    """The copies of one source."""

    topics: Sequence[TopicStatus]
    source_error: str = ""
    uncopied: Sequence[str] = ()
    """The source's topics that this cluster lacks."""


async def survey(target: Target, source: Source, copies: Sequence[Copy]) -> Survey:
    """Compare copies with their source, or else return what this cluster knows."""
    found = await _compare(target, source, copies)
    reports = await target.reports([each.name for each in copies])
    topics = [
        replace(
            topic,
            partitions=[replace(p, report=reports.get(p.partition)) for p in topic.partitions],
        )
        for topic in found.topics
    ]
    return replace(found, topics=topics)


async def _compare(target: Target, source: Source, copies: Sequence[Copy]) -> Survey:
    partitions = list(chain.from_iterable(each.partitions for each in copies))
    ends = {each: offsets.stop for each, offsets in (await target.bounds(partitions)).items()}
    # After the ends: a mirror may have reached them under a later epoch.
    stored = await target.topics({each.name for each in copies}.__contains__)
    copies = [copy for copy in stored.values() if copy is not None]
    try:
        cluster = await source.describe()
        places = [place for copy in copies for place in _places_of(copy, cluster)]
        bounds = await source.bounds(places)
        origins = {copy.name: copy.origin for copy in copies}
        epochs = {p: origins[p.partition.topic].epoch_of(p.partition.partition) for p in places}
        epoch_ends = await source.epoch_ends(
            {p: epochs[p] for p in places if ends.get(p.partition)}
        )
    except OttlaError as error:
        topics = [
            TopicStatus(
                copy=copy,
                partitions=list(_without_source(copy, ends, str(error))),
                groups_problem="the source is unavailable",
            )
            for copy in copies
        ]
        return Survey(topics, str(error))
    groups: Mapping[str, Mapping[str, GroupStatus]] = {}
    try:
        groups, groups_problem = await _groups(target, source, copies), ""
    except OttlaError as error:
        groups_problem = str(error)
    names_here = await target.admin.list_topics()
    return Survey(
        [
            TopicStatus(
                copy=copy,
                partitions=[
                    _compared(
                        copy, place, ends, bounds[place], epoch_ends.get(place, UNKNOWN_OFFSET)
                    )
                    for place in _places_of(copy, cluster)
                ]
                or list(_without_original(copy, ends, cluster)),
                groups=groups.get(copy.name, {}),
                groups_problem=groups_problem,
            )
            for copy in copies
        ],
        uncopied=sorted(filter(Selection().has_topic, cluster.topics.keys() - set(names_here))),
    )


def _places_of(copy: Copy, cluster: SourceCluster) -> Sequence[Place]:
    original = cluster.topics.get(copy.name)
    if original is None or cluster.cluster_id != copy.origin.cluster_id:
        return ()
    return original.places if original.topic_id == copy.origin.topic_id else ()


def _compared(
    copy: Copy,
    place: Place,
    ends: Mapping[TopicPartition, int],
    bounds: Result[Bounds],
    epoch_end: Result[int],
) -> PartitionStatus:
    partition, end = place.partition, ends.get(place.partition)
    stop = copy.origin.stop_of(partition.partition)
    if isinstance(bounds, OttlaError) or isinstance(epoch_end, OttlaError):
        problem = str(bounds if isinstance(bounds, OttlaError) else epoch_end)
        return PartitionStatus(
            partition=partition, copied_end=end, source=None, stop=stop, problem=problem
        )
    stop = stop or stop_at(end or 0, bounds, epoch_end)
    return PartitionStatus(partition=partition, copied_end=end, source=bounds, stop=stop)


def _without_original(
    copy: Copy, ends: Mapping[TopicPartition, int], cluster: SourceCluster
) -> Iterator[PartitionStatus]:
    if cluster.cluster_id != copy.origin.cluster_id:
        problem = f"the source is now another cluster, with the id {cluster.cluster_id}"
        return _without_source(copy, ends, f"{problem}; specify the right address")
    stop = Stop.RECREATED if copy.name in cluster.topics else None
    return _without_source(copy, ends, MISSING_AT_SOURCE, stop)


def _without_source(
    copy: Copy, ends: Mapping[TopicPartition, int], problem: str, stop: Stop | None = None
) -> Iterator[PartitionStatus]:
    for partition in copy.partitions:
        yield PartitionStatus(
            partition=partition,
            copied_end=ends.get(partition),
            source=None,
            stop=copy.origin.stop_of(partition.partition) or stop,
            problem=problem,
        )


async def _groups(
    target: Target, source: Source, copies: Sequence[Copy]
) -> dict[str, dict[str, GroupStatus]]:
    """Return the states by topic and group."""
    groups, by_name = await source.groups(), {each.name: each for each in copies}
    states: dict[str, dict[str, GroupStatus]] = {}

    async def compare(group: str) -> None:
        committed_there = await source.offsets(group, is_stable=not groups[group])
        offsets = by_copy(group, committed_there, by_name)
        if not offsets:
            return
        here: dict[TopicPartition, int] = {}
        with suppress(GroupIdNotFoundError):
            committed = await target.admin.group_offsets(group)
            here = {each: its.offset for each, its in committed.items() if its is not None}
        read_here = await target.topics_read_by(group)
        for name, its in offsets.items():
            at_source = {each: committed.offset for each, committed in its.items()}
            state = group_state(
                at_source, here, is_active_at_source=groups[group], is_active_here=name in read_here
            )
            states.setdefault(name, {})[group] = GroupStatus(state, at_source)

    await for_each(selected(groups, by_name), compare, at_once=GROUPS_AT_ONCE)
    return states
