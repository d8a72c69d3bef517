"""Writes metadata while the voters change, and checks the quorum.

Each write sets a quota for a new client id, so that every acknowledged one must be in the final
image. :mod:`simulation.faults.voter_nemesis` changes the voters.

=======================  =========================================================================
``ChangeKeepsMajority``  a leader appends new voters only while it is linked with a majority of
                         them
``ChangeIsOnMajority``   it commits them only by that majority
``MetadataIsKept``       every broker has every metadata change that was acknowledged while the
                         voters changed
``RemovalIsKept``        every broker would reject a server whose removal was acknowledged
=======================  =========================================================================
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from itertools import count
from typing import Any, Final

from ottla.controller.raft.consensus import Answered, Role
from ottla.controller.raft.elections import is_majority
from ottla.controller.raft.engine import RaftEngine
from ottla.controller.raft.messages import AppendResponse, Message
from ottla.controller.raft.voters import VoterChange, VoterSet
from ottla.controller.requests import (
    AlterClientQuotas,
    NewTopic,
    QuotaChanges,
    RecordServerPlan,
    Request,
)
from ottla.controller.server_plans import check_not_removed
from ottla.model.errors import InvalidRequestError, PolicyViolationError
from ottla.model.ids import BrokerId, Offset, TopicPartition
from ottla.model.image import QuotaEntity
from ottla.model.server_plan import IDS_PER_SERVER, SERVERS_MAX, ServerPlan
from simulation.machines.machine import Machine
from simulation.machines.node import BrokerProcess
from simulation.workloads.service_workload import Plan
from simulation.workloads.workload import Site
from simulation.world import Violation

WRITE_PAUSE_MS: Final = (50, 700)
WRITES_PER_REMOVAL: Final = 5


class WatchedEngine(RaftEngine):
    """Checks a leader's changes of the voters against its links and their messages."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        self._host: Machine = arguments["machine"].machine
        self._linked: dict[BrokerId, int] = {}
        self._acknowledged: dict[BrokerId, int] = {}
        self._proposed: VoterSet | None = None
        super().__init__(**arguments)

    def connected(self, peer: BrokerId, link: int) -> None:
        self._linked[peer] = link
        super().connected(peer, link)

    def disconnected(self, peer: BrokerId, link: int) -> None:
        if self._linked.get(peer) == link:
            del self._linked[peer]
        super().disconnected(peer, link)

    def receive(self, peer: BrokerId, link: int, message: Message) -> None:
        if isinstance(message, AppendResponse) and message.accepted and message.term == self.term:
            self._acknowledged[peer] = max(self._acknowledged.get(peer, 0), message.next_index - 1)
        super().receive(peer, link, message)

    def change_voters(self, change: VoterChange, entry: bytes, answered: Answered) -> None:
        before = self.known_voters.latest
        if len(change.voters) < min(self._host.voters_min, len(before.voters)):
            self._proposals.refuse(answered, InvalidRequestError)
            return
        super().change_voters(change, entry, answered)
        latest = self.known_voters.latest
        if latest == before:
            return
        self._proposed, self._acknowledged = latest, {}
        self._host.note(f"appends the voters {sorted(latest.ids)} at {latest.index}")
        self._host.world.counts["voter changes"] += 1
        if not self._is_majority_of(latest, set(self._linked)):
            raise Violation(
                "ChangeKeepsMajority",
                f"broker {self._host.id} appends the voters {sorted(latest.ids)}, and is linked "
                f"with {sorted(self._linked)}",
            )

    def tick(self) -> None:
        super().tick()
        proposed = self._proposed
        if self.role is not Role.LEADER:
            self._proposed = None
        elif proposed is not None and self.applied_index >= proposed.index:
            self._proposed = None
            holders = {peer for peer, end in self._acknowledged.items() if end >= proposed.index}
            if not self._is_majority_of(proposed, holders):
                raise Violation(
                    "ChangeIsOnMajority",
                    f"broker {self._host.id} commits the voters {sorted(proposed.ids)}, which "
                    f"only {sorted(holders)} have acknowledged",
                )

    def _is_majority_of(self, voters: VoterSet, peers: set[BrokerId]) -> bool:
        return is_majority(len(voters.ids & (peers | {self._host.id})), len(voters.ids))


class VoterWorkload:
    """Implements :class:`.ServiceWorkload`."""

    topics: Sequence[NewTopic] = ()
    requests: Sequence[Request] = ()

    def __init__(self, plan: Plan) -> None:
        """Let most brokers that are not founders join through one broker with a smaller id."""
        self._world, self._machines, self._invariants = plan.world, plan.machines, plan.invariants
        self._numbers = count()
        self._acknowledged: list[QuotaEntity] = []
        self._removed_servers: list[int] = []
        self._has_ended = False
        self._is_confirmed = False
        for machine in self._machines:
            if machine.id not in machine.settings.voters and self._world.chance(3 / 4):
                machine.has_founders = False
                machine.bootstrap_servers = [BrokerId(self._world.random.randrange(machine.id))]

    def start(self, site: Site) -> None:
        del site
        self._write()

    def end(self) -> None:
        self._has_ended = True

    def missing(self) -> str | None:
        if not self._is_confirmed:
            return "no metadata was written since the faults ended"
        expected = self._invariants.image.voter_ids or self._machines[0].settings.voters
        for machine in self._machines:
            assert machine.process is not None
            control = machine.process.broker.wired.control
            if control.voters.ids != expected:
                return f"broker {machine.id} counts on the voters {sorted(control.voters.ids)}"
        return None

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        del values
        for machine in self._machines:
            assert machine.process is not None
            image = machine.process.broker.wired.control.machine.image
            for entity in self._acknowledged:
                if entity not in image.client_quotas:
                    raise Violation("MetadataIsKept", f"broker {machine.id} lacks {entity}")
            for number in self._removed_servers:
                with suppress(PolicyViolationError):
                    check_not_removed(image, BrokerId(number * IDS_PER_SERVER), "a server")
                    raise Violation("RemovalIsKept", f"broker {machine.id} admits server {number}")

    def close(self) -> None:
        self._is_confirmed = True

    def _write(self) -> None:
        """Write until one write that began after the faults is acknowledged."""
        if self._is_confirmed:
            return
        number = next(self._numbers)
        entity, is_final = QuotaEntity(client_id=str(number)), self._has_ended

        def done(answer: object) -> None:
            if isinstance(answer, tuple):
                assert answer[0].error is None, answer
                self._acknowledged.append(entity)
                self._is_confirmed |= is_final

        process = self._world.random.choice(self._machines).process
        if process is not None and process.started:
            quota = QuotaChanges(entity=entity, changes={"producer_byte_rate": 1e6})
            process.submit(AlterClientQuotas(entities=(quota,)), done)
            if number % WRITES_PER_REMOVAL == WRITES_PER_REMOVAL - 1:
                self._remove_server(process, min(number, SERVERS_MAX))
        self._world.after(self._world.between(*WRITE_PAUSE_MS), "write metadata", self._write)

    def _remove_server(self, process: BrokerProcess, number: int) -> None:
        """Record a plan that lists only this removal, on top of the one that the broker knows."""
        before = process.broker.wired.control.machine.image.server_plan
        plan = ServerPlan(revision=number, installed_on="a server", removed_servers=(number,))

        def done(answer: object) -> None:
            if answer is None:
                self._world.counts["removed servers"] += 1
                self._removed_servers.append(number)

        replaced = 0 if before is None else before.revision
        process.submit(RecordServerPlan(plan=plan, replaces_revision=replaced), done)
