"""Linearizable reads by key and conditional appends, at the leaders of their partitions.

**A read** finds the key's last record in the log, committed or not. It responds when that record is
committed and the followers have confirmed the leadership (:mod:`ottla.replication.confirmation`).
A new leader needs no other rule, because its log has everything that was ever committed.

**An append** first gathers the state of its keys. Then, without waiting in between, it checks for a
repeat, compares and appends. It needs no confirmation, because its commit is one. A conflict is a
read. Concurrent appends take these steps together
(:mod:`ottla.cluster.serving.keys.append_groups`).

**A wait** is a read that is repeated whenever one of its keys has a new record, or expires.
**A listing** is a read of the whole log's end, after which the index alone has every key.
"""

import asyncio
import sys
from collections.abc import (
    AsyncIterator,
    Callable,
    Collection,
    Iterable,
    Mapping,
    Sequence,
)
from concurrent.futures import Executor
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final

from msgspec import Struct

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.keys import HistoryRange, KeyPartition
from ottla.cluster.api.services import PartitionToAppend
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.partitions.settings import rejected_write
from ottla.cluster.replicas.partitions.shared import Waiters
from ottla.cluster.replicas.replication.confirmations import Confirmations
from ottla.cluster.serving.forwarding.leader import addressed_partition
from ottla.cluster.serving.forwarding.repeats import confirm_repeat
from ottla.cluster.serving.keys.append_groups import (
    GROUP_WAIT_MAX_MS,
    AppendGroups,
    Member,
    independent,
    may_join,
)
from ottla.cluster.serving.keys.conditions import Observation
from ottla.cluster.serving.keys.expiry import KeyExpiry
from ottla.cluster.serving.keys.indexes import KeyIndexes
from ottla.cluster.serving.keys.leader_call import Awaited, LeaderCall
from ottla.cluster.serving.keys.leader_partition import LeaderContext, LedKeys
from ottla.cluster.serving.keys.records import RecordReader
from ottla.cluster.serving.keys.requests import no_history
from ottla.cluster.serving.keys.tail import KeyTail, TailLookup
from ottla.cluster.serving.services.produce import BrokerProduceService
from ottla.common.record.batch import RecordBatch
from ottla.common.record.records import Record
from ottla.common.runtime.clock import BrokerClock
from ottla.common.runtime.scheduler import give_way
from ottla.common.runtime.tasks import TaskSupervisor
from ottla.model.errors import (
    OffsetNotAvailableError,
    OttlaError,
    OutOfOrderSequenceError,
    RequestTimedOutError,
    StorageError,
    ThrottlingQuotaExceededError,
)
from ottla.model.keys import ABSENT
from ottla.model.limits import PRODUCE_TIMEOUT_MAX_MS
from ottla.model.queues import QueueIndex
from ottla.model.replacing import replace
from ottla.replication.leader import ACKS_ALL, PartitionLeader
from ottla.storage.keys.entries import STEP_RECORDS, digest
from ottla.storage.log.producer_state import Duplicate
from ottla.storage.log.removal import RemovedSegments

READ_ATTEMPTS_MAX: Final = 5
"""How often a read looks for a record that compaction or retention removes meanwhile."""

KEYS_PER_CALL: Final = 10
"""A call takes as much memory as this many keys, besides its own."""


class LeaderLimits(Struct, frozen=True, kw_only=True):
    """The bounds of one broker."""

    keys_max: int = 200_000
    """Keys of the calls in progress: about 100 MB. Waits may begin while less than 3/4 is used."""
    tails_records_max: int = 100_000
    """Records in all tails, which share them equally: about 25 MB."""
    tail_records_max: int = 5_000
    """Records in one tail, which a request may have to scan."""
    group_linger_ms: int = 0
    """A further wait for members of a group, for the simulation, whose brokers are never busy."""


