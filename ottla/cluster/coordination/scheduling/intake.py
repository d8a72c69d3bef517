"""Accepts the records that clients write to ``__scheduled_records``, by any protocol.

Nothing that a client sends is stored as it is. Every record is decoded and checked: its headers,
the caller's right to write to its target, and whether the target would accept it. If one fails, the
whole request is rejected. Otherwise the rewritten records are appended in slices, and each slice is
applied to the timetable in the same turn of the event loop.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import AsyncExitStack, suppress
from itertools import islice
from typing import Final, NamedTuple

from msgspec import Struct, field

from ottla.cluster.api.contracts import Decide
from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import PartitionAppended, PartitionToAppend
from ottla.cluster.coordination.scheduling.schedule import SLICE_RECORDS, Schedule
from ottla.cluster.coordination.scheduling.scheduler import Scheduler
from ottla.cluster.quorum.controller.catch_up import ATTEMPT_TIMEOUT_MS, MetadataCatchUp
from ottla.cluster.replicas.partitions.data_directory import Use
from ottla.common.record.batch import CODEC_MASK, BatchHeader, RecordBatch
from ottla.common.record.builder import Headers
from ottla.common.record.key_hash import placement_for
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.common.record.schedule_headers import Scheduling, parse_request
from ottla.common.record.validation import check_client_batch
from ottla.common.runtime.logging import Event, emit
from ottla.common.runtime.memory import decompression_slots
from ottla.common.runtime.scheduler import Work, give_way
from ottla.common.schemas.codec.framing import key_form
from ottla.common.schemas.required_ids import UnknownSchemaIdError
from ottla.coordinator.scheduling.records import Target
from ottla.coordinator.scheduling.requests import Stored, pieces, to_store
from ottla.model.contract import MURMUR2, NewKey
from ottla.model.errors import (
    CorruptMessageError,
    InvalidRecordError,
    MessageTooLargeError,
    NotLeaderOrFollowerError,
    OttlaError,
    PolicyViolationError,
    RefusedError,
    RequestTimedOutError,
)
from ottla.model.ids import NO_TIMESTAMP_MS, Offset
from ottla.model.limits import KIB, MIB
from ottla.model.replacing import replace
from ottla.model.topic_names import SCHEDULED_RECORDS
from ottla.replication.leader import PartitionLeader

REQUEST_BYTES_MAX: Final = 7 * MIB
"""The records of one request, uncompressed; and so the largest scheduled record."""

SMALL_REQUEST_BYTES: Final = 64 * KIB
"""Larger or compressed requests are decoded one at a time, which bounds their memory."""

NEW_TARGET_WAIT_MS: Final = 1_000
"""How long an unknown target is waited for: another broker may have just reported its creation."""

CONTRACT_WAIT_MS: Final = 5_000
"""How long the first key of a target waits for one of its partitions; then its client retries."""

REJECTED: Final = Event("scheduled.rejected")
"""Logged because many clients show only the error's code."""


class Accepted(NamedTuple):
    """Scheduled records that were appended, and under which leadership."""

    appended: PartitionAppended
    leadership: PartitionLeader


class _UnknownTargetError(InvalidRecordError):
    def __init__(self, topic: str) -> None:
        super().__init__(f"the target topic {topic!r} does not exist; create it first")
        self.topic = topic


class _Request(Struct):
    """What is to be stored for one request."""

    batches: list[tuple[BatchHeader, int, list[Stored]]] = field(default_factory=list)
    """Each with the number of its first records that an earlier attempt has stored."""
    new_keys: set[bytes] = field(default_factory=set)
    size_bytes: int = 0
    count: int = 0


