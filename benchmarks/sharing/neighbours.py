"""The latency of one application, the probe, while one neighbour uses the same broker.

The systems run side by side and take turns at each neighbour. A round starts with the probe alone,
to which its other rows are related. The probes run one after the other, and do not linger, because
a fixed delay would shrink every ratio. A neighbour that ends or does no work fails its row.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Final, NamedTuple

from benchmarks.load import programs
from benchmarks.load.programs import Figures
from benchmarks.load.tenants.groups import IDLE_TOPICS
from benchmarks.load.tenants.process import PATIENCE_S, Tenant
from benchmarks.load.tenants.target import Target
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers import ordinary
from benchmarks.peers.bench import WORK_WARM_UP_PART, Bench
from benchmarks.sharing import cores
from benchmarks.sharing.catalogue import NEIGHBOURS, Cluster, Neighbour, Proof, neighbour_work
from benchmarks.sharing.site import Site, kinds_for, started
from benchmarks.systems.kafka_protocol import KafkaProtocolSystem

RATE: Final = 200

_WINDOW_S: Final = 6.0
_WINDOW_MIN_S: Final = 1.0
_LEAD_IN_S: Final = 1.0
_LATENCIES: Final = ("p50", "end-to-end p50", "end-to-end p99")
_IMPORT_PARTITIONS: Final = 3
_ARCHIVE_CACHE_BYTES: Final = 64 << 20
"""A third of the archived topic, so that every pass downloads it again."""


class Progress(NamedTuple):
    """A neighbour's count at an edge of the window."""

    done: float
    done_at_s: float


def measure(bench: Bench) -> None:
    """Start only the clusters that the chosen neighbours need."""
    bench.stop()
    programs.build_applications(bench.directory)
    names = bench.choices.neighbours or NEIGHBOURS
    for cluster in Cluster:
        if chosen := {
            name: NEIGHBOURS[name] for name in names if NEIGHBOURS[name].cluster is cluster
        }:
            with _sites(bench, cluster, chosen) as sites:
                for number in range(bench.rounds):
                    turns = sites[::-1] if number % 2 else sites
                    _round(bench, turns, cluster, chosen, is_first=number == 0)


@contextmanager
def _sites(bench: Bench, cluster: Cluster, chosen: Mapping[str, Neighbour]) -> Iterator[list[Site]]:
    teams = max(each.teams for each in chosen.values())
    filled = {each.reads for each in chosen.values()}
    with ExitStack() as stack:
        sites = []
        for kind in kinds_for(bench, needs_ottla=all(each.needs_ottla for each in chosen.values())):
            with bench.attempt(kind.name):
                site = started(bench, _system(bench, kind, cluster), teams=teams, filled=filled)
                sites.append(stack.enter_context(site))
        bench.wait_for_quiet([each.system for each in sites])
        yield sites


def _system(bench: Bench, kind: type[KafkaProtocolSystem], cluster: Cluster) -> KafkaProtocolSystem:
    security = "SASL_SSL" if cluster is Cluster.SECURED else None
    system = kind(bench.directory, 2 if cluster is Cluster.PAIR else 1, security=security)
    system.launchers = {0: cores.for_brokers(), 1: cores.for_tenants()}
    system.settings["offsets.topic.replication.factor"] = 1
    if cluster is Cluster.PAIR:
        system.settings["auto.broker.fill.enable"] = "false"
    if cluster is Cluster.ARCHIVE:
        system.settings |= {
            "archive.location": system.home / "archive",
            "archive.cache.bytes": _ARCHIVE_CACHE_BYTES,
            "log.retention.check.interval.ms": 1_000,
        }
    return system


def _round(
    bench: Bench,
    sites: list[Site],
    cluster: Cluster,
    chosen: Mapping[str, Neighbour],
    *,
    is_first: bool,
) -> None:
    alone: dict[Site, dict[str, tuple[Figures, list[str]]]] = {}
    for site in sites:
        with bench.attempt(f"{cluster.value}, {site.system.name}"):
            alone[site] = {probe: _probe(bench, site, probe) for probe in site.probes}
            for probe, found in alone[site].items():
                bench.record(
                    neighbour_work(cluster.value, probe), site.system, *found, is_separate=True
                )
    for name, neighbour in chosen.items():
        for site in (each for each in alone if each.is_ottla or not neighbour.needs_ottla):
            with bench.attempt(f"{name}, {site.system.name}"):
                warms_up = is_first and not site.is_ottla and bench.warm_up_max_s > 0
                for probe, (figures, doubts) in _turn(
                    bench, site, neighbour, warms_up=warms_up
                ).items():
                    base, base_doubts = alone[site][probe]
                    doubts.extend(f"alone, {each}" for each in base_doubts)
                    related = relative_to_alone(figures, base) | figures
                    bench.record(
                        neighbour_work(name, probe), site.system, related, doubts, is_separate=True
                    )
            bench.wait_for_quiet([site.system])


