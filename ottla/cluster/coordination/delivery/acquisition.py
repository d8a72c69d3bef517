"""Fills one response: locks records, partition by partition, and collects their batches."""

from collections.abc import Callable
from typing import Final

from ottla.cluster.api.share import AcquireLimits, PartitionAcquired
from ottla.cluster.coordination.delivery.partition import Member, SharePartition
from ottla.cluster.coordination.delivery.windows import Window
from ottla.cluster.replicas.archive.cache import ArchiveReadError
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.scheduler import Work, turn
from ottla.coordinator.delivery.machine import DeliveryMachine, Offer
from ottla.model.errors import OffsetOutOfRangeError
from ottla.model.limits import KIB
from ottla.model.share_delivery import Acknowledgement, AcknowledgeType, AcquiredRange

READ_BYTES_MIN: Final = 16 * KIB
"""One read for a few records, such as those that are delivered again."""

READ_BYTES_MAX: Final = 256 * KIB
"""One read for a backlog. Indexing it takes a few milliseconds if its batches are tiny."""

STEPS_PER_TURN_MAX: Final = 1_000
"""Ranges that are locked or skipped before the event loop serves other requests."""


class _Taken:
    """What one partition contributes."""

    __slots__ = ("batches_end", "end_offset", "machine", "partition", "records", "windows")

    def __init__(self, partition: SharePartition, machine: DeliveryMachine) -> None:
        self.partition = partition
        self.machine = machine
        self.windows: dict[Window, list[AcquiredRange]] = {}
        self.end_offset = 0
        self.batches_end = 0
        """The end of the last batch that has memory reserved."""
        self.records: Buffer = b""

    @property
    def ranges(self) -> list[AcquiredRange]:
        """The acquired ranges, with adjacent ones of the same delivery count merged."""
        merged: list[AcquiredRange] = []
        for ranges in self.windows.values():
            for each in ranges:
                last = merged[-1] if merged else None
                if last and (last.end_offset, last.delivery_count) == (
                    each.first_offset,
                    each.delivery_count,
                ):
                    merged[-1] = AcquiredRange(
                        last.first_offset, each.end_offset, each.delivery_count
                    )
                else:
                    merged.append(each)
        return merged


