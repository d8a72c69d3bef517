"""Logs of records with keys, compacted as a broker does it, without its processes and threads."""

from collections.abc import Callable
from contextlib import suppress

from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.record.reader import iterate_records
from ottla.model.errors import TransientStorageError
from ottla.model.ids import Offset
from ottla.storage.compaction.compaction import Compaction
from ottla.storage.log.compaction_note import write_compacted_to
from ottla.storage.log.compaction_plan import assess_compaction, rules_for
from ottla.storage.log.log import PartitionLog
from tests.storage.world import NOW_MS, UnopenedWorld, batches_in

Pairs = list[tuple[bytes, bytes | None]]


def keyed(
    *pairs: tuple[bytes, bytes | None],
    at_ms: int = NOW_MS,
    codec: Codec = Codec.NONE,
    producer: int = -1,
    sequence: int = 0,
    transactional: bool = False,
) -> RecordBatch:
    """Make a batch of records with keys; a value of ``None`` deletes its key."""
    known = producer >= 0
    builder = BatchBuilder(
        codec,
        producer_id=producer,
        producer_epoch=0 if known else -1,
        base_sequence=sequence if known else -1,
        is_transactional=transactional,
    )
    for number, (key, value) in enumerate(pairs):
        builder.append(key=key, value=value, timestamp_ms=at_ms + number)
    return RecordBatch.at(builder.build())


def records_in(log: PartitionLog) -> list[tuple[int, bytes | None, bytes | None]]:
    """Read all records of a log: (offset, key, value)."""
    return [
        (record.offset, record.key, record.value)
        for batch in batches_in(log)
        if not batch.header.is_control
        for record in iterate_records(batch)
    ]


def table_of(log: PartitionLog) -> dict[bytes | None, bytes]:
    """Read a log as a table: what its last records say."""
    table: dict[bytes | None, bytes] = {}
    for _, key, value in records_in(log):
        if value is None:
            table.pop(key, None)
        else:
            table[key] = value
    return table


def compact(
    world: UnopenedWorld,
    *,
    stable_offset: int | None = None,
    removable_before: int = 2**63 - 1,
    now_ms: int = NOW_MS,
    bytes_max: int = 1 << 30,
    before_swap: Callable[[], None] = lambda: None,
    during_swap: Callable[[], None] = lambda: None,
    has_read: Callable[[int], None] = lambda _: None,
) -> bool:
    """Compact the log once, if that is due; return whether it was."""
    log, disk = world.log, world.disk
    stable = log.log_end_offset if stable_offset is None else Offset(stable_offset)
    found = assess_compaction(
        log,
        stable_offset=stable,
        removable_before=removable_before,
        file_system=disk,
        wall_ms=now_ms,
    )
    if found is None or found.plan is None:
        return False
    plan = found.plan
    due = plan.due
    compaction = Compaction(
        log.directory,
        rules_for(log, plan, removable_before=removable_before, wall_ms=now_ms),
        file_system=disk,
        index_interval_bytes=log.config.index_interval_bytes,
        has_read=has_read,
    )
    segments = [segment for group in due.groups for segment in group]
    end_offset = compaction.read_keys(segments, start_offset=due.start_offset, bytes_max=bytes_max)
    for group in due.groups:
        if group[0].base_offset < end_offset and compaction.compact(group).is_new:
            swap = log.begin_swap(group)
            assert swap is not None
            before_swap()
            with suppress(TransientStorageError):
                log.carry_out_swap(swap, now_ms=now_ms)
            log.carry_out_swap(swap, now_ms=now_ms)
            during_swap()
            log.end_swap(swap).remove()
    write_compacted_to(log.directory, compaction.finish(), file_system=disk)
    return True
