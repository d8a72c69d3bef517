"""How long three new brokers take until they serve, and what each uses while it is idle."""

import statistics
import time
from typing import Final

from benchmarks import processes
from benchmarks.peers.bench import Bench, Meter
from benchmarks.peers.ordinary import PARTITIONS

_SETTLING_S: Final = 3.0
_OBSERVED_S: Final = 10.0
"""Several periods of a broker's heartbeats and timers."""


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


def idle(bench: Bench, **options: str) -> None:
    """Brokers that replicate a topic to which nobody writes."""
    for system in bench.systems(3, **options):
        with system.topic(PARTITIONS):
            time.sleep(_SETTLING_S * bench.scale)
            meter = bench.quiet_meter(system)
            time.sleep(_OBSERVED_S * bench.scale)
            figures = {
                "CPU %": 100 * meter.brokers_s() / meter.seconds() / system.size,
                "MB": statistics.mean(map(processes.resident_mb, system.pids)),
            }
            bench.record(f"{bench.scenario} with a topic", system, figures, meter.doubts())
