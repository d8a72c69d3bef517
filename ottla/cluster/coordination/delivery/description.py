"""Counts the unfinished records of share groups, for operators and for metrics."""

import asyncio
from bisect import insort
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from ottla.cluster.api.services import FirstFrom, OffsetFound, OffsetToFind
from ottla.cluster.api.share import DeliveryDescription
from ottla.cluster.coordination.coordinator.lag_selection import TROUBLE_AGE_S
from ottla.cluster.coordination.delivery.context import DeliveryContext
from ottla.cluster.coordination.delivery.partition import SharePartition
from ottla.cluster.replicas.partitions.lag_meter import LagMeter, Position
from ottla.common.metrics.samples import DeliverySample, SharePartitionSample
from ottla.common.runtime.scheduler import paced
from ottla.model.errors import FencedStateEpochError, GroupIdNotFoundError, OttlaError, Result
from ottla.model.ids import Offset
from ottla.model.share_delivery import AcknowledgeType

SHARE_PARTITION_SERIES_MAX: Final = 1_000
"""Pairs of share group and partition that one broker names in ``/metrics``; each has 16 series."""

SHARE_SERIES_ID_MAX: Final = 255
"""The longest group id in ``/metrics``, because every series repeats it."""


async def describe_partitions(
    partitions: Sequence[Result[SharePartition]], context: DeliveryContext
) -> list[Result[DeliveryDescription]]:
    """Verify the state of all partitions with one call to the coordinator, and describe each."""
    loaded = [each for each in partitions if isinstance(each, SharePartition)]
    errors = dict(zip(loaded, await asyncio.gather(*map(verify, loaded)), strict=True))
    results: list[Result[DeliveryDescription]] = []
    for each in partitions:
        if isinstance(each, OttlaError):
            results.append(each)
            continue
        try:
            results.append(errors[each] or await _describe(each, context))
        except OttlaError as error:
            results.append(error)
    return results


async def verify(partition: SharePartition) -> OttlaError | None:
    """Return why the state, if the group has any, is not known to be current."""
    partition.used_at_ms = partition.group.context.clock.now_ms()
    try:
        try:
            await partition.state.wait_stored()
        except FencedStateEpochError:
            await partition.state.wait_stored()  # This time it is read.
    except GroupIdNotFoundError:
        return None  # No member has joined yet.
    except OttlaError as error:
        return error
    return None


async def _describe(partition: SharePartition, context: DeliveryContext) -> DeliveryDescription:
    async def find(position: FirstFrom) -> OffsetFound:
        committed = partition.group.settings.read_committed
        query = OffsetToFind(partition.topic_partition, position, read_committed=committed)
        (found,) = await context.offsets.list_offsets([query])
        if isinstance(found, OttlaError):
            raise found
        return found

    async def count_from(offset: int) -> OffsetFound:
        first = max(Offset(offset), partition.hosted.start_offset)
        with_aborted = not partition.group.settings.read_committed
        return await find(FirstFrom(first, end_offset, with_aborted))

    machine, end_offset = partition.state.machine, partition.committed_end()
    if machine is None:
        start_offset = await partition.state.initial_offset()
        fresh = await count_from(start_offset)
        return DeliveryDescription(
            start_offset=start_offset,
            waiting=fresh.records or 0,
            oldest_timestamp_ms=fresh.timestamp_ms,
            blocked=await _blocked(partition, max(start_offset, end_offset), context),
            end_offset=end_offset,
        )
    start, fresh_offset, ready = machine.start_offset, machine.fresh_offset, machine.ready_records
    counts = machine.locked_records, machine.retrying_records, machine.archiving_records
    dead, error = machine.dead_records, partition.dead_letters.error
    oldest = fresh = await count_from(fresh_offset)
    if start < fresh_offset:
        oldest = await find(FirstFrom(max(Offset(start), partition.hosted.start_offset)))
    return DeliveryDescription(
        start_offset=start,
        waiting=ready + (fresh.records or 0),
        locked=counts[0],
        retrying=counts[1],
        archiving=counts[2],
        archiving_error=error,
        dead=dead,
        oldest_timestamp_ms=oldest.timestamp_ms,
        blocked=await _blocked(partition, max(fresh_offset, end_offset), context),
        end_offset=end_offset,
    )


