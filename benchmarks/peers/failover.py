"""``kill -9`` of a partition's leader, under a client that writes at a fixed rate.

The outage ends when a record is acknowledged that was due after the leader was gone: an earlier one
may have been acknowledged by that leader. The leader may be the controller too, as chance has it.
"""

import random
import time
from typing import Final

from benchmarks.load.tool import AT_ONCE, BenchmarkError, Load
from benchmarks.peers.bench import Bench
from benchmarks.systems.system import System

_RATE: Final = 100
_PATIENCE_S: Final = 60.0
_EAGER: Final = AT_ONCE | {
    "retry.backoff.ms": "20",
    "retry.backoff.max.ms": "50",
    "topic.metadata.refresh.interval.ms": "1000",
}


def measure(bench: Bench, **options: str) -> None:
    """Measure each system's outage. Before a round, the last round's victim is started again."""
    for system in bench.turns([each for each in bench.systems(3, **options) if each.is_product]):
        with bench.attempt(system.name):
            system.start()
            with system.topic() as load:
                meter = bench.quiet_meter(system)
                outage_s, times_s = _lose_leader(system, load.using(_EAGER), bench.scale)
                doubts = meter.doubts(must_be_warm=False)
                bench.record(bench.scenario, system, {"s": outage_s}, doubts, times_s)
    bench.stop()


def _lose_leader(system: System, load: Load, margin_s: float) -> tuple[float, list[float]]:
    """Return the outage, and the times of all acknowledgements, from the kill on."""
    leader = system.leader(load.topic)
    times_s: list[float] = []
    with load.watch(seconds=_PATIENCE_S, rate=_RATE) as acknowledged:

        def until_due_after(moment_s: float) -> float:
            for due_s, done_s in acknowledged:
                times_s.append(done_s)
                if due_s > moment_s:
                    return done_s
            raise BenchmarkError("the load tool ended before writes were acknowledged again")

        # Not in step with the timers of the client, which looks for leaders once a second.
        until_due_after(until_due_after(0) + margin_s * random.uniform(0.5, 1.5))
        killed_s = time.monotonic()
        system.kill(leader)
        back_s = until_due_after(time.monotonic())
        until_due_after(back_s + margin_s)
    return back_s - killed_s, [each - killed_s for each in times_s]
