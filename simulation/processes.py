"""Runs each seed of a simulation in a process of its own, so that any failure has a seed.

A process that ends without an outcome has crashed. Python has then printed its traceback, wherever
the exception came from. A process whose virtual time stands still prints its stack, and exits.
"""

import faulthandler
import gc
import os
import resource
import signal
import sys
from collections import deque
from collections.abc import Iterable, Iterator
from itertools import islice
from multiprocessing import get_context
from multiprocessing.connection import Connection, wait
from typing import Final

from msgspec import Struct

from simulation.scenario import Outcome, Profile, run_seed
from simulation.world import World

GARBAGE_THRESHOLDS: Final = (50_000, 20, 100)
"""A seed takes a sixth less time when garbage is collected this seldom."""

HANG_S: Final = 60.0
"""The longest steps, the checks of a restored cluster, take a few seconds of CPU time."""

_TICKS: Final = 60
"""The watchdog counts ticks, of which a suspended process misses all but one."""

_HUNG: Final = 3
"""The exit status of a process that the watchdog ends."""


class Crash(Struct, frozen=True):
    """A seed that has no outcome."""

    seed: int
    reason: str


def outcomes_of(
    seeds: Iterable[int], profile: Profile, *, jobs: int, hang_s: float = HANG_S
) -> Iterator[Outcome | Crash]:
    """Run ``jobs`` seeds at a time, and yield their results in order."""
    runs: deque[_Run] = deque()
    remaining = iter(seeds)
    try:
        while True:
            running = sum(each.result is None for each in runs)
            runs += (_Run(seed, profile, hang_s) for seed in islice(remaining, jobs - running))
            if not runs:
                return
            by_pipe = {each.pipe: each for each in runs if each.result is None}
            ready = wait(list(by_pipe))
            for pipe, run in by_pipe.items():
                if pipe in ready:
                    run.collect()
            while runs and (result := runs[0].result) is not None:
                runs.popleft()
                yield result
    finally:
        for run in runs:
            run.kill()


class _Run:
    def __init__(self, seed: int, profile: Profile, hang_s: float) -> None:
        context = get_context("fork")
        self.pipe, sending = context.Pipe(duplex=False)
        self.result: Outcome | Crash | None = None
        self._seed = seed
        self._hang_s = hang_s
        self._process = context.Process(
            target=_play, args=(seed, profile, hang_s, sending), name=f"seed {seed}"
        )
        with sending:
            self._process.start()

    def collect(self) -> None:
        """Take the result of a process that has sent it, or has ended."""
        with self.pipe:
            try:
                self.result = self.pipe.recv()
            except EOFError, OSError:
                self._process.join()
                self.result = Crash(self._seed, self._reason(self._process.exitcode or 0))
        self._process.join()

    def _reason(self, status: int) -> str:
        if status in (_HUNG, -signal.SIGPROF):
            return f"it hung: no virtual time passed for {self._hang_s:g} s"
        if status < 0:
            return f"its process got the signal {signal.Signals(-status).name}"
        return "it raised an unexpected exception, whose traceback is above"

    def kill(self) -> None:
        self._process.kill()
        self._process.join()
        self.pipe.close()


def _play(seed: int, profile: Profile, hang_s: float, pipe: Connection) -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # Ctrl-C ends it without a traceback
    gc.freeze()
    gc.set_threshold(*GARBAGE_THRESHOLDS)
    watchdog = _Watchdog(hang_s)
    outcome = run_seed(seed, profile, began=watchdog.watch)
    watchdog.stop()
    pipe.send(outcome)


class _Watchdog:
    """Ends this process if its world's time stands still. Waiting for a busy CPU does not count."""

    def __init__(self, hang_s: float) -> None:
        self._hang_s = hang_s
        self._world: World | None = None
        self._seen_ms = 0
        self._still_s = 0.0
        self._usage = resource.getrusage(resource.RUSAGE_SELF)
        signal.signal(signal.SIGALRM, self._tick)
        signal.setitimer(signal.ITIMER_REAL, hang_s / _TICKS, hang_s / _TICKS)

    def watch(self, world: World) -> None:
        self._world = world

    def stop(self) -> None:
        for timer in (signal.ITIMER_REAL, signal.ITIMER_PROF):
            signal.setitimer(timer, 0)

    def _tick(self, *_: object) -> None:
        # No handler runs during a loop in C. This timer then ends the process without one.
        signal.setitimer(signal.ITIMER_PROF, self._hang_s)
        now_ms = 0 if self._world is None else self._world.now_ms
        spent_s = self._spent_s()
        self._still_s = self._still_s + spent_s if now_ms == self._seen_ms else 0.0
        self._seen_ms = now_ms
        if self._still_s >= self._hang_s:
            faulthandler.dump_traceback(sys.__stderr__ or sys.stderr, all_threads=False)
            os._exit(_HUNG)

    def _spent_s(self) -> float:
        """Return the CPU time since the previous tick, or a whole tick if the process has slept."""
        before, now = self._usage, resource.getrusage(resource.RUSAGE_SELF)
        self._usage = now
        if now.ru_nvcsw > before.ru_nvcsw:
            return self._hang_s / _TICKS
        return now.ru_utime + now.ru_stime - before.ru_utime - before.ru_stime
