"""Moves replicas towards the goals while this broker is the controller.

The loop takes a step soon after each change of the metadata, and otherwise once per interval. It
sleeps while there is neither a goal nor a reassignment.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from concurrent.futures import Executor
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.driver import ControllerDriver
from ottla.cluster.quorum.controller.move_loop import take_step
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.waiting import wait_for_event
from ottla.controller.disk_usage import Disks
from ottla.controller.mover import Mover
from ottla.controller.requests import AdvanceMoves, ElectLeaders
from ottla.model.errors import InvalidUpdateVersionError, OttlaError
from ottla.model.ids import ControllerEpoch, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import ADMIN_TIMEOUT_DEFAULT_MS, PARTITIONS_PER_REQUEST_MAX
from ottla.model.shared_map import changed_keys

FILL_STARTED = Event("controller.fill_started")
GOAL_REACHED = Event("controller.move_goal_reached")
MOVE_STALLED = Event("controller.move_stalled", Severity.WARNING)
MOVE_REJECTED = Event("controller.move_rejected", Severity.WARNING)
STEP_FAILED = Event("controller.moves_delayed", Severity.WARNING)

STEP_INTERVAL_MS: Final = 1_000
STEP_PAUSE_MS: Final = 100
"""Between two steps, each of which reads all partitions of the image."""

type MeasureDisks = Callable[[ClusterImage, Collection[TopicPartition] | None], Awaitable[Disks]]
"""Measures the disks of all unfenced brokers, and these replicas; ``None`` means all."""


class ReplicaMoves:
    """Implements :class:`~.move_loop.MovingCluster`, and runs the loop."""

    def __init__(
        self,
        *,
        mover: Mover,
        controller: ControllerDriver,
        metadata: MetadataCache,
        measure: MeasureDisks,
        workers: Executor,
        clock: Clock,
    ) -> None:
        """``metadata`` has what is applied; plans are made on the threads of ``workers``."""
        self._mover = mover
        self._controller = controller
        self._metadata = metadata
        self._measure = measure
        self._workers = workers
        self._clock = clock
        self._image = metadata.image
        self._has_taken_over = False
        self._woken = asyncio.Event()
        controller.subscribe(self._active_changed)
        metadata.subscribe(self._image_applied)

    async def run(self) -> None:
        """Move replicas until cancelled."""
        while True:
            is_idle = self._mover.is_idle or not self._controller.is_active
            await wait_for_event(self._woken, None if is_idle else STEP_INTERVAL_MS)
            self._woken.clear()
            if self._has_taken_over:
                self._has_taken_over = False
                self._mover.reset()
            if self._controller.is_active:
                await self._step()
                await asyncio.sleep(STEP_PAUSE_MS / 1000)

    async def _step(self) -> None:
        try:
            step = await take_step(self._mover, self, self._clock.now_ms)
        except InvalidUpdateVersionError:
            return  # the change that caused it has woken the loop
        except OttlaError as error:
            emit(STEP_FAILED, reason=str(error))
            return
        for move in step.stalled:
            emit(MOVE_STALLED, partition=str(move.topic_partition), reason=move.problem)

    def _active_changed(self, epoch: ControllerEpoch | None) -> None:
        self._has_taken_over = epoch is not None
        self._wake_if_needed(self._metadata.image, since=None)

    def _image_applied(self, image: ClusterImage) -> None:
        before, self._image = self._image, image
        self._wake_if_needed(image, since=before)

    def _wake_if_needed(self, image: ClusterImage, *, since: ClusterImage | None) -> None:
        if self._controller.is_active and (
            image.move_goals or not self._mover.is_idle or _has_reassignment(image, since)
        ):
            self._woken.set()

    # --- The cluster, for the loop ---

    async def image(self) -> ClusterImage:
        return self._metadata.image

    async def measure(
        self, image: ClusterImage, partitions: Collection[TopicPartition] | None
    ) -> Disks:
        return await self._measure(image, partitions)

    async def compute[Result](self, work: Callable[[], Result]) -> Result:
        return await asyncio.get_running_loop().run_in_executor(self._workers, work)

    async def advance(self, request: AdvanceMoves) -> None:
        for result in await self._controller.submit(request, timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS):
            if result.error is not None:
                emit(MOVE_REJECTED, partition=str(result.topic_partition), reason=str(result.error))
        for goal in request.started:
            emit(FILL_STARTED, broker=goal.broker_id)
        for goal in request.reached:
            emit(GOAL_REACHED, goal=str(goal))

    async def elect_preferred(self, partitions: Sequence[TopicPartition]) -> None:
        for start in range(0, len(partitions), PARTITIONS_PER_REQUEST_MAX):
            some = tuple(partitions[start : start + PARTITIONS_PER_REQUEST_MAX])
            await self._controller.submit(
                ElectLeaders(partitions=some), timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS
            )


def _has_reassignment(image: ClusterImage, since: ClusterImage | None) -> bool:
    """Return whether a topic that has changed ``since`` an image is being reassigned."""
    before = {} if since is None else since.topics
    return any(
        partition.is_reassigning
        for name in changed_keys(before, image.topics)
        if name in image.topics
        for partition in image.topics[name].partitions
    )
