"""The tables of docs/benchmarks.md and the README. The pages explain how each is measured.

The rows are fixed before anything is measured, so losses appear just as wins do.
"""

from functools import partial
from typing import Final

from benchmarks.hosts import degraded, distance
from benchmarks.manual.tables import Column, Row, Table
from benchmarks.peers import brokers
from benchmarks.peers.results import KAFKA, NATS, OTTLA, SYNCED_KAFKA
from benchmarks.sharing.catalogue import NEIGHBOURS, Cluster, neighbour_work, overload_work

_OTTLA: Final = Column("Ottla", OTTLA)
_KAFKA: Final = Column("Kafka, default", KAFKA)
_SYNCED: Final = Column("Kafka, `flush.messages=1`", SYNCED_KAFKA)
_NATS: Final = Column("NATS", NATS)
_BESIDE_KAFKA: Final = (_OTTLA, _KAFKA, _SYNCED)
_PEERS: Final = (_KAFKA, _SYNCED, _NATS)
_OWN_RATE: Final = Column("neighbour's records/s or logins/s", OTTLA, "own rate")

_zones = partial(Row, scenario="zones", work=distance.work_of(*distance.ZONES))
_slow_disk = partial(Row, scenario="degraded", work=degraded.work_of("disk-100ms", "kafka"))
_slow_links = partial(Row, scenario="degraded", work=degraded.work_of("link-200ms", "kafka"))
_bulk = partial(Row, scenario="three", work="three produce 1000")
_jobs = partial(Row, scenario="queues", work="jobs 16")
_overload = partial(Row, scenario="overload", work=overload_work("rollout"))


def _row(title: str, scenario: str, figure: str) -> Row:
    """Return a row of a scenario that has only one work."""
    return Row(title, scenario, scenario, figure)


def _neighbour(name: str) -> Row:
    title, without = f"`{name}`: {NEIGHBOURS[name].title}", [_OWN_RATE] * (name == "idle")
    return Row(title, "neighbours", neighbour_work(name, "kafka"), without=without)


def _alone(cluster: Cluster) -> Row:
    return Row(f"**{cluster.value}**", "neighbours", cluster.value, without=[_OWN_RATE])


_IN_BULK: Final = (
    _row("Bulk writes from Python, records/s", "python-bulk", "records/s"),
    _row("Reading a backlog in Python, records/s", "python-backlog", "records/s"),
    _row("Bulk writes by gRPC's `Publish`, records/s", "grpc-bulk", "records/s"),
    _row("Reading a backlog by gRPC's `Subscribe`, records/s", "grpc-backlog", "records/s"),
)

README: Final = Table(
    "performance",
    _BESIDE_KAFKA,
    (
        _row("Median latency of a single write, ms", "lone", "p50"),
        _zones("Median latency of a single write across zones, ms", figure="lone p50"),
        _row("64 Kafka clients that wait for every record, records/s", "waiting", "records/s"),
        _row("64 gRPC clients that wait for every `Publish`, records/s", "publish", "records/s"),
        _row("64 waiting Python tasks, `ottla.client` over gRPC, records/s", "tasks", "records/s"),
        _bulk("Bulk writes in large batches, MB/s", figure="MB/s"),
        *_IN_BULK,
        _slow_disk("Slowest write when one broker's disk becomes slow, ms", figure="slowest"),
        Row("Pause of writes after a leader is killed, s", "failover", "failover", "s", [_SYNCED]),
        Row("Memory of an idle broker, MB", "start", "idle", "MB", [_SYNCED]),
    ),
    is_summary=True,
)
"""Each of its rows is also in one of :data:`MANUAL`."""

