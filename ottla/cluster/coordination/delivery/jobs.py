"""Lists, cancels and purges the unfinished records of a share group while its members work.

A cancelled record is finished, as if it had been accepted. Locked records are never changed.
"""

from collections.abc import Sequence
from typing import Final

from ottla.cluster.api.services import FirstFrom, OffsetToFind
from ottla.cluster.coordination.delivery.description import verify
from ottla.cluster.coordination.delivery.partition import Member, SharePartition
from ottla.coordinator.delivery.machine import DeliveryMachine
from ottla.model.errors import FencedStateEpochError, LeaderNotAvailableError, OttlaError
from ottla.model.ids import Offset
from ottla.model.jobs import DeliveryState, JobAction, JobRange

_START_CALLS_MAX: Final = 5
"""Calls to the coordinator that find a reset, read the state, and store the first offset."""


class _Operator(Member):
    """Starts a group in a partition as a session would, but never asks for records."""

    __slots__ = ()

    def lose(self, partition: SharePartition, error: OttlaError) -> None:
        """Its request gets the same error from the stored state."""


async def list_jobs(
    partition: SharePartition, state: DeliveryState, first: int, limit: int
) -> list[JobRange]:
    """Return the ranges in a state. Those of waiting jobs may have offsets without records."""
    if (error := await verify(partition)) is not None:
        raise error
    machine, clock = partition.state.machine, partition.group.context.clock
    first, ranges = max(first, partition.hosted.start_offset), []
    if machine is None:
        fresh_offset: int = await partition.state.initial_offset()
    else:
        fresh_offset = machine.fresh_offset
        ranges = machine.ranges(state, first, limit, wall_ahead_ms=clock.wall_ms() - clock.now_ms())
    fresh = JobRange(max(first, fresh_offset), partition.committed_end())
    if state is DeliveryState.WAITING and fresh.first_offset < fresh.end_offset:
        ranges.append(fresh)
    return ranges[:limit]


async def change_jobs(
    partition: SharePartition,
    action: JobAction,
    offsets: Sequence[int],
    kept_from: int | None = None,
) -> int:
    """Return the number of changed records, once the coordinator has stored the change."""
    machine = await _started(partition)
    end_offset = partition.deliverable_end()
    if end_offset is None:
        raise LeaderNotAvailableError(
            f"the leader of {partition.topic_partition} cannot deliver records yet; retry"
        )
    machine.delete_before(partition.hosted.start_offset)
    fresh = range(0)
    if action is JobAction.PURGE:
        end_offset = max(end_offset, machine.fresh_offset)
        if kept_from is not None:
            end_offset = max(machine.start_offset, min(end_offset, kept_from))
        fresh = range(machine.fresh_offset, end_offset)
        count = machine.skip(machine.start_offset, end_offset) - len(fresh)
    elif action is JobAction.CANCEL:
        count = machine.cancel([offset for offset in offsets if offset < end_offset])
    else:
        count = sum(map(machine.end_backoff, offsets))
    partition.changed()
    await partition.state.wait_stored()
    return count + await _count_records(partition, fresh)


async def _started(partition: SharePartition) -> DeliveryMachine:
    """Return the verified state, starting the group here if no member has done so."""
    operator = _Operator()
    partition.attach(operator)
    try:
        for _ in range(_START_CALLS_MAX):
            try:
                await partition.state.wait_stored()
            except FencedStateEpochError:
                continue
            if partition.state.machine is not None and partition.state.is_current:
                return partition.state.machine
    finally:
        partition.detach(operator, counts_as_attempt=False)
    raise LeaderNotAvailableError(f"the state of {partition.topic_partition} is loading; retry")


async def _count_records(partition: SharePartition, offsets: range) -> int:
    """Leave out transaction markers and aborted records, unless the log is unavailable by now."""
    if not offsets:
        return 0
    committed = partition.group.settings.read_committed
    position = FirstFrom(Offset(offsets.start), Offset(offsets.stop), not committed)
    query = OffsetToFind(partition.topic_partition, position, read_committed=committed)
    (found,) = await partition.group.context.offsets.list_offsets([query])
    return len(offsets) if isinstance(found, OttlaError) else found.records or 0
