"""Degrades one machine for good, and then adds an ordinary fault.

Each fault alone is survived by its own mechanism, so this is where the mechanisms meet. The seed
selects the pair. The second fault comes before or after the cluster has reacted to the first.

=====================  ============================================================================
``PairIsSurvived``     all clients continue, at the slow machine's speed. Only beside a full disk
                       may they wait for a broker that is down, and then continue once it is back
``HealthySpeed``       a wrong clock does not slow them down at all
``OutageIsReported``   while a write waits for good, ``ottla doctor`` and ``cluster status`` fail
``StatusRecovers``     while writes continue, ``cluster status`` soon passes
``CommandsEnd``        both commands end, even if no broker responds
``BrokerStops``        a broker that is restarted stops, whatever the other machine lacks
=====================  ============================================================================
"""

from collections.abc import Sequence
from itertools import product
from typing import Final

from ottla.model.errors import OttlaError
from ottla.tools.health.checks import examine
from ottla.tools.health.collect import Collector
from ottla.tools.health.finding import Severity
from ottla.tools.health.status import read_status
from simulation.faults.wrong_clocks import ERRORS_S
from simulation.machines.node import BrokerMachine
from simulation.workloads.clients.admin_client import SimulatedAdmin
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.clients.timed_clients import TimedClient
from simulation.workloads.degraded_workload import CLIENTS, SETTLING_MS, DegradedWorkload
from simulation.workloads.service_workload import Plan
from simulation.workloads.workload import Site
from simulation.world import Violation

FIRST: Final = ("steady slow syncs", "hiccups", "slow links", "starved", "full disk", "bad sectors")
SECOND: Final = ("crash", "power cut", "restart", "wrong clock")
PAIRS: Final = tuple(product(FIRST, SECOND))

BETWEEN_MS: Final = (0, 12_000)
STOP_MAX_MS: Final = 120_000
OUTAGE_MS: Final = 10_000
"""A write has failed if it waits this long before a check, and as long after it."""

CHECK_MAX_MS: Final = 120_000
STATUS_ATTEMPTS: Final = 5
"""A slow broker can miss the timeout of one request."""


class _Operator(CoroutineClient):
    """Runs both commands once."""

    def __init__(self, site: Site, *, with_doctor: bool) -> None:
        super().__init__(site.world, site.network, next(site.numbers), site.brokers)
        self._with_doctor = with_doctor
        self.passed: list[str] = []

    async def live(self) -> None:
        admin = SimulatedAdmin(self._network, self, self._brokers)
        try:
            if (await read_status(admin)).is_available:
                self.passed.append("cluster status")
            if self._with_doctor:
                findings = examine(await Collector(admin, now_ms=self.clock.wall_ms).collect())
                if not any(each.severity is Severity.ERROR for each in findings):
                    self.passed.append("doctor")
        except OttlaError as error:
            self.note(f"gets no response: {error}")


class PairWorkload(DegradedWorkload):
    """Implements :class:`.ServiceWorkload`; it starts last."""

    def __init__(
        self,
        plan: Plan,
        *,
        pairs: tuple[tuple[str, str], ...] = PAIRS,
        clients: Sequence[type[TimedClient]] = CLIENTS,
    ) -> None:
        first, self._second = pairs[plan.world.seed % len(pairs)]
        super().__init__(plan, faults=[first], clients=clients)

    def _run_fault(self, site: Site) -> None:
        world, machines = self._world, self._plan.machines
        victim = self._draw_victim()
        degradations = self._degrade(victim)
        self._plan.invariants.demotions.allow([victim])
        self._let_pass(world.between(*BETWEEN_MS))
        other = machines[self._draw_victim()]
        world.note("degrader", f"adds a second fault, {self._second}: broker {other.id}")
        if self._second == "wrong clock":
            other.set_clock(world.random.choice(ERRORS_S) * world.random.choice((-1_000, 1_000)))
            self._let_pass(degradations.evident_after_ms + SETTLING_MS)
            self._check_speed("while a machine is degraded and a clock is wrong")
        else:
            self._take_down(other)
            if self._fault == "full disk" and other.id != victim:
                self._check_outage_is_reported(site)
            if self._fault == "full disk" or self._second == "restart":
                other.start()
        self._await_all_partitions("PairIsSurvived")
        self._check_status_recovers(site)
        other.set_clock(0)
        degradations.mend()

    def _take_down(self, machine: BrokerMachine) -> None:
        self._world.counts["kills"] += 1
        # Whichever broker is left with all the work may seem degraded.
        self._plan.invariants.demotions.allow(each.id for each in self._plan.machines)
        if self._second != "restart":
            machine.kill(power=self._second == "power cut")
            return
        machine.stop()
        self._world.run_until_nothing(
            lambda: f"broker {machine.id} still runs" if machine.process else None,
            STOP_MAX_MS,
            "BrokerStops",
        )

    def _check_outage_is_reported(self, site: Site) -> None:
        self._let_pass(2 * OUTAGE_MS)
        asked_ms, writer = self._world.now_ms, self._clients[0]
        passed = self._run_commands(site, with_doctor=True)
        self._let_pass(OUTAGE_MS)
        if passed and writer.operations()[-1].began_ms < asked_ms - OUTAGE_MS:
            raise Violation("OutageIsReported", f"writes fail, but {' and '.join(passed)} passed")

    def _check_status_recovers(self, site: Site) -> None:
        for _ in range(STATUS_ATTEMPTS):
            if self._run_commands(site, with_doctor=False):
                return
            self._let_pass(OUTAGE_MS)
        raise Violation("StatusRecovers", "writes continue, but the cluster's status fails")

    def _run_commands(self, site: Site, *, with_doctor: bool) -> list[str]:
        """Return the commands that passed."""
        operator = _Operator(site, with_doctor=with_doctor)
        operator.start()
        self._world.run_until_nothing(
            lambda: None if operator.has_ended else "a command still runs",
            CHECK_MAX_MS,
            "CommandsEnd",
        )
        operator.die()
        return operator.passed
