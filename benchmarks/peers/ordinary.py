"""Ordinary traffic: many clients with default settings, small batches, and dozens of partitions.

Each work is a scenario of its own, so it can be selected and repeated alone. Consecutive works
share the running systems. A system gets one long warm-up, and a short one for each work.
"""

import os
import random
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Final

from benchmarks import processes
from benchmarks.interfaces import inputs
from benchmarks.load import logins, programs
from benchmarks.load.programs import Figures
from benchmarks.load.tool import Load
from benchmarks.peers.bench import WORK_WARM_UP_PART, Bench
from benchmarks.systems.kafka_protocol import KafkaProtocolSystem
from benchmarks.systems.ottla_brokers import Ottla
from benchmarks.systems.system import System, addresses_of, with_variants

Flags = Mapping[str, object]
Run = Callable[[System, Load], Figures]

PARTITIONS: Final = 12
MANY_PARTITIONS: Final = 48
MANY: Final[Flags] = {"clients": 50, "rate": 2_000, "linger-ms": 5}
BUSY_PARTITIONS: Final = 100
BUSY: Final[Flags] = {"clients": 4, "rate": 20_000, "bytes": 1_000, "linger-ms": 1, "consumers": 1}
WIDE_PARTITIONS: Final = 5_000

_LIGHT: Final[Flags] = {"clients": 10, "rate": 200, "linger-ms": 0, "consumers": 1, "seconds": 10}
_BATCHED: Final[Flags] = {"rate": 5_000, "linger-ms": 5, "consumers": 1, "seconds": 5}
"""Unlike ``MANY`` and ``BUSY``, these two do not fill two cores, so latency is not queueing."""
_JAVA_RECORDS: Final = 150_000
_WARM_UP: Final[Flags] = {"clients": 16, "consumers": 1, "seconds": 4}
_LOGIN: Final = {"ssl.ca.location": "ca", "sasl.username": "user", "sasl.password": "password"}
"""The flags of the franz-go load, by librdkafka's settings."""
_SECURED_LEAD_IN_S: Final = 2.0
"""A client connects to a broker, and logs in, when it first has a record for it."""
_FIRST_WARM_UP_PART: Final = 1.5


def franz_go(bench: Bench, flags: Flags) -> Run:
    """Build the franz-go load, and return a function that runs it with these flags."""
    program = str(programs.build_applications(bench.directory))

    def run(system: System, load: Load) -> Figures:
        target = franz_go_target(load)
        if "user" in target:
            target["lead-in"] = _SECURED_LEAD_IN_S
        return _run_windowed(bench, system, [program], target | dict(flags))

    return run


def franz_go_target(load: Load) -> dict[str, object]:
    """Return the flags that connect the franz-go load to a topic."""
    login = {_LOGIN[key]: value for key, value in load.settings.items() if key in _LOGIN}
    return _target(load) | {"partitions": load.partitions} | login


def rate_of(run: Run, system: System, load: Load) -> float:
    """Run a load, and return its records per second."""
    return run(system, load)["records/s"]


@contextmanager
def warm_topics(
    bench: Bench,
    partitions: int,
    warm_up: Run,
    *,
    brokers: int = 3,
    has_variants: bool = True,
    **options: str,
) -> Iterator[Mapping[System, Load]]:
    """Give a topic on each system, after a warm-up on it. Rounds keep it, and so its leaders."""
    loads = {}
    with ExitStack() as topics:
        systems = bench.systems(brokers, of=KafkaProtocolSystem, **options)
        for system in with_variants(systems) if has_variants else systems:
            with bench.attempt(system.name):
                warm_up_once(bench, system)
                load = topics.enter_context(system.topic(partitions))
                bench.warm_up(system, partial(rate_of, warm_up, system, load), WORK_WARM_UP_PART)
                loads[system] = load
        yield loads


def warm_up_once(bench: Bench, system: System) -> None:
    """Give a system its long warm-up, unless it has had it."""
    if bench.warm_up_max_s and system not in bench.warmed and not system.is_variant:
        with system.topic(PARTITIONS) as load:
            work = partial(rate_of, franz_go(bench, _WARM_UP), system, load)
            bench.warm_up(system, work, _FIRST_WARM_UP_PART)
        bench.warmed.add(system)


def wide(bench: Bench) -> None:
    """One consumer of thousands of partitions, few of which have a new record at any time."""
    flags = {"rate": 1_000, "linger-ms": 5, "consumers": 1, "lead-in": 3, "seconds": 5}
    run, warm_up = franz_go(bench, flags), franz_go(bench, flags | {"rate": 2_000})
    with warm_topics(bench, WIDE_PARTITIONS, warm_up, brokers=1, has_variants=False) as loads:
        _rounds(bench, loads, run)
        bench.stop()  # faster than deleting the topics


