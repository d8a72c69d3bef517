"""Tells a promoted copy from another topic that only has the name of one at the source.

A promotion leaves no mark, so the records decide: a promoted copy has the source's records at the
source's offsets. If no offset has a record in both clusters, it must reach the source's ends, and
have settings of its own, as every copy has and no automatically created topic.
"""

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from ottla.client.addresses import Address
from ottla.client.admin.queue_creation import own_configs
from ottla.client.rpc import error_from_message
from ottla.common.config.automatic_settings import chosen_settings
from ottla.common.record.batch import iterate_batches
from ottla.common.record.reader import iterate_records
from ottla.common.runtime.bounded_map import for_each
from ottla.model.administration import ConfigResource
from ottla.model.errors import OttlaError, Result
from ottla.model.ids import TopicPartition
from ottla.model.limits import KIB
from ottla.tools.backup.leaders import Leaders
from ottla.tools.mirror.errors import MirrorError
from ottla.tools.mirror.groups import GROUPS_AT_ONCE
from ottla.tools.mirror.leftovers import committed_records
from ottla.tools.mirror.source import Bounds, Place, Source, SourceCluster
from ottla.tools.mirror.status import why_not_written
from ottla.tools.mirror.target import Copy, Target
from ottla.v1 import log_pb2

SAMPLE_BYTES: Final = 4 * KIB
"""A fetch returns at least one whole batch."""


class Namesakes(Struct):
    """What was found. A promoted copy that has all of the source's offsets is not mentioned."""

    blockers: dict[str, str] = {}
    """The reason why each topic is not copied, and the remedy."""
    notes: list[str] = []


async def compare_namesakes(
    target: Target, source: Source, cluster: SourceCluster, topics: Mapping[str, Copy | None]
) -> Namesakes:
    """Judge topics of both clusters, for which this source has no copy here."""
    found, names = Namesakes(), [name for name, copy in topics.items() if copy is None]
    for name, copy in topics.items():
        if copy is not None and copy.origin.cluster_id != cluster.cluster_id:
            found.blockers[name] = why_not_written(name, copy)
    if not names:
        return found
    places = [place for name in names for place in cluster.topics[name].places]
    there = await source.bounds(places)
    here = await target.bounds(each.partition for each in places)

    async def judge(name: str) -> None:
        try:
            bounds = {each: _available(there[each]) for each in cluster.topics[name].places}
            is_same = await _has_same_records(target, source, bounds, here)
            has_settings = is_same is not None or bool(
                chosen_settings(await own_configs(target.admin, ConfigResource.topic(name)))
            )
        except OttlaError as error:
            found.blockers[name] = f"cannot tell whether {name} here is a promoted copy: {error}"
            return
        is_complete = all(
            each.partition in here and here[each.partition].stop >= its.end
            for each, its in bounds.items()
        )
        if not (is_complete and has_settings if is_same is None else is_same):
            found.blockers[name] = (
                f"{name} is not copied, because this cluster has another topic of that name; stop "
                f"the applications that use it here, and run `ottla topic delete {name}` so that "
                "the mirror copies it, or keep it and restart the mirror with a --topic that "
                "omits it"
            )
        elif not is_complete:
            found.notes.append(
                f"{name} was promoted, and the source's later records are not copied"
            )

    await for_each(names, judge, at_once=GROUPS_AT_ONCE)
    return Namesakes(dict(sorted(found.blockers.items())), sorted(found.notes))


def _available(bounds: Result[Bounds]) -> Bounds:
    if isinstance(bounds, OttlaError):
        raise bounds
    return bounds


async def _has_same_records(
    target: Target,
    source: Source,
    there: Mapping[Place, Bounds],
    here: Mapping[TopicPartition, range],
) -> bool | None:
    """Compare the first record that both logs have at one offset; ``None`` if none was found."""
    if not any(each.partition in here for each in there):
        raise MirrorError("its partitions are unavailable; check this cluster's brokers")
    for place, bounds in there.items():
        offsets = here.get(place.partition, range(0))
        first = max(bounds.start, offsets.start)
        if first >= min(bounds.stable_end, offsets.stop):
            continue
        originals, _ = await committed_records(source, place, first, SAMPLE_BYTES)
        if not originals or originals[0].offset >= offsets.stop:
            continue
        by_offset = {each.offset: each for each in originals}
        content = await _fetch(target, place.partition, originals[0].offset)
        for batch in iterate_batches(content):
            for record in () if batch.header.is_control else iterate_records(batch):
                if record.offset in by_offset:
                    return record == by_offset[record.offset]
    return None


async def _fetch(target: Target, partition: TopicPartition, offset: int) -> bytes:
    leaders = Leaders(target.admin)
    wanted = log_pb2.FetchPartition(
        topic=partition.topic, partition=partition.partition, offset=offset, max_bytes=SAMPLE_BYTES
    )

    async def fetch(address: Address) -> bytes:
        request = log_pb2.FetchRequest(partitions=[wanted])
        response = await leaders.session.call_at(address, lambda to: to.log.Fetch, request)
        (found,) = response.partitions
        if found.error.code:
            raise error_from_message(found.error)
        return bytes(found.batches)

    return await leaders.call(partition, fetch)
