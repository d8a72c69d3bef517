"""Consumer lag, for ``ottla group lag``, ``ottla doctor`` and the console.

The lag of a partition is the number of records from the committed offset on, as its leader counts
them; ``/metrics`` uses the same count. It covers every partition of the group's topics, which
its coordinator names (``ottla.coordinator.group_topics``). Where the group has never committed, all
records count, because it may be stuck at the first one.

A group or a partition that is unavailable affects only its own row.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from ottla.client.admin.admin import Admin
from ottla.client.admin.groups import GroupDescription, GroupMemberDescription
from ottla.client.admin.logs import Logs
from ottla.client.admin.session import session_of
from ottla.client.admin.transactions import Awaited
from ottla.client.group_offsets import OffsetState, offset_states
from ottla.common.runtime.bounded_map import for_each
from ottla.model.ages import age_seconds
from ottla.model.errors import GroupIdNotFoundError, OttlaError, RequestTimedOutError
from ottla.model.ids import TopicPartition
from ottla.model.missed_records import Loss

CONSUMER_GROUP_TYPES: Final = ("classic", "consumer")
"""The types of group that commit offsets, and so have a lag here."""

GROUPS_AT_ONCE: Final = 16

COORDINATOR_TIMEOUT_S: Final = 5.0
"""A coordinator that takes longer is unavailable."""

PENDING_MS: Final = 2_000
"""A running application that uses transactions has pending offsets for moments all the time."""


class PartitionLag(NamedTuple):
    """A group's progress in one partition."""

    topic_partition: TopicPartition
    committed: int | None
    """``None``: the group has not committed here."""
    member: GroupMemberDescription | None
    offsets: range | None = None
    """From the log start to the high watermark; ``None``: unavailable or deleted."""
    records: int | None = None
    """The lag; ``None``: the partition is unavailable or deleted."""
    is_exact: bool = True
    oldest_ms: int | None = None
    """The timestamp of the first record that the group has not committed."""
    oldest_offset: int | None = None
    error: OttlaError | None = None
    """Why the partition is unavailable; ``None`` also if it was deleted."""
    loss: Loss = Loss()
    is_at_transaction: bool = False
    """The next record begins an open transaction, for which ``read_committed`` consumers wait."""
    pending_producer_id: int | None = None
    """Of an open transaction with an offset for this partition, for which consumers wait."""

    @property
    def is_blocked(self) -> bool:
        """Whether the group waits for a transaction here."""
        return self.is_at_transaction or self.pending_producer_id is not None

    @property
    def missed(self) -> int:
        """How many records were deleted before the group read them, at most."""
        return self.loss.missed(self.committed, 0 if self.offsets is None else self.offsets.start)

    @property
    def next_offset(self) -> int:
        """The offset at which the group resumes."""
        return max(self.committed or 0, 0 if self.offsets is None else self.offsets.start)

    def seconds(self, now_ms: float) -> int | None:
        """Return how far the group is behind in time; ``None`` if that is unknown."""
        if self.records is None or (self.records and self.oldest_ms is None):
            return None
        return age_seconds(self.oldest_ms, now_ms=now_ms)


class GroupLag(NamedTuple):
    """A group with its progress in every partition that it reads or has committed for."""

    group: GroupDescription
    partitions: Sequence[PartitionLag]

    @property
    def records(self) -> int | None:
        """The lag of the partitions that were measured; ``None`` if none could be."""
        known = [each.records for each in self.partitions if each.records is not None]
        return sum(known) if known or self.is_complete else None

    @property
    def is_complete(self) -> bool:
        """Whether no partition is unavailable, or hidden from the user."""
        return not (self.unavailable or self.group.has_hidden_topics)

    @property
    def blocked(self) -> list[TopicPartition]:
        """The partitions in which the group waits for an open transaction."""
        return [each.topic_partition for each in self.partitions if each.is_blocked]

    @property
    def awaited(self) -> list[Awaited]:
        """What identifies the transactions for which the group waits."""
        reached = [each.topic_partition for each in self.partitions if each.is_at_transaction]
        pending = (each.pending_producer_id for each in self.partitions)
        return [*reached, *(each for each in pending if each is not None)]

    @property
    def is_exact(self) -> bool:
        """Whether no partition's lag is only an upper bound."""
        return all(each.is_exact for each in self.partitions)

    @property
    def missed(self) -> dict[TopicPartition, int]:
        """The partitions in which the group has missed records, with the upper bounds."""
        return {each.topic_partition: each.missed for each in self.partitions if each.missed}

    @property
    def unavailable(self) -> list[PartitionLag]:
        """The partitions that exist but could not be measured."""
        return [each for each in self.partitions if each.error is not None]

    @property
    def oldest(self) -> PartitionLag | None:
        """The partition whose next record has waited longest; ``None`` without lag."""
        waiting = [each for each in self.partitions if each.records]
        return min(
            waiting, key=lambda one: (one.oldest_ms is None, one.oldest_ms or 0), default=None
        )

    def seconds(self, now_ms: float) -> int | None:
        """Return the age of the oldest uncommitted record; ``None`` if that is unknown."""
        if (oldest := self.oldest) is not None:
            return oldest.seconds(now_ms)
        return None if self.records is None else 0


