"""Lists, cancels and advances the scheduled records of one target.

Only records that are not yet due, or that their target has rejected, are changed. Any other may be
on its way to the target, or may have been delivered by an earlier leader, so nobody could promise
that it will not arrive.

The timetable orders only its earliest entry. A page therefore scans a copy of the target's entries,
in slices, and needs no index that every scheduled record would pay for.
"""

from collections.abc import AsyncIterator, Sequence
from typing import Final

from ottla.cluster.coordination.scheduling.schedule import (
    BARRIER_TIMEOUT_MS,
    SLICE_RECORDS,
    Schedule,
)
from ottla.common.record.scheduled_records import stored_key, stored_value
from ottla.common.runtime.scheduler import give_way
from ottla.coordinator.effects import GroupRecord
from ottla.coordinator.scheduling.entries import entry_due_ms, entry_offset
from ottla.coordinator.scheduling.records import BARRIER_KEY
from ottla.coordinator.scheduling.timetable import Due
from ottla.model.jobs import (
    SCHEDULED_PAGE_BYTES_MAX,
    JobAction,
    ScheduledChange,
    ScheduledPage,
    ScheduledRecord,
)
from ottla.model.replacing import replace

SCAN_ENTRIES: Final = 1_000
"""Entries that are compared in one step."""

PURGED_MAX: Final = 10_000
"""A request to purge ends after about this many records, and the client sends another."""

_POSITION_BYTES: Final = 16
"""An entry begins with its due time and offset."""


async def list_scheduled(
    schedule: Schedule,
    topic: str,
    cursor: bytes,
    limit: int,
    ids: Sequence[bytes],
    *,
    before_offset: int,
) -> ScheduledPage:
    """Return the earliest records after ``cursor``; with ``ids``, only of those."""
    timetable, records, size_bytes = schedule.timetable, [], 0
    total = timetable.pending_of(topic)
    target = schedule.context.target_of(topic)
    if not limit or target is None:
        return ScheduledPage(total)
    after = cursor + b"\xff" * _POSITION_BYTES if cursor else b""
    if ids:
        entries = sorted(entry for entry in _named(schedule, topic, ids) if entry > after)
    else:
        entries = await _earliest(schedule, topic, after, limit + 1)
    async for some in _read(schedule, topic, entries[:limit]):
        for due in some:
            payload = due.payload
            # Records for a deleted topic of the same name are not for this topic's readers.
            if payload is None or payload.topic_id != target.topic_id.bytes:
                continue
            if 0 < before_offset <= entry_offset(due.entry):
                continue
            schedule_id, due_ms = due.key.partition(b"/")[2], entry_due_ms(due.entry)
            records.append(
                ScheduledRecord(schedule_id, due_ms, payload.key, payload.value, payload.headers)
            )
            size_bytes += records[-1].size_bytes
            if size_bytes >= SCHEDULED_PAGE_BYTES_MAX and due.entry != entries[-1]:
                return ScheduledPage(total, records, due.entry[:_POSITION_BYTES])
    has_more = len(entries) > limit
    return ScheduledPage(total, records, entries[limit - 1][:_POSITION_BYTES] if has_more else b"")


async def change_scheduled(
    schedule: Schedule, topic: str, action: JobAction, ids: Sequence[bytes], before_offset: int
) -> ScheduledChange:
    """Change the records, and wait for a commit, which also proves that this broker leads."""
    log, resume_before, count = schedule.log, 0, 0
    if action is JobAction.PURGE:
        before_offset = before_offset or log.end_offset
        entries = await _to_purge(schedule, topic, before_offset)
        resume_before = before_offset if len(entries) >= PURGED_MAX else 0
    else:
        entries = _named(schedule, topic, ids)
    async for some in _read(schedule, topic, sorted(entries, key=entry_offset)):
        count += _change(schedule, topic, some, action)
    log.append([GroupRecord(BARRIER_KEY, None)])
    await log.wait_committed(end_offset=log.end_offset, timeout_ms=BARRIER_TIMEOUT_MS)
    log.check_ours()
    return ScheduledChange(count, resume_before if count else 0)


def _change(schedule: Schedule, topic: str, read: Sequence[Due], action: JobAction) -> int:
    wall_ms = schedule.context.log.clock.wall_ms()
    records = [
        GroupRecord(due.key, stored_value(wall_ms, replace(due.payload, delay_ms=0)))
        if action is JobAction.RUN_NOW
        else GroupRecord(due.key, None)
        for due in read
        if due.payload is not None
        and schedule.timetable.is_waiting(topic, due.entry, wall_ms=wall_ms)
    ]
    if action is JobAction.RUN_NOW:
        for record in records:  # A due record is read with its whole batch.
            schedule.store([record])
    elif records:
        schedule.store(records)
    return len(records)


def _named(schedule: Schedule, topic: str, ids: Sequence[bytes]) -> list[bytes]:
    found = (schedule.timetable.entry_of(stored_key(topic, each)) for each in dict.fromkeys(ids))
    return [entry for entry in found if entry is not None]


async def _earliest(schedule: Schedule, topic: str, after: bytes, count: int) -> list[bytes]:
    best: list[bytes] = []
    async for entries in _scan(schedule, topic):
        bound = best[-1] if len(best) == count else b"\xff"
        candidates = sorted([entry for entry in entries if after < entry < bound])
        current = filter(schedule.timetable.is_current, candidates)
        best = sorted({*best, *(entry for _, entry in zip(range(count), current, strict=False))})
        del best[count:]
    return best


async def _to_purge(schedule: Schedule, topic: str, before_offset: int) -> list[bytes]:
    found: list[bytes] = []
    async for entries in _scan(schedule, topic):
        wall_ms = schedule.context.log.clock.wall_ms()
        found += (
            entry
            for entry in entries
            if entry_offset(entry) < before_offset
            and schedule.timetable.is_waiting(topic, entry, wall_ms=wall_ms)
        )
        if len(found) >= PURGED_MAX:
            break
    return found


async def _scan(schedule: Schedule, topic: str) -> AsyncIterator[list[bytes]]:
    for entries in schedule.timetable.entries_of(topic):
        for start in range(0, len(entries), SCAN_ENTRIES):
            yield entries[start : start + SCAN_ENTRIES]
            await give_way()


async def _read(schedule: Schedule, topic: str, entries: list[bytes]) -> AsyncIterator[list[Due]]:
    """Yield the records of entries in their order, a bounded number of bytes at a time."""
    start = 0
    while some := schedule.timetable.to_read(topic, entries[start : start + SLICE_RECORDS]):
        count = await schedule.read_due(some)
        yield some[:count]
        start += count
        await give_way()
