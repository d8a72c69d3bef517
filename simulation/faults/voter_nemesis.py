"""A nemesis that also changes the voters, all the time, and aims faults at the changes.

==================  ==============================================================================
split change        when a leader sends a set of voters, the network splits, and the leader is asked
                    for a further change
lost change         the leader dies instead, before or after others have the set
rival changes       the leader is isolated instead. Its successor, before it has committed anything,
                    is left with one voter and asked to remove the old leader, which gets the rest
==================  ==============================================================================

A quorum of one or two voters does not survive a lost directory. So directories are lost and copied
only in half of the seeds, once there are three voters, and then there are never fewer.
"""

from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Any, Final

from ottla.controller.raft.messages import VOTERS, AppendRequest, Message
from ottla.controller.requests import AddVoter, RemoveVoter, Request
from ottla.model.ids import BrokerId
from simulation.faults.nemesis import Nemesis
from simulation.machines.node import BrokerMachine

VOTER_WEIGHTS: Final[Mapping[str, int]] = {
    "split change": 4,
    "lost change": 3,
    "rival changes": 3,
    "kill": 3,
    "power loss": 1,
    "crash": 2,
    "stop": 1,
    "pause": 1,
    "partition": 2,
    "one-way partition": 1,
    "slow network": 1,
    "slow disk": 1,
    "contested election": 1,
    "demotion": 2,
    "wipe": 6,
    "restored backup": 6,
}

CHANGE_PAUSE_MS: Final = (20, 400)
SAFE_VOTERS: Final = 3
"""So many survive the loss of one."""


class VoterNemesis(Nemesis):
    """See the module."""

    def __init__(self, *arguments: Any, **named: Any) -> None:  # noqa: ANN401 -- passed through
        """As :class:`Nemesis`."""
        super().__init__(*arguments, **named)
        self._faults |= {
            "split change": partial(self._ambush, self._split_change),
            "lost change": partial(self._ambush, self._lost_change),
            "rival changes": partial(self._ambush, self._rival_changes),
        }
        self._loses_directories = self._world.chance(1 / 2)
        self._lost: tuple[BrokerMachine, bytes] | None = None
        """The last machine that lost its directory, and that directory."""
        for machine in self._machines:
            machine.voters_min = SAFE_VOTERS if self._loses_directories else 1

    def start(self) -> None:
        """Begin."""
        super().start()
        self._keep_changing()

    # --- The operator ---

    def _keep_changing(self) -> None:
        self._submit(self._change_of(self._world.random.choice(self._machines).id))
        self._later(CHANGE_PAUSE_MS, self._keep_changing)

    def _change_of(self, broker: BrokerId) -> Request:
        if broker in self._voters():
            return RemoveVoter(broker_id=broker)
        return AddVoter(broker_id=broker)

    def _ask(self, broker: BrokerId, request: Request) -> None:
        process = self._machines[broker].process
        if self._active and process is not None and process.started:
            process.submit(request)

    # --- Faults at the moment of a change ---

    def _ambush(self, strike: Callable[[AppendRequest, BrokerId], None]) -> None:
        def is_change(_: BrokerId, request: AppendRequest) -> bool:
            last = request.entries[-1]
            return last.command[:1] == VOTERS and last.index > request.commit_index

        self._overhear(is_change, strike)

    def _overhear(
        self,
        matches: Callable[[BrokerId, AppendRequest], bool],
        strike: Callable[[AppendRequest, BrokerId], None],
    ) -> None:
        def overheard(leader: BrokerId, _: BrokerId, message: Message) -> None:
            if isinstance(message, AppendRequest) and message.entries and matches(leader, message):
                self._listen_no_more()
                strike(message, leader)

        for machine in self._machines:
            machine.eavesdrop = overheard

    def _split(self, side: Collection[int]) -> None:
        self._count("partitions", f"splits brokers {sorted(side)} from the others")
        others = [each for each in self._numbers() if each not in side]
        cut = {pair for one in side for other in others for pair in ((one, other), (other, one))}
        self._network.block_only(cut)

    def _split_change(self, _: AppendRequest, leader: BrokerId) -> None:
        observers = [each.id for each in self._machines if each.id not in self._voters()]
        some = [each.id for each in self._machines if self._world.chance(1 / 3)]
        side = sorted({leader, *(observers if self._world.chance(1 / 2) else some)})
        self._split(side)
        for machine in self._machines:
            if (machine.id in side) == (machine.id in observers):
                self._later((1, 20), partial(self._ask, leader, self._change_of(machine.id)))
        self._heal_later((1_000, 2_500))

    def _lost_change(self, _: AppendRequest, leader: BrokerId) -> None:
        if self._world.chance(1 / 2):
            self._split([leader])
            self._heal_later((100, 1_500))
        self._later((0, 10), self._killing(self._machines[leader]))

    def _rival_changes(self, change: AppendRequest, old_leader: BrokerId) -> None:
        def elected(_: AppendRequest, leader: BrokerId) -> None:
            voters = sorted(self._voters() - {leader, old_leader})
            self._split([leader, *self._world.random.sample(voters, min(1, len(voters)))])
            self._later((20, 100), partial(self._ask, leader, RemoveVoter(broker_id=old_leader)))

        self._split([old_leader])
        self._overhear(lambda _, request: request.term > change.term, elected)
        self._heal_later((2_000, 3_500))

    def _contested_election(self) -> None:
        if len(self._voters()) >= SAFE_VOTERS:
            super()._contested_election()

    # --- Lost and copied directories ---

    def _wipe(self) -> None:
        before = [machine.disk for machine in self._machines]
        super()._wipe()
        for machine, disk in zip(self._machines, before, strict=True):
            if machine.disk is not disk:
                self._lost = machine, machine.directory_id
                machine.backup = {}
                self._configure(machine)

    def _restored_backup(self) -> None:
        for machine in self._machines:
            machine.has_wrong_files = False
        super()._restored_backup()
        for machine in self._machines:
            if machine.has_wrong_files:
                self._lost = machine, machine.directory_id

    def _configure(self, machine: BrokerMachine) -> None:
        """Let an empty broker join, unless it is safe to keep its founders."""
        is_sole_founder = machine.settings.voters == {machine.id}
        if not machine.has_founders or is_sole_founder or self._world.chance(1 / 2):
            machine.has_founders = False
            others = [each.id for each in self._machines if each is not machine]
            machine.bootstrap_servers = [self._world.random.choice(others)]

    def _back_up(self) -> None:
        """A copy from a time as the only voter would continue as a separate cluster."""
        before = [machine.backup for machine in self._machines]
        super()._back_up()
        for machine, backup in zip(self._machines, before, strict=True):
            process = machine.process
            if machine.backup is not backup and process is not None:
                control = process.broker.wired.control
                if not process.is_serving or control.links.committed_voters == {machine.id}:
                    machine.backup = backup

    def _may_have_wrong_files(self, machine: BrokerMachine) -> bool:
        """Brokers that started as copies accept each other, as after a restore of the cluster."""
        return super()._may_have_wrong_files(machine) and not any(
            other.process is not None and other.process.broker.wired.logs.is_copy
            for other in self._machines
            if other is not machine and other.process is not None and other.process.started
        )

    def _may_lose_its_votes(self, machine: BrokerMachine) -> bool:
        """Whether there are enough voters, and the last loss is repaired."""
        del machine
        if not self._loses_directories or len(self._voters()) < SAFE_VOTERS:
            return False
        if self._lost is None:
            return True
        lost, directory_id = self._lost
        broker = self._invariants.image.brokers[lost.id]
        return broker.directory_id == lost.directory_id != directory_id and not broker.fenced
