"""The work of ``ottla group lag``: what groups have committed beside what there is.

The lag is how many records are there that the group has not committed. Where it reads and has never
committed, these are all: lags should show a group that is stuck at its first record. Records that
retention has taken away do not count.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import NamedTuple

from ottla.cli.admin_call import with_admin
from ottla.cli.connection import Connection
from ottla.cli.group.run import existing
from ottla.cli.output import print_json, print_table
from ottla.client.admin.admin import Admin
from ottla.client.admin.groups import GroupDescription
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.client.offset_lookup import EARLIEST, LATEST
from ottla.model.ages import age_seconds
from ottla.model.errors import GroupIdNotFoundError, InvalidRequestError
from ottla.model.ids import TopicPartition


class PartitionLag(NamedTuple):
    """One partition of one group; the field names are the columns."""

    group: str
    topic: str
    partition: int
    committed: int | None
    """``None``: the group reads the partition and has committed nothing yet."""
    end: int | None
    """``None``: the partition is gone."""
    lag: int | None
    """Records that are there and not committed; ``None``: the partition is gone."""
    member: str
    seconds: int | None
    """How old the oldest record is that is not committed; ``None``: not known."""


def of_groups(connection: Connection, names: Sequence[str], *, as_json: bool) -> None:
    """Show every partition of some groups."""
    lags = with_admin(connection, lambda admin: lags_of_groups(admin, names))
    if as_json:
        print_json([lag._asdict() for lag in lags])
        return
    print_table(
        PartitionLag._fields, [["-" if cell is None else cell for cell in lag] for lag in lags]
    )


def of_all(connection: Connection, *, as_json: bool) -> None:
    """Show the sum of each group."""
    columns = ("group", "state", "partitions", "lag")
    rows = with_admin(connection, lags_of_all)
    if as_json:
        print_json([dict(zip(columns, row, strict=True)) for row in rows])
    else:
        print_table(columns, rows)


async def lags_of_groups(admin: Admin, names: Sequence[str]) -> list[PartitionLag]:
    """Return how far groups are in all that they have committed or are reading.

    Raises :exc:`GroupIdNotFoundError`.
    """
    return [
        lag
        for lags in (await _lags(admin, names)).values()
        for lag in await _with_seconds(admin, lags)
    ]


async def lags_of_all(admin: Admin) -> list[tuple[str, str, int, int]]:
    """Return name, state, number of partitions and lag of every group."""
    states = {listing.group_id: listing.state for listing in await admin.list_groups()}
    found = await _lags(admin, list(states), is_strict=False)
    return [
        (name, states[name], len(lags), sum(lag.lag or 0 for lag in lags))
        for name, lags in found.items()
    ]


async def _lags(
    admin: Admin, names: Sequence[str], *, is_strict: bool = True
) -> dict[str, list[PartitionLag]]:
    """Return the lags of several groups; unless ``is_strict``, of those that there are."""
    readers: dict[str, dict[TopicPartition, str]] = {}
    committed: dict[str, dict[TopicPartition, OffsetAndMetadata | None]] = {}
    for name in names:
        try:
            readers[name] = _readers(await admin.describe_group(name))
            committed[name] = await admin.group_offsets(name)
        except GroupIdNotFoundError:
            if is_strict:
                raise
            readers.pop(name, None)  # it has gone since
    partitions = {name: sorted({*committed[name], *readers[name]}) for name in readers}
    # Asked once for all groups, which may read the same topics.
    there = await existing(admin, sorted({each for found in partitions.values() for each in found}))
    starts = await admin.list_offsets(dict.fromkeys(there, EARLIEST)) if there else {}
    ends = await admin.list_offsets(dict.fromkeys(there, LATEST)) if there else {}
    logs = {each: range(starts[each].offset, ends[each].offset) for each in there}
    return {
        name: [
            _lag(name, partition, committed[name].get(partition), logs.get(partition), its)
            for partition in partitions[name]
        ]
        for name, its in readers.items()
    }


async def _with_seconds(admin: Admin, lags: Sequence[PartitionLag]) -> list[PartitionLag]:
    """Add how old the first record is that each group has not committed, one group's lags."""
    behind = {
        TopicPartition(lag.topic, lag.partition): lag.committed or 0 for lag in lags if lag.lag
    }
    try:
        written = await admin.times_written(behind) if behind else {}
    except InvalidRequestError:  # brokers of an older version do not say
        return list(lags)
    now_ms = time.time() * 1000
    return [
        lag
        if lag.lag is None
        else lag._replace(
            seconds=age_seconds(
                written.get(TopicPartition(lag.topic, lag.partition)), now_ms=now_ms
            )
        )
        for lag in lags
    ]


def _lag(
    group: str,
    partition: TopicPartition,
    committed: OffsetAndMetadata | None,
    log: range | None,
    readers: dict[TopicPartition, str],
) -> PartitionLag:
    offset = None if committed is None else committed.offset
    return PartitionLag(
        group,
        partition.topic,
        partition.partition,
        offset,
        None if log is None else log.stop,
        None if log is None else log.stop - min(max(offset or 0, log.start), log.stop),
        readers.get(partition, "-"),
        None,
    )


def _readers(group: GroupDescription) -> dict[TopicPartition, str]:
    return {
        partition: member.instance_id or member.client_id or member.member_id
        for member in group.members
        for partition in member.assignment
    }
