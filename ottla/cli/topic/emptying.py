"""The work of ``ottla topic empty``: how many records there are, a question, and they are gone."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ottla.cli.admin_call import with_admin
from ottla.cli.arguments import AtTime
from ottla.cli.cluster.reassignment_run import confirm
from ottla.cli.connection import Connection
from ottla.client.admin.admin import Admin
from ottla.client.offset_lookup import EARLIEST, LATEST
from ottla.model.ids import TopicPartition
from ottla.model.wording import counted


def empty_topics(
    connection: Connection, names: Sequence[str], *, before: AtTime | None, yes: bool
) -> None:
    """Show what would go, ask, and delete it."""
    found = with_admin(connection, lambda admin: plan(admin, names, before))
    counts = dict.fromkeys(names, 0)
    for partition, (start, end) in found.items():
        counts[partition.topic] += end - start
    total = sum(counts.values())
    if total:
        listed = ", ".join(f"{count:,} of {name}" for name, count in counts.items())
        confirm(f"Delete {total:,} records for good ({listed})?", yes=yes)
        ends = {partition: end for partition, (start, end) in found.items() if start < end}
        with_admin(connection, lambda admin: admin.delete_records(ends))
    for name, count in counts.items():
        print(f"deleted {counted(count, 'record')} of topic {name}")


async def plan(
    admin: Admin, names: Sequence[str], before: AtTime | None
) -> Mapping[TopicPartition, tuple[int, int]]:
    """Return the offsets to delete, from one up to the other."""
    partitions = [
        TopicPartition(topic.name, each.partition)
        for topic in await admin.describe_topics(names)
        for each in topic.partitions
    ]
    starts = await admin.list_offsets(dict.fromkeys(partitions, EARLIEST))
    ends = {
        each: found.offset
        for each, found in (await admin.list_offsets(dict.fromkeys(partitions, LATEST))).items()
    }
    if before is not None:
        later = await admin.list_offsets(dict.fromkeys(partitions, before.timestamp_ms))
        ends |= {each: found.offset for each, found in later.items() if found.offset >= 0}
    return {
        each: (starts[each].offset, max(ends[each], starts[each].offset)) for each in partitions
    }
