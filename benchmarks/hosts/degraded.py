"""What applications see while one machine is degraded, and while it returns.

Every trial has new topics, so each broker leads as many partitions, whatever happened before.
"""

import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from typing import Final

import msgspec

from benchmarks.hosts import site as sites
from benchmarks.hosts.faults import FAULTS, ON_CONTROLLER, TRIALS, Victim
from benchmarks.hosts.site import Requests, Site
from benchmarks.load.tenants.probes import OF_KAFKA_PROTOCOL, PROBES
from benchmarks.load.tenants.process import Tenant
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers.bench import Bench
from benchmarks.peers.results import Round
from benchmarks.systems.apache_kafka import ApacheKafka
from benchmarks.systems.kafka_protocol import KafkaProtocolSystem
from benchmarks.systems.ottla_brokers import Ottla
from compat.installation import ensure
from compat.system_packages import need_toolchains

RATE: Final = 10
PARTITIONS: Final = 6
ONSET_S: Final = 10.0
FAULT_S: Final = 30.0
RETURN_MAX_S: Final = 60.0

_LEAD_IN_S: Final = 2.0
_JVM_LEAD_IN_S: Final = 5.0
_HEALTHY_S: Final = 5.0
_AFTER_RETURN_S: Final = 2.0
_AFTER_FAULT_MIN_S: Final = 15.0
"""So that the plot shows every system until Ottla's broker leads again."""
_QUEUES: Final = ("queue", "celery")


class _Times(msgspec.Struct, frozen=True):
    """When each period began, and when the last one ended."""

    healthy_s: float
    onset_s: float
    steady_s: float
    return_s: float
    returned_s: float
    end_s: float


def work_of(trial: str, probe: str) -> str:
    """Return the name under which a round is kept."""
    return f"{trial}, {probe}"


def due_times_s(found: Round) -> list[float]:
    """Return when each request of a round's curve was due, counted from the onset."""
    return [found.figures["curve from s"] + number / RATE for number in range(len(found.curve))]


def measure(bench: Bench) -> None:
    """Run the chosen faults on every system."""
    chosen = list(bench.choices.clients or PROBES)
    if "java" in chosen:
        chosen.remove("java")
        with bench.attempt("Java's client"):
            need_toolchains("javac")
            ensure("java-clients")
            chosen.append("java")
    entrants = [
        (kind, variant)
        for kind in sites.kinds_of(bench)
        for variant in range(2 if issubclass(kind, ApacheKafka) else 1)
    ]
    for trial in bench.choices.faults or TRIALS:
        for kind, variant in bench.turns(entrants):
            if names := [n for n in chosen if issubclass(kind, Ottla) or n in OF_KAFKA_PROTOCOL]:
                with (
                    bench.attempt(f"{trial}, {kind.name}"),
                    sites.healthy(bench, kind, trial) as site,
                ):
                    _run_trial(bench, site.variants()[variant], trial, names)


def _run_trial(bench: Bench, site: Site, trial: str, names: Sequence[str]) -> None:
    prefix = f"load-{time.time_ns()}"
    topics = {name: _create_topic(site.system, f"{prefix}-{name}", name) for name in names}
    with ExitStack() as undo:
        undo.callback(site.system.delete_topics_containing, prefix)
        probes = {
            name: undo.enter_context(site.tenant(PROBES[name], topic, RATE))
            for name, topic in topics.items()
        }
        for probe in probes.values():
            sites.wait_until_working(probe)
        time.sleep(bench.scale * (_LEAD_IN_S if isinstance(site.system, Ottla) else _JVM_LEAD_IN_S))
        meter = sites.StrangersMeter(site)
        times = _degrade(bench, site, trial, list(topics.values()))
        doubts = meter.doubts()
        sites.wait_for_requests(list(probes.values()), due_before_s=times.end_s)
        site.system.check_alive()
        _record(bench, site, trial, probes, topics=topics, times=times, doubts=doubts)


def _create_topic(system: KafkaProtocolSystem, topic: str, probe: str) -> str:
    if probe in _QUEUES:
        with system.admin() as admin:
            admin.create_queue(topic, partitions=PARTITIONS)
    else:
        system.create(topic, PARTITIONS, configs={"key.index": "true"} if probe == "keys" else {})
    system.wait_in_sync(topic)
    return topic


def _degrade(bench: Bench, site: Site, trial: str, topics: Sequence[str]) -> _Times:
    system, fault_s = site.system, bench.choices.window_s or FAULT_S * bench.scale
    controller = system.controller()
    follower, peer = [each for each in site.hosts.brokers if each != controller][:2]
    broker = controller if trial.endswith(ON_CONTROLLER) else follower
    victim = Victim(hosts=site.hosts, broker=broker, pid=system.pid_of(broker), peer=peer)
    healthy_s = time.monotonic()
    time.sleep(max(1.0, _HEALTHY_S * bench.scale))
    onset_s = time.monotonic()
    with FAULTS[trial.removesuffix(ON_CONTROLLER)](victim):
        time.sleep(fault_s)
    return_s = time.monotonic()
    # Apache Kafka gives leadership back only every five minutes.
    is_back = partial(system.is_back, must_lead=isinstance(system, Ottla))
    while not all(map(is_back, topics)) and time.monotonic() < return_s + RETURN_MAX_S:
        time.sleep(0.5)
    returned_s = time.monotonic()
    time.sleep(max(_AFTER_RETURN_S, return_s + _AFTER_FAULT_MIN_S * bench.scale - returned_s))
    steady_s = onset_s + min(ONSET_S, fault_s * 2 / 3)
    return _Times(healthy_s, onset_s, steady_s, return_s, returned_s, time.monotonic())


def _record(
    bench: Bench,
    site: Site,
    trial: str,
    probes: Mapping[str, Tenant],
    *,
    topics: Mapping[str, str],
    times: _Times,
    doubts: Sequence[str],
) -> None:
    wrong, demotions = [], site.demotions()
    printed = {name: Requests(probe) for name, probe in probes.items()}
    time.sleep(0.5)  # Apache Kafka makes a transaction visible after it has acknowledged the commit
    for name, requests in printed.items():
        not_once = 0
        if name != "queue":  # its finished jobs may be deleted, and have evidently been in the log
            in_log = site.requests_in_log(topics[name], PARTITIONS)
            not_once = sum(in_log[due_s] != 1 for due_s in requests.finished())
        healthy_ms = requests.latency_ms(90, times.healthy_s, times.onset_s - 2 / RATE)
        degraded_ms = requests.latency_ms(90, times.steady_s, times.return_s)
        returned_s = times.returned_s + _AFTER_RETURN_S
        over_time = requests.latencies_ms(times.healthy_s, times.end_s)
        figures = {
            "healthy p90": healthy_ms,
            "degraded p90": degraded_ms,
            "degraded / healthy": degraded_ms / healthy_ms,
            "slowest at onset": requests.latency_ms(100, times.healthy_s, times.steady_s),
            "return p99": requests.latency_ms(99, times.return_s, returned_s),
            "slowest": max(over_time.values()),
            "return s": times.returned_s - times.return_s,
            "demotions": demotions,
            "unfinished": requests.unfinished(times.healthy_s, times.end_s),
            "not once": not_once,
            "curve from s": min(over_time) - times.onset_s,
            "fault s": times.return_s - times.onset_s,
        }
        work, curve = work_of(trial, name), list(over_time.values())
        bench.record(work, site.system, figures, doubts, curve, is_separate=True)
        if not_once:
            wrong.append(f"{not_once} of {name}")
    if wrong:
        raise BenchmarkError(f"acknowledged records are not in the log once: {', '.join(wrong)}")
