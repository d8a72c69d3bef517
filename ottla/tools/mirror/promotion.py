"""Makes copies writable, if nothing would be lost.

It drains with a mirror of its own, and then requires that the source stands still for
:data:`STANDSTILL_S`. Only the last step, one change of each topic's settings, is irreversible, so
an interrupted promotion can be repeated. It cannot lock the source: a producer that was silent for
those seconds can still write there. One more look afterwards shows if it already has.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct

from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.tools.mirror.errors import MirrorError
from ottla.tools.mirror.following import Follower
from ottla.tools.mirror.group_status import GroupState, GroupStatus, undoing
from ottla.tools.mirror.groups import FRESH_S, GROUPS_AT_ONCE, clamped
from ottla.tools.mirror.running import Mirror
from ottla.tools.mirror.settings import Selection
from ottla.tools.mirror.source import Source
from ottla.tools.mirror.status import TopicStatus
from ottla.tools.mirror.survey import Survey, survey
from ottla.tools.mirror.target import Copy, Target

STANDSTILL_S: Final = FRESH_S + 0.5

STALLED_S: Final = 30.0
"""Draining ends when nothing has been copied for this long."""

_POLL_S: Final = 0.1


class Promotion(Struct, frozen=True, kw_only=True):
    """The outcome. If there are blockers and no force, no topic was promoted."""

    promoted: Sequence[TopicStatus] = ()
    blockers: Sequence[str] = ()
    losses: Sequence[str] = ()
    notes: Sequence[str] = ()
    """Notes on what else is not copied. They block nothing."""


async def promote(
    target: Target,
    source: Source,
    copies: Sequence[Copy],
    *,
    warn: Callable[[str], None],
    others: Sequence[str] | None = (),
    force: bool = False,
    standstill_s: float = STANDSTILL_S,
    copy_schemas: Callable[[], Awaitable[None]] | None = None,
    advance: Callable[[int, int], None] = lambda _records, _size_bytes: None,
) -> Promotion:
    """Promote copies of one source together. For ``others``, see :func:`survey`."""
    earlier = found = await survey(target, source, copies, others=others)
    # Only topics that the source still has are followed, so none is created or taken over.
    names = [t.copy.name for t in found.topics if any(p.source for p in t.partitions)]
    selection = Selection([re.compile(re.escape(name)) for name in names])
    mirror = Mirror(target, source, selection, options=None, warn=warn, advance=advance)
    failures: list[str] = []
    if names:
        async with asyncio.TaskGroup() as tasks:
            copying = tasks.create_task(mirror.run())
            await _drain(mirror.follower, found)
            await asyncio.sleep(standstill_s)
            copying.cancel()
        # The source has stood still if a second survey finds the ends of the first.
        found = await survey(target, source, copies, others=others)
    topics = found.topics
    blockers = found.blockers(earlier)
    if blockers and not force:
        return Promotion(blockers=blockers, notes=found.notes)

    async def copy_offsets() -> None:
        await _copy_offsets(target, topics)

    last_steps = (copy_schemas, copy_offsets, mirror.follower.move_starts) if names else ()
    for step in filter(None, last_steps):
        try:
            await step()
        except OttlaError as error:
            if not force:
                raise MirrorError(f"no topic was promoted: {error}") from error
            failures.append(str(error))
    for each in topics:
        followed = mirror.follower.topics.get(each.copy.name)
        settings = followed.settings.at_promotion if followed and followed.settings else {}
        await target.promote(each.copy.name, settings)
    losses = [f"{each.copy.name}: {text}" for each in topics for text in each.losses()]
    late = await _late_writes(source, topics) if names else []
    losses += [*failures, *late]
    return Promotion(promoted=topics, blockers=blockers, losses=losses, notes=found.notes)


async def _copy_offsets(target: Target, topics: Sequence[TopicStatus]) -> None:
    """Commit the offsets that were judged. Raises the first error after all groups are done."""
    errors: list[str] = []

    async def commit(item: tuple[TopicStatus, str, GroupStatus]) -> None:
        topic, name, group = item
        # In a stopped partition, the source's offsets may mean other records.
        ends = {
            each.partition: each.copied_end
            for each in topic.partitions
            if each.copied_end is not None and each.stop is None
        }
        wanted = clamped(group.offsets, ends)
        try:
            is_rejected = bool(wanted) and not await target.commit(name, topic.copy, wanted)
        except OttlaError as error:
            errors.append(f"cannot copy the offsets of group {name}: {error}")
            return
        # A group that is already as far here has no use for the offsets.
        if is_rejected and any(group.here.get(p, -1) < its.offset for p, its in wanted.items()):
            errors.append(
                f"group {name} began to read {topic.copy.name} in this cluster before its last "
                f"offsets were copied; {undoing(name, topic.copy.name)}"
            )

    items = [
        (topic, name, group)
        for topic in topics
        for name, group in topic.groups.items()
        if group.is_selected and group.state is not GroupState.MOVED
    ]
    await for_each(items, commit, at_once=GROUPS_AT_ONCE)
    if errors:
        raise MirrorError(errors[0])


async def _drain(follower: Follower, found: Survey) -> None:
    """Wait until the copies reach the stable ends that were ``found``, or stop growing."""
    goals = {
        each.partition: each.source.stable_end
        for topic in found.topics
        for each in topic.partitions
        if each.source is not None and each.stop is None
    }
    loop = asyncio.get_running_loop()
    last_missing, last_progress_s = None, loop.time()
    while loop.time() - last_progress_s < STALLED_S:
        missing = sum(_missing(follower, partition, goal) for partition, goal in goals.items())
        if not missing:
            return
        if last_missing is None or missing < last_missing:
            last_missing, last_progress_s = missing, loop.time()
        await asyncio.sleep(_POLL_S)


def _missing(follower: Follower, partition: TopicPartition, goal: int) -> int:
    """Count offsets, and one more while the partition has not been checked against the source."""
    if cursor := follower.copier.cursors.get(partition):
        return max(0, goal - cursor.copied_end)
    topic = follower.topics.get(partition.topic)
    return 0 if topic and topic.copy.origin.stop_of(partition.partition) else goal + 1


async def _late_writes(source: Source, topics: Sequence[TopicStatus]) -> list[str]:
    ends = {p.partition: p.source.end for t in topics for p in t.partitions if p.source}
    with suppress(OttlaError):
        cluster = await source.describe()
        places = [p for t in cluster.topics.values() for p in t.places if p.partition in ends]
        return [
            f"{place.partition}: the source got more records during the promotion, from offset "
            f"{ends[place.partition]}; stop its producers, and send those records again"
            for place, bounds in (await source.bounds(places)).items()
            if not isinstance(bounds, OttlaError) and bounds.end > ends[place.partition]
        ]
    return []
