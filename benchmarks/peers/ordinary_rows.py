"""The rows of the tables for ordinary traffic, the curve, and the consumer of many partitions."""

from collections.abc import Iterator
from typing import Final

from benchmarks.peers.curve import AFTER, RATES, SUMMARY, work_at
from benchmarks.peers.ordinary import WIDE_PARTITIONS
from benchmarks.peers.table import Row, Sections

_TITLES: Final = {
    "records/s": "records/s",
    "p50": "median, ms",
    "p99": "p99, ms",
    "end-to-end p50": "end to end, median, ms",
    "end-to-end p99": "end to end, p99, ms",
    "cores %": "cores used by brokers and clients, %",
    "brokers us": "brokers' CPU per {unit}, µs",
    "client us": "clients' CPU per {unit}, µs",
}
_LATENCY: Final = ("p50", "p99", "brokers us")
_THROUGHPUT: Final = ("records/s", *_LATENCY)
_PACED: Final = ("records/s", "p50", "p99", "end-to-end p50", "end-to-end p99", "brokers us")
_LIGHT: Final = (*_PACED, "cores %")
_PYTHON: Final = (*_THROUGHPUT, "client us")
_IN_BULK: Final = ("records/s", "brokers us")
_BULK: Final = "4 clients that each wait for 1,000 records"
_BACKLOG: Final = "1 client connects and reads 100,000 records"
_PYTHON_CLIENTS: Final = "`ottla.client` on Ottla, confluent-kafka on Kafka"
_JAVA: Final = "Java's `ProducerPerformance` with its defaults, 1 KB, no keys"
_TASKS: Final = "64 waiting tasks in one process: `ottla.client` on Ottla, aiokafka on Kafka"
_PUBLISH: Final = "64 waiting clients, mixed sizes: gRPC's `Publish` on Ottla, franz-go on Kafka"
_MANY: Final = "50 clients, 2,000 records/s in all, linger 5 ms, 48 partitions, 2 consumers"
_RATIO_GOALS: Final = {
    ("lone", "p50"): 1.5,
    ("waiting", "records/s"): 1.1,
    ("many", "p50"): 1.2,
    ("many", "p99"): 1.0,
    ("busy", "p50"): 0.5,
    ("java", "records/s"): 1.0,
    ("tasks", "client us"): 1.0,
    ("processes", "client us"): 1.0,
    ("transaction", "p50"): 1.0,
    ("commit", "p50"): 1.0,
}
_GOALS: Final = {("wide", "end-to-end p99"): 100}


def _section(title: str, work: str, figures: tuple[str, ...], unit: str = "record") -> Sections:
    rows = [
        Row(
            _TITLES[figure].format(unit=unit),
            work,
            figure,
            goal=_GOALS.get((work, figure)),
            ratio=_RATIO_GOALS.get((work, figure)),
        )
        for figure in figures
    ]
    return {f"{title} ({work})": rows}


def _by_rate(figure: str) -> Iterator[Row]:
    for rate in RATES:
        yield Row(f"offered {rate:,} records/s", work_at(rate), figure)
    yield Row(f"{RATES[0]:,} again", AFTER, figure)


ORDINARY: Final[Sections] = {
    **_section("1 client, one record at a time", "lone", _LATENCY),
    **_section("64 such clients", "waiting", _THROUGHPUT),
    **_section(_PUBLISH, "publish", _THROUGHPUT),
    **_section("10 clients, 200 records/s in all, no linger, 1 consumer", "light", _LIGHT),
    **_section("5,000 records/s, linger 5 ms, 1 partition, 1 consumer", "batched", _LIGHT),
    **_section(_MANY, "many", _PACED),
    **_section(
        "4 clients, 20,000 records/s of 1 KB, linger 1 ms, 100 partitions, 1 consumer",
        "busy",
        _PACED,
    ),
    **_section(_JAVA, "java", ("records/s", "brokers us")),
    **_section(_TASKS, "tasks", _PYTHON),
    **_section("The same tasks in eight processes", "processes", _PYTHON),
    **_section(
        "Consecutive transactions of 100 records of 100 B, 3 partitions",
        "transaction",
        _LATENCY,
        "transaction",
    ),
    **_section("A group member commits one offset", "commit", _LATENCY, "commit"),
    **_section(f"{_BULK}: {_PYTHON_CLIENTS}", "python-bulk", _IN_BULK),
    **_section(f"{_BACKLOG}: {_PYTHON_CLIENTS}", "python-backlog", _IN_BULK),
    **_section(f"{_BULK}: `Publish` on Ottla, franz-go on Kafka", "grpc-bulk", _IN_BULK),
    **_section(f"{_BACKLOG}: `Subscribe` on Ottla, franz-go on Kafka", "grpc-backlog", _IN_BULK),
}
SECURED: Final[Sections] = {
    **_section("1 client, one record at a time", "secured-lone", _LATENCY),
    **_section("64 such clients", "secured-waiting", _THROUGHPUT),
    **_section(_MANY, "secured-many", _PACED),
    **_section(_JAVA, "secured-java", ("records/s", "brokers us")),
    **_section(_TASKS, "secured-tasks", _PYTHON),
}
CURVE: Final[Sections] = {
    "Overload": (
        Row("highest throughput, records/s", SUMMARY, "best records/s"),
        Row("throughput at the highest offered rate, % of that", SUMMARY, "held %"),
        Row("peak memory at that rate, % of the step before", SUMMARY, "memory %"),
        Row("median afterwards, % of that before", SUMMARY, "recovered p50 %"),
        Row("p99 afterwards, % of that before", SUMMARY, "recovered p99 %"),
    ),
    "Acknowledged records/s": tuple(_by_rate("records/s")),
    "Median, ms": tuple(_by_rate("p50")),
    "p99, ms": tuple(_by_rate("p99")),
    "Brokers' CPU per record, µs": tuple(_by_rate("brokers us")),
    "Peak memory of the largest broker, MB": tuple(_by_rate("MB")),
}
WIDE: Final = _section(f"{WIDE_PARTITIONS:,} partitions, 1,000 records/s", "wide", _PACED)
