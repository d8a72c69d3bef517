"""Transfers leadership while the data directory is not writable.

This broker would reject all writes, and other leaders should stop waiting for its replicas. A
partition that no other broker can lead stays here, readable. When space is free again, the broker
catches up and leads as before, but only after a delay, so that a disk that fills up repeatedly does
not move leaders each time. :mod:`.stall_handoff` handles a stalled disk.
"""

from __future__ import annotations

import asyncio
from typing import Final

from ottla.cluster.controller.registration import Membership
from ottla.cluster.metadata_cache import MetadataCache
from ottla.cluster.partitions.data_directory import DataDirectory
from ottla.model.errors import RetriableError
from ottla.model.ids import BrokerId
from ottla.model.limits import DISK_ROOM_STEADY_MAX_MS, DISK_ROOM_STEADY_MS, LEAVE_TIMEOUT_MS
from ottla.runtime.backoff import Backoff

LEAVE_INTERVAL_MS: Final = 10_000
"""How long a broker whose disk is not writable waits before it asks again to transfer leadership.
"""


class DiskFullHandoff:
    """See the module. Used on one event loop."""

    def __init__(
        self,
        directory: DataDirectory,
        membership: Membership,
        applied: MetadataCache,
        *,
        broker_id: BrokerId,
    ) -> None:
        self._directory = directory
        self._membership = membership
        self._applied = applied
        self._broker_id = broker_id
        self._changed = asyncio.Event()

    def directory_changed(self) -> None:
        """Take note that the directory takes no more records, or does again."""
        self._changed.set()

    async def run(self) -> None:
        """Leave and come back, until cancelled."""
        backoff = Backoff(DISK_ROOM_STEADY_MS, DISK_ROOM_STEADY_MAX_MS)
        while True:
            steady_ms = backoff.next_delay_ms()
            while not await self._until(in_trouble=True, timeout_ms=DISK_ROOM_STEADY_MS):
                if self._has_left:  # by a request that arrived after the broker had come back
                    await self._come_back()
            while not await self._has_steady_room(steady_ms):
                if self._is_unwritable and not self._has_left:
                    await self._membership.leave(timeout_ms=LEAVE_TIMEOUT_MS, stops=False)
                    # It may not be known here, or not be so for long: a broker that was fenced
                    # comes back as if nothing were wrong.
                    await self._until(in_trouble=False, timeout_ms=LEAVE_INTERVAL_MS)
            while self._has_left and not self._is_unwritable:
                await self._come_back()

    @property
    def _is_unwritable(self) -> bool:
        return self._directory.is_full or self._directory.failure is not None

    @property
    def _has_left(self) -> bool:
        broker = self._applied.image.brokers.get(self._broker_id)
        return broker is not None and broker.shutting_down

    async def _has_steady_room(self, steady_ms: float) -> bool:
        """Wait for a while; return whether records could be written all the time."""
        if self._is_unwritable:
            if self._has_left:
                await self._until(in_trouble=False, timeout_ms=LEAVE_INTERVAL_MS)
            return False
        return not await self._until(in_trouble=True, timeout_ms=steady_ms)

    async def _come_back(self) -> None:
        try:
            await self._membership.lead_again(timeout_ms=LEAVE_TIMEOUT_MS)
        except RetriableError:
            await asyncio.sleep(DISK_ROOM_STEADY_MS / 1000)  # there is no controller

    async def _until(self, *, in_trouble: bool, timeout_ms: float) -> bool:
        """Wait until the directory is in trouble, or out of it; return whether it was in time."""
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                while self._is_unwritable is not in_trouble:
                    self._changed.clear()
                    await self._changed.wait()
        except TimeoutError:
            return False
        return True
