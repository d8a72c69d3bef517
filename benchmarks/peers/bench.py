"""What makes a comparison fair: warm-up, turns, a quiet machine, and doubts where it was not.

Systems run side by side and take turns, and another one begins each round. Before a turn, what is
left of the last one is written to disk and given time to end.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, TypeVar

from benchmarks import machine, processes
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers import warmth
from benchmarks.peers.results import Results, Round
from benchmarks.sharing.choices import Choices
from benchmarks.systems.system import System
from compat.checkout import commit_if_clean
from compat.installation import ROOT
from compat.verdict import NotAvailableError

T = TypeVar("T")

DISTURBED_SHARE: Final = 0.10
"""Of all cores: if other processes take more, or a JVM's compilers do, a round is doubted."""
WORK_WARM_UP_PART: Final = 0.3
"""Of the longest warm-up: for new work on brokers that have had one."""

_CORES: Final = os.cpu_count() or 1
_TICKS_S: Final = 0.05
"""What the kernel's counts may be off by."""


class Meter:
    """Who used the processors since it was made."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._compiling_s = processes.compiling_s(system.pids)
        self._others_s = processes.others_s(system.pids)
        self._brokers_s = processes.cpu_s(system.pids)
        self._client_s = sum(os.times()[2:4])
        self._began_s = time.monotonic()

    def seconds(self) -> float:
        """The time that has passed."""
        return time.monotonic() - self._began_s

    def brokers_s(self) -> float:
        """Processor time of all brokers."""
        return processes.cpu_s(self._system.pids) - self._brokers_s

    def client_s(self) -> float:
        """Processor time of the load tool, once it has ended."""
        return sum(os.times()[2:4]) - self._client_s

    def compiling_s(self) -> float:
        """Processor time of the compilers within the brokers."""
        return processes.compiling_s(self._system.pids) - self._compiling_s

    def doubts(self, *, must_be_warm: bool = True) -> list[str]:
        """Return why what was measured meanwhile cannot be trusted."""
        return doubts_about(
            self.seconds(),
            others_s=processes.others_s(self._system.pids) - self._others_s,
            compiling_s=self.compiling_s() if must_be_warm else 0,
        )


def doubts_about(seconds: float, *, others_s: float, compiling_s: float) -> list[str]:
    """Return why a measurement cannot be trusted, given the processor time that others took."""
    taken_s = {"other processes": others_s - _TICKS_S, "the JVM's compilers": compiling_s}
    return [
        f"{who} took {share:.0%} of the cores"
        for who, each_s in taken_s.items()
        if (share := each_s / seconds / _CORES) > DISTURBED_SHARE
    ]


@dataclass(slots=True, kw_only=True)
class Bench:
    """What scenarios run on."""

    directory: Path
    results: Results
    kinds: Sequence[type[System]]
    rounds: int
    scale: float
    """Of every duration."""
    warm_up_max_s: float
    """With 0 there is no warm-up."""
    lead_in_s: float = 0.5
    """How long ordinary traffic runs before it is measured."""
    commit: str | None = field(default_factory=lambda: commit_if_clean(ROOT))
    """At the start of the run; a round names it only if the checkout is still the same."""
    choices: Choices = field(default_factory=Choices)
    scenario: str = ""
    failures: list[str] = field(default_factory=list)
    not_run: list[str] = field(default_factory=list)
    warmed: set[System] = field(default_factory=set)
    """Systems that have had the long warm-up for ordinary traffic."""
    _is_cold: dict[System, bool] = field(default_factory=dict)
    _running: list[System] = field(default_factory=list)
    _running_as: object = None
    _undo: ExitStack = field(default_factory=ExitStack)

    def systems(
        self, size: int, *, of: type[System] | tuple[type[System], ...] = System, **options: str
    ) -> Sequence[System]:
        """Return running systems; those of the last scenario, which are warm, if they fit."""
        if self._running_as != (size, of, options):
            self.stop()
            for kind in self.kinds:
                if issubclass(kind, of):
                    with self.attempt(kind.name):
                        system = kind(self.directory, size, **options)
                        self._running.append(self._undo.enter_context(system))
            self._running_as = (size, of, options)
        return self._running

    def stop(self) -> None:
        """End the systems that run."""
        self._running, self._running_as = [], None
        self._undo.close()

    def turns(self, entrants: Sequence[T]) -> Iterator[T]:
        """Yield each once in every round."""
        for number in range(self.rounds):
            for place in range(len(entrants)):
                yield entrants[(number + place) % len(entrants)]

    @contextmanager
    def attempt(self, who: str) -> Iterator[None]:
        """Note a failure or a missing program, and go on to measure the rest."""
        try:
            yield
        except BenchmarkError as error:
            self.failures.append(f"{self.scenario}, {who}: {error}")
            say(f"  FAILED {self.failures[-1]}")
        except NotAvailableError as error:
            self.not_run.append(f"{self.scenario}: {error}")

    def warm_up(self, system: System, work: Callable[[], float | None], part: float = 1.0) -> None:
        """Do the work, and repeat it until a JVM is warm, within a part of the time.

        The work returns its rate, unless that is fixed. If it keeps rising, rounds are doubted.
        """
        part = min(part, WORK_WARM_UP_PART) if system.is_variant else part
        end_s = time.monotonic() + part * self.warm_up_max_s
        rates, compiling = [], []
        while self.warm_up_max_s:
            meter = Meter(system)
            if (rate := work()) is not None:
                rates.append(rate)
            if not processes.compiling_s(system.pids):
                return  # not a JVM
            compiling.append(meter.compiling_s() / (meter.brokers_s() + meter.client_s()))
            shown = "a fixed rate" if rate is None else f"{rate:,.0f}/s"
            say(f"  warm-up, {system.name}: {shown}, compilers {compiling[-1]:.0%}")
            is_late = time.monotonic() > end_s and warmth.can_judge(rates)
            if is_late or warmth.is_warm(rates, compiling):
                break
        if rates:
            self._is_cold[system] = warmth.keeps_rising(rates)

    def quiet_meter(self, system: System) -> Meter:
        """Begin to count when it is quiet."""
        self.wait_for_quiet()
        return Meter(system)

    def wait_for_quiet(self, systems: Sequence[System] = ()) -> None:
        """Wait, for a short time at most, until no broker is busy."""
        os.sync()
        pids = [pid for each in systems or self._running for pid in each.pids]
        for _ in range(int(10 * self.scale)):
            before_s = processes.cpu_s(pids)
            time.sleep(0.15)
            if processes.cpu_s(pids) - before_s < 0.04:
                break
        os.sync()

    def record(
        self,
        work: str,
        system: System,
        figures: Mapping[str, float],
        doubts: Sequence[str],
        curve: Sequence[float] = (),
        *,
        is_separate: bool = False,
    ) -> None:
        """Keep a round, and show it. A separate work stays when its scenario runs without it."""
        if self._is_cold.get(system):
            doubts = [*doubts, "the rate was still rising after the warm-up"]
        found = Round(
            work=work,
            system=system.name,
            figures=figures,
            curve=[round(each, 3) for each in curve],
            doubts=doubts,
            version=system.version,
            machine=machine.describe(),
            date=datetime.now(UTC).date().isoformat(),
            commit=self.commit if commit_if_clean(ROOT) == self.commit else None,
        )
        self.results.add(f"{self.scenario}, {work}" if is_separate else self.scenario, found)
        say(f"  {found}")


def install(kinds: Sequence[type[System]], directory: Path) -> tuple[list[type[System]], list[str]]:
    """Return the systems that are available here, and the reason for each that is not."""
    available, not_run = [], []
    for kind in kinds:
        try:
            kind.install(directory)
        except NotAvailableError as error:
            not_run.append(f"{kind.name}: {error}")
        else:
            available.append(kind)
    return available, not_run


def say(text: str) -> None:
    """Show what is going on."""
    print(text, file=sys.stderr, flush=True)
