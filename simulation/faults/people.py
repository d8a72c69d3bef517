"""Simulated operators: one demotes brokers, and one elects leaders after all faults end.

The controller can be left without an eligible replica for a partition, although one replica has
every record: a broker that loses its disk still counts as in sync, and as the next leader, until
its missing heartbeats are detected.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from ottla.controller.requests import ElectLeaders, SetDemotion
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.ids import BrokerId, TopicPartition
from simulation.checks.invariants import Invariants
from simulation.machines.node import BrokerMachine
from simulation.world import Action, World

LOOK_INTERVAL_MS: Final = 2_000
DEMOTED_MS: Final = (200, 6_000)
REINSTATE_INTERVAL_MS: Final = 300


class Maintenance:
    """The nemesis's fault *demotion*."""

    def __init__(
        self,
        world: World,
        machines: Sequence[BrokerMachine],
        invariants: Invariants,
        *,
        later: Callable[[tuple[int, int], Action], None],
    ) -> None:
        """Act by ``later``, which does nothing once the nemesis has ended."""
        self._world = world
        self._machines = machines
        self._invariants = invariants
        self._later = later

    def begin(self) -> None:
        """Demote any broker for a while."""
        broker = self._world.random.choice(self._machines).id
        self._world.counts["demotions by an operator"] += 1
        self._request(broker, Demotion(cause=DemotionCause.OPERATOR))
        self._later(DEMOTED_MS, partial(self._request, broker, None))

    def end(self) -> None:
        """End the operator's demotions, also those that arrive late. Others end by themselves."""
        for key, broker in self._invariants.image.brokers.items():
            if broker.demotion is not None and broker.demotion.cause is DemotionCause.OPERATOR:
                self._request(key, None)
        self._world.after(REINSTATE_INTERVAL_MS, "operator", self.end)

    def _request(self, broker: BrokerId, demotion: Demotion | None) -> None:
        started = [each.process for each in self._machines if each.process and each.process.started]
        if started:
            self._world.note(
                "operator", f"{'demotes' if demotion else 'reinstates'} broker {broker}"
            )
            request = SetDemotion(broker_id=broker, demotion=demotion)
            self._world.random.choice(started).submit(request)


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
