"""Faults that are slow, partial, one-way or intermittent, and last until they are mended.

All hit one machine, or its links to other brokers. Its clients still reach it.

==================  ==============================================================================
slow syncs          its syncs take 100 ms to 2 s on average
steady slow syncs   every sync takes 100 ms to 2 s
hiccups             for 0.7 s of every 3 s, its syncs take 0.6 s
full disk           nothing more fits on its disk
bad sectors         several ranges of its segments and indexes are unreadable
slow links          its messages take 50 to 200 ms more
lossy links         15 % of its messages are sent again, and hold up those behind them
broken link         no messages pass between it and one peer
one-way link        the same, in one direction
one-way links       no messages of its peers reach it, or none of its own reach them
large messages      a message that is larger than a packet stalls its connection
starved             it runs for 100 ms of each 500 ms
repeated pauses     it pauses for 1.5 to 5 s, every few seconds
==================  ==============================================================================

These look similar, but must demote nobody:

==================  ==============================================================================
slow disks          all syncs of all brokers are slow
slow network        all links between brokers become slow
far away            its links have been slow from the start
single pause        it pauses once, for less or more than its session timeout
==================  ==============================================================================
"""

from collections.abc import Callable, Sequence
from itertools import permutations
from typing import Final

from simulation.checks.invariants import Invariants
from simulation.faults import bad_sectors
from simulation.machines.network import Impairment, Network
from simulation.machines.node import BrokerMachine
from simulation.machines.rpc import Sent
from simulation.world import World

SLOW_FAULTS: Final = ("slow syncs", "slow links", "lossy links", "starved")
"""The faults with which the machine still works with all its peers."""
FAULTS: Final = (
    *SLOW_FAULTS,
    "broken link",
    "one-way link",
    "one-way links",
    "large messages",
    "repeated pauses",
    "hiccups",
)
LOOK_ALIKES: Final = ("slow disks", "slow network", "far away", "single pause")

HICCUP_MS: Final = 700
HICCUP_SYNC_MS: Final = 600
BETWEEN_HICCUPS_MS: Final = 2_500

BAD_RANGES_MAX: Final = 8

PACKET_BYTES: Final = 1_400
LOSS: Final = 0.15
RESEND_MS: Final = 200
"""The time that TCP first waits before it resends; it doubles that with each further loss."""
RESEND_MAX_MS: Final = 1_600


