"""Writes metadata while the voters change, and checks the quorum.

Each write sets a quota for a new client id, so that every acknowledged one must be in the final
image. :mod:`ottla.simulation.faults.voter_nemesis` changes the voters.

=======================  =========================================================================
``ChangeKeepsMajority``  a leader appends new voters only while it is linked with a majority of
                         them
``ChangeIsOnMajority``   it commits them only by that majority
``MetadataIsKept``       every broker has every metadata change that was acknowledged while the
                         voters changed
=======================  =========================================================================
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import count
from typing import Any, Final

from ottla.controller.raft.consensus import Answered, Role
from ottla.controller.raft.elections import is_majority
from ottla.controller.raft.engine import RaftEngine
from ottla.controller.raft.messages import AppendResponse, Message
from ottla.controller.raft.voters import VoterChange, VoterSet
from ottla.controller.requests import AlterClientQuotas, NewTopic, QuotaChanges, Request
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import BrokerId, Offset, TopicPartition
from ottla.model.image import QuotaEntity
from ottla.simulation.machines.machine import Machine
from ottla.simulation.workloads.service_workload import Plan
from ottla.simulation.workloads.workload import Site
from ottla.simulation.world import Violation

WRITE_PAUSE_MS: Final = (50, 700)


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
            quotas = machine.process.broker.wired.control.machine.image.client_quotas
            for entity in self._acknowledged:
                if entity not in quotas:
                    raise Violation("MetadataIsKept", f"broker {machine.id} lacks {entity}")

    def close(self) -> None:
        self._is_confirmed = True

    def _write(self) -> None:
        """Write until one write that began after the faults is acknowledged."""
        if self._is_confirmed:
            return
        entity, is_final = QuotaEntity(client_id=str(next(self._numbers))), self._has_ended

        def done(answer: object) -> None:
            if isinstance(answer, tuple):
                assert answer[0].error is None, answer
                self._acknowledged.append(entity)
                self._is_confirmed |= is_final

        process = self._world.random.choice(self._machines).process
        if process is not None and process.started:
            quota = QuotaChanges(entity=entity, changes={"producer_byte_rate": 1e6})
            process.submit(AlterClientQuotas(entities=(quota,)), done)
        self._world.after(self._world.between(*WRITE_PAUSE_MS), "write metadata", self._write)