class Intake:
    """See :class:`~ottla.cluster.serving.services.produce.ScheduleIntake`."""

    def __init__(
        self,
        scheduler: Scheduler,
        metadata: MetadataCache,
        catch_up: MetadataCatchUp,
        *,
        pending_max: int,
        write_denial: Callable[[str, Headers], OttlaError | None],
        decide: Decide,
    ) -> None:
        """``write_denial`` returns why the current caller may not write such a record."""
        self._scheduler = scheduler
        self._metadata = metadata
        self._catch_up = catch_up
        self._pending_max = pending_max
        self._write_denial = write_denial
        self._decide = decide
        self._clock = scheduler.context.log.clock
        self._one_large = asyncio.Lock()
        self._reserved = 0
        """New records of the requests that are being appended."""

    async def accept(self, part: PartitionToAppend, *, acks: int) -> Accepted:
        try:
            try:
                return await self._accept(part, acks)
            except _UnknownTargetError as unknown:
                topic = unknown.topic
                with suppress(RequestTimedOutError):
                    await self._metadata.wait_for(
                        lambda image: topic in image.topics,
                        timeout_ms=NEW_TARGET_WAIT_MS,
                        what=topic,
                    )
            except UnknownSchemaIdError:
                await self._catch_up.wait(ATTEMPT_TIMEOUT_MS)
            return await self._accept(part, acks)
        except RefusedError as error:
            emit(REJECTED, about=error.name, reason=str(error))
            raise

    async def _accept(self, part: PartitionToAppend, acks: int) -> Accepted:
        schedule = await self._scheduler.loaded()
        partition = schedule.partition
        if part.topic_partition != partition.topic_partition:
            raise InvalidRecordError(f"write to partition 0 of {SCHEDULED_RECORDS}")
        for batch in part.batches:
            check_client_batch(batch, partition.settings.rules)
            if batch.header.is_transactional or part.transaction is not None:
                raise InvalidRecordError(
                    "scheduled records cannot be part of a transaction; use a producer without a "
                    "transactional id"
                )
        request = _Request()
        async with AsyncExitStack() as stack:
            if _is_large(part.batches):
                await stack.enter_async_context(self._one_large)
            for batch in part.batches:
                await self._decode(schedule, batch, request)
            self._check_limit(schedule, len(request.new_keys))
            self._reserved += len(request.new_keys)
            try:
                await self._append(schedule, request, acks)
            finally:
                self._reserved -= len(request.new_keys)
        _check_current(schedule)
        log = partition.log
        base_offset = max(0, log.log_end_offset - sum(b.header.record_count for b in part.batches))
        appended = PartitionAppended(
            Offset(base_offset), log.log_end_offset, NO_TIMESTAMP_MS, partition.start_offset
        )
        return Accepted(appended, schedule.leadership)

    async def _decode(self, schedule: Schedule, batch: RecordBatch, request: _Request) -> None:
        header = batch.header
        skipped = _stored_count(schedule, header)
        stored: list[Stored] = []
        request.batches.append((header, skipped, stored))
        if header.attributes & CODEC_MASK:
            records = await asyncio.to_thread(_decompressed, batch)
        else:
            records = iterate_records(batch)
        id_prefix = self._scheduler.context.random_bytes().hex().encode()
        for index, record in islice(enumerate(records), skipped, None):
            try:
                key, value = await self._checked(record, b"%s-%d" % (id_prefix, index))
            except (_UnknownTargetError, UnknownSchemaIdError) as error:
                error.records = {index: str(error)}
                raise
            except InvalidRecordError as error:
                raise InvalidRecordError(str(error), records={index: str(error)}) from None
            stored.append((key, value))
            if value is not None and not schedule.timetable.is_pending(key):
                request.new_keys.add(key)
            request.size_bytes += len(key) + len(value or b"")
            if request.size_bytes > REQUEST_BYTES_MAX:
                raise _too_large(f"they take more than {REQUEST_BYTES_MAX} bytes")
            request.count += 1
            await give_way(Work.WRITE)

    async def _checked(self, record: Record, new_id: bytes) -> Stored:
        wall_ms = self._clock.wall_ms()
        parsed = parse_request(record.key, record.value, record.headers, wall_ms=wall_ms)
        if (denial := self._write_denial(parsed.topic, record.headers)) is not None:
            raise denial  # first: a caller without access learns nothing about the target
        if isinstance(parsed, Scheduling) and parsed.key is not None and parsed.partition is None:
            parsed = replace(
                parsed, partition=await self._fixed_partition(parsed.topic, parsed.key)
            )
        return to_store(parsed, self._target, new_id)

    async def _fixed_partition(self, topic: str, key: bytes) -> int | None:
        """Return a key's partition if the delivery would not find it by the topic's settings."""
        if self._target(topic).key_hash is not None:
            return None
        new_key = NewKey(key_form(key), is_hashed=True)
        contract = await self._decide(topic, new_key, Deadline(CONTRACT_WAIT_MS))
        target = self._target(topic)
        if contract.key_hash in (target.key_hash, MURMUR2):
            return None
        return placement_for(topic, contract.key_hash)(key, len(target.has_leader))

    def _target(self, topic: str) -> Target:
        target = self._scheduler.context.target_of(topic)
        if target is None:
            raise _UnknownTargetError(topic)
        return target

    def _check_limit(self, schedule: Schedule, new_count: int) -> None:
        pending = schedule.timetable.pending_count + self._reserved
        if new_count and pending + new_count > self._pending_max:
            raise PolicyViolationError(
                f"{pending} scheduled records are pending, and {new_count} more would exceed the "
                f"limit of {self._pending_max}; wait for deliveries, cancel records, or raise "
                "scheduled.records.max"
            )

    async def _append(self, schedule: Schedule, request: _Request, acks: int) -> None:
        for header, skipped, stored in request.batches:
            start = 0
            # A retry on another connection may store the same batch meanwhile.
            while (start := max(start, _stored_count(schedule, header) - skipped)) < len(stored):
                records = stored[start : start + SLICE_RECORDS]
                self._append_slice(schedule, header, skipped + start, records, acks)
                start += len(records)
                await give_way(Work.WRITE)

    def _append_slice(
        self,
        schedule: Schedule,
        header: BatchHeader,
        first_index: int,
        records: Sequence[Stored],
        acks: int,
    ) -> None:
        _check_current(schedule)
        partition = schedule.partition
        wall_ms = self._clock.wall_ms()
        batches = pieces(records, header, first_index=first_index, wall_ms=wall_ms)
        is_first = header.has_producer and _last_sequence(schedule, header) is None
        only_cancels = all(value is None for _, value in records)
        appended = partition.append(
            batches, acks=acks, use=Use.COPIES if only_cancels else Use.RECORDS
        )
        if appended.duplicate:
            return
        schedule.accepted_at(wall_ms)
        if is_first:
            schedule.sequences.started(batches[0].header)
        for offset, (key, value) in enumerate(records, start=appended.base_offset):
            schedule.timetable.apply(offset, key, value)
        size_bytes = sum(batch.view.nbytes for batch in batches)
        partition.instruments.appended(
            batches=len(batches), records=len(records), size_bytes=size_bytes
        )
        schedule.wake.set()


def _is_large(batches: Sequence[RecordBatch]) -> bool:
    return sum(batch.view.nbytes for batch in batches) > SMALL_REQUEST_BYTES or any(
        batch.header.attributes & CODEC_MASK for batch in batches
    )


def _decompressed(batch: RecordBatch) -> Iterator[Record]:
    try:
        with decompression_slots():
            return iterate_records(batch, decompressed_bytes_max=REQUEST_BYTES_MAX)
    except CorruptMessageError as error:
        raise _too_large(str(error)) from None


def _too_large(reason: str) -> OttlaError:
    return MessageTooLargeError(
        f"the records cannot be scheduled: {reason}; send smaller batches or records"
    )


def _last_sequence(schedule: Schedule, header: BatchHeader) -> int | None:
    states = schedule.partition.log.producer_states
    return states.last_sequence(header.producer_id, header.producer_epoch)


def _stored_count(schedule: Schedule, header: BatchHeader) -> int:
    return schedule.sequences.stored_count(header, _last_sequence(schedule, header))


def _check_current(schedule: Schedule) -> None:
    if not (schedule.is_current and schedule.is_loaded):
        raise NotLeaderOrFollowerError(
            f"this broker no longer leads {SCHEDULED_RECORDS}; refresh the metadata"
        )
