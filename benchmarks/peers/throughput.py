"""One client writes to four partitions as fast as it can, then another reads it all."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from benchmarks.load.tool import BULK, Moved
from benchmarks.peers.bench import Bench, Meter
from benchmarks.systems.kafka_protocol import KafkaProtocolSystem
from benchmarks.systems.system import System, with_variants

PARTITIONS: Final = 4
SECONDS: Final = 1.5

_SMALL_BATCHES: Final = {
    "batch.num.messages": "10",
    "queue.buffering.max.messages": "500",
    "linger.ms": "1",
    "max.partition.fetch.bytes": "1000",
}


def one_broker(bench: Bench) -> None:
    """Measure the throughput of one broker, without replication."""
    _compare(bench, bench.systems(1), (100, 1_000, 10_000))


def three_brokers(bench: Bench, **options: str) -> None:
    """Measure throughput with three replicas; Ottla also runs without syncing, as the others do."""
    _compare(bench, bench.systems(3, **options), (100, 1_000))


def secured(bench: Bench) -> None:
    """One broker with TLS, SCRAM and rules."""
    _compare(bench, bench.systems(1, of=KafkaProtocolSystem, security="SASL_SSL"), (100, 1_000))


def _compare(bench: Bench, systems: Sequence[System], sizes: Sequence[int]) -> None:
    entrants: list[tuple[System, Mapping[str, str]]] = []
    for system in with_variants(systems):
        with bench.attempt(system.name):
            _warm_up(bench, system)
        entrants.append((system, {}))
        if system.syncs and system.size > 1:
            entrants.append((system, {"write.caching": "true"}))
    for size in sizes:
        for system, configs in bench.turns(entrants):
            with bench.attempt(system.name):
                _round(bench, system, size, configs)


def _warm_up(bench: Bench, system: System) -> None:
    """A JVM compiles what it has run thousands of times, so small requests come first."""

    def work(settings: Mapping[str, str], seconds: float) -> float:
        with system.topic(PARTITIONS, record_bytes=200) as plain:
            load = plain.using(settings)
            produced = load.produce(seconds=seconds)
            if system.size == 1:
                load.consume(records=produced.records, seconds=seconds)
        return produced.records_per_s

    longer = min(2, system.size)  # several JVMs compile on the same cores
    bench.warm_up(system, partial(work, BULK | _SMALL_BATCHES, 2 * bench.scale), part=0.6 * longer)
    bench.warm_up(system, partial(work, BULK, bench.scale), part=0.4 * longer)


def _round(bench: Bench, system: System, size: int, configs: Mapping[str, str]) -> None:
    def record(action: str, moved: Moved, meter: Meter) -> None:
        brokers_s = meter.brokers_s() - meter.compiling_s()
        figures = {
            "records/s": moved.records_per_s,
            "MB/s": moved.megabytes / moved.seconds,
            "brokers us": brokers_s * 1e6 / moved.records,
            "ms/MB": brokers_s * 1e3 / moved.megabytes,
            "compilers ms/MB": meter.compiling_s() * 1e3 / moved.megabytes,
            "client ms/MB": meter.client_s() * 1e3 / moved.megabytes,
        }
        bench.record(f"{bench.scenario} {action} {size}", system, figures, meter.doubts())

    with system.topic(PARTITIONS, record_bytes=size, configs=configs) as plain:
        load = plain.using(BULK)
        meter = bench.quiet_meter(system)
        produced = load.produce(seconds=SECONDS * bench.scale)
        record("cached" if configs else "produce", produced, meter)
        if system.size == 1:  # readers do not notice replicas
            meter = bench.quiet_meter(system)
            record("consume", load.consume(records=produced.records), meter)
