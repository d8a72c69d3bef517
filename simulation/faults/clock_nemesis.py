"""Further faults of one broker's view, which may also be there when the cluster first starts.

===============  =================================================================================
wrong settings   one broker, always the same, restarts with static settings that keep far less
drifting clocks  in some seeds, one clock is seconds or minutes behind, and another ahead; they
                 stay so after the other faults have ended
two clocks       all brokers restart, one of them late, so that the others cannot outvote a clock
===============  =================================================================================
"""

from collections.abc import Mapping
from typing import Any, Final

from simulation.faults.nemesis import DOWN_LONGER_MS, DOWN_SHORT_MS, WEIGHTS, Nemesis

CLOCK_WEIGHTS: Final[Mapping[str, int]] = {
    **WEIGHTS,
    "clock jump": 0,
    "full disk": 0,
    "wrong clock": 40,
    "wrong settings": 6,
    "drifting clocks": 6,
    "two clocks": 6,
    "preferred leaders": 8,
    "stop": 6,
}

WRONG_SETTINGS: Final[Mapping[str, str]] = {
    "log.retention.ms": "500",
    "log.retention.bytes": "1",
    "log.cleaner.delete.retention.ms": "0",
    "log.cleanup.policy": "compact",
    "unclean.leader.election.enable": "true",
    "offsets.retention.minutes": "1",
    "transactional.id.expiration.ms": "300",
    "producer.id.expiration.ms": "100",
    "clock.jump.delay.ms": "0",
    "log.local.retention.ms": "1",
}


class ClockNemesis(Nemesis):
    """A nemesis that also gives brokers wrong settings and clocks that disagree."""

    def __init__(self, *arguments: Any, **named: Any) -> None:  # noqa: ANN401 -- passed through
        """Take the arguments of :class:`Nemesis`, and add the faults of clocks and settings."""
        super().__init__(*arguments, **named)
        self._faults["wrong settings"] = self._wrong_settings
        self._faults["drifting clocks"] = self._drift
        self._faults["two clocks"] = self._two_clocks
        self._misconfigured = self._world.random.choice(self._machines)
        self._drifts = "drifting clocks" in self._names and self._world.chance(1 / 3)
        if self._drifts:
            self._drift()
        elif "wrong clock" in self._names and self._world.chance(1 / 2):
            self._invariants.demotions.allow([self._clocks.set_one_wrong().id])
        if "wrong settings" in self._names and self._world.chance(1 / 2):
            self._misconfigure()

    def start(self) -> None:
        """Begin, and correct a clock that was wrong from the start a while later."""
        super().start()
        self._clocks.correct_later()

    def end(self) -> None:
        """Undo everything but a drift, which must stop nothing."""
        super().end()
        self._drift()

    def _drift(self) -> None:
        if self._drifts:
            self._clocks.drift()

    def _two_clocks(self) -> None:
        if len(self._running()) < len(self._machines):
            return
        if self._clocks.are_right:
            self._clocks.set_one_wrong()
            self._clocks.correct_later()
        self._count("two clocks", "restarts all brokers, one of them late")
        late = self._world.random.choice(self._machines)
        for machine in self._machines:
            self._stop_for(machine, DOWN_LONGER_MS if machine is late else DOWN_SHORT_MS)

    def _misconfigure(self) -> None:
        world, machine = self._world, self._misconfigured
        keys = world.random.sample(list(WRONG_SETTINGS), world.between(1, len(WRONG_SETTINGS)))
        wrong = {key: WRONG_SETTINGS[key] for key in keys}
        self._count("wrong settings", f"gives broker {machine.id} the settings {wrong}")
        machine.static_settings |= wrong

    def _wrong_settings(self) -> None:
        self._misconfigure()
        self._stop_for(self._misconfigured, DOWN_SHORT_MS)
