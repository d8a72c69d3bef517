"""The rows of the manual's tables, and how each table was measured.

They are fixed before anything is measured, so losses appear just as wins do.
"""

from __future__ import annotations

from typing import Final

from benchmarks.hosts import degraded, distance
from benchmarks.peers.page import Heading
from benchmarks.peers.table import Row

_ZONES: Final = distance.work_of(*distance.ZONES)
_SLOW_DISK: Final = degraded.work_of("disk-100ms", "kafka")
_SLOW_LINKS: Final = degraded.work_of("link-200ms", "kafka")

ROWS: Final = {
    Heading.LATENCY: (
        Row("one record at a time, median", "lone", "p50"),
        Row("... p99", "lone", "p99"),
        Row("... secured, median", "secured-lone", "p50"),
        Row("across zones, median", _ZONES, "lone p50"),
        Row(f"... at {distance.RATE} records/s", _ZONES, "p50"),
        Row("200 records/s, median", "light", "end-to-end p50"),
        Row("... p99", "light", "end-to-end p99"),
        Row("... cores used, %", "light", "cores %"),
        Row("5,000 records/s, median", "batched", "end-to-end p50"),
        Row("... p99", "batched", "end-to-end p99"),
        Row("... cores used, %", "batched", "cores %"),
        Row("transaction of 100 records, median", "transaction", "p50"),
        Row("offset commit, median", "commit", "p50"),
    ),
    Heading.DEGRADED: (
        Row("healthy, p90", _SLOW_LINKS, "healthy p90"),
        Row("syncs take 100 ms, p90", _SLOW_DISK, "degraded p90"),
        Row("... slowest write", _SLOW_DISK, "slowest"),
        Row("round trips take 200 ms, p90", _SLOW_LINKS, "degraded p90"),
        Row("... slowest write", _SLOW_LINKS, "slowest"),
    ),
    Heading.THROUGHPUT: (
        Row("`waiting`: 64 clients, records/s", "waiting", "records/s"),
        Row("... secured", "secured-waiting", "records/s"),
        Row("... brokers' CPU per record, µs", "waiting", "brokers us"),
        Row("... largest broker's memory, MB", "waiting", "MB"),
        Row("`tasks`: 64 Python tasks, records/s", "tasks", "records/s"),
        Row("`java`: records/s", "java", "records/s"),
        Row("... brokers' CPU per record, µs", "java", "brokers us"),
    ),
    Heading.BULK: (
        Row("three replicas, writing", "three produce 1000", "MB/s"),
        Row("... 100-byte records", "three produce 100", "MB/s"),
        Row("one broker, writing", "one produce 1000", "MB/s"),
        Row("one broker, reading", "one consume 1000", "MB/s"),
    ),
    Heading.QUEUES: (
        Row("16 workers, jobs/s", "jobs 16", "records/s"),
        Row("... with `ottla.client.Worker`", "worker 16", "records/s"),
        Row("send to start, median, ms", "jobs 16", "p50"),
        Row("... p99", "jobs 16", "p99"),
        Row("scheduled jobs' lateness, p99, ms", "scheduled", "p99"),
    ),
    Heading.OPERATION: (
        Row("fail-over, s", "failover", "s"),
        Row("start of three empty brokers, s", "start", "s"),
        Row("an idle broker's memory, MB", "idle", "MB"),
    ),
}
METHODS: Final = {
    Heading.LATENCY: f"""\
Times are milliseconds until a write is acknowledged. *Across zones* means that a round trip between
brokers takes {distance.ZONES[0]} ms, and a sync {distance.ZONES[1]} ms.

The rows for 200 and 5,000 records/s are *end to end* instead: they count from when a record was due
to be sent until a consumer has it. The first load has ten clients without linger. The second has
one client, one partition, and a linger of 5 ms.
""",
    Heading.DEGRADED: f"""\
At first, all links and syncs take 1 ms. Then those of one broker, not the controller, become slow.
librdkafka writes {degraded.RATE} records/s to {degraded.PARTITIONS} partitions, with its linger \
of 5 ms.
Times are milliseconds, from a single round. The p90 during a fault leaves out the fault's first
{degraded.ONSET_S:g} s, which the slowest write includes.
""",
    Heading.THROUGHPUT: """\
These loads have small batches. In `waiting`, each client waits for a record's acknowledgement
before it sends the next. In `tasks`, the asyncio tasks of one Python process do the same, with
`ottla.client` on Ottla and aiokafka on Kafka. `java` is Kafka's `ProducerPerformance` with its
defaults and records of 1 KB.
""",
    Heading.BULK: """\
Figures are MB/s, measured over 1.5 s. One librdkafka client sends records of 1 KB to four
partitions, in large batches. On NATS, one nats.c client sends them to four streams. Reads come from
the page cache.
""",
    Heading.QUEUES: """\
Workers drain a backlog of 100-byte jobs that do nothing, from one partition or stream. They use
confluent-kafka, or nats-py on NATS. Latency is measured at 500 jobs/s.
""",
    Heading.OPERATION: """\
Fail-over lasts from `kill -9` of a leader until a write is acknowledged. Ottla detects the crash by
its closed connections; if a machine goes silent instead, fail-over takes about 3 s. Kafka has the
heap of 1 GB that its start script sets.
""",
}

README_ROWS: Final = (
    Row("Median latency of a single write, ms", "lone", "p50"),
    Row("Median latency of a single write across zones, ms", _ZONES, "lone p50"),
    Row("64 clients that wait for every record, records/s", "waiting", "records/s"),
    Row("64 waiting tasks in one Python process, records/s", "tasks", "records/s"),
    Row("Bulk writes in large batches, MB/s", "three produce 1000", "MB/s"),
    Row("Slowest write when one broker's disk becomes slow, ms", _SLOW_DISK, "slowest"),
    Row("Pause of writes after a leader is killed, s", "failover", "s"),
    Row("Memory of an idle broker, MB", "idle", "MB"),
)
"""Each of these rows repeats the medians of one of :data:`ROWS`."""
README_METHOD: Final = """\
Three brokers and their clients shared two cores, and wrote with `acks=all`. The best figure of each
row is bold. Ottla syncs every replica to disk before it acknowledges a write. Apache Kafka does
that only with `flush.messages=1`; by default, it relies on replication instead.
"""
