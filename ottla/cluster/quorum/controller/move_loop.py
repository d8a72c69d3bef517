"""The loop that performs the steps of :class:`~ottla.controller.mover.Mover`.

The controller runs it (:mod:`ottla.cluster.quorum.controller.replica_moves`).
"""

from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import Protocol

from ottla.controller.disk_usage import Disks
from ottla.controller.mover import Mover, Step
from ottla.controller.rebalancing import plan_moves
from ottla.controller.requests import AdvanceMoves
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage


class MovingCluster(Protocol):
    """The cluster, as the loop reads and changes it."""

    async def image(self) -> ClusterImage:
        """Return the brokers, the partitions and the goals."""

    async def measure(
        self, image: ClusterImage, partitions: Collection[TopicPartition] | None
    ) -> Disks:
        """Measure the disks of all unfenced brokers, and these replicas; ``None`` means all."""

    async def compute[Result](self, work: Callable[[], Result]) -> Result:
        """Run a long computation where it delays nothing else."""

    async def advance(self, request: AdvanceMoves) -> None:
        """Start the moves and update the goals. A rejected move is reported, not raised."""

    async def elect_preferred(self, partitions: Sequence[TopicPartition]) -> None:
        """Let the preferred leaders lead, where they can."""


async def take_step(mover: Mover, cluster: MovingCluster, now_ms: Callable[[], int]) -> Step:
    """Perform one step and return it. After an :exc:`OttlaError`, the next step is the retry."""
    image = await cluster.image()
    mover.observe(image, now_ms())
    if goals := mover.goals_to_plan():
        disks = await cluster.measure(image, None)
        mover.planned(await cluster.compute(partial(plan_moves, image, goals, disks)), disks)
    partitions = mover.to_measure(now_ms())
    step = mover.step(await cluster.measure(image, partitions) if partitions else None, now_ms())
    # First, so that clients see the new leaders when a goal is reached.
    if step.elections:
        await cluster.elect_preferred(step.elections)
    if step.advance is not None:
        await cluster.advance(step.advance)
        mover.begun(step.advance.moves, now_ms())
    return step