class LocalKeys:
    """The :class:`~ottla.cluster.api.keys.KeyLeader` of this broker."""

    def __init__(
        self,
        partitions: ReplicaManager,
        indexes: KeyIndexes,
        *,
        produce: BrokerProduceService,
        confirmations: Confirmations,
        waiters: Waiters,
        clock: BrokerClock,
        readers: Executor,
        remove_later: Callable[[RemovedSegments, int], None],
        tasks: TaskSupervisor,
        limits: LeaderLimits | None = None,
        check_results: Callable[[Partition, Sequence[RecordBatch]], None] = lambda *_: None,
    ) -> None:
        """``produce`` must accept publishers; ``readers`` are the threads for reads from disk."""
        self._partitions = partitions
        self._queues = QueueIndex()
        self._indexes = indexes
        self._produce = produce
        self._check_results = check_results
        self._confirmations = confirmations
        self._readers = readers
        self._limits = limits or LeaderLimits()
        self._led: dict[PartitionLeader, LedKeys] = {}
        self._keys_in_use = 0
        self._groups = AppendGroups(self._append_together, tasks, self._limits.group_linger_ms)
        self._context = LeaderContext(
            waiters=waiters,
            clock=clock,
            reader=RecordReader(readers),
            tasks=tasks,
            expiry_of=partial(KeyExpiry, clock=clock, readers=readers, is_queue=self._is_queue),
            remove_later=remove_later,
            tail_records_max=self._tail_records_max,
            look_in_tail=self.look_in_tail,
        )

    # --- The three safeguards ---

    def confirm_leadership(self, partition: Partition) -> asyncio.Future[None]:
        """Begin to confirm that ``partition`` has no later leader."""
        return self._confirmations.confirm(partition)

    def look_in_tail(
        self, _partition: Partition, tail: KeyTail, digests: Iterable[bytes]
    ) -> TailLookup:
        """Find the keys that have records beyond the index, including uncommitted ones."""
        return tail.look_up(digests)

    def find_repeat(self, partition: Partition, batch: RecordBatch) -> Duplicate | None:
        """Return the batch in the log that has this one's number; raise if that is too old."""
        return partition.log.producer_states.check(batch.header)

    # --- Reads ---

    async def get(
        self, at: KeyPartition, keys: Sequence[bytes], *, max_bytes: int
    ) -> Mapping[bytes, Record | None]:
        async with self._call(at, keys) as (led, call, digests):
            found, _ = await self._read(led, call, digests, None, max_bytes)
            return found

    async def wait(
        self, at: KeyPartition, after: Mapping[bytes, int], *, wait_ms: int, max_bytes: int
    ) -> Mapping[bytes, Record | None]:
        end_s = asyncio.get_running_loop().time() + wait_ms / 1000
        self._check_capacity(self._limits.keys_max * 3 // 4)
        async with self._call(at, after) as (led, call, digests):
            with led.waiters.watching(digests.values()) as changed:
                found, seen = await self._read(led, call, digests, after, max_bytes)
                call.lift_deadline()
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(end_s):
                        while not found:
                            await led.wait_for_change(changed, seen)
                            found, seen = await self._read(led, call, digests, after, max_bytes)
                return found

    async def _read(
        self,
        led: LedKeys,
        call: LeaderCall,
        digests: Mapping[bytes, bytes],
        after: Mapping[bytes, int] | None,
        max_bytes: int,
    ) -> tuple[dict[bytes, Record | None], Observation]:
        """Return the last records of the keys; with ``after``, of those that have changed."""
        unreadable = None
        for _ in range(READ_ATTEMPTS_MAX):
            seen = await self._confirmed(led, call, digests)
            if after is not None:
                await led.find_deletions(seen, after)
            offsets = seen.offsets if after is None else seen.changes(after)
            keys = {at: key for key, at in offsets.items() if at != ABSENT}
            records = await self._records(led, call, sorted(keys), max_bytes)
            if records is not None and all(keys[each.offset] == each.key for each in records):
                absent = dict.fromkeys(key for key, at in offsets.items() if at == ABSENT)
                return absent | {keys[each.offset]: each for each in records}, seen
            if keys == unreadable:  # Neither a later record nor the log start explains it.
                led.index.rebuild("it has a record that is not in the log")
                break
            unreadable = keys
        raise _vanished(led.partition)

    async def history(
        self, at: KeyPartition, wanted: HistoryRange, *, max_bytes: int
    ) -> tuple[Sequence[Record], bool]:
        async with self._call(at, [wanted.key]) as (led, call, digests):
            for _ in range(READ_ATTEMPTS_MAX):
                start = led.partition.start_offset
                end = (await self._confirmed(led, call, digests)).high_watermark
                end = end if wanted.before is None else min(end, wanted.before)
                first = start if wanted.after is None else max(start, wanted.after + 1)
                await led.wait_deleted(call, start)
                if first >= end and start == led.partition.start_offset:
                    return [], False
                await led.wait_indexed(call, end)
                offsets = await led.index.history(
                    digests[wanted.key],
                    range(first, end),
                    limit=wanted.limit + 1,
                    backwards=wanted.newest_first,
                )
                if led.partition.settings.is_compacted:  # since the request was admitted
                    raise no_history(at.topic_partition.topic)
                await led.expire(call, min(offsets, default=None))
                if start != led.partition.start_offset:  # The index may have swept some.
                    continue
                records = await self._records(led, call, offsets[: wanted.limit], max_bytes)
                if records is not None and all(each.key == wanted.key for each in records):
                    return records, len(records) < len(offsets)
            raise _vanished(led.partition)

    async def list_keys(
        self, at: KeyPartition, start: bytes, *, limit: int, max_bytes: int, work_ms: int
    ) -> tuple[Sequence[bytes], bytes | None]:
        until, missing_offset = Deadline(work_ms), None
        async with self._call(at, ()) as (led, call, _):
            partition = led.partition
            for _ in range(READ_ATTEMPTS_MAX):
                await led.wait_committed(call, partition.log.log_end_offset)
                await led.expire(call, partition.start_offset)
                start_offset, end_offset = partition.start_offset, partition.log.log_end_offset
                await self._confirmed(led, call, {}, Observation({}, end_offset, start_offset))
                await led.wait_indexed(call, end_offset)
                call.awaited = Awaited.LOG
                page = await led.listing.page(
                    start, start_offset=start_offset, limit=limit, max_bytes=max_bytes, until=until
                )
                led.check_leads()
                if page.keys or page.missing_offset is None:
                    return page.keys, page.end
                if page.missing_offset == missing_offset:
                    led.index.rebuild("it has a record that is not in the log")
                    break
                missing_offset = page.missing_offset
            raise _vanished(partition)

    async def _confirmed(
        self,
        led: LedKeys,
        call: LeaderCall,
        digests: Mapping[bytes, bytes],
        seen: Observation | None = None,
    ) -> Observation:
        """Return the keys' state, or the one just ``seen``, once it is current and permanent."""
        led.check_leads()
        confirmed = self.confirm_leadership(led.partition)
        try:
            seen = seen or await led.observe(call, digests)
            await led.wait_committed(call, seen.high_watermark)
            await led.wait_deleted(call, seen.low_watermark)
            call.awaited = Awaited.CONFIRMATION
            await confirmed
        finally:
            confirmed.cancel()
        return seen

    async def _records(
        self, led: LedKeys, call: LeaderCall, offsets: Sequence[int], max_bytes: int
    ) -> list[Record] | None:
        call.awaited = Awaited.LOG
        records = await self._context.reader.records_at(
            led.partition, offsets, max_bytes=max_bytes, time_s=call.reading_time_s
        )
        led.check_leads()
        return records

    # --- Appends ---

    async def append(
        self, at: KeyPartition, batch: bytes, conditions: Mapping[bytes, int]
    ) -> tuple[int, bool]:
        sent, led = RecordBatch.at(batch), self._led_keys(at)
        if led.partition.settings.mirror_source:  # before a failed condition invites a retry
            raise rejected_write(at.topic_partition.topic, led.partition.settings)
        if led.calls and may_join(at, sent, conditions):
            base_offset = await self._groups.join(led.leader, at, sent, conditions)
            if base_offset is not None:
                return base_offset, False
        return await self._append_alone(at, sent, conditions)

    async def _append_together(self, at: KeyPartition, members: Sequence[Member]) -> None:
        keys = {key: None for each in members for key in each.conditions}
        call = None
        try:
            async with self._call(replace(at, timeout_ms=GROUP_WAIT_MAX_MS), keys) as entered:
                led, call, digests = entered
                partition = led.partition
                await led.index.room()
                parts = {
                    each: await self._produce.prepared(each.batch, partition) for each in members
                }
                led.check_leads()
                seen = await led.observe_at_end(call, digests) if keys else Observation({})
                # From here to the append, nothing waits.
                members = independent(
                    each
                    for each, part in parts.items()
                    if part.refusal is None and self._is_due(partition, each, seen)
                )
                for each in parts:
                    if each not in members:
                        each.end(None)
                if members:
                    part = _together([parts[each] for each in members])
                    timeout_ms = min(each.timeout_ms for each in members)
                    call.renew_deadline(timeout_ms)
                    await self._commit(led, call, part, seen, timeout_ms)
        except OttlaError as error:
            for each in members:
                each.end(error if call is not None and call.is_in_log else None)
            return
        base_offset = call.committed_offset
        for each in members:
            assert base_offset is not None, "otherwise the call has raised"
            each.end(base_offset)
            base_offset += each.batch.header.record_count

    def _is_due(self, partition: Partition, member: Member, seen: Observation) -> bool:
        """Return whether a member is still awaited and new, and its conditions hold."""
        try:
            is_new = self.find_repeat(partition, member.batch) is None
        except OttlaError:
            return False
        return is_new and not member.outcome.done() and seen.conflict(member.conditions) is None

    async def _append_alone(
        self, at: KeyPartition, sent: RecordBatch, conditions: Mapping[bytes, int]
    ) -> tuple[int, bool]:
        async with self._call(at, conditions) as (led, call, digests):
            partition = led.partition
            await led.index.room()
            part = await self._produce.prepared(sent, partition)
            led.check_leads()
            seen = Observation({})
            if conditions and self.find_repeat(partition, sent) is None:
                seen = await led.observe_at_end(call, digests)
            # From here to the append, nothing waits. Another attempt may have come first.
            if (first := self.find_repeat(partition, sent)) is not None:
                call.is_in_log = True
                await led.wait_committed(call, first.last_offset + 1)
                await self._confirm_repeat(led, call, sent, first)
                return first.base_offset, True
            if part.refusal is None and (conflict := seen.conflict(conditions)):
                await self._confirmed(led, call, digests, seen)
                raise conflict
            await self._commit(led, call, part, seen, at.timeout_ms)
        base_offset = call.committed_offset
        assert base_offset is not None, "otherwise the call has raised"
        return base_offset, False

    async def _commit(
        self,
        led: LedKeys,
        call: LeaderCall,
        part: PartitionToAppend,
        seen: Observation,
        timeout_ms: int,
    ) -> None:
        led.partition.check_can_append(ACKS_ALL, led.partition.producers_use)
        self._check_results(led.partition, part.batches)
        base_offset = led.partition.log.log_end_offset
        timeout_ms = min(timeout_ms, PRODUCE_TIMEOUT_MAX_MS)
        pending = self._produce.begin_produce([part], acks=ACKS_ALL, timeout_ms=timeout_ms)
        assert pending is not None, "it is prepared"
        call.awaited, call.pending = Awaited.COMMIT, pending
        call.is_in_log = led.partition.log.log_end_offset > base_offset
        if call.is_in_log and (pending.results() is None or call.committed_offset is not None):
            led.scan.appended(part.batches, base_offset)
        (result,) = await pending.wait()
        if isinstance(result, OttlaError):
            call.is_in_log |= isinstance(result, StorageError)  # Recovery may find a failed write.
            raise result
        if seen.low_watermark > led.leader.low_watermark:
            await led.wait_deleted(call, seen.low_watermark)

    async def _confirm_repeat(
        self, led: LedKeys, call: LeaderCall, sent: RecordBatch, first: Duplicate
    ) -> None:
        """Raise :exc:`OutOfOrderSequenceError` unless ``first`` was an attempt to append ``sent``.

        If its records are no longer there to compare, their number and timestamp must match.
        """
        call.awaited, header = Awaited.LOG, sent.header
        offsets = range(first.base_offset, first.last_offset + 1)
        try:
            await confirm_repeat(led.partition, sent, offsets, self._readers)
        except OutOfOrderSequenceError:
            is_alike = (len(offsets), first.timestamp_ms) == (
                header.record_count,
                header.max_timestamp,
            )
            if not is_alike or await self._records(led, call, offsets, sys.maxsize) is not None:
                raise

    # --- Calls ---

    @asynccontextmanager
    async def _call(
        self, at: KeyPartition, keys: Collection[bytes]
    ) -> AsyncIterator[tuple[LedKeys, LeaderCall, dict[bytes, bytes]]]:
        """Run a call within its deadline and the broker's limit; provide its keys' digests."""
        self._check_capacity(self._limits.keys_max)
        led, call = self._led_keys(at), LeaderCall(at.timeout_ms)
        self._keys_in_use += KEYS_PER_CALL + len(keys)
        led.calls[call] = None
        try:
            async with call.timeout:
                yield led, call, await _digests(keys)
        except (TimeoutError, OttlaError) as raised:
            if call.committed_offset is not None:
                return
            error = raised if isinstance(raised, OttlaError) else call.failure(led.partition)
            if call.is_in_log and error.retriable and not isinstance(error, RequestTimedOutError):
                error = RequestTimedOutError(f"the records may still be committed, but {error}")
            raise error from None
        finally:
            del led.calls[call]
            led.used_at_ms = self._context.clock.now_ms()
            self._keys_in_use -= KEYS_PER_CALL + len(keys)

    def _check_capacity(self, keys_max: int) -> None:
        if self._keys_in_use >= keys_max:
            raise ThrottlingQuotaExceededError(
                f"the requests in progress at this leader have reached the limit of {keys_max} "
                "keys; retry shortly, or wait for fewer keys"
            )

    def _led_keys(self, at: KeyPartition) -> LedKeys:
        partition = addressed_partition(
            self._partitions, at.topic_partition, at.topic_id, at.leader_epoch
        )
        if partition.settings.is_being_restored:
            raise rejected_write(at.topic_partition.topic, partition.settings)
        if (led := self._led.get(partition.leader)) is None:
            led = LedKeys(partition, self._indexes.of(partition), self._context)
            self._led[led.leader] = led
            self._context.tasks.run(f"keys of {at.topic_partition}", self._serve(led))
        return led

    async def _serve(self, led: LedKeys) -> None:
        await led.run()
        del self._led[led.leader]

    def _is_queue(self, topic: str) -> bool:
        return bool(self._queues.of(topic, self._partitions.image.group_configs))

    def _tail_records_max(self) -> int:
        limits = self._limits
        return min(limits.tail_records_max, limits.tails_records_max // max(1, len(self._led)))


def _together(parts: Sequence[PartitionToAppend]) -> PartitionToAppend:
    return replace(
        parts[0],
        batches=[batch for part in parts for batch in part.batches],
        only_deletes=all(part.only_deletes for part in parts),
    )


async def _digests(keys: Iterable[bytes]) -> dict[bytes, bytes]:
    digests = {}
    for count, key in enumerate(keys, start=1):
        digests[key] = digest(key)
        if count % STEP_RECORDS == 0:
            await give_way()
    return digests


def _vanished(partition: Partition) -> OttlaError:
    return OffsetNotAvailableError(
        f"a record of {partition.topic_partition} was removed while it was being read; retry"
    )