async def _blocked(partition: SharePartition, first: int, context: DeliveryContext) -> int:
    """Count the records from ``first`` on that only an open transaction keeps from the group."""
    end_offset = partition.hosted.high_watermark
    if first >= end_offset or partition.committed_end() == end_offset:
        return 0
    position = FirstFrom(Offset(first), end_offset, without_open=True)
    (found,) = await context.offsets.list_offsets(
        [OffsetToFind(partition.topic_partition, position)]
    )
    if isinstance(found, OttlaError):
        raise found
    return found.records or 0


async def sample_delivery(
    partitions: Sequence[SharePartition],
    meter: LagMeter,
    *,
    sessions: int,
    unloaded: int = 0,
    series_max: int = SHARE_PARTITION_SERIES_MAX,
) -> DeliverySample:
    """Return the metrics of the loaded state, without a call to any coordinator.

    Of too many partitions, the healthy ones are omitted first. ``unloaded`` counts the partitions
    of queues that have no state here.
    """
    positions: dict[SharePartition, tuple[Position, Position]] = {}
    async for partition in paced(partitions):
        with suppress(OttlaError):  # A new leader does not know its high watermark yet.
            if (offsets := await _start_and_fresh(partition)) is not None:
                key = partition.hosted.topic_id, partition.topic_partition.partition
                positions[partition] = Position(*key, offsets[0]), Position(*key, offsets[1])
    lags = await meter.measure(list({each: None for pair in positions.values() for each in pair}))
    samples = [
        _sample(partition, lags[fresh].records, lags[start].seconds)
        async for partition, (start, fresh) in paced(positions.items())
        if start in lags and fresh in lags and partition.ended_by is None
    ]
    shown: list[SharePartitionSample] = []
    async for sample in paced(samples):
        if len(sample.group) <= SHARE_SERIES_ID_MAX:
            insort(shown, sample, key=_precedence)
            del shown[series_max:]
    visible = sum(each.oldest_age_seconds is not None and any(_troubles(each)) for each in shown)
    healthy = sum([_is_healthy(each) async for each in paced(samples)])
    loaded = sum([each.ended_by is None async for each in paced(partitions)])
    return DeliverySample(
        sessions,
        shown,
        left_out=unloaded + len(partitions) - len(shown),
        unchecked=unloaded + max(0, loaded - healthy - visible),
    )


def _troubles(sample: SharePartitionSample) -> tuple[bool, bool, bool]:
    """Return whether it has each of the causes of alerts, the most urgent first."""
    return (
        sample.records["archiving"] > 0,
        (sample.oldest_age_seconds or 0) > TROUBLE_AGE_S,
        sample.deleted_records > 0 or sample.dead_letters > 0,
    )


def _is_healthy(sample: SharePartitionSample) -> bool:
    return sample.oldest_age_seconds is not None and not any(_troubles(sample))


def _precedence(sample: SharePartitionSample) -> tuple[bool, int, bool, str, str, int]:
    """Healthy partitions have the same order in each scrape, so that series do not come and go."""
    is_stuck, is_old, has_failures = _troubles(sample)
    age_s = (sample.oldest_age_seconds or 0) if is_old else 0
    return not is_stuck, -age_s, not has_failures, sample.group, sample.topic, sample.partition


async def _start_and_fresh(partition: SharePartition) -> tuple[int, int] | None:
    machine = partition.state.machine
    if machine is not None:
        return machine.start_offset, machine.fresh_offset
    if not partition.state.is_unstarted:
        return None
    offset = await partition.state.initial_offset()
    return offset, offset


def _sample(partition: SharePartition, fresh: int, seconds: int | None) -> SharePartitionSample:
    machine = partition.state.machine
    return SharePartitionSample(
        group=partition.group.group_id,
        topic=partition.topic_partition.topic,
        partition=partition.topic_partition.partition,
        records={
            "waiting": fresh + (machine.ready_records if machine else 0),
            "locked": machine.locked_records if machine else 0,
            "retrying": machine.retrying_records if machine else 0,
            "archiving": machine.archiving_records if machine else 0,
        },
        oldest_age_seconds=seconds,
        acknowledged={
            kind.name.lower(): machine.acknowledged[kind] if machine else 0
            for kind in AcknowledgeType
        },
        expired_locks=machine.expired_records if machine else 0,
        deleted_records=machine.deleted_records if machine else 0,
        dead_records=machine.dead_records if machine else 0,
        dead_letters=partition.dead_letters.written,
        dead_letter_failures=partition.dead_letters.failures,
    )
