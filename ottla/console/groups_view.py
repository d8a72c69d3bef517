"""What the pages show of consumer groups: who reads what, and how far behind it is."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from itertools import islice
from typing import Final, NamedTuple

from ottla.client.admin.admin import Admin
from ottla.client.admin.groups import GroupDescription, GroupListing
from ottla.client.offset_lookup import LATEST
from ottla.console.log_reader import LogReader
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition

TIMES_MAX: Final = 500
"""Each is read from the log, where the group goes on."""

AT_ONCE: Final = 16
"""Groups whose offsets are asked for at the same time."""


class GroupRow(NamedTuple):
    """A group in a list."""

    listing: GroupListing
    lag: int | None
    """``None``: its coordinator or a leader does not answer."""


class PartitionLag(NamedTuple):
    """A partition that a group reads."""

    topic_partition: TopicPartition
    committed: int
    end: int | None
    """``None``: no broker leads it."""
    member: str
    """Its client id and address; empty: no member has it."""
    written_at_ms: int | None = None
    """When the next record to be read was written; ``None``: there is none, or no answer."""

    @property
    def lag(self) -> int | None:
        """Return how many records are left."""
        return None if self.end is None else max(0, self.end - self.committed)


def total_lag(lags: Sequence[PartitionLag]) -> int | None:
    """Return how many records are left in all; ``None``: that is not known of every partition."""
    known = [each.lag for each in lags if each.lag is not None]
    return sum(known) if len(known) == len(lags) else None


async def group_rows(admin: Admin, listings: Sequence[GroupListing]) -> list[GroupRow]:
    """Return some groups with the sum of their lags."""
    places = asyncio.Semaphore(AT_ONCE)

    async def row(listing: GroupListing) -> GroupRow:
        async with places:
            try:
                lags = await lags_of(admin, listing.group_id, ())
            except OttlaError:
                return GroupRow(listing, None)
        return GroupRow(listing, total_lag(lags))

    return list(await asyncio.gather(*map(row, listings)))


async def group_of(admin: LogReader, group_id: str) -> tuple[GroupDescription, list[PartitionLag]]:
    """Return a group with its lags; raises :exc:`GroupIdNotFoundError`."""
    group = await admin.describe_group(group_id)
    members = [
        (topic_partition, f"{member.client_id} {member.client_host}".strip())
        for member in group.members
        for topic_partition in member.assignment
    ]
    return group, await _with_times(admin, await lags_of(admin, group_id, members))


async def _with_times(admin: LogReader, lags: Sequence[PartitionLag]) -> list[PartitionLag]:
    waiting = {each.topic_partition: each.committed for each in lags if each.lag}
    try:
        times = await admin.times_written(dict(islice(waiting.items(), TIMES_MAX)))
    except OttlaError:  # a partition without a leader
        times = {}
    return [each._replace(written_at_ms=times.get(each.topic_partition)) for each in lags]


async def lags_of(
    admin: Admin, group_id: str, members: Iterable[tuple[TopicPartition, str]]
) -> list[PartitionLag]:
    """Return what a group has committed, beside the ends of the partitions."""
    committed = {
        each: found.offset
        for each, found in (await admin.group_offsets(group_id)).items()
        if found is not None
    }
    try:
        found_ends = await admin.list_offsets(dict.fromkeys(committed, LATEST))
        ends = {each: end.offset for each, end in found_ends.items()}
    except OttlaError:  # a deleted topic, or one without a leader
        ends = {}
    reader = dict(members)
    return [
        PartitionLag(each, committed[each], ends.get(each), reader.get(each, ""))
        for each in sorted(committed)
    ]
