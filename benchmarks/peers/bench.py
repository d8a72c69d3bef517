"""What makes a comparison fair: warm-up, turns, a quiet machine, and doubts where it was not.

Systems run side by side and take turns, and another one begins each round. Before a turn, what is
left of the last one is written to disk and given time to end.
"""

import os
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any, Final

from benchmarks import machine, processes
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers import warmth
from benchmarks.peers.results import Results, Round
from benchmarks.sharing.choices import Choices
from benchmarks.systems.system import System
from compat.checkout import commit_if_clean
from compat.installation import ROOT
from compat.verdict import NotAvailableError

DISTURBED_SHARE: Final = 0.10
"""Of all cores: if other processes take more, or a JVM's compilers do, a round is doubted."""
WORK_WARM_UP_PART: Final = 0.3
"""Of the longest warm-up: for new work on brokers that have had one."""

_CORES: Final = os.cpu_count() or 1
_TICKS_S: Final = 0.05
"""What the kernel's counts may be off by."""
_STOLEN_S_PER_MB: Final = 0.001
"""What a hypervisor takes to write to its virtual disk. On two busy cores, a plain loop of synced
writes at 200 MB/s raised the stolen time from 2 to 12 % of the cores."""


class Meter:
    """Who used the processors since it was made."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._compiling_s = processes.compiling_s(system.pids)
        self._others_s = processes.others_s(system.pids)
        self._stolen_s, self._written_mb = processes.stolen_s(), processes.written_mb()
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
            stolen_s=processes.stolen_s() - self._stolen_s,
            written_mb=processes.written_mb() - self._written_mb,
        )


def doubts_about(
    seconds: float,
    *,
    others_s: float,
    compiling_s: float,
    stolen_s: float = 0,
    written_mb: float = 0,
) -> list[str]:
    """Return why a measurement cannot be trusted, given the processor time that others took.

    What a hypervisor took for the disk is no disturbance, but a cost of the system that writes.
    """
    others_s -= min(stolen_s, written_mb * _STOLEN_S_PER_MB)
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
    spare_rounds: int = 0
    """How many rounds may be added while a figure has only doubted ones."""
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
    _is_cold: dict[Path, bool] = field(default_factory=dict)
    """By the brokers' home, which their variants share."""
    _warm_variants: set[Path] = field(default_factory=set)
    _is_reliable: dict[tuple[str, str], bool] = field(default_factory=dict)
    """By work and system, of the current turns."""
    _running: dict[type[System], Any] = field(default_factory=dict)
    _running_as: object = None
    _undo: ExitStack = field(default_factory=ExitStack)

    def systems(
        self, size: int, *, of: type[System] | tuple[type[System], ...] = System, **options: str
    ) -> Sequence[System]:
        """Return running systems; those of the last scenario, which are warm, if they fit."""
        found = []
        for kind in self.kinds:
            if issubclass(kind, of):
                with self.attempt(kind.name):
                    start = partial(kind, self.directory, size, **options)
                    found.append(self.keep((size, options), kind, start))
        return found

    def keep[T](
        self, setup: object, kind: type[System], start: Callable[[], AbstractContextManager[T]]
    ) -> T:
        """Start a kind of brokers unless it runs. It runs until another setup is requested."""
        if self._running_as != setup:
            self.stop()
            self._running_as = setup
        if kind not in self._running:
            self._running[kind] = self._undo.enter_context(start())
        return self._running[kind]

    def stop(self) -> None:
        """End the systems that run."""
        self._running, self._running_as = {}, None
        self._undo.close()

    def turns[T](self, entrants: Sequence[T]) -> Iterator[T]:
        """Yield each once in every round."""
        self._is_reliable = {}
        for number in range(self.rounds + self.spare_rounds):
            if number >= self.rounds and all(self._is_reliable.values()):
                return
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
        A variant adds only a sync to warm brokers, so it waits for the compilers, and only once.
        """
        if system.is_variant and system.home in self._warm_variants:
            work()
            return
        part = min(part, WORK_WARM_UP_PART) if system.is_variant else part
        began_s, rates, compiling = time.monotonic(), [], []
        while self.warm_up_max_s:
            meter = Meter(system)
            with processes.compilers_first(system.pids):
                rate = work()
            if not processes.compiling_s(system.pids):
                return  # not a JVM
            if system.is_variant:
                self._warm_variants.add(system.home)
            elif rate is not None:
                rates.append(rate)
            compiling.append(meter.compiling_s() / (meter.brokers_s() + meter.client_s()))
            shown = "a fixed rate" if rate is None else f"{rate:,.0f}/s"
            say(f"  warm-up, {system.name}: {shown}, compilers {compiling[-1]:.0%}")
            time_used = (time.monotonic() - began_s) / (part * self.warm_up_max_s)
            if warmth.is_warm(rates, compiling) or warmth.is_out_of_time(rates, time_used):
                break
        if rates:
            self._is_cold[system.home] = warmth.keeps_rising(rates)

    def quiet_meter(self, system: System) -> Meter:
        """Begin to count when it is quiet."""
        self.wait_for_quiet()
        return Meter(system)

    def wait_for_quiet(self, systems: Sequence[System] = ()) -> None:
        """Wait, for a short time at most, until no broker is busy."""
        os.sync()
        pids = [pid for each in systems or self._running.values() for pid in each.pids]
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
        key = (work, system.name)
        self._is_reliable[key] = self._is_reliable.get(key) or not doubts
        if self._is_cold.get(system.home):  # no spare round would change that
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