def relative_to_alone(beside: Figures, alone: Figures) -> Figures:
    """Return what a neighbour changed."""
    return {
        "write / alone": beside["p50"] / alone["p50"],
        "p99 / alone": beside["end-to-end p99"] / alone["end-to-end p99"],
        "added CPU %": beside["CPU %"] - alone["CPU %"],
    }


def _turn(
    bench: Bench, site: Site, neighbour: Neighbour, *, warms_up: bool
) -> dict[str, tuple[Figures, list[str]]]:
    """Return the figures and doubts of each probe."""
    site.system.check_alive()
    target = site.target_for(neighbour.count)
    with ExitStack() as stack:
        stack.callback(site.system.delete_topics_containing, target.topic)
        if neighbour.writes is not None:
            site.create([target.topic], _IMPORT_PARTITIONS, neighbour.writes)
        if neighbour.proof is Proof.JOBS:
            site.create_queues(target)
        tenant = stack.enter_context(site.tenant(neighbour.work, target))
        tenant.wait_until_ready()
        if warms_up:
            bench.warm_up(site.system, partial(_warm_up, bench, site), WORK_WARM_UP_PART)
        found = {each: _beside(bench, site, each, tenant, neighbour.proof) for each in site.probes}
        _check_clients(site, tenant, target, neighbour.proof)
    if neighbour.proof is Proof.READERS:
        for figures, _ in found.values():
            figures["delivered %"] = 100 * figures["own rate"] / (target.count * RATE)
    return found


def _warm_up(bench: Bench, site: Site) -> None:
    _probe(bench, site, "kafka")


def _beside(
    bench: Bench, site: Site, probe: str, tenant: Tenant, proof: Proof
) -> tuple[Figures, list[str]]:
    edges, tally = [], tenant.tally
    figures, doubts = _probe(
        bench, site, probe, lambda: edges.append(Progress(tally.done, tally.done_at_s))
    )
    if proof is Proof.STEPS:
        figures["own rate"] = rate_of_steps(tenant, *edges)
    elif proof in (Proof.FLOW, Proof.READERS):
        figures["own rate"] = rate_of_flow(tenant, *edges, _window_s(bench))
    return figures, doubts


def rate_of_flow(tenant: Tenant, begin: Progress, end: Progress, window_s: float) -> float:
    """Return the work per second within the window; :exc:`BenchmarkError` if there was none."""
    tenant.check_alive()
    if end.done <= begin.done:
        raise BenchmarkError(f"{tenant.name} did no work in {window_s:g} s")
    return (end.done - begin.done) / window_s


def rate_of_steps(
    tenant: Tenant, begin: Progress, end: Progress, patience_s: float = PATIENCE_S
) -> float:
    """Return the work per second of the whole steps that overlap the window."""
    tally = tenant.tally
    tenant.wait_until(lambda: tally.done > end.done, "finish a step", patience_s)
    return (tally.done - begin.done) / (tally.done_at_s - begin.done_at_s)


def _check_clients(site: Site, tenant: Tenant, target: Target, proof: Proof) -> None:
    tally = tenant.tally
    if proof is Proof.RECORDS:
        site.send((topic, 0) for topic in target.team_topics(target.teams)[::IDLE_TOPICS])
    if proof in (Proof.READERS, Proof.RECORDS):
        tenant.wait_until(lambda: tally.served == target.count, "receive records on every client")
    if proof is Proof.JOBS:
        site.send((queue, 0) for queue in target.queues())
        tenant.wait_until(lambda: tally.done >= len(target.queues()), "run new jobs")
    tenant.check_alive()
    if tally.lost or tally.errors:
        raise BenchmarkError(
            f"{tally.lost} members lost partitions; {tally.errors} errors occurred"
        )


def _probe(
    bench: Bench, site: Site, probe: str, at_edge: Callable[[], None] = lambda: None
) -> tuple[Figures, list[str]]:
    flags: dict[str, object] = {"rate": RATE, "lead-in": _LEAD_IN_S, "seconds": _window_s(bench)}
    if probe == "kafka":
        program = [str(programs.build_applications(bench.directory))]
        flags |= ordinary.franz_go_target(site.load) | {
            "clients": 2,
            "consumers": 1,
            "linger-ms": 0,
        }
    else:
        program = [*site.system.python, "-m", "benchmarks.load.python_probe"]
        flags["target"] = site.target.encode()
    usages = []

    def brokers_s() -> float:
        at_edge()
        site.system.check_alive()
        usages.append(cores.Usage.now(site.system.pids[:1]))
        return usages[-1].brokers_s

    found = programs.run_windowed(
        [*cores.for_probes(), *program, *programs.flags(flags)], brokers_s
    )
    begin, end = usages
    figures = {name: found[name] for name in _LATENCIES} | {"CPU %": end.percent_since(begin)}
    return figures, end.doubts_since(begin)


def _window_s(bench: Bench) -> float:
    return bench.choices.window_s or max(_WINDOW_MIN_S, _WINDOW_S * bench.scale)
