"""How long three new brokers take until they serve, and how much memory each has then."""

from __future__ import annotations

import statistics
import time

from benchmarks import processes
from benchmarks.peers.bench import Bench, Meter


def measure(bench: Bench) -> None:
    """One system at a time. Formatting the logs of Apache Kafka does not count."""
    bench.stop()
    for kind in bench.turns([each for each in bench.kinds if each.is_product]):
        system = kind(bench.directory, 3)
        meter = Meter(system)
        with bench.attempt(kind.name), system:
            bench.record("start", system, {"s": system.start_s}, meter.doubts(must_be_warm=False))
            time.sleep(2 * bench.scale)
            figures = {
                "MB": statistics.mean(map(processes.resident_mb, system.pids)),
                "proportional MB": statistics.mean(map(processes.proportional_mb, system.pids)),
            }
            bench.record("idle", system, figures, doubts=())