def _applications(
    partitions: int,
    flags: Flags,
    bench: Bench,
    *,
    warm_clients: int = 0,
    brokers: int = 3,
    has_variants: bool = True,
    **options: str,
) -> None:
    """A JVM compiles by the count of calls, so a light load warms it up too slowly."""
    heavier = {**flags, "clients": warm_clients, "rate": 0, "seconds": 2.5}
    warm_up = franz_go(bench, heavier if warm_clients else flags)
    with warm_topics(
        bench, partitions, warm_up, brokers=brokers, has_variants=has_variants, **options
    ) as loads:
        _rounds(bench, loads, franz_go(bench, flags))


def _java(bench: Bench, **options: str) -> None:
    tool = programs.producer_performance()

    def run(system: System, load: Load, *, share: float = 1.0) -> Figures:
        login = system.home / "producer.properties"
        login.write_text(logins.for_java(load.settings))
        target = {"bootstrap-server": load.addresses, "topic": load.topic, "command-config": login}
        command = [*tool, *programs.flags(target | {"record-size": 1_000, "throughput": -1})]
        records = int(_JAVA_RECORDS * share * bench.scale)
        return programs.run_producer_performance(command, records, partial(_brokers_s, system))

    with warm_topics(bench, PARTITIONS, partial(run, share=0.5), **options) as loads:
        _rounds(bench, loads, run)


def _python(flags: Flags, bench: Bench, **options: str) -> None:
    """``ottla.client`` speaks gRPC, so Apache Kafka gets the same load from aiokafka."""

    def run(system: System, load: Load) -> Figures:
        command = [*system.python, "-m", "benchmarks.load.python_tasks"]
        client = {"client": "aiokafka"}
        if isinstance(system, Ottla):
            client = {"client": "ottla", "brokers": addresses_of(system.peer_ports)}
        target = _target(load) | client | logins.as_flag(load.settings)
        return _run_windowed(bench, system, command, target | dict(flags))

    with warm_topics(bench, PARTITIONS, run, **options) as loads:
        _rounds(bench, loads, run)


def _publish(bench: Bench) -> None:
    """Apache Kafka has no gRPC, so it gets the same records from franz-go."""
    input_file = bench.directory / "input.jsonl"
    inputs.draw(input_file, random.randrange(10**6))
    flags = {"clients": 64, "action": "write", "input": input_file}

    def run(system: System, load: Load) -> Figures:
        via = {}
        if isinstance(system, Ottla):
            via = {"via": "publish", "addresses": addresses_of(system.peer_ports)}
        return franz_go(bench, flags | via)(system, load)

    with warm_topics(bench, PARTITIONS, run) as loads:
        _rounds(bench, loads, run)


def _rounds(bench: Bench, loads: Mapping[System, Load], run: Run) -> None:
    for system in bench.turns(list(loads)):
        with bench.attempt(system.name):
            meter = bench.quiet_meter(system)
            processes.reset_peaks(system.pids)
            figures = run(system, loads[system])
            figures["MB"] = max(map(processes.peak_mb, system.pids))
            busy_us = figures["records/s"] * (figures["brokers us"] + figures["client us"])
            figures["cores %"] = 100 * busy_us / 1e6 / len(os.sched_getaffinity(0))
            bench.record(bench.scenario, system, figures, meter.doubts())


def _target(load: Load) -> dict[str, object]:
    return {"brokers": load.addresses, "topic": load.topic}


def _run_windowed(bench: Bench, system: System, command: list[str], flags: Flags) -> Figures:
    durations = {"lead-in": bench.lead_in_s, "seconds": 2.5}
    scaled = {name: flags.get(name, default) * bench.scale for name, default in durations.items()}
    command = [*command, *programs.flags({**flags, **scaled})]
    return programs.run_windowed(command, partial(_brokers_s, system))


def _brokers_s(system: System) -> float:
    return processes.cpu_s(system.pids) - processes.compiling_s(system.pids)


WORKS: Final[Mapping[str, Callable[[Bench], None]]] = {
    "waiting": partial(_applications, PARTITIONS, {"clients": 64}),
    "lone": partial(_applications, PARTITIONS, {"clients": 1}),
    "publish": _publish,
    "light": partial(_applications, PARTITIONS, _LIGHT, warm_clients=10),
    "batched": partial(_applications, 1, _BATCHED, warm_clients=16),
    "many": partial(_applications, MANY_PARTITIONS, {**MANY, "consumers": 2, "seconds": 3}),
    "busy": partial(_applications, BUSY_PARTITIONS, {**BUSY, "seconds": 3}),
    "java": _java,
    "tasks": partial(_python, {"processes": 1, "tasks": 64}),
    "processes": partial(_python, {"processes": 8, "tasks": 8}),
    "transaction": partial(
        _applications, 3, {"action": "transaction", "bytes": 100}, warm_clients=16
    ),
    "commit": partial(
        _applications, 3, {"action": "commit", "seconds": 2}, warm_clients=16, has_variants=False
    ),
}
"""The function that measures each work, by the name of its scenario."""
SECURED_WORKS: Final[Mapping[str, Callable[[Bench], None]]] = {
    f"secured-{name}": partial(WORKS[name], security="SASL_SSL")
    for name in ("waiting", "lone", "many", "java", "tasks")
}
"""Some of :data:`WORKS`, with TLS on every connection, SCRAM and access rules."""
