"""Finds the state that a mirror cannot copy: that of share groups, and scheduled records."""

import shlex
from collections import Counter
from collections.abc import Collection
from typing import Final

from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB
from ottla.model.wording import counted
from ottla.tools.mirror.batches import continuation
from ottla.tools.mirror.errors import MirrorError
from ottla.tools.mirror.origin import Stop
from ottla.tools.mirror.source import Place, ShareState, Source, SourceCluster
from ottla.tools.mirror.target import Target

SCHEDULED_BYTES_MAX: Final = 8 * MIB
"""Reading more would make ``status`` slow, so scheduled records are then named without a count."""


async def leftovers(
    target: Target, source: Source, cluster: SourceCluster, topics: Collection[str]
) -> list[str]:
    """Return what a promotion of these topics would leave behind, each with its remedy."""
    if not topics:
        return []
    found = []
    for group, state in sorted((await source.share_groups()).items()):
        try:
            if state is None:
                raise MirrorError("the source did not describe it; grant describe on the group")
            read = {partition: its for partition, its in state.items() if partition.topic in topics}
            if not read:
                continue
            problem = await _share_group_problem(target, source, cluster, group, read)
        except OttlaError as error:
            problem = f"the progress of queue {group} cannot be compared: {error}"
        if problem:
            found.append(problem)
    return found + await _waiting_records(source, cluster, topics)


async def _share_group_problem(
    target: Target,
    source: Source,
    cluster: SourceCluster,
    group: str,
    state: ShareState,
) -> str | None:
    """A share group continues exactly if it is finished there, and starts after that here."""
    places = [p for topic in cluster.topics.values() for p in topic.places if p.partition in state]
    unfinished = 0
    for place, bounds in (await source.bounds(places)).items():
        if isinstance(bounds, OttlaError):
            raise bounds
        progress = state[place.partition]
        after_start = max(0, bounds.end - max(bounds.start, progress.start))
        unfinished += after_start if progress.unfinished is None else progress.unfinished
    if unfinished:
        return (
            f"queue {group} has {counted(unfinished, 'unfinished job')} at the source, and its "
            "progress is not copied; stop its producers, and let its workers finish there"
        )
    starts = await target.share_starts(group)
    behind = sorted(p.topic for p, its in state.items() if starts.get(p, 0) < its.start)
    if not behind:
        return None
    return (
        f"queue {group} would run its finished jobs again in this cluster; create it here, and "
        f"run `ottla queue reset {shlex.quote(group)} --topic {behind[0]} --to-latest`"
    )


async def _waiting_records(
    source: Source, cluster: SourceCluster, topics: Collection[str]
) -> list[str]:
    remedy = "wait until the source has delivered them, or cancel them there and schedule them here"
    try:
        counts = await _scheduled_counts(source, cluster)
    except OttlaError as error:
        return [f"scheduled records are not copied, and cannot be counted ({error}); {remedy}"]
    return [
        f"scheduled records are not copied, and {name} has {counted(count, 'record')} waiting at "
        f"the source; {remedy}"
        for name, count in sorted(counts.items())
        if name in topics
    ]


async def committed_records(
    source: Source, place: Place, offset: int, size_bytes: int
) -> tuple[list[Record], int]:
    """Return the committed records of one fetch from ``offset`` on, and the offset after it."""
    found = await source.fetch({place: offset}, size_bytes=size_bytes, partition_bytes=size_bytes)
    fetched = found.get(place, MirrorError(f"the source did not return {place.partition}; retry"))
    if isinstance(fetched, OttlaError):
        raise fetched
    read = continuation(fetched, copied_end=0, offset=offset)
    if isinstance(read, Stop):
        raise MirrorError(read.text)
    records = (record for batch in read.batches for record in iterate_records(batch))
    return [each for each in records if each.offset >= offset], read.end


async def _scheduled_counts(source: Source, cluster: SourceCluster) -> Counter[str]:
    """Count by topic; see :mod:`ottla.common.record.scheduled_records` for the keys."""
    is_waiting: dict[bytes, bool] = {}
    fetches_left = SCHEDULED_BYTES_MAX // MIB + len(cluster.scheduled)
    for place, bounds in (await source.bounds(cluster.scheduled)).items():
        if isinstance(bounds, OttlaError):
            raise bounds
        offset = bounds.start
        while offset < bounds.stable_end:
            if (fetches_left := fetches_left - 1) < 0:
                raise MirrorError("the source has too many")
            records, end = await committed_records(source, place, offset, MIB)
            is_waiting |= {each.key or b"": each.value is not None for each in records}
            offset = max(offset, end)
    keys = (key for key, waits in is_waiting.items() if waits)
    return Counter(key.partition(b"/")[0].decode(errors="replace") for key in keys)
