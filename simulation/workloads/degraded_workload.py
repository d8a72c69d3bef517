"""Times clients on a healthy cluster, then degrades one machine, and times them again.

The seed selects the fault (:mod:`simulation.faults.degradations`). In a third of the seeds it
hits the controller. It lasts while these are checked:

====================  =============================================================================
``HealthySpeed``      from ten seconds after the fault began, each client spends at most a tenth of
                      its time in operations that take more than twice its healthy 90th percentile
``SlowOneStandsIn``   if a second broker then dies, all clients continue, at the slow one's speed
``DemotedReturns``    if the fault ends instead, the broker returns by itself
====================  =============================================================================
"""

from collections.abc import Mapping, Sequence
from typing import Final

from ottla.controller.requests import NewTopic, Request
from ottla.model.ids import Offset, TopicPartition
from simulation.checks.demotions import demoted_in
from simulation.checks.invariants import MIN_INSYNC_KEY
from simulation.faults.degradations import FAULTS, LOOK_ALIKES, SLOW_FAULTS, Degradations
from simulation.workloads.clients.share_workers import worker_group
from simulation.workloads.clients.timed_clients import (
    TimedClient,
    TimedCommitter,
    TimedKeys,
    TimedTransactions,
    TimedWorker,
    TimedWriter,
)
from simulation.workloads.service_workload import Plan
from simulation.workloads.workload import Site
from simulation.world import Violation

CLIENTS: Final = (TimedWriter, TimedCommitter, TimedWorker, TimedTransactions, TimedKeys)

WARM_UP_MAX_MS: Final = 20_000
HEALTHY_MS: Final = 2_500
SETTLING_MS: Final = 10_000
TIMED_MS: Final = 5_000
SLOWER_MAX: Final = 2
SLOW_SHARE_MAX: Final = 0.1
JITTER_MS: Final = 20
"""A few healthy operations may all have been lucky."""

STANDING_IN_MAX_MS: Final = 20_000
SYNCS_TO_STAND_IN: Final = 30
"""The slow broker elects a controller, catches up, rejoins, and loads coordinators."""

RETURN_MAX_MS: Final = 8_000
"""The time after the probation in which reports forget the fault, and brokers reconnect."""


