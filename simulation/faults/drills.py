"""Drills: a single fault in a healthy cluster, which must react in time while the fault lasts.

The nemesis cannot check such deadlines: its faults overlap, and it heals them before it checks.

====================  =============================================================================
``StalledHandsOver``  a leader whose syncs never return stops leading, and rejects clients
``MarkersFollow``     once a hanging leader is replaced, its successor gets the transaction markers
====================  =============================================================================
"""

from collections.abc import Callable, Sequence
from typing import Final

from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.topic_names import TRANSACTION_STATE
from simulation.checks.invariants import Invariants
from simulation.machines.node import BrokerMachine, BrokerProcess
from simulation.world import World

WARM_UP_MS: Final = (700, 1_500)
HANDOVER_MAX_MS: Final = 9_000
"""The disk's timeout, a session, and an election of the controller, on slow clocks."""
MARKERS_MAX_MS: Final = 7_000
"""The longest timeout of a transaction, and a new coordinator's start; less than a call takes to
time out."""


class Drills:
    """The drills of one world."""

    def __init__(
        self, world: World, machines: Sequence[BrokerMachine], invariants: Invariants
    ) -> None:
        """Work on ``machines``, which all run."""
        self._world = world
        self._machines = machines
        self._invariants = invariants

    def hanging_disk(self, partition: TopicPartition) -> None:
        """Hang the disk of the leader of a partition that is written to."""
        process = self._leader_after_warm_up(partition, "hangs the disk of")
        process.disk_hang.begin(whole_disk=self._world.chance(1 / 2))

        def missing() -> str | None:
            if process.is_serving:
                return f"{process.name} serves clients, and its disk hangs"
            return self._still_leads(process, partition)

        self._world.run_until_nothing(missing, HANDOVER_MAX_MS, "StalledHandsOver")
        process.disk_hang.end()

    def hanging_leader(self, partition: TopicPartition) -> None:
        """Pause the leader of a partition that transactions write to."""
        process = self._leader_after_warm_up(partition, "pauses")
        process.pause()
        self._world.run_until_nothing(
            lambda: self._still_leads(process, partition), HANDOVER_MAX_MS, "Recovers"
        )
        unfinished = self._unfinished(partition, process.number)
        self._world.run_until_nothing(unfinished, MARKERS_MAX_MS, "MarkersFollow")
        process.resume()

    def _leader_after_warm_up(self, partition: TopicPartition, verb: str) -> BrokerProcess:
        world = self._world
        world.run_until(world.now_ms + world.between(*WARM_UP_MS))
        image = self._invariants.ledger(partition).image
        assert image is not None, partition
        process = self._machines[image.leader].process
        assert process is not None, image
        world.counts["drills"] += 1
        self._invariants.demotions.allow([process.number])
        world.note("drill", f"{verb} {process.name}, which leads {partition}")
        return process

    def _still_leads(self, process: BrokerProcess, partition: TopicPartition) -> str | None:
        image = self._invariants.ledger(partition).image
        assert image is not None, partition
        return f"{process.name} leads {partition}" if image.leader == process.number else None

    def _unfinished(self, partition: TopicPartition, paused: int) -> Callable[[], str | None]:
        """Return what names a transaction that is open now, for as long as it stays open."""
        ledger = self._invariants.ledger(partition)
        end_offset = ledger.committed_end

        def unfinished() -> str | None:
            image = ledger.image
            assert image is not None, partition
            if image.leader == NO_BROKER or len(image.in_sync_replicas) < ledger.min_insync_needed:
                return None  # nothing can be committed
            states = self._invariants.image.topics.get(TRANSACTION_STATE)
            if states and any(each.replicas == (paused,) for each in states.partitions):
                return None  # The topic was created while all other brokers were drained.
            process = self._machines[image.leader].process
            replica = None if process is None else process.partition(partition)
            stable = 0 if replica is None else replica.log.last_stable_offset(ledger.committed_end)
            if stable < end_offset:
                return f"the transaction at {stable} of {partition} has not ended"
            return None

        return unfinished
