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
_STEADY: Final = f"p90 after {degraded.ONSET_S:g} s, ms"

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
Times are milliseconds until the acknowledgement. At 200 records/s (ten clients, no linger) and
5,000 (one client, one partition, a linger of 5 ms), they are *end to end*: from when a record was
due until a consumer has it. *Across zones*, a round trip between brokers takes
{distance.ZONES[0]} ms, and a sync {distance.ZONES[1]} ms.
""",
    Heading.DEGRADED: f"""\
Links and syncs take 1 ms, until those of one broker become slow. That broker is not the controller.
librdkafka writes {degraded.RATE} records/s to {degraded.PARTITIONS} partitions, with its linger \
of 5 ms.
Times are milliseconds, of one round. A fault's p90 omits its first {degraded.ONSET_S:g} s.
""",
    Heading.THROUGHPUT: """\
These loads have small batches. Each client or task waits for every record. The tasks share one
process, with `ottla.client` on Ottla and aiokafka on Kafka. `java` is `ProducerPerformance` with
its defaults and 1 KB records.
""",
    Heading.BULK: """\
Figures are MB/s, in bursts of 1.5 s. One librdkafka or nats.c client sends 1 KB records to four
partitions or streams, with large batches. Reads come from the page cache.
""",
    Heading.QUEUES: """\
Workers drain a backlog of 100-byte jobs that do nothing, from one partition or stream. They use
confluent-kafka or nats-py. Latency is measured at 500 jobs/s.
""",
    Heading.OPERATION: """\
Fail-over lasts from `kill -9` of a leader until a write is acknowledged. Ottla reacts to the closed
connections, so a machine that goes silent takes longer. Kafka has its start script's 1 GB heap.
""",
}

README_ROWS: Final = (
    Row("one record at a time, median latency, ms", "lone", "p50"),
    Row("... across zones", _ZONES, "lone p50"),
    Row(f"one machine's syncs take 100 ms: {_STEADY}", _SLOW_DISK, "degraded p90"),
    Row("... slowest write", _SLOW_DISK, "slowest"),
    Row(f"one machine's round trips take 200 ms: {_STEADY}", _SLOW_LINKS, "degraded p90"),
    Row("... slowest write", _SLOW_LINKS, "slowest"),
    Row("64 clients that wait for each record, records/s", "waiting", "records/s"),
    Row("64 such tasks in one Python process, records/s", "tasks", "records/s"),
    Row("Java's load tool with its defaults, records/s", "java", "records/s"),
    Row("bulk writes, MB/s", "three produce 1000", "MB/s"),
    Row("a queue with 16 confluent-kafka workers, jobs/s", "jobs 16", "records/s"),
    Row("writes resume after `kill -9` of a leader, s", "failover", "s"),
    Row("start, s", "start", "s"),
    Row("an idle broker's memory, MB", "idle", "MB"),
)
"""Each repeats the medians of one of :data:`ROWS`."""
README_METHOD: Final = """\
Three brokers on two cores, with `acks=all`; the best figure is bold. Ottla syncs every replica to
disk. By default, Apache Kafka does not, and relies on replication instead. Compare only within a
row, because rows were measured on machines whose speeds differ up to fivefold.
"""
