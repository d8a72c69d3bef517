"""Queues: jobs per second and the time from send to start, and delayed records.

Joining a share group takes Apache Kafka seconds, so one start of the workers serves all rounds, and
systems take turns for each number of workers. A queue has one partition, as NATS has one stream.
With several leaders, librdkafka waits at each in turn, and that would be all that latency shows.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from benchmarks.load import logins, programs
from benchmarks.peers.bench import Bench, say
from benchmarks.peers.queue_rows import WORKERS
from benchmarks.systems.apache_kafka import ApacheKafka
from benchmarks.systems.jetstream import JetStream
from benchmarks.systems.kafka_protocol import KafkaProtocolSystem
from benchmarks.systems.ottla_brokers import Ottla
from benchmarks.systems.system import System, addresses_of, with_variants

_SECONDS: Final = 1.5
_KAFKA_JOINS_S: Final = 6
"""The time for Kafka's members to join: they get their assignments with their second heartbeat."""
_WARM_UP_PART: Final = 1.2


def measure(bench: Bench) -> None:
    """Run all of it."""
    systems = with_variants(bench.systems(3, of=(KafkaProtocolSystem, JetStream)))
    _compare(bench, systems)
    for system in systems:
        if isinstance(system, Ottla):
            with bench.attempt(system.name):
                _jobs(bench, system, "scheduled", {"client": "ottla", "delayed": 1})


def secured(bench: Bench) -> None:
    """Run the workers with TLS on every connection, SCRAM and access rules."""
    _compare(bench, with_variants(bench.systems(3, of=KafkaProtocolSystem, security="SASL_SSL")))


def _compare(bench: Bench, systems: Sequence[System]) -> None:
    for system in systems:
        if isinstance(system, ApacheKafka):
            with bench.attempt(system.name):
                flags = {"workers": 4, "rounds": 1}
                bench.warm_up(system, partial(_jobs, bench, system, "", flags), _WARM_UP_PART)
    for count in bench.choices.workers or WORKERS:
        for system in systems:
            with bench.attempt(system.name):
                _jobs(bench, system, f"jobs {count}", {"workers": count})
            if isinstance(system, Ottla):
                with bench.attempt(system.name):
                    _jobs(bench, system, f"worker {count}", {"workers": count, "client": "ottla"})


def share_consumers(count: int, bench: Bench, **options: str) -> None:
    """Run confluent-kafka's ``ShareConsumer`` alone."""
    for system in bench.systems(3, of=Ottla, **options):
        _jobs(bench, system, f"jobs {count}", {"workers": count})


def workers(count: int, bench: Bench, **options: str) -> None:
    """Run ``ottla.client.Worker`` alone."""
    for system in bench.systems(3, of=Ottla, **options):
        _jobs(bench, system, f"worker {count}", {"workers": count, "client": "ottla"})


def _jobs(bench: Bench, system: System, work: str, flags: Mapping[str, object]) -> float | None:
    """Return the last round's jobs per second. Without a ``work``, no round is kept."""
    is_nats = isinstance(system, JetStream)
    with system.topic() as load:
        given = {
            "client": "nats" if is_nats else "librdkafka",
            "brokers": load.addresses,
            "topic": load.topic,
            "warm": _KAFKA_JOINS_S if isinstance(system, ApacheKafka) else 2 * bench.scale,
            **flags,
        }
        if given["client"] == "ottla":
            given["brokers"] = addresses_of(system.peer_ports)
        if isinstance(system, KafkaProtocolSystem):
            system.configure_group(load.topic, {"share.auto.offset.reset": "earliest"})
            if system.security:
                system.allow_groups()
                given |= logins.as_flag(load.settings)
                work = work and f"secured {work}"
        return _run(bench, system, work, given)


def _run(bench: Bench, system: System, work: str, flags: Mapping[str, object]) -> float | None:
    given = {"rounds": bench.rounds, "seconds": _SECONDS * bench.scale, **flags}
    meter = bench.quiet_meter(system)
    command = [*system.python, "-m", "benchmarks.load.jobs", *programs.flags(given)]
    rounds = programs.run_windowed_rounds(command, lambda: meter.brokers_s() - meter.compiling_s())
    doubts = meter.doubts()
    say(f"  {work or 'warm-up'}, {system.name}: took {meter.seconds():.0f} s")
    for figures in rounds if work else ():
        bench.record(work, system, figures, doubts)
    return rounds[-1].get("records/s")
