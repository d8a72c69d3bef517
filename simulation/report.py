"""Runs seeds in parallel, and prints their outcomes in order."""

import sys
import time
from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from ottla.model.wording import counted
from simulation.faults.planted.catalogue import PLANTED_FAULTS
from simulation.processes import Crash, outcomes_of
from simulation.profiles import PROFILES
from simulation.scenario import Outcome, Profile
from simulation.world import Noted

LAST_EVENTS_SHOWN: Final = 60
PROGRESS_EVERY_S: Final = 20.0
_HOUR_MS: Final = 3_600_000


class _Choice(NamedTuple):
    """The options that select a profile."""

    profile: str | None
    fault: str | None

    def resolved(self) -> Profile:
        if self.fault:
            return PLANTED_FAULTS[self.fault].profile
        return PROFILES[self.profile or "usual"]

    def described(self) -> str:
        return f"the fault {self.fault}" if self.fault else f"the profile {self.profile or 'usual'}"


def play(
    seeds: Sequence[int], *, profile: str | None, verbose: bool, fault: str | None, jobs: int
) -> int:
    """Play all seeds, ``jobs`` at the same time; return 1 if any of them broke a promise."""
    if fault == "list":
        for name, planted in PLANTED_FAULTS.items():
            print(f"{name}\t{planted.what}")
        return 0
    choice = _Choice(profile, fault)
    outcomes: list[Outcome | Crash] = []
    reported_at = time.monotonic()
    for number, outcome in enumerate(outcomes_of(seeds, choice.resolved(), jobs=jobs), start=1):
        outcomes.append(outcome)
        if isinstance(outcome, Crash) or outcome.violation is not None:
            _print_failure(outcome, choice)
        elif verbose:
            _show(outcome.last_events)
            print(
                f"seed {outcome.seed}: {outcome.virtual_ms / 1000:.1f} virtual seconds, "
                f"{outcome.events} events, digest {outcome.digest:08x}"
            )
        if time.monotonic() - reported_at > PROGRESS_EVERY_S:
            reported_at = time.monotonic()
            print(f"{number} of {len(seeds)} seeds", file=sys.stderr)
    print(summary(outcomes))
    return 1 if _failures(outcomes) else 0


def _failures(results: Sequence[Outcome | Crash]) -> int:
    return sum(isinstance(each, Crash) or each.violation is not None for each in results)


def summary(results: Sequence[Outcome | Crash]) -> str:
    """Say in one line what all seeds together were."""
    outcomes = [each for each in results if isinstance(each, Outcome)]
    counts: Counter[str] = Counter()
    for outcome in outcomes:
        counts.update(outcome.counts)
    events = sum(outcome.events for outcome in outcomes)
    hours = sum(outcome.virtual_ms for outcome in outcomes) / _HOUR_MS
    acknowledged = sum(outcome.acknowledged for outcome in outcomes)
    return (
        f"{counted(len(results), 'seed')}, {_failures(results)} failed: "
        f"{events:,} events in {hours:.2f} virtual hours, "
        f"{counts['kills']:,} kills, {counts['partitions']:,} partitions, "
        f"{acknowledged:,} records acknowledged by all"
    )


def _print_failure(outcome: Outcome | Crash, choice: _Choice) -> None:
    seed = f"seed {outcome.seed} of {choice.described()}"
    if isinstance(outcome, Crash):
        print(f"{seed} crashed:\n  {outcome.reason}")
    else:
        _show(outcome.last_events[-LAST_EVENTS_SHOWN:])
        print(f"{seed} failed after {outcome.virtual_ms / 1000:.3f} virtual seconds:")
        print(f"  {outcome.violation}")
    options = "".join(
        f" {option.upper()}={name}" for option, name in choice._asdict().items() if name
    )
    print(f"repeat it with: make simulate SEEDS={outcome.seed}{options}")
    sys.stdout.flush()


def _show(events: Sequence[Noted]) -> None:
    for event in events:
        print(event)
