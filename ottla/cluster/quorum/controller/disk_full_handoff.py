"""Announces to the controller whether the data directory is writable.

A broker that rejects producers must not lead, and leaders must not wait for its replicas. That
holds for any number of brokers, and without automatic demotions. So it
makes the announcement of a stopping broker, and withdraws it as soon as it has space.

It is also demoted (:mod:`ottla.controller.degradation`), and its probation decides when it leads
again. :mod:`.stall_handoff` handles a stalled disk.
"""

import asyncio
from contextlib import suppress
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.registration import Membership
from ottla.cluster.quorum.disk_state import DiskState
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.errors import RetriableError
from ottla.model.ids import BrokerId
from ottla.model.limits import LEAVE_TIMEOUT_MS

CHECK_INTERVAL_MS: Final = 5_000
"""A request can fail or arrive late, and fencing clears the announcement."""


class DiskFullHandoff:
    """See the module. Used on one event loop."""

    def __init__(
        self,
        directory: DiskState,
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
        while True:
            self._changed.clear()
            if self._is_unwritable and not self._has_left:
                await self._membership.leave(timeout_ms=LEAVE_TIMEOUT_MS, stops=False)
            elif self._has_left and not self._is_unwritable:
                with suppress(RetriableError):  # There is no controller.
                    await self._membership.lead_again(timeout_ms=LEAVE_TIMEOUT_MS)
            await wait_for_event(self._changed, CHECK_INTERVAL_MS)

    @property
    def _is_unwritable(self) -> bool:
        return self._directory.is_full or self._directory.failure is not None

    @property
    def _has_left(self) -> bool:
        broker = self._applied.image.brokers.get(self._broker_id)
        return broker is not None and broker.shutting_down
