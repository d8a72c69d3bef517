"""Crowds of clients that ask each broker for more time than it has.

A crowd's requests only cost time, in every kind of work that clients can cause. The requests of all
other workloads share the scheduler with them. Where nothing else fails, these must hold:

=================  ================================================================================
``BusyIsNotDead``  no broker is fenced, and no replica leaves an in-sync set
``NoneStarves``    every application of a crowd is served, and producers get acknowledgements
=================  ================================================================================
"""

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from ottla.common.runtime.scheduler import Work, scheduled, work_for
from ottla.controller.requests import NewTopic, Request
from ottla.model.ids import Offset, TopicPartition
from simulation.machines.node import BrokerProcess
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site
from simulation.world import LOOK_INTERVAL_MS, Violation

KINDS: Final = tuple(work for work in Work if work is not Work.BROKER)
APPLICATIONS: Final = (3, 8)
CONNECTIONS: Final = (50, 150)
"""Per application and broker."""
REQUEST_MS: Final = (2, 8)
"""So that one request of each connection takes about as long as a broker's session lasts."""


class CrowdWorkload:
    """A :class:`.ServiceWorkload`."""

    topics: Sequence[NewTopic] = ()
    requests: Sequence[Request] = ()

    def __init__(self, plan: Plan, *, is_only_fault: bool) -> None:
        self._plan = plan
        self._world = world = plan.world
        self._is_only_fault = is_only_fault
        self._applications = {
            f"application {number}": (world.random.choice(KINDS), world.between(*REQUEST_MS))
            for number in range(world.between(*APPLICATIONS))
        }
        self._crowded: list[BrokerProcess] = []
        self._served: Counter[str] = Counter()
        self._has_ended = False

    def start(self, site: Site) -> None:
        self._history = site.history
        self._look()

    def end(self) -> None:
        self._has_ended = True
        self._world.counts["requests of crowds"] += self._served.total()
        self._served["the producers"] = self._history.acknowledged
        starved = [
            name for name in (*self._applications, "the producers") if not self._served[name]
        ]
        if starved and self._is_only_fault:
            raise Violation("NoneStarves", f"no request of {starved[0]} was served")

    def missing(self) -> str | None:
        return None

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """A crowd writes no records."""

    def close(self) -> None:
        self._has_ended = True

    async def admit(self, process: BrokerProcess, name: str) -> None:
        """Serve one connection of an application, as a server does."""
        work_for("", name, "")
        await scheduled(self.serve(process, name), self._applications[name][0])

    async def serve(self, process: BrokerProcess, name: str) -> None:
        """Handle requests that follow each other without a pause."""
        while not self._has_ended:
            process.spend(self._applications[name][1])
            self._served[name] += 1
            await asyncio.sleep(0)

    def _look(self) -> None:
        if self._has_ended:
            return
        for machine in self._plan.machines:
            process = machine.process
            if process is not None and process.is_serving and process not in self._crowded:
                self._crowd(process)
        if self._is_only_fault:
            self._check_cluster()
        self._world.after(LOOK_INTERVAL_MS, "crowd", self._look)

    def _crowd(self, process: BrokerProcess) -> None:
        self._crowded.append(process)
        for name in self._applications:
            for _ in range(self._world.between(*CONNECTIONS)):
                process.spawn(self.admit(process, name))

    def _check_cluster(self) -> None:
        image = self._plan.invariants.image
        for broker in image.brokers.values():
            if broker.fenced:
                raise Violation("BusyIsNotDead", f"broker {broker.broker_id} is fenced")
        for name in partitions_of(self._plan.topics):
            partition = image.partition(name)
            assert partition is not None, name
            if len(partition.in_sync_replicas) < len(partition.replicas):
                raise Violation(
                    "BusyIsNotDead", f"{name} has only {partition.in_sync_replicas} in sync"
                )


class UnscheduledCrowdWorkload(CrowdWorkload):
    """A planted fault: requests are served in order of arrival."""

    async def admit(self, process: BrokerProcess, name: str) -> None:
        await self.serve(process, name)
