"""How long a record of 100 bytes takes, in one partition with three replicas.

One record at a time shows what a lone, waiting caller sees, and counts a stall once. The other two
works send at a fixed rate, so their percentiles are free of coordinated omission.
"""

from contextlib import ExitStack
from functools import partial
from typing import Final

from benchmarks.load.tool import AT_ONCE, Load
from benchmarks.peers.bench import Bench
from benchmarks.report import percentile
from benchmarks.systems.system import System, with_variants

_WORKS: Final = {
    "one-by-one": (3.0, 0, AT_ONCE),
    "paced": (4.0, 250, AT_ONCE),
    "end-to-end": (3.0, 10_000, {}),
}
"""Seconds, records a second, and settings, by the action of the load tool."""


def measure(bench: Bench) -> None:
    """Each system keeps its topic, so that the leader is the one that was warmed up."""
    loads: dict[System, Load] = {}
    with ExitStack() as topics:
        for system in with_variants(bench.systems(3)):
            with bench.attempt(system.name):
                loads[system] = topics.enter_context(system.topic())
                bench.warm_up(system, partial(_warm_up, loads[system], bench.scale))
        for action, (seconds, rate, settings) in _WORKS.items():
            for system in bench.turns(list(loads)):
                with bench.attempt(system.name):
                    load = loads[system].using(settings)
                    meter = bench.quiet_meter(system)
                    taken_ms = load.latencies_ms(action, seconds=seconds * bench.scale, rate=rate)
                    figures = {f"p{each}": percentile(taken_ms, each) for each in (50, 99, 99.9)}
                    bench.record(action, system, figures, meter.doubts(), taken_ms)


def _warm_up(load: Load, seconds: float) -> float:
    taken_ms = load.using(AT_ONCE).latencies_ms("one-by-one", seconds=2 * seconds)
    load.latencies_ms("end-to-end", seconds=seconds, rate=10_000)
    return len(taken_ms) / (2 * seconds)
