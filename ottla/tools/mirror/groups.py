"""Copies the committed offsets of groups.

The coordinator rejects the commits of a mirror for a group that has moved, and for a promoted
topic. What remains to be ensured here is that no offset lies beyond the copy's end, and that a
running mirror does not replace the final offsets of a promotion with older ones. So it abandons
whatever it has not committed within :data:`FRESH_S` of reading it, and a promotion waits longer.
If a group has too many topics for that time, its offsets are read again for the remaining ones.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from typing import Final
from uuid import UUID

from ottla.client.group_offsets import OffsetAndMetadata
from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.tools.mirror.errors import MirrorError
from ottla.tools.mirror.source import Source
from ottla.tools.mirror.target import Copy, Target

FRESH_S: Final = 2.5

GROUPS_AT_ONCE: Final = 8

TOPICS_AT_ONCE: Final = 8
"""The number of topics for which one group's offsets are copied concurrently."""

RECOMMIT_MS: Final = 30_000
"""Unchanged offsets are committed again at this interval, since they can expire or be deleted."""

type Offsets = Mapping[TopicPartition, OffsetAndMetadata]


def selected(groups: Iterable[str], copies: Mapping[str, Copy]) -> list[str]:
    """Return the groups whose offsets are copied for any of the copies."""
    options = {copy.origin.options for copy in copies.values()}
    return sorted(group for group in groups if any(each.has_group(group) for each in options))


def by_copy(group: str, offsets: Offsets, copies: Mapping[str, Copy]) -> dict[str, Offsets]:
    """Sort a group's offsets by topic. In a stopped partition they may mean other records."""
    found: dict[str, dict[TopicPartition, OffsetAndMetadata]] = defaultdict(dict)
    for partition, committed in offsets.items():
        copy = copies.get(partition.topic)
        if copy is None or not copy.origin.options.has_group(group):
            continue
        if copy.origin.stop_of(partition.partition) is None:
            found[partition.topic][partition] = committed
    return dict(found)


def clamped(offsets: Offsets, ends: Mapping[TopicPartition, int]) -> Offsets:
    """Return the offsets of the partitions that have an end, but none beyond it."""
    return {
        partition: committed._replace(offset=min(committed.offset, ends[partition]))
        for partition, committed in offsets.items()
        if partition in ends
    }


class OffsetCopier:
    """Commits the offsets that have changed since its last pass."""

    def __init__(
        self,
        source: Source,
        target: Target,
        warn: Callable[[str], None],
        *,
        fresh_s: float | None = FRESH_S,
    ) -> None:
        self._warn = warn
        self._source = source
        self._target = target
        self._fresh_s = fresh_s
        self._committed: dict[tuple[str, UUID], Offsets] = {}
        """The offsets that were last committed for each group and copy."""
        self._cleared_ms = target.connections.now_ms()

    async def copy(self, copies: Mapping[str, Copy]) -> None:
        """Make one pass. Raises the first error after all other groups are done."""
        if (now_ms := self._target.connections.now_ms()) - self._cleared_ms > RECOMMIT_MS:
            self._committed, self._cleared_ms = {}, now_ms
        groups = await self._source.groups()
        ends: dict[TopicPartition, int] = {}
        errors: list[OttlaError] = []

        async def copy_group(group: str) -> None:
            try:
                await self._copy_group(group, copies, ends, is_stable=not groups[group])
            except OttlaError as error:
                errors.append(MirrorError(f"cannot copy the offsets of group {group}: {error}"))

        await for_each(selected(groups, copies), copy_group, at_once=GROUPS_AT_ONCE)
        if errors:
            raise errors[0]

    async def _copy_group(
        self,
        group: str,
        copies: Mapping[str, Copy],
        ends: dict[TopicPartition, int],
        *,
        is_stable: bool,
    ) -> None:
        """Raise the first error after all other topics are done."""
        outcomes: dict[str, OttlaError | None] = {}

        async def copy_topic(item: tuple[str, Offsets]) -> None:
            name, offsets = item
            try:
                await self._commit(group, copies[name], offsets, ends)
                outcomes[name] = None
            except OttlaError as error:
                outcomes[name] = error

        while True:
            done_count = len(outcomes)
            with suppress(TimeoutError):
                async with asyncio.timeout(self._fresh_s):
                    offsets = await self._source.offsets(group, is_stable=is_stable)
                    topics = by_copy(group, offsets, copies).items()
                    left = [each for each in topics if each[0] not in outcomes]
                    await for_each(left, copy_topic, at_once=TOPICS_AT_ONCE)
                    break
            if len(outcomes) == done_count:
                self._warn(
                    f"some offsets of group {group} could not be copied within {self._fresh_s} s, "
                    "and are retried; if that continues, check the brokers of both clusters"
                )
                break
        for error in filter(None, outcomes.values()):
            raise error

    async def _commit(
        self, group: str, copy: Copy, offsets: Offsets, ends: dict[TopicPartition, int]
    ) -> None:
        if self._committed.get((group, copy.topic_id)) == offsets:
            return
        if beyond := [each for each in offsets if offsets[each].offset > ends.get(each, -1)]:
            ends |= {each: its.stop for each, its in (await self._target.bounds(beyond)).items()}
        if wanted := clamped(offsets, ends):
            if not await self._target.commit(group, copy, wanted):
                self._warn(
                    f"group {group} has moved to this cluster, so it keeps its own offsets in "
                    f"{copy.name}"
                )
            else:  # A rejected commit is repeated, because the group's move can be undone.
                self._committed[group, copy.topic_id] = wanted
        if missing := [
            p for p in offsets.keys() - ends.keys() if p.partition < copy.partition_count
        ]:
            raise MirrorError(f"{min(missing)} is unavailable; check this cluster's brokers")
