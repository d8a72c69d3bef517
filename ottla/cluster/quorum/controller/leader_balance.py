"""Elects preferred leaders periodically, and after a broker has come back.

Placement spreads the preferred leaders evenly. When a broker goes down, others take over its
partitions, and keep them after it returns. So the controller elects the preferred leaders

* after a broker has come back: every ``SETTLING_INTERVAL_MS`` it elects those that have caught up,
  until all replicas on serving brokers are in sync and indexed, or a time limit is reached;
* periodically, at a long interval, regardless of the cause.

A broker that was fenced without a restart has hung, and may do so again. It is in sync at once, but
leads only after the shortest probation of a demoted broker: its clients would hang with it.

Each election interrupts a partition for a few milliseconds; several elections share one decision.
"""

import asyncio
from collections.abc import Callable, Collection
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.driver import ControllerDriver
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.waiting import wait_for_event
from ottla.controller.degradation import PROBATION_FIRST_MS
from ottla.controller.elections import available_brokers
from ottla.controller.requests import ElectLeaders
from ottla.model.errors import OttlaError
from ottla.model.ids import BrokerEpoch, BrokerId, ControllerEpoch, TopicPartition
from ottla.model.image import ClusterImage

LEADERS_BALANCED = Event("controller.leaders_balanced")
NOT_BALANCED = Event("controller.leaders_not_balanced", Severity.WARNING)

SETTLING_INTERVAL_MS: Final = 2_000
"""A cluster that starts is even after a few of these; a broker that comes back is not flooded with
leaderships one by one."""

SETTLING_MAX_MS: Final = 120_000
"""A replica that takes longer than this to catch up is left to the long interval."""

ELECTION_TIMEOUT_MS: Final = 30_000


class LeaderBalance:
    """Balances the leaders while this broker is the controller. Used on one event loop."""

    def __init__(
        self,
        *,
        controller: ControllerDriver,
        metadata: MetadataCache,
        imbalanced: Callable[[], Collection[TopicPartition]],
        interval_ms: int,
    ) -> None:
        """Wire it; ``imbalanced`` are the partitions that their preferred leader could lead."""
        self._controller = controller
        self._metadata = metadata
        self._imbalanced = imbalanced
        self._interval_ms = interval_ms
        self._is_active = False
        self._settling_ms = 0
        """How long it is still worth looking often."""
        self._serving = _serving(metadata.image)
        self._image = metadata.image
        self._served_in: dict[BrokerId, BrokerEpoch] = {}
        self._has_hung = False
        """Whether a broker that hung has come back since the last interval passed."""
        self._woken = asyncio.Event()
        controller.subscribe(self._active_changed)
        metadata.subscribe(self._image_applied)

    async def run(self) -> None:
        """Balance until cancelled."""
        while True:
            if not self._is_active:
                await self._woken.wait()
            self._woken.clear()
            if self._is_active and await self._interval_passed():
                await self._balance()

    async def _interval_passed(self) -> bool:
        """Wait for the interval; false if something happened that changes it."""
        settling = self._settling_ms > 0
        interval_ms = SETTLING_INTERVAL_MS if settling else self._interval_ms
        if self._has_hung:
            interval_ms = PROBATION_FIRST_MS
        if not await wait_for_event(self._woken, interval_ms):
            self._has_hung = False
            if settling:
                self._settling_ms = max(0, self._settling_ms - interval_ms)
                if _all_caught_up(self._metadata.image):
                    self._settling_ms = 0
            return True
        return False

    async def _balance(self) -> None:
        partitions = self._imbalanced()
        if not partitions:
            return
        try:
            await self._controller.serve(
                ElectLeaders(partitions=None), timeout_ms=ELECTION_TIMEOUT_MS
            )
        except OttlaError as error:  # the next interval is another chance
            emit(NOT_BALANCED, partitions=len(partitions), reason=str(error))
        else:
            emit(LEADERS_BALANCED, partitions=len(partitions))

    def _active_changed(self, epoch: ControllerEpoch | None) -> None:
        self._is_active = epoch is not None
        # A broker may have come back while there was no controller.
        self._settle()

    def _image_applied(self, image: ClusterImage) -> None:
        before, self._serving = self._serving, _serving(image)
        earlier, self._image = self._image, image
        self._served_in |= {key: earlier.brokers[key].broker_epoch for key in before}
        for key in self._serving - before:
            is_same_run = self._served_in.get(key) == image.brokers[key].broker_epoch
            self._has_hung |= self._is_active and is_same_run and earlier.brokers[key].fenced
            self._settle()

    def _settle(self) -> None:
        self._settling_ms = SETTLING_MAX_MS
        self._woken.set()


def _serving(image: ClusterImage) -> frozenset[BrokerId]:
    """Return the brokers that may lead; one with a full disk counts as shutting down."""
    return available_brokers(image).healthy


def _all_caught_up(image: ClusterImage) -> bool:
    serving = _serving(image)
    return all(
        serving.isdisjoint(set(partition.replicas) - set(partition.in_sync_replicas))
        and not partition.indexing_replicas
        for topic in image.topics.values()
        for partition in topic.partitions
    )
