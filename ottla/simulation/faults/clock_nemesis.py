"""Further faults of one broker's view, which may also be there when the cluster first starts.

==============  ==================================================================================
wrong settings  one broker, always the same, restarts with static settings that keep far less
==============  ==================================================================================
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from ottla.simulation.faults.nemesis import DOWN_SHORT_MS, WEIGHTS, Nemesis

CLOCK_WEIGHTS: Final[Mapping[str, int]] = {
    **WEIGHTS,
    "clock jump": 0,
    "full disk": 0,
    "wrong clock": 40,
    "wrong settings": 6,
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
}


class ClockNemesis(Nemesis):
    """See the module."""

    def __init__(self, *arguments: Any, **named: Any) -> None:  # noqa: ANN401 -- passed through
        """As :class:`Nemesis`."""
        super().__init__(*arguments, **named)
        self._faults["wrong settings"] = self._wrong_settings
        self._misconfigured = self._world.random.choice(self._machines)
        if "wrong clock" in self._names and self._world.chance(1 / 2):
            self._invariants.demotions.allow([self._clocks.set_one_wrong().id])
        if "wrong settings" in self._names and self._world.chance(1 / 2):
            self._misconfigure()

    def start(self) -> None:
        """Begin, and correct a clock that was wrong from the start a while later."""
        super().start()
        self._clocks.correct_later()

    def _misconfigure(self) -> None:
        world, machine = self._world, self._misconfigured
        keys = world.random.sample(list(WRONG_SETTINGS), world.between(1, len(WRONG_SETTINGS)))
        wrong = {key: WRONG_SETTINGS[key] for key in keys}
        self._count("wrong settings", f"gives broker {machine.id} the settings {wrong}")
        machine.static_settings |= wrong

    def _wrong_settings(self) -> None:
        self._misconfigure()
        self._stop_for(self._misconfigured, DOWN_SHORT_MS)
