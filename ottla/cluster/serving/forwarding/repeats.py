"""Confirms that a publisher's repeated request has the records of the committed one.

A partition's producer state knows only the number. A client that restarts with its old name may use
that number again for new records, which would be acknowledged and lost. So the leader reads the
committed batch and compares. Timestamps are not compared, because each broker sets its own.
"""

import asyncio
from concurrent.futures import Executor
from contextlib import suppress

from ottla.cluster.api.services import PartitionAppended
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.model.errors import (
    OffsetNotAvailableError,
    OffsetOutOfRangeError,
    OutOfOrderSequenceError,
)
from ottla.model.ids import NO_OFFSET, NO_TIMESTAMP_MS, Offset
from ottla.model.publishers import number_of
from ottla.storage.log.log import PartitionLog
from ottla.storage.segment.damage import DamagedLogError
from ottla.storage.segment.reader import LogRead


async def find_first_attempt(
    partition: Partition, sent: RecordBatch, readers: Executor
) -> PartitionAppended:
    """Return the offsets of the publisher's batch with this number and size, or ``NO_OFFSET``.

    ``is_repeat`` says whether it also has the same records. Raises the transient errors of
    :func:`confirm_repeat`.
    """
    first, is_same = range(NO_OFFSET, NO_OFFSET), False
    with suppress(OutOfOrderSequenceError):
        if (found := partition.log.producer_states.check(sent.header)) is not None:
            first = range(found.base_offset, found.last_offset + 1)
            await confirm_repeat(partition, sent, first, readers)
            is_same = True
    return PartitionAppended(
        Offset(first.start), Offset(first.stop), NO_TIMESTAMP_MS, partition.start_offset, is_same
    )


async def confirm_repeat(
    partition: Partition, sent: RecordBatch, first: range, readers: Executor
) -> None:
    """Return if the committed batch at the offsets ``first`` has the records of ``sent``.

    Raises:
        OutOfOrderSequenceError: it has others, or they are no longer in the log.
        StorageError, OffsetNotAvailableError: it could not be read.
    """
    loop, offset = asyncio.get_running_loop(), Offset(first.start)
    if offset >= partition.start_offset:
        comparing = loop.run_in_executor(readers, _is_in_log, partition.log, sent, first)
        try:
            if await partition.directory.unless_stalled(comparing):
                return
        except DamagedLogError as error:
            partition.damage_found(error)
            raise
    if partition.start_offset <= offset < partition.local_start_offset:
        read = await partition.archive_reader.read(
            partition, offset, max_bytes=1, end_offset=Offset(first.stop), minimum_one=True
        )
        if read.is_downloading:
            raise OffsetNotAvailableError(
                f"the first attempt of this request, at offset {offset} of "
                f"{partition.topic_partition}, is being downloaded from the archive; retry"
            )
        if await loop.run_in_executor(readers, _is_same, read, sent):
            return
    raise OutOfOrderSequenceError(
        f"this publisher has already used sequence "
        f"{number_of(sent.header.producer_epoch, sent.header.base_sequence)} in "
        f"{partition.topic_partition}, for records that differ or have been deleted; after a "
        "restart, use a new publisher name or higher numbers"
    )


def _is_in_log(log: PartitionLog, sent: RecordBatch, first: range) -> bool:
    try:
        read = log.read(Offset(first.start), max_bytes=1, end_offset=Offset(first.stop))
    except OffsetOutOfRangeError:
        return False
    return read is not None and _is_same(read, sent)


def _is_same(read: LogRead, sent: RecordBatch) -> bool:
    if not read.records:
        return False
    stored = RecordBatch.at(read.records)
    if _identity(stored) != _identity(sent):
        return False
    if bytes(stored.records) == bytes(sent.records):
        return True
    return all(
        (one.key, one.value, one.headers) == (other.key, other.value, other.headers)
        for one, other in zip(iterate_records(stored), iterate_records(sent), strict=True)
    )


def _identity(batch: RecordBatch) -> tuple[int, ...]:
    header = batch.header
    return header.producer_id, header.producer_epoch, header.base_sequence, header.record_count
