"""Runs seeds in parallel, and prints their outcomes in order."""

from __future__ import annotations

import gc
import signal
import sys
import time
from collections import Counter, deque
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, ProcessPoolExecutor
from itertools import islice
from multiprocessing import get_context
from typing import Final, NamedTuple

from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.model.wording import counted
from ottla.simulation.faults.planted.catalogue import PLANTED_FAULTS
from ottla.simulation.profiles import PROFILES
from ottla.simulation.scenario import Outcome, Profile, run_seed
from ottla.simulation.world import Noted

LAST_EVENTS_SHOWN: Final = 60
PROGRESS_EVERY_S: Final = 20.0
GARBAGE_THRESHOLDS: Final = (50_000, 20, 100)
"""A seed takes a sixth less time when garbage is collected this seldom."""
_HOUR_MS: Final = 3_600_000


class _Choice(NamedTuple):
    """Selects a profile by name, since a profile itself cannot be sent to a worker process."""

    profile: str | None
    fault: str | None


def play(
    seeds: Sequence[int], *, profile: str | None, verbose: bool, fault: str | None, jobs: int
) -> int:
    """Play all seeds, ``jobs`` at the same time; return 1 if any of them broke a promise."""
    if fault == "list":
        for name, planted in PLANTED_FAULTS.items():
            print(f"{name}\t{planted.what}")
        return 0
    choice = _Choice(profile, fault)
    _profile(choice)
    outcomes: list[Outcome] = []
    reported_at = time.monotonic()
    for number, outcome in enumerate(_outcomes(seeds, choice, min(jobs, len(seeds))), start=1):
        outcomes.append(outcome)
        if outcome.violation is not None:
            _print_failure(outcome, choice)
        elif verbose:
            _show(outcome.last_events)
            print(
                f"seed {outcome.seed}: {outcome.virtual_ms / 1000:.1f} virtual seconds, "
                f"{outcome.events} events, digest {outcome.digest:08x}"
            )
        if time.monotonic() - reported_at > PROGRESS_EVERY_S:
            reported_at = time.monotonic()
            say(f"{number} of {len(seeds)} seeds")
    failed = [outcome for outcome in outcomes if outcome.violation is not None]
    print(summary(outcomes))
    return 1 if failed else 0


def _outcomes(seeds: Sequence[int], choice: _Choice, jobs: int) -> Iterator[Outcome]:
    if jobs == 1:
        _collect_seldom()
        yield from (_play_one(seed, choice) for seed in seeds)
        return
    with ProcessPoolExecutor(jobs, get_context("fork"), initializer=_begin_process) as pool:
        waiting: deque[Future[Outcome]] = deque()
        remaining = iter(seeds)
        try:
            while True:
                for seed in islice(remaining, 2 * jobs - len(waiting)):
                    waiting.append(pool.submit(_play_one, seed, choice))
                if not waiting:
                    return
                yield waiting.popleft().result()
        finally:
            # Without waiting, Python's exit handler can write to a pipe that the pool has closed.
            pool.shutdown(cancel_futures=True)


def _play_one(seed: int, choice: _Choice) -> Outcome:
    return run_seed(seed, _profile(choice))


def _begin_process() -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # Ctrl-C ends it without a traceback
    _collect_seldom()


def _collect_seldom() -> None:
    gc.collect()
    gc.freeze()
    gc.set_threshold(*GARBAGE_THRESHOLDS)


def summary(outcomes: Sequence[Outcome]) -> str:
    """Say in one line what all seeds together were."""
    counts: Counter[str] = Counter()
    for outcome in outcomes:
        counts.update(outcome.counts)
    failed = sum(outcome.violation is not None for outcome in outcomes)
    events = sum(outcome.events for outcome in outcomes)
    hours = sum(outcome.virtual_ms for outcome in outcomes) / _HOUR_MS
    acknowledged = sum(outcome.acknowledged for outcome in outcomes)
    return (
        f"{counted(len(outcomes), 'seed')}, {failed} failed: "
        f"{events:,} events in {hours:.2f} virtual hours, "
        f"{counts['kills']:,} kills, {counts['partitions']:,} partitions, "
        f"{acknowledged:,} records acknowledged by all"
    )


def _profile(choice: _Choice) -> Profile:
    name, fault = choice
    if fault is None:
        if name is not None and name not in PROFILES:
            raise CommandError(f"unknown profile {name!r}; use one of {', '.join(PROFILES)}")
        return PROFILES[name or "usual"]
    planted = PLANTED_FAULTS.get(fault)
    if planted is None:
        raise CommandError(
            f"unknown fault {fault!r}; 'ottla simulate --fault list' shows the choices"
        )
    return planted.profile


def _print_failure(outcome: Outcome, choice: _Choice) -> None:
    _show(outcome.last_events[-LAST_EVENTS_SHOWN:])
    options = "".join(f" --{option} {name}" for option, name in choice._asdict().items() if name)
    print(f"seed {outcome.seed} failed after {outcome.virtual_ms / 1000:.3f} virtual seconds:")
    print(f"  {outcome.violation}")
    print(f"repeat it with: ottla simulate --seeds {outcome.seed}-{outcome.seed}{options}")
    sys.stdout.flush()


def _show(events: Sequence[Noted]) -> None:
    for event in events:
        print(event)
