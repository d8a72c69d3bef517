"""Whether three brokers that share one core remain a cluster when hundreds of clients start.

Every turn has a new cluster. Writers run before, during and after the load, whose clients are
killed at the end of the window. A write belongs to the phase in which it was due. If it is never
acknowledged, its latency is its age at the end of the turn.
"""

import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from typing import Final

from benchmarks import processes
from benchmarks.load.programs import Figures
from benchmarks.load.tenants import groups, observers, python_clients
from benchmarks.load.tenants.process import Tenant
from benchmarks.load.tenants.target import Target
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers.bench import Bench
from benchmarks.report import percentile
from benchmarks.sharing import cores
from benchmarks.sharing.catalogue import SHAPES, Shape, overload_work
from benchmarks.sharing.choices import PROBES
from benchmarks.sharing.site import Site, kinds_for, started
from ottla.cluster.quorum.controller.broker_sessions import SESSION_EXPIRED

RATE: Final = 20
"""Records per second of all writers together."""
RECOVERY_S: Final = 10.0

_TEAMS: Final = 100
_WINDOW_MIN_S: Final = 15.0
"""A new member may get its partitions only with its second heartbeat."""
_SAMPLE_S: Final = 2.0
"""Of the latency before the load, and after the recovery."""
_LAST_WRITE_S: Final = 0.5
_WRITERS: Final = {"kafka": observers.kafka_writer, "ottla": observers.ottla_writer}


def measure(bench: Bench) -> None:
    """Run the chosen shapes."""
    bench.stop()
    for name in bench.choices.shapes or SHAPES:
        for kind in bench.turns(kinds_for(bench, needs_ottla=SHAPES[name].needs_ottla)):
            with bench.attempt(f"{name}, {kind.name}"):
                system = kind(bench.directory, 3)
                system.launchers = dict.fromkeys(range(3), cores.for_brokers())
                with started(bench, system, teams=_TEAMS) as site:
                    found = run_shape(bench, site, SHAPES[name])
                    bench.record(overload_work(name), system, *found, is_separate=True)


def run_shape(bench: Bench, site: Site, shape: Shape) -> tuple[Figures, list[str]]:
    """Return figures and doubts. The error of a failed turn includes the figures."""
    system, workers = site.system, site.target_for(shape.workers)
    if shape.workers:
        site.create_queues(workers)
    with site.tenant(groups.fanout, site.target) as first:  # creates the offsets topic
        first.wait_until_ready()
    bench.wait_for_quiet([system])
    with ExitStack() as stack:
        works = {probe: _WRITERS[probe] for probe in site.probes}
        if site.is_ottla:
            works["watcher"] = observers.in_sync_watcher
        watching = {
            name: stack.enter_context(site.observer(work, RATE // len(site.probes)))
            for name, work in works.items()
        }
        for each in watching.values():
            each.wait_until_ready()
        time.sleep(_SAMPLE_S)
        expired_before = system.count_in_logs(SESSION_EXPIRED.name)
        memory = {"MB before": max(map(processes.resident_mb, system.pids))}
        processes.reset_peaks(system.pids)
        begin = cores.Usage.now(system.pids)
        of_clients, failures, end = _load(bench, site, shape, workers)
        time.sleep(max(0.0, end.at_s + RECOVERY_S + _SAMPLE_S + _LAST_WRITE_S - time.monotonic()))
        for each in (system, *watching.values()):
            each.check_alive()
        figures: Figures = {}
        for probe in site.probes:
            writes = observers.writes_in(watching[probe].output())
            found = write_figures(writes, begin.at_s, end.at_s, time.monotonic())
            figures |= {name + PROBES[probe]: value for name, value in found.items()}
        if site.is_ottla:
            figures["sessions lost"] = system.count_in_logs(SESSION_EXPIRED.name) - expired_before
            figures["in-sync sets shrunk"] = watching["watcher"].tally.done
    memory["MB at peak"] = max(map(processes.peak_mb, system.pids))
    memory["MB after"] = max(map(processes.resident_mb, system.pids))
    figures |= of_clients | memory | {"CPU %": end.percent_since(begin)}
    if failures:
        shown = ", ".join(f"{name} {value:,.0f}" for name, value in figures.items())
        raise BenchmarkError(f"{failures[0]}\n  without its full load: {shown}")
    return figures, end.doubts_since(begin)


def _load(
    bench: Bench, site: Site, shape: Shape, workers: Target
) -> tuple[Figures, list[str], cores.Usage]:
    """Run the clients; return their figures and failures, and the usage at their end."""
    window_s = bench.choices.window_s or max(_WINDOW_MIN_S, shape.window_s * bench.scale)
    targets = [(work, site.target_for(count)) for work, count in shape.consumers]
    with ExitStack() as stack:
        tenants = [stack.enter_context(site.tenant(*each)) for each in targets]
        tallies = [each.tally for each in tenants]
        if shape.workers:
            tenants.append(stack.enter_context(site.tenant(python_clients.busy_workers, workers)))
        time.sleep(window_s)
        failures = failures_of(tenants)
        site.system.check_alive()
        end = cores.Usage.now(site.system.pids)
        for each in tenants:
            each.kill()
    consumers = sum(target.count for _, target in targets)
    figures = {
        "members that lost partitions": sum(each.lost for each in tallies),
        "consumers without a record": consumers - sum(each.served for each in tallies),
        "consumers' errors": sum(each.errors for each in tallies),
        "delivered %": 100 * sum(each.done for each in tallies) / (consumers * RATE * window_s),
    }
    if shape.workers:
        jobs = tenants[-1].tally
        figures |= {"jobs/s": jobs.done / window_s, "jobs repeated": jobs.repeated}
    return figures, failures, end


def failures_of(tenants: Sequence[Tenant]) -> list[str]:
    """Return a message for each tenant that has ended or has done no work."""
    failures = []
    for tenant in tenants:
        try:
            tenant.check_alive()
        except BenchmarkError as error:
            failures.append(str(error))
    return failures + [f"{each.name} did no work" for each in tenants if not each.tally.done]


def write_figures(
    writes: Mapping[float, float | None], begin_s: float, end_s: float, now_s: float
) -> Figures:
    """Return the latencies before, during and after a load that ran between two times."""

    def latencies_ms(from_s: float, until_s: float) -> list[float]:
        due = [due_s for due_s in writes if from_s <= due_s < until_s]
        if not due:
            raise BenchmarkError(f"a writer sent nothing for {until_s - from_s:.1f} s")
        return sorted(((writes[due_s] or now_s) - due_s) * 1e3 for due_s in due)

    during, recovered_s = latencies_ms(begin_s, end_s), end_s + RECOVERY_S
    return {
        "median write ms": percentile(during, 50),
        "slowest write ms": during[-1],
        "writes unacknowledged": sum(due < end_s and not done for due, done in writes.items()),
        "median ms before": percentile(latencies_ms(begin_s - _SAMPLE_S, begin_s), 50),
        "median ms 10 s after": percentile(latencies_ms(recovered_s, recovered_s + _SAMPLE_S), 50),
    }
