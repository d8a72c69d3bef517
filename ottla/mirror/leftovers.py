"""Names the state of copied topics that stays at the source: share groups and scheduled records."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import Final

from ottla.mirror.batches import continuation
from ottla.mirror.errors import MirrorError
from ottla.mirror.origin import Stop
from ottla.mirror.source import Place, Source, SourceCluster
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB
from ottla.model.wording import counted
from ottla.record.records import Record, iterate_records

SCHEDULED_BYTES_MAX: Final = 8 * MIB
"""Reading more would make ``status`` slow, so scheduled records are then named without a count."""


async def leftovers(source: Source, cluster: SourceCluster, topics: Collection[str]) -> list[str]:
    """Return a message for each kind of state of these topics that a promotion leaves behind."""
    if not topics:
        return []
    found = []
    for group, its in sorted((await source.share_groups()).items()):
        if read := ["its topics"] if its is None else sorted(its.intersection(topics)):
            found.append(
                f"the state of the queue or share group {group} in {', '.join(read)} is not "
                "copied, so here it can run finished jobs again or skip waiting ones; let it "
                "finish at the source, and set its start here before its workers run"
            )
    remedy = "wait until the source has delivered them, or schedule them again here"
    try:
        counts = await _scheduled_counts(source, cluster)
    except OttlaError as error:
        return [
            *found,
            f"scheduled records are not copied, and cannot be counted ({error}); {remedy}",
        ]
    return found + [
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
    """Count by topic; see :mod:`ottla.coordinator.scheduling.records` for the keys."""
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
