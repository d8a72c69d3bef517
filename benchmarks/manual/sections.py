"""The generated sections of docs/benchmarks.md, and the README's table.

Their rows are fixed before anything is measured, so losses appear just as wins do.
"""

from __future__ import annotations

import statistics
from collections.abc import Sequence
from functools import partial
from typing import Final

from benchmarks.load.tool import BenchmarkError
from benchmarks.peers import page
from benchmarks.peers.page import Heading
from benchmarks.peers.results import KAFKA, OTTLA, SYNCED_KAFKA, SYSTEMS, Round, counted
from benchmarks.peers.table import Row, doubt_mark, markdown

_NAMES: Final = {KAFKA: "Kafka {}, default", SYNCED_KAFKA: "Kafka, `flush.messages=1`"}

ROWS: Final = {
    Heading.LATENCY: (
        Row("one record at a time, median", "lone", "p50"),
        Row("... p99", "lone", "p99"),
        Row("... secured, median", "secured-lone", "p50"),
        Row("200 records/s, median", "light", "end-to-end p50"),
        Row("... p99", "light", "end-to-end p99"),
        Row("... cores used, %", "light", "cores %"),
        Row("5,000 records/s, median", "batched", "end-to-end p50"),
        Row("... p99", "batched", "end-to-end p99"),
        Row("... cores used, %", "batched", "cores %"),
        Row("transaction of 100 records, median", "transaction", "p50"),
        Row("offset commit, median", "commit", "p50"),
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
        Row("1 worker, jobs/s", "jobs 1", "records/s"),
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
README_ROWS: Final = (
    Row("one record at a time, median latency, ms", "lone", "p50"),
    Row("64 clients that wait for each record, records/s", "waiting", "records/s"),
    Row("64 such tasks in one Python process, records/s", "tasks", "records/s"),
    Row("Java's load tool with its defaults, records/s", "java", "records/s"),
    Row("bulk writes, MB/s", "three produce 1000", "MB/s"),
    Row("a queue with 16 confluent-kafka workers, jobs/s", "jobs 16", "records/s"),
    Row("writes resume after `kill -9` of a leader, s", "failover", "s"),
    Row("start, s", "start", "s"),
    Row("an idle broker's memory, MB", "idle", "MB"),
)

_METHODS: Final = {
    Heading.LATENCY: """\
Times are milliseconds until the acknowledgement. At fixed rates they are end to end, from when a
record was due until a consumer has it. The 200 records/s come from ten clients without linger. The
5,000 go from one client to one partition, with a linger of 5 ms.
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
confluent-kafka or nats-py. Latency is that of 16 workers at 500 jobs/s.
""",
    Heading.OPERATION: """\
Fail-over lasts from `kill -9` of a leader until a write is acknowledged. Ottla reacts to the closed
connections, so a machine that goes silent takes longer. Kafka has its start script's 1 GB heap.
""",
    Heading.NEIGHBOURS: page.NEIGHBOURS.method,
    Heading.OVERLOAD: page.OVERLOAD.method,
}
_SHARING: Final = {Heading.NEIGHBOURS: page.NEIGHBOURS, Heading.OVERLOAD: page.OVERLOAD}
_README_METHOD: Final = """\
Three brokers on two cores, with `acks=all`; the best figure is bold. Ottla syncs every replica to
disk. By default, Apache Kafka does not, and relies on replication instead.
"""


def filled_page(text: str, rounds: Sequence[Round]) -> str:
    """Return the page with each section that has rounds. Raises :exc:`BenchmarkError`."""
    _check(rounds)
    for heading, method in _METHODS.items():
        if part := _SHARING.get(heading):
            own, render = part.select(rounds), partial(part.own_table, with_goals=False)
        else:
            own, render = _select(rounds, ROWS[heading]), partial(_table, ROWS[heading])
        if own:
            # The page's introduction names the usual machine.
            introduction = text.partition("<!--")[0]
            others = sorted({each.machine for each in own if each.machine not in introduction})
            origin = ", ".join([f"`{own[0].commit}`", max(each.date for each in own), *others])
            section = f"{method}\n{render(own)}\nCommit {origin}.\n"
            text = page.with_section(text, heading, heading.name.lower(), section)
    return text


def filled_readme(text: str, rounds: Sequence[Round]) -> str:
    """Return the README with a new table. Raises :exc:`BenchmarkError` unless it has all rows."""
    _check(rounds)
    if missing := [row.work for row in README_ROWS if not _select(rounds, [row])]:
        raise BenchmarkError(f"README.md is unchanged; first measure {', '.join(missing)}")
    systems = (OTTLA, KAFKA, SYNCED_KAFKA)
    lines = [[row.title, *_ranked_cells(row, rounds, systems)] for row in README_ROWS]
    table = markdown([_head(rounds, systems), *lines])
    note = "\n‡ The machine was disturbed, or the JVM was not warm.\n" if "‡" in table else ""
    return page.with_block(text, "performance", f"{_README_METHOD}\n{table}{note}")


def _check(rounds: Sequence[Round]) -> None:
    if reason := page.why_not_publishable(rounds):
        raise BenchmarkError(f"the pages are unchanged: {reason}")


def _select(rounds: Sequence[Round], rows: Sequence[Row]) -> list[Round]:
    return [each for each in rounds if any(each.work == row.work for row in rows)]


def _table(rows: Sequence[Row], rounds: Sequence[Round]) -> str:
    systems = [system for system in SYSTEMS if any(each.system == system for each in rounds)]
    lines = [[row.title, *(_cell(row, rounds, system) for system in systems)] for row in rows]
    return markdown([_head(rounds, systems), *(line for line in lines if any(line[1:]))])


def _head(rounds: Sequence[Round], systems: Sequence[str]) -> list[str]:
    versions = {each.system: each.version for each in rounds}
    return ["", *(_NAMES.get(each, f"{each} {{}}").format(versions[each]) for each in systems)]


def _values(row: Row, rounds: Sequence[Round], system: str) -> list[float]:
    return [each.figures[row.figure] for each in counted(rounds, row.work, system)]


def _cell(row: Row, rounds: Sequence[Round], system: str) -> str:
    if not (values := _values(row, rounds, system)):
        return ""
    spread = f" ({_digits(min(values))}–{_digits(max(values))})" if len(values) > 1 else ""
    mark = doubt_mark(rounds, row.work, system).strip()
    return f"{_digits(statistics.median(values))}{mark}{spread}"


def _ranked_cells(row: Row, rounds: Sequence[Round], systems: Sequence[str]) -> list[str]:
    """A row with an unreliable figure has no winner."""
    values = {system: _values(row, rounds, system) for system in systems}
    medians = {system: statistics.median(each) for system, each in values.items() if each}
    doubted = [system for system in medians if "‡" in doubt_mark(rounds, row.work, system)]
    best = _digits((max if row.figure.endswith("/s") else min)(medians.values()))
    cells = [
        _digits(medians[each]) + "‡" * (each in doubted) if each in medians else ""
        for each in systems
    ]
    return [f"**{cell}**" if cell == best and not doubted else cell for cell in cells]


def _digits(value: float) -> str:
    """Return three significant digits, without an exponent."""
    return f"{float(f'{value:.3g}'):,.10g}"
