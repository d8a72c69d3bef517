"""Reads the state of some copies from both clusters. It changes neither, and needs no mirror."""

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain

from msgspec import Struct

from ottla.model.errors import OttlaError, Result
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.tools.mirror.group_status import GroupStatus
from ottla.tools.mirror.group_survey import survey_groups
from ottla.tools.mirror.leftovers import leftovers
from ottla.tools.mirror.namesakes import compare_namesakes
from ottla.tools.mirror.origin import Stop, stop_at
from ottla.tools.mirror.settings import Selection, why_omitted
from ottla.tools.mirror.source import Bounds, Place, Source, SourceCluster
from ottla.tools.mirror.status import (
    MISSING_AT_SOURCE,
    PartitionStatus,
    TopicStatus,
)
from ottla.tools.mirror.target import UNKNOWN_OFFSET, Copy, Target


class Survey(Struct, frozen=True):
    """The copies of one source, and the selected topics that have none."""

    topics: Sequence[TopicStatus]
    source_error: str = ""
    uncopied: Mapping[str, str] = {}
    """The reason why each selected topic has no copy, and the remedy."""
    leftovers: Sequence[str] = ()
    """The queues and scheduled records that would not continue, and the remedies."""
    notes: Sequence[str] = ()
    """What else is not copied. It blocks nothing."""
    problem: str = ""
    """Why nothing can be judged, if there is no copy whose blockers would say so."""

    def blockers(self, earlier: Survey | None = None) -> list[str]:
        """Return why some topic or group would not continue exactly; nothing if all would.

        This is the one verdict of ``status`` and of a promotion. An ``earlier`` survey shows what
        still moves at the source.
        """
        before = {each.copy.name: each for each in earlier.topics} if earlier else {}
        found = [text for each in self.topics for text in each.blockers(before.get(each.copy.name))]
        found += [*self.uncopied.values(), *self.leftovers, self.problem]
        return list(filter(None, dict.fromkeys(found)))


async def survey(
    target: Target, source: Source, copies: Sequence[Copy], *, others: Sequence[str] | None = ()
) -> Survey:
    """Compare copies with their source, or else return what this cluster knows.

    ``others`` are the topics to judge that are no copies; ``None`` for all of the source's.
    """
    found = await _compare(target, source, copies, others)
    reports = await target.reports([each.name for each in copies])
    topics = [
        replace(
            topic,
            partitions=[replace(p, report=reports.get(p.partition)) for p in topic.partitions],
        )
        for topic in found.topics
    ]
    return replace(found, topics=topics)


async def _compare(
    target: Target, source: Source, copies: Sequence[Copy], others: Sequence[str] | None
) -> Survey:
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
        problem = f"the source's topics are unknown: {error}"
        return Survey(topics, str(error), problem=problem if others is None and not copies else "")
    groups: Mapping[str, Mapping[str, GroupStatus]] = {}
    try:
        source_ends = {p.partition: b.end for p, b in bounds.items() if isinstance(b, Bounds)}
        groups, notes = await survey_groups(target, source, copies, source_ends)
        groups_problem = ""
    except OttlaError as error:
        groups_problem, notes = str(error), []
    uncopied, omitted = await _without_copies(target, source, cluster, copies, others)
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
        uncopied=uncopied,
        leftovers=await leftovers(target, source, cluster, [each.name for each in copies]),
        notes=[*notes, *omitted],
    )


async def _without_copies(
    target: Target,
    source: Source,
    cluster: SourceCluster,
    copies: Sequence[Copy],
    others: Sequence[str] | None,
) -> tuple[dict[str, str], list[str]]:
    """Return the blockers by topic, and the notes, for the source's topics without a copy."""
    names = cluster.topics.keys() - {each.name for each in copies}
    if others is not None:
        names &= set(others)
    if not names or any(each.origin.cluster_id != cluster.cluster_id for each in copies):
        return {}, []
    here = await target.topics(names.__contains__)
    recorded = {each.origin.options.topics for each in copies} or {None}
    selections = [Selection([re.compile(e) for e in its]) for its in recorded if its is not None]
    selected = {name for name in names if any(each.has_topic(name) for each in selections)}
    found = await compare_namesakes(
        target, source, cluster, {name: here[name] for name in sorted(here)}
    )
    if others is not None:
        selected = names
    elif not copies and here.keys() <= found.blockers.keys():  # Nothing has been copied yet.
        selected = set(filter(Selection().has_topic, names))
    elif None in recorded:  # Any topic that exists in both clusters may have been selected.
        selected |= set(filter(Selection().has_topic, here))
    blockers = {name: text for name, text in found.blockers.items() if name in selected} | {
        name: f"{name} is selected, but has no copy yet; run `ottla mirror run` until it has one"
        for name in sorted(selected - here.keys())
    }
    blockers |= {
        name: f"the copy of {name} was created a moment ago; repeat the command"
        for name, copy in here.items()
        if copy is not None and copy.origin.cluster_id == cluster.cluster_id
    }
    omitted = ((names - here.keys()) | found.blockers.keys()) - selected
    return blockers, [*found.notes, *why_omitted(omitted)]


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