class Degradations:
    """Degrades one machine."""

    def __init__(
        self, world: World, machines: Sequence[BrokerMachine], victim: int, invariants: Invariants
    ) -> None:
        self._world = world
        self._invariants = invariants
        self._network: Network = machines[0].network
        self._machines = machines
        self._victim = machines[victim]
        self._peers = [int(each.id) for each in machines if each is not self._victim]
        self._is_mended = False
        self.culprits = [victim]
        """The brokers whose demotion may be the cure."""
        self.evident_after_ms = 0
        """The time until which the fault may as well be a single pause."""

    def begin(self, name: str) -> None:
        """Begin one of the faults in the tables above."""
        world = self._world
        faults: dict[str, Callable[[], object]] = {
            "slow syncs": lambda: self._slow_syncs([self._victim], (200, 1_000, 4_000)),
            "steady slow syncs": self._steady_slow_syncs,
            "hiccups": self._hiccups,
            "full disk": self._fill_disk,
            "bad sectors": self._bad_sectors,
            "slow links": lambda: self._impair(self._links(), self._delay(50, 200)),
            "lossy links": lambda: self._impair(self._links(), self._resend),
            "broken link": lambda: self._block(self._one_link()),
            "one-way link": lambda: self._block([world.random.choice(self._one_link())]),
            "one-way links": lambda: self._block(self._links()[world.between(0, 1) :: 2]),
            "large messages": lambda: self._impair(self._links(), _lose_large),
            "starved": lambda: self._pause(400, then_runs_ms=100),
            "repeated pauses": self._repeated_pauses,
            "slow disks": lambda: self._slow_syncs(self._machines, (50, 200)),
            "slow network": lambda: self._impair(self._all_links(), self._delay(20, 80)),
            "far away": lambda: self._impair(self._links(), self._delay(15, 100)),
            "single pause": lambda: self._pause(world.between(500, 6_000), then_runs_ms=None),
        }
        faults[name]()

    def mend(self) -> None:
        """End the fault."""
        self._is_mended = True
        self._network.heal()
        for machine in self._machines:
            machine.disk_slow_ms = machine.disk_delay_ms = 0
            machine.disk.foreign_bytes = 0

    def _steady_slow_syncs(self) -> None:
        self._victim.disk_delay_ms = self._world.random.choice((100, 1_200, 2_000))

    def _hiccups(self, *, stalls: bool = True) -> None:
        if self._is_mended:
            return
        self._victim.disk_delay_ms = HICCUP_SYNC_MS if stalls else 0
        self.evident_after_ms = HICCUP_MS + BETWEEN_HICCUPS_MS
        duration_ms = HICCUP_MS if stalls else BETWEEN_HICCUPS_MS
        self._world.after(duration_ms, "hiccup", lambda: self._hiccups(stalls=not stalls))

    def _bad_sectors(self) -> None:
        for _ in range(self._world.between(1, BAD_RANGES_MAX)):
            if where := bad_sectors.strike(self._victim, self._invariants):
                self._world.note("degrader", f"makes {where} unreadable")

    def _fill_disk(self) -> None:
        self._victim.disk_was_hurt = True
        self._victim.disk.foreign_bytes += self._victim.disk.free_bytes

    def _slow_syncs(self, machines: Sequence[BrokerMachine], longest_ms: Sequence[int]) -> None:
        slow_ms = self._world.random.choice(longest_ms)
        for machine in machines:
            machine.disk_slow_ms = slow_ms

    def _all_links(self) -> list[tuple[int, int]]:
        return list(permutations(range(len(self._machines)), 2))

    def _links(self, *peers: int) -> list[tuple[int, int]]:
        """Return for each peer the outward direction, then the inward one."""
        own = self._victim.id
        return [each for peer in peers or self._peers for each in ((own, peer), (peer, own))]

    def _one_link(self) -> list[tuple[int, int]]:
        """Mostly spare the controller: a broker that cannot reach it is merely fenced."""
        processes = [self._machines[each].process for each in self._peers]
        others = [each.number for each in processes if each and not each.is_controller]
        peer = self._world.random.choice(others if self._world.chance(2 / 3) else self._peers)
        self.culprits.append(peer)
        return self._links(peer)

    def _block(self, directions: Sequence[tuple[int, int]]) -> None:
        self._network.block_only(set(directions))

    def _impair(self, directions: Sequence[tuple[int, int]], impairment: Impairment) -> None:
        self._network.impairments = dict.fromkeys(directions, impairment)

    def _delay(self, least_ms: int, most_ms: int) -> Impairment:
        delay_ms = self._world.between(least_ms, most_ms)
        return lambda _: delay_ms

    def _resend(self, _: object) -> int:
        delay_ms, wait_ms = 0, RESEND_MS
        while wait_ms <= RESEND_MAX_MS and self._world.chance(LOSS):
            delay_ms, wait_ms = delay_ms + wait_ms, 2 * wait_ms
        return delay_ms

    def _repeated_pauses(self) -> None:
        pause_ms, runs_ms = self._world.random.choice(((1_500, 3_500), (5_000, 7_000)))
        self.evident_after_ms = pause_ms + runs_ms
        self._pause(pause_ms, then_runs_ms=runs_ms)

    def _pause(self, pause_ms: int, *, then_runs_ms: int | None) -> None:
        world, process = self._world, self._victim.process
        if self._is_mended or process is None:
            return
        process.pause()
        world.after(pause_ms, "resume", process.resume)
        if then_runs_ms is not None:
            world.after(
                pause_ms + then_runs_ms,
                "pause",
                lambda: self._pause(pause_ms, then_runs_ms=then_runs_ms),
            )


def _lose_large(message: object) -> int | None:
    return None if isinstance(message, Sent) and len(message.message) > PACKET_BYTES else 0