class _Progress(NamedTuple):
    group: GroupDescription
    committed: Mapping[TopicPartition, OffsetState]
    awaited_producers: Mapping[TopicPartition, int]

    @property
    def topics(self) -> set[str]:
        return topics_of(self.group, self.committed)


def topics_of(group: GroupDescription, committed: Iterable[TopicPartition]) -> set[str]:
    """Return the topics that a group reads, also if its coordinator is too old to name them."""
    assigned = (each for member in group.members for each in member.assignment)
    named = {each.topic for each in (*committed, *assigned)}
    return named.union(group.topics, *(member.topics for member in group.members))


async def lag_of_group(admin: Admin, name: str) -> GroupLag:
    """Return the lag of one group. Raises :exc:`GroupIdNotFoundError` and other errors of it."""
    found = (await lags_of_groups(admin, [name], timeout_s=None))[name]
    if isinstance(found, OttlaError):
        raise found
    return found


async def lags_of_groups(
    admin: Admin,
    names: Sequence[str],
    *,
    timeout_s: float | None = COORDINATOR_TIMEOUT_S,
) -> dict[str, GroupLag | OttlaError]:
    """Return the lag of each group, or its error."""
    session = session_of(admin)

    async def progress_of(name: str) -> _Progress | OttlaError:
        coordinator = session.group_coordinator(name)
        try:
            async with asyncio.timeout(timeout_s):
                group, offsets = (
                    await admin.describe_group(name),
                    await offset_states(coordinator),
                )
        except TimeoutError:
            return RequestTimedOutError(f"the coordinator of group {name} does not respond")
        except OttlaError as error:
            return error
        if group.type not in CONSUMER_GROUP_TYPES:
            return GroupIdNotFoundError(
                f"group {name} is a {group.type} group, which has no committed offsets; see "
                "its backlog with 'ottla queue list'"
            )
        return _Progress(group, offsets, await _awaited_producers(admin, group, offsets))

    found = await for_each(names, progress_of, at_once=GROUPS_AT_ONCE)
    topics = {each for one in found if isinstance(one, _Progress) for each in one.topics}
    logs = await Logs.of(admin, topics)
    bounds = await logs.bounds(each for name in sorted(topics) for each in logs.partitions(name))

    async def measured(progress: _Progress | OttlaError) -> GroupLag | OttlaError:
        if isinstance(progress, OttlaError):
            return progress
        return await _measure(progress, logs, bounds)

    return dict(zip(names, await for_each(found, measured, at_once=GROUPS_AT_ONCE), strict=True))


async def _awaited_producers(
    admin: Admin, group: GroupDescription, offsets: Mapping[TopicPartition, OffsetState]
) -> dict[TopicPartition, int]:
    pending = {
        each: state.pending_producer_id
        for each, state in offsets.items()
        if state.pending_producer_id is not None
    }
    if not (pending and group.members):
        return pending
    before_ms = await session_of(admin).metadata.brokers_time_ms() - PENDING_MS
    return {
        each: its for each, its in pending.items() if offsets[each].pending_since_ms < before_ms
    }


async def _measure(
    progress: _Progress, logs: Logs, bounds: Mapping[TopicPartition, range]
) -> GroupLag:
    group, committed, awaited_producers = progress
    members = {each: member for member in group.members for each in member.assignment}
    partitions = {*committed, *members}.union(*map(logs.partitions, progress.topics))
    rows = [
        PartitionLag(
            each,
            state.committed,
            members.get(each),
            bounds.get(each),
            loss=state.loss,
            pending_producer_id=awaited_producers.get(each),
        )
        for each in sorted(partitions)
        for state in [committed.get(each, OffsetState())]
    ]
    counts = await logs.count(
        {
            row.topic_partition: range(row.next_offset, row.offsets.stop)
            for row in rows
            if row.offsets is not None
        }
    )
    stable = await logs.stable_ends(each for each, count in counts.items() if count.records)
    return GroupLag(
        group,
        [
            row._replace(error=logs.errors.get(row.topic_partition))
            if (count := counts.get(row.topic_partition)) is None
            else row._replace(
                records=count.records,
                is_exact=count.is_exact,
                oldest_ms=count.first_timestamp_ms,
                oldest_offset=count.first_offset,
                is_at_transaction=row.next_offset
                <= stable.get(row.topic_partition, -1)
                <= (count.first_offset or 0),
            )
            for row in rows
        ],
    )
