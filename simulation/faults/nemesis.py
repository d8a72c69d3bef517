"""Chooses the faults, their times, and the brokers that they hit.

At intervals the nemesis picks a random fault, injects it, and heals it a while later. It never
exceeds what the cluster guarantees to survive: it never *wipes* the only replica, or two voters at
once, and after a power loss of all brokers, all of them come back. At the end it heals every fault.

==================  ==============================================================================
kill                one broker is killed, and restarts after milliseconds or seconds
power loss          all brokers lose power at once, and restart one by one
crash               one broker crashes in the middle of a disk operation
fresh truncation    one broker is isolated, and loses power soon after it has truncated a log
pause               one broker hangs, for less or more than its session timeout
partition           one broker is isolated from the others, in both directions
one-way partition   one broker's messages do not reach another broker, or any broker
lost controller     no messages pass between one broker and the controller
lost answers        leaders that propose an in-sync set get no response
swizzle             brokers are isolated one after another, and reconnected in a different order
slow network        all messages of one broker are delayed
slow disk           all syncs of one broker are slow
clock jump          one broker's wall clock jumps by up to an hour, whatever the others show
wrong clock         one broker's wall clock, the only one, is off by seconds to years until it is
                    corrected; sometimes the broker restarts with it
full disk           one broker's writes fail until it gets more free space
stop                one broker shuts down cleanly and is restarted
wipe                one broker restarts with an empty disk; a voter must then be readmitted
wrong files         one broker restarts with an older copy of its data, truncated logs, missing
                    files or flipped bits; sometimes all other brokers restart too
wrong journal       one broker is killed, and restarts with a truncated, zeroed, missing or outdated
                    journal, or with another broker's; sometimes all other brokers restart too
bad sector          a range of one broker's segment, index or key index becomes unreadable; or it is
                    killed, and restarts with such a range in any file, also of its metadata log
restored backup     one broker restarts with an older copy of its whole data directory, either
                    before all other brokers start or while they keep running
preferred leaders   an operator elects the preferred leaders
demotion            an operator demotes a broker, and takes that back
reassignment        an operator moves a partition to other brokers, or cancels the move
deleted records     a client deletes committed records from the beginning of a partition
contested election  two voters need the vote of the third, which dies after it has voted
long absence        one broker is down for longer than records, markers and producers are retained
hanging disk        one broker's syncs hang, for a few seconds or until it is reset
late calls          one broker's calls arrive late or twice, or their responses are lost
late markers        a coordinator is deposed while it retries a marker; the retries arrive later
==================  ==============================================================================
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final

from ottla.controller.raft.messages import Message, VoteResponse
from ottla.controller.requests import ElectLeaders, ReadmitVoter, Reassign, Reassignment, Request
from ottla.model.ids import NO_BROKER, BrokerId, Offset, TopicPartition
from simulation.checks.invariants import Invariants
from simulation.faults import bad_sectors, wrong_files, wrong_journal
from simulation.faults.late_calls import LateCalls
from simulation.faults.people import Maintenance
from simulation.faults.wrong_clocks import WrongClocks
from simulation.machines.network import DELAY_MAX_MS, Network
from simulation.machines.node import DATA, BrokerMachine, BrokerProcess
from simulation.world import Action, World

DOWN_SHORT_MS: Final = (1, 300)
DOWN_LONG_MS: Final = (500, 4_000)
DOWN_LONGER_MS: Final = (500, 9_000)
"""A range of downtimes that can be longer than a sound copy waits for the others."""
ABSENCE_MS: Final = (4_000, 10_000)
HANG_MS: Final = (1_000, 7_000)

WEIGHTS: Final[Mapping[str, int]] = {
    "kill": 6,
    "power loss": 2,
    "crash": 3,
    "fresh truncation": 2,
    "pause": 3,
    "partition": 4,
    "one-way partition": 3,
    "lost controller": 2,
    "lost answers": 2,
    "swizzle": 1,
    "slow network": 2,
    "slow disk": 3,
    "clock jump": 1,
    "wrong clock": 2,
    "full disk": 1,
    "stop": 2,
    "wipe": 3,
    "wrong files": 3,
    "wrong journal": 2,
    "bad sector": 3,
    "restored backup": 2,
    "preferred leaders": 2,
    "reassignment": 2,
    "demotion": 3,
    "deleted records": 2,
    "contested election": 1,
    "long absence": 2,
    "hanging disk": 2,
    "late calls": 2,
    "late markers": 2,
}


_UNCLEAN_ENDS: Final = frozenset(
    {
        "kill",
        "power loss",
        "crash",
        "fresh truncation",
        "full disk",
        "wipe",
        "wrong files",
        "wrong journal",
        "bad sector",
        "restored backup",
        "contested election",
        "hanging disk",
    }
)


class Nemesis:
    """The faults of one world."""

    def __init__(
        self,
        world: World,
        network: Network,
        machines: Sequence[BrokerMachine],
        invariants: Invariants,
        *,
        interval_ms: int,
        weights: Mapping[str, int] = WEIGHTS,
    ) -> None:
        """Draw a fault about every ``interval_ms``."""
        self._world = world
        self._network = network
        self._machines = machines
        self._invariants = invariants
        self._interval_ms = interval_ms
        self._active = False
        self._late_calls = LateCalls(world, network)
        self._contestants: set[BrokerId] = set()
        restart = partial(self._stop_for, down_ms=DOWN_SHORT_MS)
        self._clocks = WrongClocks(world, machines, later=self._later, restart=restart)
        self._maintenance = Maintenance(world, machines, invariants, later=self._later)
        self._faults: dict[str, Action] = {
            "kill": self._kill,
            "power loss": self._power_loss,
            "crash": self._crash,
            "fresh truncation": self._fresh_truncation,
            "pause": self._pause,
            "partition": self._partition,
            "one-way partition": self._one_way,
            "lost controller": self._lost_controller,
            "lost answers": self._lost_answers,
            "swizzle": self._swizzle,
            "slow network": self._slow_network,
            "slow disk": self._slow_disk,
            "clock jump": self._clocks.jump,
            "wrong clock": self._clocks.strike,
            "full disk": self._full_disk,
            "stop": self._stop,
            "wipe": self._wipe,
            "wrong files": self._wrong_files,
            "wrong journal": self._wrong_journal,
            "bad sector": self._bad_sector,
            "restored backup": self._restored_backup,
            "preferred leaders": self._preferred_leaders,
            "demotion": self._maintenance.begin,
            "reassignment": self._reassignment,
            "deleted records": self._deleted_records,
            "contested election": self._contested_election,
            "long absence": self._long_absence,
            "hanging disk": self._hanging_disk,
            "late calls": self._delay_calls,
            "late markers": self._late_markers,
        }
        self._names = list(weights)
        self._weights = list(weights.values())

    def start(self) -> None:
        """Begin."""
        self._active = True
        self._next()
        self._back_up()
        self._readmit_voters()

    def end(self) -> None:
        """Undo everything and do no more: from here on the cluster must recover."""
        self._active = False
        self._note("everything heals")
        self._network.heal()
        self._late_calls.end()
        for machine in self._machines:
            if machine.process is not None:
                machine.process.disk_hang.end()
            machine.disk_slow_ms = 0
            machine.set_clock(0)
            machine.disk.crash_at_operation = None
            machine.eavesdrop = machine.notice_proposal = machine.notice_truncation = None
            self._mend(machine)
            if machine.process is not None and machine.process.paused:
                machine.process.resume()
        self._start_all()
        self._maintenance.end()

    def _start_all(self) -> None:
        """Start what is down, and what is still on its way down when that has ended."""
        for machine in self._machines:
            if machine.process is None:
                machine.start()
        self._world.after(DOWN_SHORT_MS[1], "start all", self._start_all)

    # --- Drawing ---

    def _next(self) -> None:
        delay_ms = self._world.between(1, 2 * self._interval_ms)
        self._world.after(delay_ms, "nemesis", self._strike)

    def _strike(self) -> None:
        if self._active:
            (name,) = self._world.random.choices(self._names, self._weights)
            self._invariants.demotions.fault_begins(name, self._numbers())
            if name not in _UNCLEAN_ENDS or not self._one_more_is_too_many(name):
                self._faults[name]()
            self._next()

    def _one_more_is_too_many(self, name: str) -> bool:
        """Whether an unclean end of another broker would go beyond what is promised.

        With write caching, every unclean end counts as the loss of what was not synced.
        """
        if not self._machines[0].keeps_page_cache:
            return False
        pending = any(ledger.lossy for ledger in self._invariants.ledgers.values())
        return pending or name not in ("kill", "power loss")

    def _later(self, bounds: tuple[int, int], action: Action) -> None:
        def act() -> None:
            if self._active:
                action()

        self._world.after(self._world.between(*bounds), "nemesis", act)

    def _voters(self) -> frozenset[BrokerId]:
        return self._invariants.image.voter_ids or self._machines[0].settings.voters

    def _running(self) -> list[BrokerMachine]:
        return [machine for machine in self._machines if machine.process is not None]

    def _one(self, among: Sequence[BrokerMachine]) -> BrokerMachine | None:
        return self._world.random.choice(among) if among else None

    def _note(self, what: str) -> None:
        self._world.note("nemesis", what)

    def _count(self, kind: str, what: str) -> None:
        self._world.counts[kind] += 1
        self._note(what)

    # --- Dying ---

    def _kill(self) -> None:
        machine = self._one(self._running())
        if machine is not None:
            power = self._world.chance(1 / 4)
            self._count("kills", f"kills broker {machine.id}{', with its machine' * power}")
            if machine.keeps_page_cache and self._may_lose_its_records(machine):
                self._note("what it had not synced is lost")
                machine.keeps_page_cache = False
                machine.kill(power=power)
                machine.keeps_page_cache = True
                self._invariants.wiped(machine.id)
            else:
                machine.kill(power=power)
            self._start_later(machine)

    def _power_loss(self) -> None:
        self._count("kills", "cuts the power of all")
        for machine in self._running():
            machine.kill(power=True)
        for machine in self._machines:
            self._start_later(machine)

    def _crash(self) -> None:
        machine = self._one(self._running())
        if machine is not None:
            self._count("kills", f"lets broker {machine.id} crash in a write")
            disk = machine.disk
            disk.crash_at_operation = disk.operations + self._world.between(1, 30)
            self._start_later(machine)

    def _fresh_truncation(self) -> None:
        """Let a leader diverge, and die while what replaced its records is in the journal only."""
        machine = self._world.random.choice(self._machines)

        def cut_power() -> None:
            if machine.process is not None:
                self._count("kills", f"kills broker {machine.id}, which has just truncated a log")
                machine.kill(power=True)
                self._start_later(machine)

        def truncated() -> None:
            machine.notice_truncation = None
            self._later((1, 300), cut_power)

        machine.notice_truncation = truncated
        self._count("partitions", f"cuts off broker {machine.id} until it has diverged")
        self._cut_off(machine.id)
        self._heal_later((1_500, 4_000))

    def _start_later(self, machine: BrokerMachine) -> None:
        def start() -> None:
            if machine.process is None:
                machine.start()
            elif machine.disk.crash_at_operation is not None:
                self._start_later(machine)

        self._later(self._world.random.choice((DOWN_SHORT_MS, DOWN_LONG_MS)), start)

    def _start_if_down(self, machine: BrokerMachine) -> None:
        if machine.process is None:
            machine.start()

    def _contested_election(self) -> None:
        """Make a second vote in one term likely, if votes are forgotten.

        Two voters cannot reach each other and both need the third. The first one that may ask for
        its vote hangs for a moment, in its disk. When the third has voted for the other it dies,
        and is back before the first one gets to ask.
        """
        voters = [machine for machine in self._machines if machine.id in self._voters()]
        one, other = self._world.random.sample(voters, 2)
        self._count("partitions", f"lets brokers {one.id} and {other.id} contest an election")
        self._network.heal()
        self._part(one.id, other.id)
        self._contestants = {one.id, other.id}
        for machine in voters:
            machine.eavesdrop = self._overheard
            if machine.process is not None and machine.process.is_controller:
                self._killing(machine)()
        self._heal_later((500, 2_500))
        self._later((500, 2_500), self._listen_no_more)

    def _listen_no_more(self) -> None:
        for machine in self._machines:
            machine.eavesdrop = None

    def _overheard(self, voter: BrokerId, candidate: BrokerId, message: Message) -> None:
        if voter in self._contestants or not isinstance(message, VoteResponse):
            return
        if not message.granted:
            return
        now_ms = self._world.now_ms
        hanging = [each for each in self._machines if each.quorum_hangs_until_ms > now_ms]
        if message.pre_vote and not hanging:
            self._count("slow disks", f"lets broker {candidate} hang, which would win a vote")
            hangs_ms = self._world.between(40, 250)
            self._machines[candidate].quorum_hangs_until_ms = now_ms + hangs_ms
        elif not message.pre_vote and hanging and self._machines[candidate] not in hanging:
            self._world.after(
                self._world.between(0, 2), "nemesis", self._killing(self._machines[voter])
            )
            # Else the winner's messages would arrive first.
            self._world.after(3 * DELAY_MAX_MS, "nemesis", lambda: self._part(voter, candidate))

    def _part(self, one: int, other: int) -> None:
        if self._active:
            self._network.block(one, other)
            self._network.block(other, one)

    def _killing(self, machine: BrokerMachine) -> Action:
        process = machine.process

        def kill() -> None:
            if self._active and machine.process is process and process is not None:
                self._count("kills", f"kills broker {machine.id} for a moment")
                machine.kill(power=False)
                self._later((1, 15), partial(self._start_if_down, machine))

        return kill

    def _resuming(self, process: BrokerProcess) -> Action:
        def resume() -> None:
            if process.alive and process.paused:
                process.resume()

        return resume

    def _stop(self) -> None:
        machine = self._one(self._running())
        if machine is not None:
            self._stop_for(machine, DOWN_LONG_MS)

    def _stop_for(self, machine: BrokerMachine, down_ms: tuple[int, int]) -> None:
        self._count("stops", f"stops broker {machine.id}")
        machine.stop()

        def start() -> None:
            if machine.process is None:
                machine.start()
            else:
                self._later(DOWN_LONG_MS, start)

        self._later(down_ms, start)

    def _long_absence(self) -> None:
        running = self._running()
        if len(running) == len(self._machines):  # else the others may have no majority meanwhile
            self._stop_for(self._world.random.choice(running), ABSENCE_MS)

    def _wipe(self) -> None:
        machine = self._one([m for m in self._machines if self._may_lose_its_disk(m)])
        if machine is not None:
            self._count("wipes", f"wipes broker {machine.id}")
            if machine.process is not None:
                machine.kill(power=False)
            machine.wipe()
            self._invariants.wiped(machine.id)
            self._start_later(machine)

    def _wrong_files(self) -> None:
        machine = self._one([m for m in self._machines if self._may_have_wrong_files(m)])
        if machine is None:
            return
        all_of_them = self._world.chance(1 / 2)
        self._count(
            "wrong files", f"changes files of broker {machine.id}{', and all die' * all_of_them}"
        )
        for other in self._machines if all_of_them else [machine]:
            if other.process is not None:
                other.kill(power=False)
            self._start_later(other)
        self._mend(machine)
        machine.may_be_damaged |= wrong_files.change(
            machine.disk, DATA, self._world.random, machine.backup, self._invariants
        )
        self._got_wrong_files(machine)

    def _wrong_journal(self) -> None:
        machine = self._one([m for m in self._running() if self._may_have_wrong_files(m)])
        if machine is None:
            return
        all_of_them = self._world.chance(1 / 2)
        self._count(
            "wrong journals",
            f"damages the journal of broker {machine.id}{', and all die' * all_of_them}",
        )
        durable = {
            partition: ledger.durable.get(machine.id, Offset(0))
            for partition, ledger in self._invariants.ledgers.items()
            if not (ledger.write_caching or machine.id in ledger.lossy or machine.disk_was_hurt)
        }
        machine.disk.settle()  # the page cache survives; a power failure may hide the loss
        for other in self._machines if all_of_them else [machine]:
            if other.process is not None:
                other.kill(power=False)
            self._start_later(other)
        self._mend(machine)
        backups = [each.backup for each in self._machines]
        wrong_journal.damage(machine.disk, DATA, self._world.random, backups)
        self._got_wrong_files(machine)
        machine.durable_before_damage = durable

    def _bad_sector(self) -> None:
        machine = self._one([m for m in self._running() if self._may_have_wrong_files(m)])
        if machine is None:
            return
        kinds = bad_sectors.READ_WHILE_RUNNING
        if self._world.chance(1 / 2):
            kinds = bad_sectors.ALL if self._may_lose_its_votes(machine) else bad_sectors.OF_LOGS
            self._count("kills", f"kills broker {machine.id}")
            machine.kill(power=False)
            self._start_later(machine)
        if (what := bad_sectors.strike(machine, self._invariants, kinds)) is not None:
            self._note(f"makes {what} unreadable")

    def _got_wrong_files(self, machine: BrokerMachine) -> None:
        machine.has_wrong_files = True
        machine.durable_before_damage = {}
        self._invariants.got_wrong_files(machine.id)

    def _restored_backup(self) -> None:
        """Put an older copy of all its files in the place of a broker's data directory.

        If all die with it, it may be the first one back, for longer than others are waited for.
        """
        machine = self._one(
            [
                m
                for m in self._machines
                if self._may_have_wrong_files(m) and self._may_lose_its_votes(m)
            ]
        )
        if machine is None:
            return
        all_of_them = self._world.chance(1 / 2)
        self._count(
            "restored backups", f"restores broker {machine.id}{', and all die' * all_of_them}"
        )
        for other in self._machines if all_of_them else [machine]:
            if other.process is not None:
                other.kill(power=False)
            if other is not machine:
                self._later(DOWN_LONGER_MS, partial(self._start_if_down, other))
        self._start_later(machine)
        self._mend(machine)
        wrong_files.restore(machine.disk, DATA, machine.backup, whole=True)
        self._got_wrong_files(machine)

    def _may_have_wrong_files(self, machine: BrokerMachine) -> bool:
        """Whether others have everything, and a backup was made that it could get."""
        return (
            bool(machine.backup)
            and machine.disk.exists(DATA)
            and self._may_lose_its_records(machine)
        )

    def _back_up(self) -> None:
        """Copy the data of a running broker: now and then, for later."""
        machine = self._one(self._running())
        if machine is not None and machine.process is not None and machine.process.started:
            machine.backup = wrong_files.save(machine.disk, DATA)
        self._later(DOWN_LONG_MS, self._back_up)

    def _may_lose_its_disk(self, machine: BrokerMachine) -> bool:
        """Whether the cluster promises to survive that (KIP-966).

        At least ``min.insync.replicas`` replicas are in sync or eligible, so all but one of them
        may lose what they have. Of those that have lost it the controller may not know yet.
        """
        return self._may_lose_its_votes(machine) and self._may_lose_its_records(machine)

    def _may_lose_its_records(self, machine: BrokerMachine) -> bool:
        if any(other.may_be_damaged for other in self._machines):
            return False
        for ledger in self._invariants.ledgers.values():
            image = ledger.image
            if image is None:
                continue  # a restore has not created its topic yet
            holders = ledger.holders
            if machine.id in image.replicas and ledger.lossy:
                return False
            if machine.id in image.replicas and image.leader == NO_BROKER:
                return False  # it may have reported the most complete log, and is about to lead
            if machine.id in holders and len(holders) == 1:
                return False
            if machine.id in holders | ledger.proposed and ledger.min_insync_needed == 1:
                return False
        return True

    def _may_lose_its_votes(self, machine: BrokerMachine) -> bool:
        """Whether the other voters are up, remember theirs, and will know it for another."""
        voters = self._voters()
        known = self._invariants.image.voters
        if machine.id not in voters:
            return True
        for other in self._machines:
            if other.id not in voters or other is machine:
                continue
            process = other.process
            if process is None or known.get(other.id) != other.directory_id:
                return False
            if not process.started:
                return False
            known_there = process.broker.wired.control.machine.image.voters
            if known_there.get(machine.id) != machine.directory_id:
                return False
        return known.get(machine.id) == machine.directory_id

    def _readmit_voters(self) -> None:
        """Readmit voters with new directories: what an operator does, all the time."""
        for machine in self._machines:
            known = self._invariants.image.voters.get(machine.id)
            if machine.process is not None and known not in (None, machine.directory_id):
                self._note(f"readmits voter {machine.id}")
                self._submit(ReadmitVoter(broker_id=machine.id, directory_id=machine.directory_id))
        self._world.after(self._world.between(300, 1_500), "readmit", self._readmit_voters)

    # --- Hanging, and being slow ---

    def _pause(self) -> None:
        machine = self._one([m for m in self._running() if m.process and not m.process.paused])
        if machine is not None and machine.process is not None:
            process = machine.process
            self._count("pauses", f"pauses broker {machine.id}")
            process.pause()

            self._later((50, 5_000), self._resuming(process))

    def _slow_disk(self) -> None:
        machine = self._world.random.choice(self._machines)
        self._count("slow disks", f"slows the disk of broker {machine.id}")
        machine.disk_slow_ms = self._world.between(20, 800)

        def mend() -> None:
            machine.disk_slow_ms = 0

        self._later((200, 5_000), mend)

    def _hanging_disk(self) -> None:
        """Once per process at most: after each further stall, its probation is longer."""
        machine = self._one(self._running())
        process = None if machine is None else machine.process
        if machine and process and process.is_serving and not process.disk_hang.has_happened:
            self._count("hanging disks", f"hangs the disk of broker {machine.id}")
            process.disk_hang.begin(whole_disk=self._world.chance(1 / 2))
            never_returns = self._world.chance(1 / 2)
            self._later(HANG_MS, self._killing(machine) if never_returns else process.disk_hang.end)

    def _slow_network(self) -> None:
        machine = self._world.random.choice(self._machines)
        self._count("slow networks", f"slows the messages of broker {machine.id}")
        slowest_ms = 3_000 if self._world.chance(1 / 5) else 400
        self._network.slow_ms[machine.id] = self._world.between(10, slowest_ms)
        self._later((200, 5_000), lambda: self._hasten(machine.id))

    def _hasten(self, broker: BrokerId) -> None:
        self._network.slow_ms.pop(broker, None)

    def _full_disk(self) -> None:
        machine = self._one(self._running())
        if machine is None:
            return
        self._count("full disks", f"fills the disk of broker {machine.id}")
        machine.disk_was_hurt = True
        machine.disk.capacity_bytes = 1

        def mend() -> None:
            self._mend(machine)
            if machine.process is None:
                machine.start()

        self._later((300, 3_000), mend)

    def _mend(self, machine: BrokerMachine) -> None:
        """Give it room; a broker that has not met the full disk by now never will."""
        machine.disk.capacity_bytes = machine.capacity_bytes
        if machine.process is None:
            machine.disk_was_hurt = False
            machine.disk.crash_at_operation = None  # the broker's, not that of who changes files

    # --- The network ---

    def _numbers(self) -> list[int]:
        return [machine.id for machine in self._machines]

    def _cut_off(self, broker: int, *, inward: bool = True, outward: bool = True) -> None:
        for other in self._numbers():
            if other != broker:
                if outward:
                    self._network.block(broker, other)
                if inward:
                    self._network.block(other, broker)

    def _partition(self) -> None:
        broker = self._world.random.choice(self._numbers())
        self._count("partitions", f"cuts off broker {broker}")
        self._cut_off(broker)
        self._heal_later((200, 6_000))

    def _one_way(self) -> None:
        source, target = self._world.random.sample(self._numbers(), 2)
        match self._world.between(0, 2):
            case 0:
                self._count("partitions", f"lets nothing through from {source} to {target}")
                self._network.block(source, target)
            case 1:
                self._count("partitions", f"lets nothing out of {source}")
                self._cut_off(source, inward=False)
            case _:
                self._count("partitions", f"lets nothing into {source}")
                self._cut_off(source, outward=False)
        self._heal_later((200, 6_000))

    def _lost_controller(self) -> None:
        """Let a broker be fenced that all but the controller can reach."""
        controller = self._invariants.image.controller_id
        others = [number for number in self._numbers() if number != controller]
        broker = self._world.random.choice(others)
        self._count("partitions", f"cuts off broker {broker} from the controller {controller}")
        self._part(broker, controller)
        self._heal_later((500, 4_000))

    def _lost_answers(self) -> None:
        self._note("lies in wait for proposals")
        for machine in self._machines:
            machine.notice_proposal = self._proposed

        def ignore() -> None:
            for machine in self._machines:
                machine.notice_proposal = None

        self._later((2_000, 6_000), ignore)

    def _proposed(self, leader: BrokerId) -> None:
        controller = self._invariants.image.controller_id

        def block() -> None:
            if self._active:
                self._count("partitions", f"keeps {controller}'s answers from broker {leader}")
                self._network.block(controller, leader)
                self._heal_later((100, 3_000))

        if controller != leader and self._world.chance(2 / 3):
            self._world.after(self._world.between(0, 3), "nemesis", block)

    def _delay_calls(self) -> None:
        broker = self._world.random.choice(self._numbers())
        self._note(f"delays and repeats calls of broker {broker}")
        self._late_calls.disturb(broker)
        self._later((500, 3_000), self._late_calls.end)
        if self._world.chance(1 / 2):
            self._later((100, 1_500), partial(self._depose, broker))

    def _late_markers(self) -> None:
        self._note("lies in wait for a marker")
        self._late_calls.ambush_coordinator(
            lambda broker: self._later((50, 700), partial(self._depose, broker))
        )
        self._later((1_500, 3_000), self._late_calls.end)

    def _depose(self, broker: int) -> None:
        if self._world.chance(1 / 2):
            self._stop_for(self._machines[broker], DOWN_LONG_MS)
        else:
            self._count("partitions", f"cuts off broker {broker} to depose it")
            self._cut_off(broker, outward=self._world.chance(1 / 2))
            self._heal_later((1_500, 5_000))

    def _swizzle(self) -> None:
        self._count("partitions", "cuts off one broker after another")
        brokers = self._numbers()
        chosen = self._world.random.sample(brokers, self._world.between(1, len(brokers)))
        at_ms = 0
        for broker in chosen:
            at_ms += self._world.between(1, 400)
            self._later((at_ms, at_ms), self._cutting(broker))
        self._heal_later((at_ms + 200, at_ms + 3_000))

    def _cutting(self, broker: int) -> Callable[[], None]:
        return lambda: self._cut_off(broker)

    def _heal_later(self, bounds: tuple[int, int]) -> None:
        def heal() -> None:
            self._note("heals the network")
            slow_ms = dict(self._network.slow_ms)
            self._network.heal()
            self._network.slow_ms.update(slow_ms)

        self._later(bounds, heal)

    # --- People ---

    def _preferred_leaders(self) -> None:
        self._count("elections asked for", "asks for the preferred leaders")
        self._submit(ElectLeaders(partitions=None))

    def _reassignment(self) -> None:
        partition = self._world.random.choice(sorted(self._invariants.ledgers))
        image = self._invariants.image.partition(partition)
        if image is None:
            return  # its topic was deleted
        replicas: tuple[BrokerId, ...] = ()
        if not (image.adding_replicas or image.removing_replicas) or self._world.chance(1 / 2):
            numbers = [machine.id for machine in self._machines]
            count = min(len(image.replicas) - len(image.adding_replicas), len(numbers))
            replicas = tuple(self._world.random.sample(numbers, count))
        self._count("reassignments", f"moves {partition} to {replicas}")
        self._submit(
            Reassign(partitions=(Reassignment(topic_partition=partition, replicas=replicas),))
        )

    def _submit(self, request: Request) -> None:
        machine = self._one(self._running())
        process = None if machine is None else machine.process
        if process is not None and process.started:
            process.submit(request)

    def _may_delete_from(self, partition: TopicPartition) -> bool:
        return partition.topic.startswith("topic")

    def _deleted_records(self) -> None:
        partition = self._world.random.choice(sorted(self._invariants.ledgers))
        image = self._invariants.image.partition(partition)
        process = None if image is None else self._machines[image.leader].process
        replica = process.partition(partition) if process and process.is_serving else None
        if process is None or replica is None or not replica.is_leader:
            return
        high_watermark = replica.leader.served_high_watermark or 0
        if high_watermark > replica.start_offset and self._may_delete_from(partition):
            offset = Offset(self._world.between(replica.start_offset, high_watermark))
            self._count("deletions", f"deletes {partition} before {offset}")
            self._invariants.ledger(partition).deleted(offset)
            process.delete_before(partition, offset)
