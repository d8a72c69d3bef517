"""Sets the wall clocks of machines wrong, and corrects them; for the nemesis."""

from collections.abc import Callable, Sequence
from typing import Final

from simulation.machines.node import BrokerMachine
from simulation.world import Action, World

JUMP_MAX_MS: Final = 3_600_000
ERRORS_S: Final = (3, 40, 3_700, 3_700, 8 * 86_400, 8 * 86_400, 10**8, 10**9)
"""The clock errors range from too small to notice, through more than the default limits, to
decades.
"""
WRONG_MS: Final = (500, 6_000)
ALL_RIGHT_MS: Final = (1, 1_000)
"""The range of the time between two wrong clocks."""
DRIFTS_S: Final = (3, 8, 8, 40, 120)
"""The errors of clocks without a time service. The brokers' secret allows five minutes between two
clocks.
"""


class WrongClocks:
    """The faults *clock jump*, *wrong clock* and *drifting clocks*."""

    def __init__(
        self,
        world: World,
        machines: Sequence[BrokerMachine],
        *,
        later: Callable[[tuple[int, int], Action], None],
        restart: Callable[[BrokerMachine], None],
    ) -> None:
        """Act by ``later`` and ``restart``, which do nothing once the nemesis has ended."""
        self._world = world
        self._machines = machines
        self._later = later
        self._restart = restart
        self._wrong: BrokerMachine | None = None
        self._drifting: Sequence[BrokerMachine] = ()
        """The machine whose clock is behind, and the one whose clock is ahead."""

    def jump(self) -> None:
        """Move one clock, whatever the others show, until the faults end."""
        world, machine = self._world, self._world.random.choice(self._machines)
        jump_ms = world.between(-JUMP_MAX_MS, JUMP_MAX_MS)
        world.counts["clock jumps"] += 1
        world.note("nemesis", f"sets the clock of broker {machine.id} by {jump_ms} ms")
        machine.set_clock(machine.wall_offset_ms + jump_ms)

    def drift(self) -> None:
        """Put one clock behind and another ahead, unless one is wrong; they stay so.

        No two of three clocks then agree, and the latest time that a majority has passed is true.
        """
        if self._wrong is not None:
            return
        world = self._world
        self._drifting = self._drifting or world.random.sample(self._machines, 2)
        world.counts.update(("wrong clocks", "drifted clocks"))
        for machine, sign in zip(self._drifting, (-1, 1), strict=True):
            error_ms = sign * 1_000 * world.random.choice(DRIFTS_S)
            world.note("nemesis", f"lets the clock of broker {machine.id} drift to {error_ms} ms")
            machine.set_clock(error_ms)

    @property
    def are_right(self) -> bool:
        """Whether all clocks have been right for a while."""
        return self._wrong is None and not any(each.wall_offset_ms for each in self._machines)

    def strike(self) -> None:
        """Make one clock wrong for a while, if all are right."""
        if self.are_right:
            machine = self.set_one_wrong()
            self.correct_later()
            if self._world.chance(1 / 3):
                self._restart(machine)

    def set_one_wrong(self) -> BrokerMachine:
        """Make one clock wrong, and return its machine."""
        world, random = self._world, self._world.random
        self._wrong = machine = random.choice(self._machines)
        error_ms = random.choice(ERRORS_S) * random.choice((-1_000, 1_000))
        world.counts["wrong clocks"] += 1
        world.note("nemesis", f"puts the clock of broker {machine.id} off by {error_ms} ms")
        machine.set_clock(error_ms)
        return machine

    def correct_later(self) -> None:
        """Correct the wrong clock, if there is one."""
        if (machine := self._wrong) is None:
            return

        def correct() -> None:
            self._world.note("nemesis", f"corrects the clock of broker {machine.id}")
            machine.set_clock(0)
            self._later(ALL_RIGHT_MS, allow_another)

        def allow_another() -> None:
            self._wrong = None

        self._later(WRONG_MS, correct)
