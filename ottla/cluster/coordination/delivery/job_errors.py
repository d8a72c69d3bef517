"""Removes the errors of erased jobs from the state of one share group in one partition.

An error may quote its job. So while an erasure may have selected that job, the error is
*unchecked*: it is neither stored, shown, nor put into a dead letter. That also holds for an error
that a worker reports after the erasure. A check reads the job. If the job still exists, its error
counts again; if not, the error is dropped, and an erased job is finished without a dead letter.
"""

import asyncio
from typing import Final

from ottla.cluster.api.erasure_index import end_of
from ottla.cluster.coordination.delivery.group import DeliveryGroup
from ottla.cluster.coordination.delivery.originals import Originals, Source, read_originals
from ottla.cluster.coordination.delivery.stored_state import StoredState
from ottla.cluster.replicas.erasure.progress import key_of
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.runtime.backoff import Backoff
from ottla.common.runtime.scheduler import Work, give_way
from ottla.coordinator.delivery.machine import DeliveryMachine
from ottla.model.errors import OttlaError

CHECK_RETRY_MIN_MS: Final = 100
CHECK_RETRY_MAX_MS: Final = 10_000
"""The first and the longest pause after a job could not be read."""


class JobErrors:
    """Runs a task while its partition has unchecked errors."""

    def __init__(
        self, group: DeliveryGroup, hosted: Partition, state: StoredState, source: Source
    ) -> None:
        self._group = group
        self._index = group.context.metadata.erasures
        self._hosted = hosted
        self._state = state
        self._source = source
        self._known: tuple[DeliveryMachine, int] | None = None
        self._is_running = False
        self.failure = ""
        """Why the last check failed."""
        self.erasures_applied = 0
        """No error here is of a job of the cluster's first so many erasures."""

    def follow(self, machine: DeliveryMachine) -> None:
        """Tell a machine of new erasures, and check its errors unless that is under way."""
        count = len(self._index.erasures)
        if self._known != (machine, count):
            self._known, key = (machine, count), key_of(self._hosted)
            first = min(machine.erasures_applied, count)
            machine.note_erasures(
                count,
                new_end=end_of(self._index.of(key, first=first)),
                end=self._index.end_offset(key),
            )
        if not machine.has_unchecked_errors:
            self.erasures_applied, self.failure = count, ""
        elif not self._is_running:
            self._is_running = True
            self._group.tasks.run("errors of jobs", self._run())

    async def _run(self) -> None:
        backoff = Backoff(CHECK_RETRY_MIN_MS, CHECK_RETRY_MAX_MS)
        while (machine := self._state.machine) and machine.has_unchecked_errors:
            try:
                await self._check(machine)
            except OttlaError as error:
                self.failure = str(error)
                await asyncio.sleep(backoff.next_delay_ms() / 1000)
            self._source.changed()
        self._is_running = False

    async def _check(self, machine: DeliveryMachine) -> None:
        count, hosted = machine.erasures_applied, self._hosted
        ranges = machine.unchecked_ranges()
        found = Originals(range(0), {})
        for offsets in ranges:
            erased, is_intact = [], True
            for offset in offsets:
                while offset not in found.offsets:
                    found = await read_originals(
                        self._source, hosted, self._group.context, offset, ranges[-1].stop
                    )
                    if self._state.machine is not machine:
                        return
                if not self._exists(found, offset):
                    is_intact = False
                    if found.is_complete and not hosted.settings.is_compacted:
                        erased.append(offset)
            await give_way(Work.BROKER)
            if self._state.machine is not machine or machine.erasures_applied != count:
                return
            machine.errors_checked(offsets, keeps=is_intact, erased=erased)

    def _exists(self, found: Originals, offset: int) -> bool:
        record = found.records.get(offset)
        if record is None or not self._hosted.settings.is_compacted:
            return record is not None
        return record.value is not None or bool(record.headers)  # An erasure leaves a tombstone.
