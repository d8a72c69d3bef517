"""Latency against the offered rate, up to overload and back.

A round offers rising rates to one system. As soon as the clients have drained the highest rate, the
first is offered again, which shows whether the brokers recover.
"""

from collections.abc import Sequence
from typing import Final

from benchmarks import processes
from benchmarks.load.programs import Figures
from benchmarks.load.tool import Load
from benchmarks.peers.bench import Bench, Meter
from benchmarks.peers.ordinary import MANY, MANY_PARTITIONS, Run, franz_go, warm_topics
from benchmarks.systems.system import System

RATES: Final = (2_000, 8_000, 32_000, 100_000, 400_000)
"""Records per second of all clients."""
BUFFERED_RECORDS: Final = 2_000
"""Per client. With franz-go's 50,000, draining an overload would take longer than the round."""
AFTER: Final = "curve after"
SUMMARY: Final = "curve summary"


def work_at(rate: int) -> str:
    """Return the name of the work at an offered rate."""
    return f"curve {rate}"


def measure(bench: Bench) -> None:
    """The clients are those of the work ``many``, without consumers."""
    with warm_topics(bench, MANY_PARTITIONS, _at(bench, RATES[2])) as loads:
        for system in bench.turns(list(loads)):
            with bench.attempt(system.name):
                _round(bench, system, loads[system])


def summarize(steps: Sequence[Figures], after: Figures) -> Figures:
    """Return how throughput and memory hold at the highest rate, and how latency recovers."""
    best = max(step["records/s"] for step in steps)
    return {
        "best records/s": best,
        "held %": 100 * steps[-1]["records/s"] / max(best, 1),
        "memory %": 100 * steps[-1]["MB"] / steps[-2]["MB"],
        "recovered p50 %": 100 * after["p50"] / steps[0]["p50"],
        "recovered p99 %": 100 * after["p99"] / steps[0]["p99"],
    }


def _at(bench: Bench, rate: int) -> Run:
    durations = {"lead-in": 0.8, "seconds": 2}
    return franz_go(bench, {**MANY, **durations, "rate": rate, "buffered": BUFFERED_RECORDS})


def _round(bench: Bench, system: System, load: Load) -> None:
    doubts: list[str] = []

    def step(work: str, rate: int) -> Figures:
        meter = Meter(system)
        processes.reset_peaks(system.pids)
        figures = _at(bench, rate)(system, load)
        figures["MB"] = max(map(processes.peak_mb, system.pids))
        found = meter.doubts()
        doubts.extend(found)
        bench.record(work, system, figures, found)
        return figures

    bench.wait_for_quiet()
    steps = [step(work_at(rate), rate) for rate in RATES]
    after = step(AFTER, RATES[0])
    bench.record(SUMMARY, system, summarize(steps, after), doubts[:1])