class DegradedWorkload:
    """Implements :class:`.ServiceWorkload`; it starts last."""

    def __init__(
        self,
        plan: Plan,
        *,
        faults: Sequence[str] = (*FAULTS, *LOOK_ALIKES),
        clients: Sequence[type[TimedClient]] = CLIENTS,
    ) -> None:
        self._plan = plan
        self._world = world = plan.world
        self._fault = faults[world.seed % len(faults)]
        self._client_types = clients
        self._clients: list[TimedClient] = []
        self._healthy_ms: dict[str, int] = {}
        self.topics = [self._topic(each) for each in clients]
        self.requests: Sequence[Request] = [worker_group(TimedWorker.topic, {})]
        if self._fault == "far away":
            self._degrade(world.random.choice(plan.machines).id)

    def _topic(self, client: type[TimedClient]) -> NewTopic:
        configs = {MIN_INSYNC_KEY: "2"} | ({"key.index": "true"} if client is TimedKeys else {})
        partitions = len(self._plan.machines)
        return NewTopic(client.topic, partitions=partitions, replication_factor=3, configs=configs)

    def start(self, site: Site) -> None:
        """Run the whole course, before the nemesis begins."""
        self._clients = [make(site) for make in self._client_types]
        for client in self._clients:
            client.start()
        self._await_operations(len(site.brokers), WARM_UP_MAX_MS, "ClusterForms")
        self._time_healthy()
        if self._fault not in LOOK_ALIKES:
            self._run_fault(site)
            return
        if self._fault != "far away":
            self._degrade(self._draw_victim())
        self._let_pass(SETTLING_MS)

    def _run_fault(self, site: Site) -> None:
        del site
        degradations = self._degrade(self._draw_victim())
        self._plan.invariants.demotions.allow(degradations.culprits)
        self._let_pass(degradations.evident_after_ms + SETTLING_MS)
        self._check_speed("while a machine is degraded")
        if self._fault in SLOW_FAULTS and self._world.chance(1 / 2):
            self._kill_another(degradations.culprits)
            degradations.mend()
        else:
            degradations.mend()
            self._await_return()

    def _draw_victim(self) -> int:
        controller = self._plan.invariants.image.controller_id
        others = [each.id for each in self._plan.machines if each.id != controller]
        return controller if self._world.chance(1 / 3) else self._world.random.choice(others)

    def _degrade(self, victim: int) -> Degradations:
        machines, controller = self._plan.machines, self._plan.invariants.image.controller_id
        role = ", the controller" * (victim == controller)
        self._world.counts["degradations"] += 1
        self._world.note("degrader", f"{self._fault}: broker {victim} of {len(machines)}{role}")
        degradations = Degradations(self._world, machines, victim, self._plan.invariants)
        degradations.begin(self._fault)
        return degradations

    def _let_pass(self, duration_ms: int) -> None:
        self._world.run_until(self._world.now_ms + duration_ms)

    def _time_healthy(self) -> None:
        since_ms = self._world.now_ms
        self._let_pass(HEALTHY_MS)
        for client in self._clients:
            times_ms = sorted(end - began for began, end in client.operations() if end > since_ms)
            self._healthy_ms[client.topic] = times_ms[len(times_ms) * 9 // 10]

    def _check_speed(self, when: str) -> None:
        since_ms = self._world.now_ms
        self._let_pass(TIMED_MS)
        for client in self._clients:
            healthy_ms = self._healthy_ms[client.topic]
            slow = [
                each
                for each in client.operations()
                if each.ended_ms > since_ms
                and each.ended_ms - each.began_ms > SLOWER_MAX * healthy_ms + JITTER_MS
            ]
            if sum(end - max(began, since_ms) for began, end in slow) > SLOW_SHARE_MAX * TIMED_MS:
                times_ms = [end - began for began, end in slow]
                what = f"{client.topic} take {times_ms} ms {when}, and took {healthy_ms} ms before"
                raise Violation("HealthySpeed", what)

    def _kill_another(self, degraded: Sequence[int]) -> None:
        world, machines = self._world, self._plan.machines
        machine = world.random.choice([each for each in machines if each.id not in degraded])
        world.counts["kills"] += 1
        world.note("degrader", f"kills broker {machine.id}, with its machine")
        machine.kill(power=True)
        self._await_all_partitions("SlowOneStandsIn")

    def _await_all_partitions(self, invariant: str) -> None:
        machines = self._plan.machines
        sync_ms = max(each.disk_slow_ms + 2 * each.disk_delay_ms for each in machines)
        within_ms = STANDING_IN_MAX_MS + SYNCS_TO_STAND_IN * sync_ms
        self._await_operations(len(machines) + 1, within_ms, invariant)

    def _await_operations(self, count: int, within_ms: int, invariant: str) -> None:
        wanted = {client: len(client.finished) + count for client in self._clients}

        def missing() -> str | None:
            late = [each.topic for each, goal in wanted.items() if len(each.finished) < goal]
            is_led = any(it.process and it.process.is_controller for it in self._plan.machines)
            why = "" if is_led else ", and no broker is the controller"
            return f"too few {' and '.join(late)} have finished{why}" if late else None

        self._world.run_until_nothing(missing, within_ms, invariant)

    def _await_return(self) -> None:
        invariants = self._plan.invariants
        self._world.note("degrader", "mends the machine")
        demotions = [each.demotion for each in invariants.image.brokers.values() if each.demotion]
        probation_ms = max((each.probation_ms for each in demotions), default=0)

        def missing() -> str | None:
            demoted = demoted_in(invariants.image)
            return f"brokers {demoted} are demoted" if demoted else None

        # Its clock, and the controller's, may be a tenth slow.
        within_ms = probation_ms * 10 // 9 + RETURN_MAX_MS
        self._world.run_until_nothing(missing, within_ms, "DemotedReturns")

    def end(self) -> None:
        for client in self._clients:
            client.ending = True

    def missing(self) -> str | None:
        waiting = [each.topic for each in self._clients if not each.has_ended]
        return f"the client of {waiting[0]} waits for a response" if waiting else None

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """The scenario's own producers and consumers show that nothing is lost."""

    def close(self) -> None:
        for client in self._clients:
            client.die()
