"""Makes a group pass over one named record, for ``ottla group skip`` and the console.

See :mod:`ottla.model.skipped_records` for a record that is not the group's next one.
"""

from contextlib import aclosing
from typing import Final, NamedTuple
from uuid import UUID

from ottla.client.admin.admin import Admin
from ottla.client.admin.groups import GroupDescription
from ottla.client.admin.lags import GroupLag, PartitionLag, lag_of_group
from ottla.client.admin.letter_topic import read_records
from ottla.client.admin.logs import Count, Logs
from ottla.client.admin.resets import idle_group
from ottla.client.admin.transactions import blocking_text, find_blocking
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.common.record.records import Record
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import TopicPartition
from ottla.model.skipped_records import skip_metadata, skipped_in

_PROCEDURE: Final = (
    "make the application commit after each record, as with max.poll.records=1, run it until it "
    "fails at that record, and skip the record then"
)


class SkipPlan(NamedTuple):
    """The record that is skipped, and what is committed for that."""

    group: str
    topic_partition: TopicPartition
    topic_id: UUID
    record: Record
    before: Count
    """The records that the group processes first."""
    committed: OffsetAndMetadata | None
    new: OffsetAndMetadata

    @property
    def basis(self) -> object:
        """What a plan was made for. If another plan has a different basis, this one is outdated."""
        return self.group, self.topic_id, self.record.timestamp_ms, self.committed, self.new

    @property
    def place(self) -> str:
        """The record's name in a sentence."""
        return f"the record at offset {self.record.offset:,} of {self.topic_partition}"

    def effect(self) -> list[str]:
        """Return what happens when the group starts again, in sentences."""
        if not self.before.records:
            return [f"Group {self.group} will resume after {self.place}, and skip no other."]
        first = f"will process {self.before.text()} first, and then pass over {self.place}"
        others = (
            "Only consumers of ottla.client do that. Another client fails at the record again, and "
            f"loses nothing; in that case, {_PROCEDURE}."
        )
        return [f"Group {self.group} {first}.", others]


async def plan_skip(admin: Admin, group: str, partition: TopicPartition, offset: int) -> SkipPlan:
    """Plan to skip the record at ``offset``.

    Raises :exc:`NonEmptyGroupError`, and :exc:`InvalidRequestError` if the group cannot skip that
    record alone.
    """
    await idle_group(admin, group, "skipping a record")
    lag = await lag_of_group(admin, group)
    progress = await _progress_in(admin, lag, partition)
    committed = (await admin.group_offsets(group, [partition]))[partition]
    metadata = committed.metadata if committed else ""
    skipped = skipped_in(metadata)
    if offset < progress.next_offset:
        raise InvalidRequestError(
            f"group {group} is already past offset {offset} of {partition}, and resumes at offset "
            f"{progress.next_offset}; nothing was changed"
        )
    record = await _record_at(admin, partition, offset)
    logs = await Logs.of(admin, [partition.topic])
    counts = await logs.count({partition: range(progress.next_offset, offset)})
    logs.check()
    before = counts[partition]
    if not before.records:
        kept = skip_metadata(skipped, offset + 1) if skipped else metadata
        new = OffsetAndMetadata(offset + 1, None, kept)
    elif (offset, record.timestamp_ms) in skipped:
        raise InvalidRequestError(
            f"group {group} was already told to skip offset {offset} of {partition}; if it still "
            f"fails there, {_PROCEDURE}"
        )
    elif obstacle := _why_not_later(lag.group, "" if skipped else metadata):
        raise InvalidRequestError(
            f"group {group} has not committed {before.text()} before offset {offset} of "
            f"{partition}, and cannot pass over a later record, because {obstacle}. To lose none "
            f"of them, {_PROCEDURE}"
        )
    else:
        new = (committed or OffsetAndMetadata(progress.next_offset))._replace(
            metadata=skip_metadata(skipped | {(offset, record.timestamp_ms)}, progress.next_offset)
        )
    topic_id = logs.topic_ids[partition.topic]
    return SkipPlan(group, partition, topic_id, record, before, committed, new)


async def skip(admin: Admin, plan: SkipPlan) -> None:
    """Carry out a plan. Raises as ``alter_group_offsets``."""
    await admin.alter_group_offsets(plan.group, {plan.topic_partition: plan.new})


async def _progress_in(admin: Admin, lag: GroupLag, partition: TopicPartition) -> PartitionLag:
    group = lag.group.group_id
    found = next((each for each in lag.partitions if each.topic_partition == partition), None)
    if found is None:
        raise InvalidRequestError(
            f"group {group} does not read {partition}; 'ottla group lag' lists its partitions"
        )
    if found.error is not None:
        raise found.error
    if found.is_blocked:
        blocking = await find_blocking(admin, GroupLag(lag.group, [found]).awaited)
        raise InvalidRequestError(
            f"group {group} waits in {partition} for {blocking_text(blocking)}, so skipping a "
            "record would not help; let the producer end the transaction, or abort it"
        )
    return found


async def _record_at(admin: Admin, partition: TopicPartition, offset: int) -> Record:
    async with aclosing(read_records(admin, partition, offset, offset + 1)) as records:
        async for record in records:
            return record
    raise InvalidRequestError(
        f"{partition} has no committed record at offset {offset}; take the offset from the "
        "application's error"
    )


def _why_not_later(group: GroupDescription, own_metadata: str) -> str:
    if own_metadata:
        return "the application stores metadata with its offsets"
    is_of_kafka = group.type == "classic" and group.protocol_type
    return "its consumers are not those of ottla.client" if is_of_kafka else ""
