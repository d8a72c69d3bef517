"""What the machine allows at the same work, measured between the rounds of the systems.

The load tool is about as fast as it gets with a broker that does nothing. None that syncs before it
acknowledges writes more than the disk takes, or answers sooner than one sync.
"""

from __future__ import annotations

from benchmarks import kafka_sink, machine
from benchmarks.load.tool import BULK, Load, build_for_kafka
from benchmarks.peers.bench import Bench, say
from benchmarks.peers.results import LIMIT, Round
from benchmarks.report import percentile


def of_throughput(
    bench: Bench, *, record_bytes: int, partitions: int, replicas: int, seconds: float
) -> None:
    """Keep a round for producing and, without replication, for consuming."""
    bench.wait_for_quiet()
    disk_mb_s = machine.synced_mb_s(bench.directory, seconds=seconds)
    figures = {"disk MB/s": disk_mb_s, "records/s": disk_mb_s * 1e6 / replicas / record_bytes}
    if replicas == 1:
        with kafka_sink.running(partitions, record_bytes) as address:
            load = Load(
                program=build_for_kafka(bench.directory),
                addresses=address,
                topic="sink",
                partitions=partitions,
                record_bytes=record_bytes,
                settings=BULK,
            )
            figures["client records/s"] = load.produce(seconds=seconds).records_per_s
            read = load.consume(records=kafka_sink.END_OFFSET, seconds=seconds)
        figures["records/s"] = min(figures["records/s"], figures["client records/s"])
        _keep(bench, f"{bench.scenario} consume {record_bytes}", {"records/s": read.records_per_s})
    _keep(bench, f"{bench.scenario} produce {record_bytes}", figures)


def of_latency(bench: Bench, work: str) -> None:
    """Keep a round for one small record at a time."""
    bench.wait_for_quiet()
    taken_ms = machine.sync_times_ms(bench.directory, 100, count=int(1_000 * bench.scale))
    _keep(bench, work, {f"p{each}": percentile(taken_ms, each) for each in (50, 99, 99.9)})


def _keep(bench: Bench, work: str, figures: dict[str, float]) -> None:
    found = Round(work=work, system=LIMIT, figures=figures, machine=machine.describe())
    bench.results.add(bench.scenario, found)
    say(f"  {found}")
