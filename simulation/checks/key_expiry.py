"""``ExpiresOnTime``: no response shows a record that had outlived ``key.ttl.ms`` at the call.

That none expires early is ``NothingGoesEarly``, and that none returns is ``Linearizable``.
"""

from collections.abc import Iterator, Sequence
from itertools import accumulate

from ottla.common.record.batch import RecordBatch
from simulation.checks.key_history import (
    NO_OFFSET,
    Conflict,
    Get,
    Listed,
    Operation,
    Outcome,
    Page,
    PartitionHistory,
    Wait,
    Write,
)
from simulation.machines.process import WALL_START_MS
from simulation.world import Violation


def check_expired_on_time(
    history: PartitionHistory, batches: Sequence[RecordBatch], ttl_ms: int
) -> None:
    """Raise :exc:`Violation` for a late expiry. A record may stay while an earlier one does."""
    stamps_ms = accumulate((batch.header.max_timestamp for batch in batches), max)
    written_us = {
        offset: 1000 * (stamp_ms - WALL_START_MS)
        for batch, stamp_ms in zip(batches, stamps_ms, strict=True)
        for offset in range(batch.header.base_offset, batch.header.next_offset)
    }
    for operation in history.operations:
        if isinstance(operation, Listed) and operation.is_listed:
            own = (each.offset for each in history.log if each.change.key == operation.key)
            shown = [max(at for at in own if written_us[at] <= operation.returned)]
        else:
            shown = [offset for offset in _shown(operation) if offset != NO_OFFSET]
        for offset in shown:
            if (age_ms := (operation.called - written_us[offset]) // 1000) >= ttl_ms:
                raise Violation(
                    "ExpiresOnTime",
                    f"{operation} has offset {offset} at an age of {age_ms} ms, and key.ttl.ms is "
                    f"{ttl_ms}",
                )


def _shown(operation: Operation) -> Iterator[int]:
    match operation:
        case Get(found=found) | Wait(found=found) if found is not None:
            yield found.offset
        case Page(entries=entries):
            yield from (each.offset for each in entries)
        case Conflict(offset=offset):
            yield offset
        case Write(outcome=Outcome.WRITTEN, conditions=conditions):
            yield from conditions.values()
        case _:
            pass
