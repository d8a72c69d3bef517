"""Which share of a broker's processor time for a produce goes into authorization?

The check is made once for a request, so its share is the largest where requests are cheapest: one
broker, no encryption, one small record in each, and many under way, which share a sync.
:mod:`benchmarks.peers.timed_broker` says how it is timed.
"""

import sys
from collections.abc import Sequence
from typing import Final

from benchmarks.load.tool import AT_ONCE, BULK, BenchmarkError, Load
from benchmarks.peers import timed_broker
from benchmarks.peers.bench import Bench
from benchmarks.systems.ottla_brokers import Ottla

_WORKS: Final = {
    "batches": BULK | {"batch.size": "16384", "queue.buffering.max.messages": "20000"},
    "one-by-one": AT_ONCE | {"queue.buffering.max.messages": "1"},
    "pipelined": AT_ONCE | {"batch.num.messages": "1", "queue.buffering.max.messages": "100"},
}
_REQUESTS_MIN: Final = 20
_TRIES_MAX: Final = 50


class _TimedOttla(Ottla):
    def counters(self) -> Sequence[int]:
        return timed_broker.COUNTERS.unpack((self.home / "counters").read_bytes())

    def _command(self, broker: int) -> Sequence[str]:
        counters = str(self.home / "counters")
        return [sys.executable, "-m", timed_broker.__name__, counters, *self._arguments(broker)]


def measure(bench: Bench) -> None:
    """Of Ottla alone."""
    bench.stop()
    system = _TimedOttla(bench.directory, 1, security="SASL_PLAINTEXT")
    with system, system.topic() as load:
        load.using(_WORKS["pipelined"]).produce(records=200)
        for work in bench.turns(list(_WORKS)):
            _round(bench, system, work, load.using(_WORKS[work]))


def _round(bench: Bench, system: _TimedOttla, work: str, load: Load) -> None:
    meter = bench.quiet_meter(system)
    before = system.counters()
    for _ in range(_TRIES_MAX):
        load.produce(seconds=1.5 * bench.scale)
        checked, checked_ns, passed, passed_ns = (
            now - then for now, then in zip(system.counters(), before, strict=True)
        )
        if min(checked, passed) >= _REQUESTS_MIN:
            break
    else:
        raise BenchmarkError("requests do not pass the stopwatch; adapt timed_broker.py")
    stopwatch_ns = passed_ns / passed
    check_ns = checked_ns / checked - stopwatch_ns
    # The stopwatch sees half of each of its own readings.
    request_ns = meter.brokers_s() * 1e9 / (checked + passed) - 2 * stopwatch_ns
    figures = {
        "%": 100 * check_ns / request_ns,
        "check us": check_ns / 1e3,
        "stopwatch us": stopwatch_ns / 1e3,
        "request us": request_ns / 1e3,
        "requests": checked + passed,
    }
    bench.record(f"authorization {work}", system, figures, meter.doubts())