MANUAL: Final = (
    Table(
        "latency",
        _BESIDE_KAFKA,
        (
            _row("one record at a time, median, ms", "lone", "p50"),
            _row("... p99", "lone", "p99"),
            _row("200 records/s, end to end, median, ms", "light", "end-to-end p50"),
            _row("... p99", "light", "end-to-end p99"),
            _row("... cores used, %", "light", "cores %"),
        ),
    ),
    Table(
        "zones",
        _BESIDE_KAFKA,
        (
            _zones("one record at a time, median, ms", figure="lone p50"),
            _zones(f"{distance.RATE} records/s, median, ms", figure="p50"),
        ),
    ),
    Table(
        "degraded",
        _BESIDE_KAFKA,
        (
            _slow_links("healthy, p90, ms", figure="healthy p90"),
            _slow_disk("syncs take 100 ms, p90", figure="degraded p90"),
            _slow_disk("... slowest write", figure="slowest"),
            _slow_links("round trips take 200 ms, p90", figure="degraded p90"),
            _slow_links("... slowest write", figure="slowest"),
        ),
        has_plot=True,
    ),
    Table(
        "throughput",
        _BESIDE_KAFKA,
        (
            _row("`waiting`: 64 Kafka clients, records/s", "waiting", "records/s"),
            _row("... brokers' CPU per record, µs", "waiting", "brokers us"),
            _row("... largest broker's memory, MB", "waiting", "MB"),
            _row("`publish`: 64 gRPC clients, records/s", "publish", "records/s"),
            _row("... brokers' CPU per record, µs", "publish", "brokers us"),
            _row("`tasks`: 64 Python tasks, records/s", "tasks", "records/s"),
        ),
    ),
    Table(
        "secured",
        _BESIDE_KAFKA,
        (
            _row("one record at a time, median, ms", "secured-lone", "p50"),
            _row("64 waiting Kafka clients, records/s", "secured-waiting", "records/s"),
            _row("... brokers' CPU per record, µs", "secured-waiting", "brokers us"),
        ),
    ),
    Table(
        "bulk",
        (_OTTLA, *_PEERS),
        (
            _bulk("records of 1 KB, MB/s", figure="MB/s"),
            _bulk("... brokers' CPU per MB, ms", figure="ms/MB"),
            Row("records of 100 bytes, MB/s", "three", "three produce 100", "MB/s"),
        ),
    ),
    Table("clients-in-bulk", _BESIDE_KAFKA, _IN_BULK),
    Table(
        "queues",
        (_OTTLA, *_PEERS),
        (
            _jobs("16 workers, jobs/s", figure="records/s"),
            Row("... with `ottla.client.Worker`", "queues", "worker 16", "records/s", _PEERS),
            _jobs("send to start, median, ms", figure="p50"),
            _jobs("... p99", figure="p99"),
            Row("scheduled jobs' lateness, p99, ms", "queues", "scheduled", "p99", _PEERS),
        ),
    ),
    Table(
        "operation",
        (_OTTLA, _KAFKA, _NATS),
        (
            _row("fail-over, s", "failover", "s"),
            _row("start of three empty brokers, s", "start", "s"),
            Row("an idle broker's memory, MB", "start", "idle", "MB"),
        ),
    ),
    Table(
        "neighbours",
        (
            Column("median write, ms", OTTLA, "p50"),
            Column("end to end, p99, ms", OTTLA, "end-to-end p99"),
            Column("broker's CPU, %", OTTLA, "CPU %"),
            _OWN_RATE,
        ),
        (
            _alone(Cluster.PLAIN),
            *map(_neighbour, ("idle", "fanout", "replay", "bulk")),
            _alone(Cluster.SECURED),
            _neighbour("storm-kafka"),
        ),
    ),
    Table(
        "overload",
        (_OTTLA,),
        (
            _overload("median write before the start, ms", figure="median ms before"),
            _overload("... during the minute", figure="median write ms"),
            _overload("... 10 s afterwards", figure="median ms 10 s after"),
            _overload("slowest write, ms", figure="slowest write ms"),
            _overload("writes never acknowledged", figure="writes unacknowledged"),
            _overload("broker sessions lost", figure="sessions lost"),
            _overload("in-sync sets shrunk", figure="in-sync sets shrunk"),
            _overload("consumers that lost partitions", figure="members that lost partitions"),
            _overload("consumers that received nothing", figure="consumers without a record"),
            _overload("records delivered, % of those written in the minute", figure="delivered %"),
            _overload("a broker's peak memory, MB", figure="MB at peak"),
        ),
    ),
    Table(
        "brokers",
        (
            Column("CPU of all brokers per record, µs", OTTLA, "brokers us"),
            Column("an idle broker's CPU, % of a core", OTTLA, "idle %"),
        ),
        [Row(f"{size} brokers", "brokers", brokers.work_of(size)) for size in brokers.SIZES],
        has_plot=True,
    ),
)
