"""A simulated process, broker or client, which can be killed or paused.

All work of a process is scheduled through it. If it dies, its scheduled work is dropped, as with
``kill -9``. While it is paused, as with ``SIGSTOP``, its work is deferred, and runs in the same
order when it resumes.

Each process has its own clocks. The monotonic clock starts at an arbitrary value and runs up to 10%
fast or slow; the wall clock is the world's time plus an offset.
"""

from math import ceil
from typing import Final

from simulation.world import Action, World

WALL_START_MS: Final = 1_700_000_000_000

ROUNDING_MS: Final = 1e-6
"""A delay that was computed may be longer than it is by so much."""


class ProcessClock:
    """The time of a process; see :class:`ottla.common.runtime.clock.Clock`."""

    def __init__(
        self, world: World, *, rate: float, wall_offset_ms: int, at_ms: int = 1_000_000
    ) -> None:
        """Run ``rate`` times as fast as the world, from ``at_ms`` on."""
        self.rate: Final = rate
        self.wall_offset_ms = wall_offset_ms
        self._world = world
        self._started_ms = world.now_ms
        self._at_ms = at_ms

    def now_ms(self) -> int:
        return self._at_ms + int((self._world.now_ms - self._started_ms) * self.rate)

    def now_s(self) -> float:
        """Return the same in seconds, and exactly: the time of the event loop."""
        return (self._at_ms + (self._world.now_ms - self._started_ms) * self.rate) / 1000

    def wall_ms(self) -> int:
        return WALL_START_MS + self._world.now_ms + self.wall_offset_ms


class Process:
    """One run of something."""

    def __init__(self, world: World, number: int, name: str, clock: ProcessClock) -> None:
        """Begin to live. ``number`` is its address in the network."""
        self.world: Final = world
        self.number: Final = number
        self.name: Final = name
        self.clock: Final = clock
        self.alive = True
        self.paused = False
        self._held: list[tuple[str, Action]] = []

    def after(self, delay_ms: float, label: str, action: Action) -> None:
        """Do something ``delay_ms`` of its own clock from now, unless it is dead then."""
        world_ms = ceil(delay_ms / self.clock.rate - ROUNDING_MS)
        self.world.after(world_ms, label, lambda: self.run(label, action))

    def run(self, label: str, action: Action) -> None:
        """Do something now if it is alive; later if it is paused."""
        if not self.alive:
            return
        if self.paused:
            self._held.append((label, action))
            return
        self.perform(action)

    def perform(self, action: Action) -> None:
        """Do it; processes that can fail override this."""
        action()

    def note(self, what: str) -> None:
        """Put something down in the history."""
        self.world.note(self.name, what)

    def pause(self) -> None:
        """Stop without noticing it."""
        self.paused = True

    def resume(self) -> None:
        """Go on."""
        self.paused = False
        held, self._held = self._held, []
        for label, action in held:
            self.run(label, action)

    def die(self) -> None:
        """Be no more."""
        self.alive = False
        self._held.clear()
