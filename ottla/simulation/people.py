"""A simulated operator, who elects leaders that the controller may not, after all faults end.

The controller can be left without an eligible replica for a partition, although one replica has
every record: a broker that loses its disk still counts as in sync, and as the next leader, until
its missing heartbeats are detected.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from ottla.controller.requests import ElectLeaders
from ottla.model.ids import TopicPartition
from ottla.simulation.invariants import Invariants
from ottla.simulation.node import BrokerMachine
from ottla.simulation.world import World

LOOK_INTERVAL_MS: Final = 2_000


class Operator:
    """Has the most complete copy lead where the controller counts on no replica any more."""

    def __init__(
        self, world: World, machines: Sequence[BrokerMachine], invariants: Invariants
    ) -> None:
        """Work on ``machines``."""
        self._world = world
        self._machines = machines
        self._invariants = invariants

    def look(self) -> None:
        """Do what is to be done now, and look again later."""
        lost = tuple(filter(self._has_no_holder, self._invariants.ledgers))
        processes = [machine.process for machine in self._machines]
        started = [process for process in processes if process is not None and process.started]
        if lost and started:
            self._world.counts["decisions"] += 1
            self._world.note("operator", f"elects who has most of {', '.join(map(str, lost))}")
            self._world.random.choice(started).submit(ElectLeaders(partitions=lost, unclean=True))
        self._world.after(LOOK_INTERVAL_MS, "operator", self.look)

    def _has_no_holder(self, partition: TopicPartition) -> bool:
        image = self._invariants.image.partition(partition)
        if image is None:
            return False
        return not (image.in_sync_replicas or image.eligible_leader_replicas)