class Acquisition:
    """One call of ``ShareSession.acquire``."""

    def __init__(
        self,
        member: Member,
        limits: AcquireLimits,
        reservation: Reservation | None,
        capacity: Callable[[], int],
    ) -> None:
        """``capacity`` returns how many more records the member may hold."""
        self._member = member
        self._limits = limits
        self._reservation = reservation
        self._capacity = capacity
        self._taken: list[_Taken] = []
        self._records = 0
        self._size_bytes = 0
        self._granted_bytes = 0
        """Reserved for a first batch that exceeds the limits, and not yet used."""
        self._is_closed = False

    @property
    def is_full(self) -> bool:
        """Whether no more records may be added."""
        return self._is_closed or self._records >= self._limits.max_records or self._capacity() <= 0

    async def take_from(self, partition: SharePartition) -> bool:
        """Lock records of a partition in which the member has the turn.

        Returns false if the partition has nothing for the member, which should join its queue.
        Raises what a read raises.
        """
        machine = partition.state.machine
        if machine is None:
            return False
        taken = _Taken(partition, machine)
        self._taken.append(taken)
        has_more = await self._lock(taken)
        self._forget_grant()
        if not taken.windows:
            self._taken.pop()
            return has_more
        pieces: list[Buffer] = []
        for window, ranges in taken.windows.items():
            pieces += await window.batches_of(ranges, partition.group.context.threads)
            partition.keep(window)
        taken.records = b"".join(pieces)  # A view would keep its whole window in memory.
        return True

    def has_records_of(self, partition: SharePartition) -> bool:
        """Return whether the latest :meth:`take_from` locked records of ``partition``."""
        return bool(self._taken) and self._taken[-1].partition is partition

    def results(self) -> list[PartitionAcquired]:
        """Return the records that the member still holds; it may have lost a partition by now."""
        results = [
            PartitionAcquired(taken.partition.topic_partition, taken.records, taken.ranges)
            for taken in self._taken
            if taken.records and self._is_valid(taken)
        ]
        if self._reservation is not None:
            self._reservation.keep(sum(len(each.records) for each in results))
        return results

    def give_back(self) -> None:
        """Unlock all records, because the client will not get them."""
        for taken in self._taken:
            ranges = [
                Acknowledgement(each.first_offset, each.end_offset, AcknowledgeType.RETURN)
                for each in taken.ranges
            ]
            taken.machine.acknowledge(self._member, ranges, now_ms=0)
            taken.partition.changed()

    def _is_valid(self, taken: _Taken) -> bool:
        partition = taken.partition
        return (
            partition.check_leadership()
            and partition.state.machine is taken.machine
            and self._member in partition.members
        )

    async def _lock(self, taken: _Taken) -> bool:
        partition = taken.partition
        window: Window | None = None
        records_max = self._records + self._fair_share(taken)
        for _ in range(STEPS_PER_TURN_MAX):
            if self.is_full or self._records >= records_max:
                return True
            if (offer := self._offer(taken)) is None:
                return False
            first = offer.first_offset
            if first < taken.end_offset or (offer.is_isolated and self._records):
                return True
            if window is not None and window.first_offset <= first < window.end_offset:
                await self._lock_offer(taken, window, offer, records_max)
                continue
            if window is not None and not self._records:
                await turn(Work.BULK)  # The last window had nothing to deliver.
            try:
                window = await self._read(partition, offer)
            except OffsetOutOfRangeError:
                break  # Retention was faster than the read.
            if window is None:
                return bool(self._records)
        await turn(Work.READ)
        return True

    def _offer(self, taken: _Taken) -> Offer | None:
        end_offset = taken.partition.deliverable_end()
        if end_offset is None or not self._is_valid(taken):
            return None
        machine, log_start_offset = taken.machine, taken.partition.hosted.start_offset
        offer = machine.offer(end_offset, with_suspects=not self._member.suspects)
        if offer is None or offer.first_offset >= log_start_offset:
            return offer
        machine.delete_before(log_start_offset)
        return machine.offer(end_offset, with_suspects=not self._member.suspects)

    def _fair_share(self, taken: _Taken) -> int:
        """Return how many records the member may take, leaving some for those that wait."""
        partition, machine = taken.partition, taken.machine
        if not (partition.queue and self._is_strict(machine)):
            return self._limits.max_records
        waiting = machine.ready_records + max(0, partition.committed_end() - machine.fresh_offset)
        return max(1, -(-waiting // (len(partition.queue) + 1)))

    def _is_strict(self, machine: DeliveryMachine) -> bool:
        return self._limits.is_strict or machine.settings.acquire_strict

    async def _read(self, partition: SharePartition, offer: Offer) -> Window | None:
        self._forget_grant()
        guess_bytes = (offer.end_offset - offer.first_offset) * KIB
        try:
            return await partition.window_at(
                offer.first_offset,
                read_bytes=min(max(guess_bytes, READ_BYTES_MIN), READ_BYTES_MAX),
                is_first=not self._size_bytes,
                reservation=self._reservation,
            )
        except ArchiveReadError:
            machine = partition.state.machine
            if machine is None or not machine.is_held_by(self._member):
                raise
            # The error would end its locks, and others would run the jobs that it is running.
            partition.wait_for_archive()
            return None

    async def _lock_offer(
        self, taken: _Taken, window: Window, offer: Offer, records_max: int
    ) -> None:
        """Take one step: skip offsets without records, wait for memory, or lock one range."""
        machine, first = taken.machine, offer.first_offset
        run_first, run_end = window.run_from(first)
        if run_first > first:
            machine.skip(first, run_first)
            return
        end = min(offer.end_offset, run_end, first + self._capacity())
        wanted_end = first + min(records_max, self._limits.max_records) - self._records
        if wanted_end < end:
            is_strict = self._is_strict(machine)
            end = wanted_end if is_strict else min(end, window.batch_end(wanted_end - 1))
        unreserved = max(first, taken.batches_end)
        if unreserved < end:
            end = min(end, window.end_within(unreserved, self._room_bytes()))
        if end <= first:
            if self._size_bytes:
                self._is_closed = True
            else:
                await self._reserve_first_batch(window.bytes_between(first, first + 1))
            return
        if unreserved < end:
            self._reserve(window.bytes_between(unreserved, end))
            taken.batches_end = window.batch_end(end - 1)
        now_ms = taken.partition.group.context.clock.now_ms()
        acquired = machine.acquire(self._member, first, end, now_ms)
        taken.windows.setdefault(window, []).append(acquired)
        taken.end_offset = end
        self._records += end - first
        self._is_closed = offer.is_isolated

    # --- Memory ---

    def _room_bytes(self) -> int:
        if self._granted_bytes:
            return self._granted_bytes
        room_bytes = self._limits.max_bytes - self._size_bytes
        return room_bytes if self._reservation is None else self._reservation.available(room_bytes)

    def _reserve(self, size_bytes: int) -> None:
        self._size_bytes += size_bytes
        self._granted_bytes = 0
        if self._reservation is not None:
            self._reservation.keep(self._size_bytes)

    async def _reserve_first_batch(self, size_bytes: int) -> None:
        self._forget_grant()
        if self._reservation is not None:
            await self._reservation.wait(size_bytes)
        self._granted_bytes = size_bytes

    def _forget_grant(self) -> None:
        if self._granted_bytes:
            self._reserve(0)
